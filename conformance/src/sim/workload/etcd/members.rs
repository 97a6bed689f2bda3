//! Lists members, and moves the group to the last node and away again. That node then
//! switches between proxying and serving, with requests and watches under way.

use super::{
    Etcd, Space, chance,
    connection::{Session, rpc},
    error::{Error, PRECONDITION},
};
use crate::sim::{
    tally::Check,
    workload::{check, draw, now, think},
    world::network::name_of,
};
use roadstead_proto::etcdserverpb::{self as pb, cluster_client::ClusterClient};
use roadstead_spec::NodeId;
use tonic::Code;

const NO_MEMBER: Error = Error::Other(Code::NotFound);

/// While a cluster has tenants, `root` needs it to change members and to use private groups.
pub(super) const ADMIN_TOKEN: &str = "token-of-the-operator";

pub(super) fn url(id: u64) -> String {
    format!("http://{}", name_of(NodeId(id as u32)))
}

impl Etcd {
    pub(super) async fn check_members(&self, space: &Space) -> Result<(), Error> {
        self.list_members(&mut self.session().in_group(space.group), space).await.map(drop)
    }

    /// Checks the founders, and returns the member that was added.
    async fn list_members(
        &self,
        session: &mut Session<'_>,
        space: &Space,
    ) -> Result<Option<pb::Member>, Error> {
        let (begun, request) = (now(), pb::MemberListRequest { linearizable: chance(2) });
        let mut members = rpc!(session, ClusterClient::member_list(request)).await?.members;
        let added =
            members.pop_if(|it| self.swarm.members && it.id > u64::from(*space.hosts.end()));
        // A node knows itself by its IP address, and published names only if it has a replica.
        let is_right = |it: &pb::Member| {
            !it.is_learner
                && (it.id == u64::from(session.node.0) || it.peer_ur_ls == [url(it.id)])
                && (it.name == format!("node-{}", it.id)
                    || (self.swarm.quota && !self.is_calm(begun)))
        };
        let holds = members.iter().map(|it| it.id as u32).eq(space.hosts.clone())
            && members.iter().all(is_right);
        check(Check::EtcdStatus, holds, || format!("group {} has {members:?}", space.group));
        Ok(added)
    }

    /// Only `root` may do so from another machine.
    pub(super) async fn change_members(&self) {
        let space = &self.space;
        while think(1_500).await {
            if self.is_protected.get() {
                let mut session =
                    self.session_at(NodeId(draw(space.hosts.clone()))).in_group(space.group);
                session.is_admin = self.swarm.private_groups;
                let _ = self.change_member(&mut session, space).await;
            }
        }
    }

    async fn change_member(&self, session: &mut Session<'_>, space: &Space) -> Result<(), Error> {
        let id = u64::from(space.hosts.end() + 1);
        let peer_ur_ls = vec![url(id)];
        // A node whose replica has not heard of authentication yet knows no `root`.
        let refused = Error::Other(Code::PermissionDenied);
        let (members, is_member) = match self.list_members(session, space).await? {
            None => {
                let request = pb::MemberAddRequest { peer_ur_ls, is_learner: chance(2) };
                (
                    rpc!(session, ClusterClient::member_add(request), PRECONDITION, refused)
                        .await?
                        .members,
                    true,
                )
            }
            Some(member) if member.is_learner => {
                let request = pb::MemberPromoteRequest { id };
                (
                    rpc!(
                        session,
                        ClusterClient::member_promote(request),
                        PRECONDITION,
                        NO_MEMBER,
                        refused
                    )
                    .await?
                    .members,
                    true,
                )
            }
            Some(_) if chance(3) => {
                let request = pb::MemberUpdateRequest { id, peer_ur_ls };
                return rpc!(session, ClusterClient::member_update(request), NO_MEMBER, refused)
                    .await
                    .map(drop);
            }
            Some(_) => {
                let request = pb::MemberRemoveRequest { id };
                (
                    rpc!(
                        session,
                        ClusterClient::member_remove(request),
                        PRECONDITION,
                        NO_MEMBER,
                        refused
                    )
                    .await?
                    .members,
                    false,
                )
            }
        };
        let expected = space.hosts.clone().map(u64::from).chain(is_member.then_some(id));
        check(Check::EtcdStatus, members.iter().map(|it| it.id).eq(expected), || {
            format!("a change of node {id} returns {members:?}")
        });
        Ok(())
    }
}
