//! The registry of this node's groups: which exist, which were removed permanently, and the store
//! id of each peer.
//!
//! [`Registry`] is pure: the event loop plans a change, which takes effect in memory at once and
//! comes back as a [`Change`] to submit. Submissions keep their order, so a group's first write is
//! durable only together with, or after, its record.

mod members;
mod purges;

pub use members::Ended;

use super::{prefix::Local, record};
use bytes::Bytes;
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    fence::Pbft,
    raft::HardState,
    tenant::TENANT,
    wire::{Start, Starts, StoreId, body::Address},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Most groups that one node ever holds, removed ones included in the count of local numbers:
/// `1..=LOCAL_MAX`.
pub const LOCAL_MAX: u32 = u32::MAX - 1;

/// Most nodes whose data folder is known from invitations alone.
const TOLD_MAX: usize = 1024;

/// Which protocol replicates a group. The number is stored: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Protocol {
    /// Crash faults.
    Raft,
    /// Byzantine faults.
    Pbft,
}

impl Protocol {
    /// How many of so many members may lie.
    pub fn liars(self, members: usize) -> usize {
        use roadstead_spec::pbft::{Paper, Rules};
        match self {
            Self::Raft => 0,
            Self::Pbft => Paper::faults(members),
        }
    }

    /// The word in configuration, status and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Pbft => "pbft",
        }
    }
}

/// What somebody who adds a group says about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewGroup {
    /// Number on the wire.
    pub group: GroupId,
    /// Raised on all members to make a new group under an old number.
    pub generation: u64,
    /// Hash of (cluster, group, generation, founding members, genesis); drawn anew when the group
    /// is recovered.
    pub incarnation: Incarnation,
    /// Which service its state machine is, such as `kv`.
    pub service: String,
    /// Which protocol replicates it.
    pub protocol: Protocol,
    /// Its founders.
    pub members: Vec<NodeId>,
    /// The genesis text, passed to its state machine at every start; often empty.
    pub genesis: String,
}

/// A group as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRecord {
    /// Part of all its keys.
    pub local: Local,
    /// Number on the wire.
    pub group: GroupId,
    /// See [`NewGroup::generation`].
    pub generation: u64,
    /// See [`NewGroup::incarnation`].
    pub incarnation: Incarnation,
    /// See [`NewGroup::service`].
    pub service: String,
    /// See [`NewGroup::protocol`].
    pub protocol: Protocol,
    /// See [`NewGroup::members`].
    pub members: Vec<NodeId>,
    /// See [`NewGroup::genesis`].
    pub genesis: String,
}

