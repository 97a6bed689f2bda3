//! Copies users and roles one way, from the group that owns them to the other routed groups
//! (`docs/design/services.md`).
//!
//! A node reads a group's users, then the owner's, and replaces the former only if they are still
//! unchanged (compare-and-swap). So any node may copy at any time, and no copy goes back to an
//! earlier state.

use super::{
    Etcd,
    asked::{Asked, left},
    error,
    routed::SHORT_WAIT,
    unrouted::ON_DEMAND,
};
use futures_util::future::join_all;
use roadstead_base::env::random;
use roadstead_kv::{Decider, NodeRequest, Origin, Provenance, Users, UsersVersion};
use roadstead_node::router::Retry;
use roadstead_rt::time::Instant;
use roadstead_spec::GroupId;
use tonic::{Code, Status};

/// The users of a routed group and, read after them, those of the first group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Versions {
    pub(super) own: UsersVersion,
    pub(super) first: UsersVersion,
}

impl Versions {
    /// Whether there is nothing to copy.
    pub(super) fn are_equal(self) -> bool {
        let wanted = provenance_of_copy(self.first);
        self.own.digest == self.first.digest && (wanted.is_none() || wanted == self.own.provenance)
    }
}

impl Etcd {
    pub(super) async fn users_version(
        &self,
        asked: &Asked,
        group: GroupId,
        serializable: bool,
    ) -> Result<UsersVersion, Status> {
        self.0.node_query(asked, group, &NodeRequest::UsersVersion, serializable).await
    }

    pub(super) async fn read_users(
        &self,
        asked: &Asked,
        group: GroupId,
    ) -> Result<(UsersVersion, Box<Users>), Status> {
        self.0.node_query(asked, group, &NodeRequest::Users, false).await
    }

    pub(super) async fn compare(&self, asked: &Asked, group: GroupId) -> Result<Versions, Status> {
        let own = self.users_version(asked, group, true).await?;
        Ok(Versions { own, first: self.users_version(asked, self.0.first_group()?, false).await? })
    }

