//! A group's settings at its creation, checked the same way whether it comes from a file, a request
//! or code.

use roadstead_base::{api_types::GroupSpec, settings::PBFT_MEMBERS_MIN};
use std::{collections::BTreeSet, fmt};

use roadstead_spec::{GroupId, NodeId};

use roadstead_base::settings::error::{Invalid, Problem};
use roadstead_services as service;

/// Members a group may have at most: the core keeps votes and progress for up to seven voters.
pub const MEMBERS_MAX: usize = 7;

/// The protocol of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Protocol {
    /// Crash faults: any minority of the members may stop.
    Raft,
    /// Byzantine faults: fewer than a third of the members may stop or lie.
    Pbft,
}

impl Protocol {
    /// What [`Protocol::choose`] understands.
    pub const ALLOWED: &'static str = "\"raft\" or \"pbft\"";

    /// The word in configuration, status and data folders.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Pbft => "pbft",
        }
    }

    /// How many of so many members a write needs.
    pub fn quorum(self, members: usize) -> usize {
        use roadstead_spec::pbft::{Paper, Rules};
        match self {
            Self::Raft => members / 2 + 1,
            Self::Pbft => Paper::quorum(members),
        }
    }

    /// The protocol of this name, in any letter case.
    pub fn parse(word: &str) -> Option<Self> {
        [Self::Raft, Self::Pbft].into_iter().find(|it| it.name().eq_ignore_ascii_case(word))
    }

    /// How an error names what was asked for.
    pub(super) fn asked(word: Option<&str>) -> &'static str {
        if word.is_some() { "\"pbft\" is asked for" } else { "absent means \"pbft\"" }
    }

    /// Chooses by the configured word (any letter case). Absent means `pbft`: a group that was
    /// never told otherwise must not get weaker guarantees than the word's absence promises, so
    /// there is no falling back.
    pub fn choose(word: Option<&str>, members: usize) -> Result<Self, Problem> {
        let protocol = word.map_or(Some(Self::Pbft), Self::parse).ok_or_else(|| {
            let value = format!("{:?}", word.unwrap_or_default());
            Problem::OutOfRange { value, allowed: Self::ALLOWED.to_owned() }
        })?;
        if protocol == Self::Pbft && members < PBFT_MEMBERS_MIN {
            return Err(Problem::Protocol {
                asked: Self::asked(word),
                because: format!(
                    "pbft needs at least {PBFT_MEMBERS_MIN} members and this group has {members}"
                ),
            });
        }
        Ok(protocol)
    }
}

/// A group as its members agreed on it. Two members that were configured differently have different
/// incarnations and never talk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// Its number on the wire.
    pub id: GroupId,
    /// 1 at first; a higher one makes a new group under an id that was removed before.
    pub generation: u64,
    /// What it replicates: the name of one of the node's services. Whether there is such a service,
    /// the node knows that opens the group: a program may bring its own.
    pub service: String,
    /// How.
    pub protocol: Protocol,
    /// Who: ascending, each once, `1..=MEMBERS_MAX` of them.
    pub members: Vec<NodeId>,
    /// The text of its genesis; empty if it has none.
    pub genesis: String,
}

/// A group as somebody wrote it: nothing is checked yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupDraft<'d> {
    /// `id`.
    pub id: i64,
    /// `generation`, default 1.
    pub generation: Option<u64>,
    /// `service`, default `kv`.
    pub service: Option<&'d str>,
    /// `consensus_protocol`.
    pub protocol: Option<&'d str>,
    /// `members`, in any order.
    pub members: &'d [u32],
    /// The text of the file `genesis`. The service validates it.
    pub genesis: &'d str,
}

impl<'d> From<&'d GroupSpec> for GroupDraft<'d> {
    fn from(spec: &'d GroupSpec) -> Self {
        let GroupSpec { id, generation, ref members, ref genesis, .. } = *spec;
        let (service, protocol) = (spec.service.as_deref(), spec.consensus_protocol.as_deref());
        Self { id, generation, service, protocol, members, genesis }
    }
}

impl GroupDraft<'_> {
    /// Checks everything that does not depend on the node. The key of an error is the bare key,
    /// such as `members`.
    pub fn check(&self) -> Result<GroupConfig, Invalid> {
        let refuse = |key: &str, value: String, allowed: String| {
            Invalid::new(key, Problem::OutOfRange { value, allowed })
        };
        let id = i32::try_from(self.id).ok().and_then(GroupId::new);
        let id = id.ok_or_else(|| {
            refuse("id", self.id.to_string(), format!("a whole number, 0 to {}", i32::MAX))
        })?;
        let generation = self.generation.unwrap_or(1);
        if generation == 0 {
            return Err(refuse(
                "generation",
                "0".to_owned(),
                "a whole number from 1 on".to_owned(),
            ));
        }
        let service = self.service.unwrap_or(service::DEFAULT).to_owned();
        let members = self.check_members()?;
        let protocol = Protocol::choose(self.protocol, members.len())
            .map_err(|problem| Invalid::new("consensus_protocol", problem))?;
        Ok(GroupConfig {
            id,
            generation,
            service,
            protocol,
            members,
            genesis: self.genesis.to_owned(),
        })
    }

    fn check_members(&self) -> Result<Vec<NodeId>, Invalid> {
        if self.members.is_empty() || self.members.len() > MEMBERS_MAX {
            let value = format!("a list of {}", self.members.len());
            return Err(Invalid::new(
                "members",
                Problem::OutOfRange { value, allowed: format!("1 to {MEMBERS_MAX} node ids") },
            ));
        }
        let mut members = BTreeSet::new();
        for &member in self.members {
            if !NodeId(member).is_valid() {
                let allowed = format!("node ids, 1 to {}", i32::MAX);
                return Err(Invalid::new(
                    "members",
                    Problem::OutOfRange { value: member.to_string(), allowed },
                ));
            }
            if !members.insert(NodeId(member)) {
                return Err(Invalid::new(
                    "members",
                    Problem::Duplicate { value: member.to_string() },
                ));
            }
        }
        Ok(members.into_iter().collect())
    }
}

impl GroupConfig {
    /// Checks what depends on the node: it is a member, and it knows how to reach the others.
    pub fn check_on(
        &self,
        node: NodeId,
        has_address: impl Fn(NodeId) -> bool,
    ) -> Result<(), Invalid> {
        if !self.members.contains(&node) {
            let members =
                format!("{:?}", self.members.iter().map(|member| member.0).collect::<Vec<_>>());
            return Err(Invalid::new("members", Problem::NotAMember { node: node.0, members }));
        }
        match self.members.iter().find(|&&member| member != node && !has_address(member)) {
            Some(&member) => {
                Err(Invalid::new("members", Problem::NoPeerAddress { member: member.0 }))
            }
            None => Ok(()),
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