/// A planned change of the registry. Made by [`Registry`] only; the storage machine carries it out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A new group, with state epoch 1, an empty log and no term.
    Create(GroupRecord),
    /// The same for a group that no member had before: there is nothing that this folder could have
    /// forgotten of it.
    Begin(GroupRecord),
    /// The group goes, with its term, vote and log; a tombstone stays. Its state data is swept
    /// afterwards.
    Remove {
        /// Whose keys go.
        local: Local,
        /// Its number on the wire.
        group: GroupId,
        /// The incarnation that ends.
        incarnation: Incarnation,
        /// What the tombstone says.
        ended: Ended,
        /// Whether it is a tenant's, whose data stays listed until [`Change::Erased`].
        is_tenant: bool,
    },
    /// No file holds data of these replicas any more.
    Erased(Vec<Local>),
    /// This node's owner approves the purge of a PBFT tenant.
    ApprovePurge {
        /// The tenant's group.
        group: GroupId,
        /// The earliest time, as Unix time in seconds.
        not_before: u64,
    },
    /// A group that runs elsewhere begins here, with an empty log.
    Join {
        /// The group.
        record: GroupRecord,
        /// What this member has promised before.
        hard: HardState,
    },
    /// The same for PBFT. Without its records the member would take itself for a founder.
    JoinEpoch {
        /// The group.
        record: GroupRecord,
        /// Its first view.
        hard: HardState,
        /// See [`super::submission::Write::Keep`].
        kept: Bytes,
        /// See [`super::submission::Write::KeepMembers`].
        members: Bytes,
    },
    /// What is kept of a member that has left is replaced.
    Seat {
        /// The group.
        group: GroupId,
        /// Its incarnation.
        incarnation: Incarnation,
        /// What is kept.
        hard: HardState,
    },
    /// The group goes on under another incarnation, with all its data.
    NewLife {
        /// The incarnation that is superseded.
        old: Incarnation,
        /// The group as it goes on.
        record: GroupRecord,
    },
    /// The node has a copy of the catalog, which is kept outside the log.
    HasCatalog,
    /// All addresses that were set at run time.
    Addresses(BTreeMap<NodeId, Address>),
    /// The group's term, vote and log go, and it begins anew under other keys: as a member that has
    /// forgotten everything, and knows it.
    Reset {
        /// Whose keys go.
        old: Local,
        /// The group as it goes on.
        record: GroupRecord,
    },
    /// What a peer introduced itself as: to be refused if it ever comes with another folder, or an
    /// older copy of this one.
    Peer {
        /// The peer.
        node: NodeId,
        /// What is remembered.
        met: Met,
    },
    /// This folder turned out to be an older copy, or another folder than its peers know: it may
    /// have forgotten votes and entries of its groups. They must ask the other members before they
    /// take part again, and so must those that are ever created here.
    Forgot {
        /// What the folder knows of itself from now on.
        lives: Boots,
        /// Groups that do not believe it yet.
        spared: BTreeSet<Local>,
    },
}

/// A peer as it was met last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Met {
    /// Its store id.
    pub store: u128,
    /// The start that it was in; all zero if only an invitation has told of it.
    pub start: Start,
    /// The feature bits of its hello, which name its release. Zero if it was last met before
    /// format 3, or never.
    #[serde(deserialize_with = "record::or_default")]
    pub features: u64,
}

/// What the folder knows of its own starts: their number, their ids, and whether it lost data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Boots {
    /// How often it was started.
    pub boot: u64,
    /// Drawn at random at the last start, see [`super::witness::Mark::start`].
    pub start: u64,
    /// The newest starts, as they are reported to peers.
    pub starts: Starts,
    /// Whether it ever turned out to be an older copy: then a group that it does not hold may be
    /// one that it has forgotten.
    pub forgot: bool,
    /// Whether a peer has ever said so. That is enough for Raft groups, and not for PBFT's.
    #[serde(deserialize_with = "record::or_default")]
    pub fenced: bool,
}

impl Boots {
    /// Whether the folder may have held a group of this protocol that it does not know of.
    pub fn may_have_held(&self, protocol: Protocol) -> bool {
        self.forgot || (self.fenced && protocol == Protocol::Raft)
    }

    /// Whether anybody has ever said that the folder lost data.
    pub const fn has_lost_data(&self) -> bool {
        self.forgot || self.fenced
    }

    /// The next start, behind all that anybody has seen of this folder. `start` is random.
    #[must_use]
    pub fn next(self, start: u64) -> Self {
        Self {
            boot: self.boot + 1,
            start,
            starts: self.starts.begin((start as u32).max(1)),
            ..self
        }
    }

    /// The next start of a folder that does not know what it did through start `met`.
    #[must_use]
    pub fn forgot(self, met: u64, start: u64) -> Self {
        // The numbers of the starts between are lost: a peer that asks for one of them gets no
        // answer, and believes.
        let lost =
            Self { boot: self.boot.max(met), starts: Starts::default(), forgot: true, ..self };
        lost.next(start)
    }
}