    /// Returns when a routed group has all changes of users that were made before the call.
    pub(super) async fn hand_over(&self, group: GroupId, deadline: Instant) -> Result<(), Status> {
        let (mut why, mut retry) = (error::unknown(), Retry::within(left(deadline)));
        loop {
            let asked =
                &Asked { timeout: retry.left(), deadline: Some(deadline), ..Asked::by_this_node() };
            let copy =
                async { self.copy(asked, group, self.compare(asked, group).await?, false).await };
            match copy.await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                // Waiting does not help a group that is absent, or has other users.
                Err(status)
                    if error::is_absent(&status) || status.code() == Code::FailedPrecondition =>
                {
                    return Err(status);
                }
                Err(status) => why = status,
            }
            if !retry.pause().await {
                return Err(why);
            }
        }
    }

    /// Gives a routed group the users of the first one. `false`: its own have changed meanwhile.
    /// With `force` it also gives up users that it would keep otherwise.
    pub(super) async fn copy(
        &self,
        asked: &Asked,
        group: GroupId,
        versions: Versions,
        force: bool,
    ) -> Result<bool, Status> {
        let (own, first) = (versions.own, self.0.first_group()?);
        if versions.are_equal() {
            return Ok(true);
        }
        let (version, users) = self.read_users(asked, first).await?;
        let provenance = provenance_of_copy(version);
        if !force && !follows(own, version.enabled, provenance) {
            let (_, ours) = self.read_users(asked, group).await?;
            // A decider that has lost data may be back in the time before users were turned on. If
            // they were turned off since, it still has the key.
            let is_named = !matches!(own.origin(), None | Some(Origin::Unrouted));
            let may_be_older = is_named && !version.enabled && !ours.has_key_of(&users);
            if may_be_older || !ours.is_related_to(&users) {
                return Err(Status::failed_precondition(format!(
                    "roadstead: cannot copy the users of group {first} to group {group}, which \
                     has authentication enabled with its own users; that group's root user can \
                     discard them (see \"A group keeps its own users\" in docs/operate/users.md)"
                )));
            }
        }
        let provenance = provenance.ok_or_else(|| {
            Status::unavailable(format!(
                "roadstead: group {group} cannot copy the users of group {first} until that group \
                 has taken charge of them; retry shortly, and check that it has a leader"
            ))
        })?;
        let replace = NodeRequest::ReplaceUsers { seen: own, provenance, users };
        self.0.node_write(asked, group, &replace).await
    }

    /// Has the first group name itself as the decider, and sign tokens with a private key.
    pub(super) async fn decide(&self, asked: &Asked, first: GroupId) -> Result<(), Status> {
        let own = self.users_version(asked, first, true).await?;
        match own.origin() {
            Some(Origin::Decides(_)) => return self.replace_key(asked, first, own).await,
            // This node's `default_group` may be out of date, so only a member promotes a copy.
            Some(Origin::Copy(_)) if !self.0.is_here(first).await => return Ok(()),
            _ => {}
        }
        let predecessor = self.predecessor(first, own).await?;
        let (version, users) = self.read_users(asked, predecessor.unwrap_or(first)).await?;
        let nonce = random::number().map_err(error::no_randomness)?;
        let origin = Origin::Decides(Decider { group: first.get(), nonce });
        self.replace(asked, first, own, origin, (version, users)).await
    }

    /// The group with the newest users, if the first group is new in that role: it has none yet, or
    /// a copy. Else a change of `default_group` would turn users off.
    pub(super) async fn predecessor(
        &self,
        first: GroupId,
        own: UsersVersion,
    ) -> Result<Option<GroupId>, Status> {
        let followed = match own.origin() {
            Some(ON_DEMAND) => None,
            Some(Origin::Copy(decider)) => Some(decider),
            None | Some(Origin::Unrouted) if own.revision == 0 => None,
            _ => return Ok(None),
        };
        let mut groups = self.0.other_groups();
        groups.extend(followed.and_then(|it| GroupId::new(it.group)).filter(|it| *it != first));
        let asked = &Asked::by_this_node().within(SHORT_WAIT);
        let versions = join_all(groups.iter().map(|it| self.users_version(asked, *it, true))).await;
        let mut newest = (own.revision, None);
        for (group, version) in groups.into_iter().zip(versions) {
            let version = match version {
                Ok(version) => version,
                // A group that is opening will answer soon. One that is absent or has failed must
                // not stop this one.
                Err(why) if why.code() == Code::ResourceExhausted => return Err(why),
                Err(why) if self.0.handle.internal().is_dialling() => return Err(why),
                Err(_) => continue,
            };
            if let Some(Origin::Decides(decider) | Origin::Copy(decider)) = version.origin()
                && followed.map_or(version.enabled, |followed| followed == decider)
                && version.revision > newest.0
            {
                newest = (version.revision, Some(group));
            }
        }
        Ok(newest.1)
    }

    /// Replaces the key that signs tokens, if others may know it.
    pub(super) async fn replace_key(
        &self,
        asked: &Asked,
        group: GroupId,
        own: UsersVersion,
    ) -> Result<(), Status> {
        if !needs_key(own) {
            return Ok(());
        }
        let (version, users) = self.read_users(asked, group).await?;
        let origin = version.origin().unwrap_or(Origin::Unrouted);
        self.replace(asked, group, version, origin, (version, users)).await
    }

    /// Makes the copy in a group that is no longer routed the group's own.
    pub(super) async fn detach(&self, asked: &Asked, group: GroupId) -> Result<(), Status> {
        let (version, users) = self.read_users(asked, group).await?;
        if !matches!(version.origin(), Some(Origin::Copy(_))) {
            return Ok(());
        }
        self.replace(asked, group, version, Origin::Unrouted, (version, users)).await
    }

    /// Makes users those of a group, with a new key if they need one.
    async fn replace(
        &self,
        asked: &Asked,
        group: GroupId,
        seen: UsersVersion,
        origin: Origin,
        (version, mut users): (UsersVersion, Box<Users>),
    ) -> Result<(), Status> {
        if needs_key(version) {
            *users = users.with_secret(new_secret()?);
        }
        // Without authentication no key is in use, and enabling it creates a new one.
        let provenance = Provenance { origin, has_private_key: version.enabled };
        let replace = NodeRequest::ReplaceUsers { seen, provenance, users };
        if !self.0.node_write::<bool>(asked, group, &replace).await? {
            return Err(error::too_many_requests());
        }
        if needs_key(version) {
            roadstead_base::group_info!(%group, "rotated the signing key for auth tokens; clients must authenticate again");
        }
        Ok(())
    }
}

/// Whether tokens are signed with a key that others may know.
pub(super) fn needs_key(users: UsersVersion) -> bool {
    users.enabled && !users.provenance.is_some_and(|it| it.has_private_key)
}

/// `None` until the first group has named itself as the decider.
fn provenance_of_copy(original: UsersVersion) -> Option<Provenance> {
    let provenance = original.provenance?;
    let Origin::Decides(decider) = provenance.origin else { return None };
    Some(Provenance { origin: Origin::Copy(decider), ..provenance })
}

/// Whether a group takes the users that are offered, whatever they are. Users that are on make way
/// only for others that are on: those of the decider that they name, or any if they name none, as
/// those of a backup.
fn follows(own: UsersVersion, are_on: bool, offered: Option<Provenance>) -> bool {
    match own.origin() {
        _ if !own.enabled => true,
        None | Some(Origin::Unrouted | ON_DEMAND) => are_on,
        named => are_on && named == offered.map(|it| it.origin),
    }
}

/// A key for tokens.
pub(super) fn new_secret() -> Result<[u8; 32], Status> {
    let mut secret = [0; 32];
    random::fill(&mut secret).map_err(error::no_randomness)?;
    Ok(secret)
}
