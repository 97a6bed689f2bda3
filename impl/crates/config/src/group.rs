//! A group's settings at its creation, checked the same way whether it comes from a file, a request
//! or code.

use roadstead_api::types::GroupSpec;
use roadstead_base::settings::PBFT_MEMBERS_MIN;
use std::{collections::BTreeSet, fmt};

use roadstead_spec::{GroupId, NodeId};

use roadstead_base::settings::{Invalid, Problem};
use roadstead_services as service;

/// The maximum number of initial members of a group. The consensus core supports up to seven
/// voters.
pub const MEMBERS_MAX: usize = 7;

/// The consensus protocol of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Protocol {
    /// Tolerates crashes of any minority of the members.
    Raft,
    /// Tolerates Byzantine faults (crashes or arbitrary behavior) in fewer than a third of the
    /// members.
    Pbft,
}

impl Protocol {
    /// The values that [`Protocol::choose`] accepts.
    pub const ALLOWED: &'static str = "\"raft\" or \"pbft\"";

    /// Returns the name used in configuration files, status output and data directories.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Pbft => "pbft",
        }
    }

    /// Returns the quorum size for a group with this many members.
    pub fn quorum(self, members: usize) -> usize {
        use roadstead_spec::pbft::{Paper, Rules};
        match self {
            Self::Raft => members / 2 + 1,
            Self::Pbft => Paper::quorum(members),
        }
    }

    /// Parses a protocol name, ignoring case.
    pub fn parse(word: &str) -> Option<Self> {
        [Self::Raft, Self::Pbft].into_iter().find(|it| it.name().eq_ignore_ascii_case(word))
    }

    /// How an error names what was asked for.
    pub(super) fn asked(word: Option<&str>) -> &'static str {
        if word.is_some() { "\"pbft\" was requested" } else { "the default is \"pbft\"" }
    }

    /// Selects the protocol by its configured name, ignoring case. The default is `pbft`. It never
    /// falls back to Raft, which would silently weaken the group's guarantees.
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

/// A group's validated configuration, which must be identical on all members. Members with
/// different configurations belong to different incarnations of the group and do not communicate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// The group id.
    pub id: GroupId,
    /// Starts at 1. Use a higher generation to reuse the id of a removed group.
    pub generation: u64,
    /// The name of the service (state machine) to replicate. It is checked when the node opens the
    /// group, because an application may register its own services.
    pub service: String,
    /// The consensus protocol.
    pub protocol: Protocol,
    /// The members' node ids: `1..=MEMBERS_MAX` distinct ids in ascending order.
    pub members: Vec<NodeId>,
    /// The contents of the genesis file, or empty if there is none.
    pub genesis: String,
}

/// A group configuration that has not been validated yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupDraft<'d> {
    /// The group id.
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
                "a whole number, 1 or greater".to_owned(),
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
    /// Checks that the node is a member of the group and has addresses for all other members.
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