/// Why the node's registry of groups and peers rejected a change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegistryError {
    /// The group id is in use.
    #[error("group {0} already exists; remove it first, or choose another id")]
    Exists(GroupId),
    /// This incarnation of the group was removed from this node.
    #[error(
        "group {group} with this generation and these members was removed from this node, so this \
         node may not vote in it again; to create a new group with this id, raise `generation` on \
         all members"
    )]
    Removed {
        /// The group.
        group: GroupId,
        /// The removed incarnation.
        incarnation: Incarnation,
    },
    /// This node is no longer a member of the group.
    #[error(
        "this node is no longer a member of group {0}; add the node again with `roadstead group \
         members {0} add NODE` (library: `Group::change_members` on a member)"
    )]
    Left(GroupId),
    /// No group has this id.
    #[error(
        "group {0} does not exist on this node; list the groups with `roadstead group list` \
         (library: `Launcher::groups`)"
    )]
    Unknown(GroupId),
    /// The data directory has reached its lifetime limit of groups.
    #[error(
        "this data directory has reached its lifetime limit of {LOCAL_MAX} groups; replace it \
         like a lost disk (see \"Lost and damaged disks\" in docs/operate/disks.md)"
    )]
    Exhausted,
    /// A peer's data directory has changed since it last connected.
    #[error(
        "peer node {node} has store id {found:032x}, but had {known:032x} before: its data \
         directory was wiped or replaced, so it may have forgotten votes; restore that node's old \
         directory, or if it is lost, start that node with an empty one and either the library's \
         `LauncherBuilder::replaces` or `--replaces {known:032x}`"
    )]
    PeerStore {
        /// The peer.
        node: NodeId,
        /// The store id that this node has recorded.
        known: u128,
        /// The store id that the peer presented.
        found: u128,
    },
    /// An invitation to join a group lists an unexpected store id for a member.
    #[error(
        "the inviting member knows node {node} by store id {told:032x}, but this node knows it by \
         {known:032x}, so node {node} may have lost its disk and forgotten votes; remove node \
         {node} from the group first, with `roadstead group members GROUP cancel` and `roadstead \
         group members GROUP remove {node}` (library: `Handle::change_members`)"
    )]
    Disputed {
        /// The member.
        node: NodeId,
        /// The store id that this node has recorded.
        known: u128,
        /// The store id in the invitation.
        told: u128,
    },
    /// An invitation lists more unknown nodes than this node can track.
    #[error(
        "cannot join the group: the invitation lists nodes that have never connected to this \
         node, which can track at most {TOLD_MAX} such nodes"
    )]
    TooManyNodes,
}

/// All groups of this node, in memory.
#[derive(Clone, Debug, Default)]
pub struct Registry {
    groups: BTreeMap<GroupId, GroupRecord>,
    tombstones: BTreeMap<(GroupId, Incarnation), Ended>,
    addresses: BTreeMap<NodeId, Address>,
    peers: BTreeMap<NodeId, Met>,
    boots: Boots,
    last_local: u32,
    /// The members of PBFT groups, where those have changed. The groups store them.
    signers: BTreeMap<GroupId, Vec<NodeId>>,
    unerased: BTreeMap<Local, GroupId>,
    approved_purges: BTreeMap<GroupId, u64>,
    has_catalog: bool,
}

impl Registry {
    /// From what the store holds.
    pub(crate) fn recovered(stored: Stored) -> Self {
        Self {
            groups: stored.groups.into_iter().map(|record| (record.group, record)).collect(),
            tombstones: stored.tombstones,
            addresses: stored.addresses,
            peers: stored.peers,
            boots: stored.boots,
            last_local: stored.last_local,
            signers: BTreeMap::new(),
            unerased: stored.unerased,
            approved_purges: stored.approved_purges,
            has_catalog: stored.has_catalog,
        }
    }

