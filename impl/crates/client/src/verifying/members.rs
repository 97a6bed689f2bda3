//! Addresses and keys of a PBFT group's members. A verifying client must get them out of band.

use roadstead_base::{keys::PublicKey, settings::PBFT_MEMBERS_MIN};
use roadstead_spec::{
    GroupId,
    pbft::{Paper, Rules},
};
use serde::Deserialize;

/// The address (`HOST:PORT`) and public key of every member of a PBFT group.
#[derive(Clone, Debug)]
pub struct Members(Vec<(String, PublicKey)>);

/// The reason why a member list cannot be used to verify responses.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadMembers {
    /// The text is not a valid node configuration.
    #[error("{0}")]
    Syntax(String),
    /// The configuration does not list the group's members.
    #[error(
        "group {0} is not listed in the configuration; add a [[group]] with its `id` and its \
         `members`"
    )]
    NoGroup(GroupId),
    /// A member has no `[[peer]]` with an address and a public key.
    #[error("member {0} of the PBFT group needs a [[peer]] with `id`, `addr` and its public `key`")]
    NoKey(u32),
    /// There are too few members to tolerate one Byzantine fault.
    #[error(
        "too few members are listed: a PBFT group has at least {PBFT_MEMBERS_MIN} members; list \
         all of them"
    )]
    TooFew,
    /// Two members share a key, so one signature would count twice.
    #[error("two members have the same key; list each member once, with its own public key")]
    SameKey,
}

#[derive(Deserialize)]
struct File {
    #[serde(default)]
    peer: Vec<Peer>,
    #[serde(default)]
    group: Vec<Group>,
}

#[derive(Deserialize)]
struct Peer {
    id: u32,
    addr: String,
    key: Option<String>,
}

#[derive(Deserialize)]
struct Group {
    id: i32,
    members: Vec<u32>,
}

impl Members {
    /// Creates a member list. Members are initially contacted in the given order.
    ///
    /// # Errors
    /// Fails if there are too few members, or if two share a key.
    pub fn new(members: Vec<(String, PublicKey)>) -> Result<Self, BadMembers> {
        let owners = |key| members.iter().filter(|(_, other)| other == key).count();
        if members.iter().any(|(_, key)| owners(key) > 1) {
            return Err(BadMembers::SameKey);
        }
        if members.len() < PBFT_MEMBERS_MIN { Err(BadMembers::TooFew) } else { Ok(Self(members)) }
    }

    /// Parses the `[[peer]]` and `[[group]]` tables of a node configuration. Other settings may be
    /// omitted.
    ///
    /// # Errors
    /// Fails if the tables do not describe the group and all its members.
    pub fn parse(toml: &str, group: GroupId) -> Result<Self, BadMembers> {
        let file: File =
            toml::from_str(toml).map_err(|error| BadMembers::Syntax(error.message().to_owned()))?;
        let listed =
            file.group.iter().find(|it| it.id == group.get()).ok_or(BadMembers::NoGroup(group))?;
        let member = |id: u32| {
            let peer = file.peer.iter().find(|peer| peer.id == id)?;
            Some((peer.addr.clone(), peer.key.as_ref()?.parse().ok()?))
        };
        let members = listed.members.iter().map(|id| member(*id).ok_or(BadMembers::NoKey(*id)));
        Self::new(members.collect::<Result<_, _>>()?)
    }

    pub(super) fn all(&self) -> &[(String, PublicKey)] {
        &self.0
    }

    /// How many of them may lie.
    pub(super) fn faults(&self) -> usize {
        Paper::faults(self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_base::keys::SecretKey;

    #[test]
    fn members_are_enough_and_have_keys_of_their_own() {
        let parse = |id: i32, members: &[u32]| {
            let mut text = format!("node = 1\n[[group]]\nid = {id}\nmembers = {members:?}\n");
            for id in 1..=7 {
                let key = SecretKey::from_bytes([id; 32]).public();
                text += &format!("[[peer]]\nid = {id}\naddr = \"n{id}:1\"\nkey = \"{key}\"\n");
            }
            Members::parse(&text, GroupId::DEFAULT).map(|it| (it.all().len(), it.faults()))
        };
        assert_eq!(parse(0, &[1, 2, 3, 5]), Ok((4, 1)));
        assert_eq!(parse(0, &[1, 2, 3, 4, 5, 6, 7]), Ok((7, 2)));
        assert_eq!(parse(0, &[1, 2, 3]), Err(BadMembers::TooFew));
        assert_eq!(parse(0, &[1, 2, 3, 3]), Err(BadMembers::SameKey));
        assert_eq!(parse(0, &[1, 2, 3, 8]), Err(BadMembers::NoKey(8)));
        assert_eq!(parse(1, &[1, 2, 3, 4]), Err(BadMembers::NoGroup(GroupId::DEFAULT)));
    }
}
