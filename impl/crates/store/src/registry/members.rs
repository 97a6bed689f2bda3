//! The registry's records of membership changes: the hard state of groups that this node has left,
//! superseded incarnations, addresses, and the store ids that invitations name.

use super::{Change, GroupRecord, Met, NewGroup, Registry, RegistryError, TOLD_MAX};
use roadstead_spec::{
    EntryId, GroupId, Incarnation, NodeId,
    census::Founded,
    pbft::{
        Paper,
        epoch::{self, Rules},
    },
    raft::HardState,
    wire::{Start, StoreId, body::Address},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Most nodes whose address is set at run time, forgotten ones included.
const ADDRESSES_MAX: usize = 1024;
/// The longest name of DNS, and a port.
const ADDRESS_BYTES_MAX: usize = 260;

/// This tombstone stands for all groups that have no record here. Every release marks all such
/// tombstones as forgotten when it is fenced, so a further loss voids the census even after a
/// downgrade.
const ANY_OTHER: Founded = (GroupId::new(i32::MAX).unwrap(), Incarnation(0));

/// Why an incarnation of a group has ended on this node. The order is stored: append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ended {
    /// An operator has deleted it. It never comes back.
    #[default]
    Removed,
    /// This node was taken out of it. It may join again, and then begins with this.
    Left(HardState),
    /// This node has recovered the group under another incarnation.
    Superseded,
}

impl Registry {
    /// Adds a group that runs elsewhere; for `floor` see [`HardState::invited`]. `stores` are the
    /// data folders of its other members. They are written before the group.
    pub fn plan_join(
        &mut self,
        new: NewGroup,
        floor: EntryId,
        stores: &[(NodeId, StoreId)],
    ) -> Result<(GroupRecord, HardState, Vec<Change>), RegistryError> {
        let told = self.news(stores)?;
        let seat = match self.tombstones.get(&(new.group, new.incarnation)) {
            Some(Ended::Left(hard)) => Some(*hard),
            Some(Ended::Removed | Ended::Superseded) => None,
            None if self.boots.may_have_held(new.protocol) => {
                Some(HardState::default().forgotten())
            }
            None => Some(HardState::default()),
        };
        let record = self.insert(new, seat.is_none())?;
        let hard = seat.unwrap_or_default().invited(floor);
        self.peers.extend(&told);
        let peers = told.into_iter().map(|(node, met)| Change::Peer { node, met });
        Ok((record.clone(), hard, peers.chain([Change::Join { record, hard }]).collect()))
    }

    /// Adds a PBFT group that runs elsewhere, and is in this epoch. The caller submits
    /// [`Change::JoinEpoch`].
    pub fn plan_epoch(&mut self, new: NewGroup, epoch: u64) -> Result<GroupRecord, RegistryError> {
        let is_barred = match self.tombstones.get(&(new.group, new.incarnation)) {
            Some(Ended::Left(hard)) => !Paper::joins(epoch::of(hard.term), epoch),
            ended => ended.is_some(),
        };
        self.insert(new, is_barred)
    }

    /// A leader names a node's data folder; `None` if that is no news, or is not believed.
    pub fn plan_told(&mut self, node: NodeId, store: StoreId) -> Option<Change> {
        let (node, met) = self.news(&[(node, store)]).ok()?.pop_first()?;
        self.peers.insert(node, met);
        Some(Change::Peer { node, met })
    }

    /// What is to be remembered of the data folders that a leader names. A node keeps its
    /// store id permanently, also with `--replaces`. So of two ids one is of a wiped disk, and nothing
    /// here tells which.
    fn news(&self, stores: &[(NodeId, StoreId)]) -> Result<BTreeMap<NodeId, Met>, RegistryError> {
        // A false id would lock an honest member out of a PBFT group permanently, and an honest peer
        // may have it from a liar.
        let is_signer = |node| self.pbft_groups(node).is_some_and(|it| it.has_peer);
        let never_met = self.peers.values().filter(|it| it.start == Start::default()).count();
        let mut news = BTreeMap::new();
        for &(node, StoreId(told)) in stores {
            match self.peers.get(&node) {
                Some(known) if known.store != told => {
                    return Err(RegistryError::Disputed { node, known: known.store, told });
                }
                None if !is_signer(node) && node.is_valid() => {
                    if never_met + news.len() >= TOLD_MAX {
                        return Err(RegistryError::TooManyNodes);
                    }
                    news.insert(node, Met { store: told, start: Start::default(), features: 0 });
                }
                _ => {}
            }
        }
        Ok(news)
    }