    /// The groups in order of their numbers.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = &GroupRecord> {
        self.groups.values()
    }

    /// One group.
    pub fn group(&self, group: GroupId) -> Option<&GroupRecord> {
        self.groups.get(&group)
    }

    /// Whether this incarnation of the group has ended on this node.
    pub fn is_removed(&self, group: GroupId, incarnation: Incarnation) -> bool {
        self.tombstones.contains_key(&(group, incarnation))
    }

    /// Whether some incarnation of the group was deleted here, as opposed to moved away.
    pub fn was_deleted(&self, group: GroupId) -> bool {
        let incarnations = (group, Incarnation(0))..=(group, Incarnation(u64::MAX));
        self.tombstones.range(incarnations).any(|(_, ended)| matches!(ended, Ended::Removed))
    }

    /// Adds a group.
    pub fn plan_create(&mut self, new: NewGroup) -> Result<(GroupRecord, Change), RegistryError> {
        let is_barred = self.is_removed(new.group, new.incarnation);
        self.insert(new, is_barred).map(|record| (record.clone(), Change::Create(record)))
    }

    fn insert(&mut self, new: NewGroup, is_barred: bool) -> Result<GroupRecord, RegistryError> {
        if self.groups.contains_key(&new.group) {
            return Err(RegistryError::Exists(new.group));
        }
        if is_barred && self.has_left(new.group, new.incarnation) {
            return Err(RegistryError::Left(new.group));
        }
        if is_barred {
            return Err(RegistryError::Removed { group: new.group, incarnation: new.incarnation });
        }
        let local = self.next_local()?;
        let NewGroup { group, generation, incarnation, service, protocol, members, genesis } = new;
        let record = GroupRecord {
            local,
            group,
            generation,
            incarnation,
            service,
            protocol,
            members,
            genesis,
        };
        self.groups.insert(group, record.clone());
        Ok(record)
    }

    /// Removes a group forever.
    pub fn plan_remove(&mut self, group: GroupId) -> Result<(GroupRecord, Change), RegistryError> {
        self.end(group, Ended::Removed)
    }

    fn end(
        &mut self,
        group: GroupId,
        ended: Ended,
    ) -> Result<(GroupRecord, Change), RegistryError> {
        let record = self.groups.remove(&group).ok_or(RegistryError::Unknown(group))?;
        self.tombstones.insert((group, record.incarnation), ended);
        self.signers.remove(&group);
        self.approved_purges.remove(&group);
        let (local, incarnation) = (record.local, record.incarnation);
        let is_tenant = record.service == TENANT;
        self.unerased.extend(is_tenant.then_some((local, group)));
        Ok((record, Change::Remove { local, group, incarnation, ended, is_tenant }))
    }

    /// Gives up what is here of a group, which comes back from its other members under keys of its
    /// own. Its incarnation goes on.
    pub fn plan_reset(&mut self, group: GroupId) -> Result<Change, RegistryError> {
        let mut record = self.groups.get(&group).ok_or(RegistryError::Unknown(group))?.clone();
        let old = std::mem::replace(&mut record.local, self.next_local()?);
        self.unerased.extend((record.service == TENANT).then_some((old, group)));
        self.groups.insert(group, record.clone());
        Ok(Change::Reset { old, record })
    }

    fn next_local(&mut self) -> Result<Local, RegistryError> {
        if self.last_local >= LOCAL_MAX {
            return Err(RegistryError::Exhausted);
        }
        self.last_local += 1;
        Ok(Local(self.last_local))
    }

    /// Compares what a peer introduces itself as with what is remembered; `Some` change if it is
    /// the first time, or another start of it.
    pub fn plan_peer(&mut self, node: NodeId, met: Met) -> Result<Option<Change>, RegistryError> {
        match self.peers.get(&node) {
            Some(known) if *known == met => Ok(None),
            Some(known) if known.store != met.store => {
                Err(RegistryError::PeerStore { node, known: known.store, found: met.store })
            }
            _ => {
                self.peers.insert(node, met);
                Ok(Some(Change::Peer { node, met }))
            }
        }
    }

    /// This folder is an older copy of the one that a peer met in start `met`; `start` is random.
    pub fn plan_forgot(&mut self, met: u64, start: u64) -> Change {
        self.boots = self.boots.forgot(met, start);
        Change::Forgot { lives: self.boots, spared: BTreeSet::new() }
    }

    /// The same for Raft groups alone. The folder keeps its starts, by which other peers can tell
    /// whether it is true.
    pub fn plan_fence(&mut self) -> Change {
        self.boots.fenced = true;
        let others = self.groups().filter(|it| it.protocol != Protocol::Raft);
        Change::Forgot { lives: self.boots, spared: others.map(|it| it.local).collect() }
    }

    /// The PBFT groups, as they see a peer; `None` if there are none.
    pub fn pbft_groups(&self, peer: NodeId) -> Option<Pbft> {
        let groups = || {
            let pbft = self.groups().filter(|it| it.protocol == Protocol::Pbft);
            pbft.map(|it| self.signers.get(&it.group).unwrap_or(&it.members))
        };
        let liars = groups().map(|members| Protocol::Pbft.liars(members.len())).max()?;
        Some(Pbft { liars, has_peer: groups().any(|members| members.contains(&peer)) })
    }

    /// A PBFT group has these members now.
    pub fn set_signers(&mut self, group: GroupId, members: Vec<NodeId>) {
        self.signers.insert(group, members);
    }

    /// What the folder knows of its own starts.
    pub fn boots(&self) -> &Boots {
        &self.boots
    }

    /// Whether the node has ever had a copy of the catalog.
    pub const fn has_catalog(&self) -> bool {
        self.has_catalog
    }

    /// Records that it has one; `Some` change the first time.
    pub fn plan_catalog(&mut self) -> Option<Change> {
        (!std::mem::replace(&mut self.has_catalog, true)).then_some(Change::HasCatalog)
    }

    /// What is remembered of a peer.
    pub fn peer(&self, node: NodeId) -> Option<Met> {
        self.peers.get(&node).copied()
    }

    /// The data folders of all nodes that were met, or named by an invitation.
    pub fn stores(&self) -> impl Iterator<Item = (NodeId, StoreId)> {
        self.peers.iter().map(|(node, met)| (*node, StoreId(met.store)))
    }
}

