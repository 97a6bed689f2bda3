//! Addresses and keys of a PBFT group's members. A verifying client must get them out of band.

use roadstead_base::{keys::PublicKey, settings::PBFT_MEMBERS_MIN};
use roadstead_spec::{
    GroupId,
    pbft::{Paper, Rules},
};
use serde::Deserialize;

/// All members of a PBFT group: `HOST:PORT` and key of each.
#[derive(Clone, Debug)]
pub struct Members(Vec<(String, PublicKey)>);

/// Why answers of these members could not be verified.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadMembers {
    /// The text is not what a node's configuration has.
    #[error("{0}")]
    Syntax(String),
    /// The text does not say who the members are.
    #[error("group {0} is not listed; add a [[group]] with its `id` and its `members`")]
    NoGroup(GroupId),
    /// A member is not described.
    #[error(
        "member {0} needs a [[peer]] with `id`, `addr` and its public `key`, as a pbft group has \
         them"
    )]
    NoKey(u32),
    /// Too few to tolerate one that lies.
    #[error("a pbft group has at least {PBFT_MEMBERS_MIN} members; list all of them")]
    TooFew,
    /// One signature would count twice.
    #[error("two members have the same key; list each member once, with its own")]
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
    /// These, in the order in which they are asked at first.
    ///
    /// # Errors
    /// When they are too few, or two have the same key.
    pub fn new(members: Vec<(String, PublicKey)>) -> Result<Self, BadMembers> {
        let owners = |key| members.iter().filter(|(_, other)| other == key).count();
        if members.iter().any(|(_, key)| owners(key) > 1) {
            return Err(BadMembers::SameKey);
        }
        if members.len() < PBFT_MEMBERS_MIN { Err(BadMembers::TooFew) } else { Ok(Self(members)) }
    }

    /// From the tables `[[peer]]` and `[[group]]` of a node's configuration; the rest may be
    /// missing.
    ///
    /// # Errors
    /// When they do not describe the group and all its members.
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