    /// Deletes a group of which this node is no member any more, but for `hard`.
    pub fn plan_leave(
        &mut self,
        group: GroupId,
        hard: HardState,
    ) -> Result<(GroupRecord, Change), RegistryError> {
        self.end(group, Ended::Left(hard))
    }

    /// Whether this node was taken out of this incarnation of a group.
    pub fn has_left(&self, group: GroupId, incarnation: Incarnation) -> bool {
        matches!(self.tombstones.get(&(group, incarnation)), Some(Ended::Left(_)))
    }

    /// The folder is an older copy: it may have joined again where it has left.
    pub fn plan_forgotten_seats(&mut self) -> Vec<Change> {
        let seats = self.tombstones.iter_mut().filter_map(|(&(group, incarnation), ended)| {
            let Ended::Left(hard) = ended else { return None };
            *hard = hard.forgotten();
            Some(Change::Seat { group, incarnation, hard: *hard })
        });
        seats.collect()
    }

    /// Whether a [census](roadstead_spec::census) was completed since the last loss of data.
    pub fn has_census(&self) -> bool {
        self.tombstones.get(&ANY_OTHER) == Some(&Ended::Left(HardState::default()))
    }

    /// Completes a census, which found that this node has `left` these groups.
    pub fn plan_census(&mut self, left: BTreeSet<Founded>) -> Vec<Change> {
        let blank = HardState::default();
        let seats = left.into_iter().map(|it| (it, blank.forgotten())).chain([(ANY_OTHER, blank)]);
        let plan = |((group, incarnation), hard)| {
            self.tombstones.insert((group, incarnation), Ended::Left(hard));
            Change::Seat { group, incarnation, hard }
        };
        seats.map(plan).collect()
    }

    /// Gives a group another incarnation.
    pub fn plan_incarnation(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
    ) -> Result<Change, RegistryError> {
        let record = self.groups.get_mut(&group).ok_or(RegistryError::Unknown(group))?;
        let old = std::mem::replace(&mut record.incarnation, incarnation);
        self.tombstones.insert((group, old), Ended::Superseded);
        Ok(Change::NewLife { old, record: record.clone() })
    }

    /// The incarnations that this node has superseded.
    pub fn superseded(&self) -> impl Iterator<Item = (GroupId, Incarnation)> {
        self.tombstones
            .iter()
            .filter(|(_, ended)| **ended == Ended::Superseded)
            .map(|(key, _)| *key)
    }

    /// The highest id of a node that was ever met, named by an invitation, or given an address.
    pub fn highest_node(&self) -> Option<NodeId> {
        self.peers.keys().chain(self.addresses.keys()).max().copied()
    }

    /// The addresses that were set at run time.
    pub fn addresses(&self) -> &BTreeMap<NodeId, Address> {
        &self.addresses
    }

    /// Takes those that are newer than what is known, as far as there is room; `None` if none is.
    pub fn plan_addresses(&mut self, addresses: Vec<(NodeId, Address)>) -> Option<Change> {
        let mut has_news = false;
        for (node, address) in addresses {
            let has_room = self.addresses.len() < ADDRESSES_MAX;
            let fits = address.host_port.as_ref().is_none_or(|it| it.len() <= ADDRESS_BYTES_MAX);
            if node.is_valid()
                && fits
                && self.addresses.get(&node).map_or(has_room, |it| *it < address)
            {
                self.addresses.insert(node, address);
                has_news = true;
            }
        }
        has_news.then(|| Change::Addresses(self.addresses.clone()))
    }
}