/// State epoch of a new group.
pub const FIRST_EPOCH: u64 = 1;

/// What the store holds about groups and peers.
#[derive(Debug, Default)]
pub(crate) struct Stored {
    pub(crate) groups: Vec<GroupRecord>,
    pub(crate) tombstones: BTreeMap<(GroupId, Incarnation), Ended>,
    pub(crate) addresses: BTreeMap<NodeId, Address>,
    pub(crate) peers: BTreeMap<NodeId, Met>,
    pub(crate) boots: Boots,
    pub(crate) last_local: u32,
    pub(crate) unerased: BTreeMap<Local, GroupId>,
    pub(crate) approved_purges: BTreeMap<GroupId, u64>,
    pub(crate) has_catalog: bool,
    pub(crate) watermarks: roadstead_spec::watermark::Record,
}

impl Change {
    /// Adds a group that no member had before.
    pub fn of_new_group(self) -> Self {
        if let Self::Create(record) = self { Self::Begin(record) } else { self }
    }

    /// The group that it concerns, [`Local::NODE`] for a peer and the node itself.
    pub fn local(&self) -> Local {
        match self {
            Self::Create(record)
            | Self::Begin(record)
            | Self::Reset { record, .. }
            | Self::Join { record, .. }
            | Self::JoinEpoch { record, .. }
            | Self::NewLife { record, .. } => record.local,
            Self::Remove { local, .. } => *local,
            Self::Peer { .. }
            | Self::Forgot { .. }
            | Self::Seat { .. }
            | Self::HasCatalog
            | Self::Addresses(_)
            | Self::Erased(_)
            | Self::ApprovePurge { .. } => Local::NODE,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Boots;

    #[test]
    fn a_folder_remembers_its_starts_until_it_turns_out_to_have_forgotten() {
        let known = |boots: Boots| {
            (boots.boot, boots.start, [0, 1].map(|back| boots.starts.back(back)), boots.forgot)
        };
        let boots = Boots::default().next(7).next(8);
        assert_eq!(known(boots), (2, 8, [8, 7], false));
        assert_eq!(known(boots.forgot(5, 9)), (6, 9, [9, 0], true));
        assert_eq!(known(boots.forgot(1, 9).next(0)), (4, 0, [1, 9], true));
    }
}
