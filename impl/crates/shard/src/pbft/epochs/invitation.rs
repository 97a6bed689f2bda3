//! Checks an invitation. It brings its own members and keys, so a liar could make one up: a node
//! believes it only for the signatures of keys that its configuration lists.

use super::{super::record::Record, membership::Membership};
use roadstead_base::{epochs::Epoch, keys::Keyring};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    pbft::{
        Paper,
        epoch::{self, Rules, Seat, Stage},
    },
    raft::HardState,
    wire::body::{EpochInvitation, Founding},
};
use roadstead_store::{
    Change, Kept, NewGroup, OpenedGroup, Protocol, Recovered, Registry, RegistryError,
    registry::FIRST_EPOCH,
};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// Of seven members two may lie; and of four, three are a quorum.
const LISTED_MIN: usize = 3;

const FORGED: &str = "the invitation is not what a quorum has signed for this node";
const UNKNOWN: &str = "fewer than three of the keys that have signed it are known here; \
    give each member a [[peer]] with the `key` that `roadstead group members` shows, and restart";

/// Why an invitation to this group is not believed, if it is not.
pub(super) fn check(
    keys: &Keyring,
    (node, group, incarnation): (NodeId, GroupId, Incarnation),
    EpochInvitation { epochs, genesis, wanted }: &EpochInvitation,
) -> Result<(), &'static str> {
    let of = &epochs.founding;
    if (of.cluster, of.group, of.incarnation) != (keys.cluster, group, incarnation)
        || Sha256::digest(genesis)[..] != of.genesis
    {
        return Err(FORGED);
    }
    // A signature covers all epochs up to its own. Listed ones are checked first, so that a long
    // chain under made-up keys costs little.
    let mut listed = BTreeSet::new();
    for (epoch, resolution) in Epoch::all(epochs).zip(epochs.certificates.iter().chain(wanted)) {
        for seat in epoch.members.seats().iter().chain(resolution.ballot.next.seats()) {
            if keys.nodes.get(&seat.node).is_some_and(|key| *key.as_bytes() == seat.key)
                && !listed.contains(&seat.node)
                && epoch.has_voted(seat, resolution)
            {
                listed.insert(seat.node);
            }
        }
    }
    if listed.len() < LISTED_MIN {
        return Err(UNKNOWN);
    }
    let last = Epoch::first(of).follow(&epochs.certificates).ok_or(FORGED)?;
    let is_wanted = wanted.as_ref().is_some_and(|it| {
        matches!(it.ballot.stage, Stage::Approve | Stage::Release)
            && it.ballot.next.seat(node).is_some()
            && Paper::is_approved(&last.members, |seat: &Seat| last.has_voted(seat, it))
    });
    (is_wanted || last.members.seat(node).is_some()).then_some(()).ok_or(FORGED)
}

/// A believed invitation to a group that this node does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joining {
    invitation: EpochInvitation,
    salt: u128,
}

impl Joining {
    pub(crate) fn new(
        keys: &Keyring,
        route: (NodeId, GroupId, Incarnation),
        invitation: EpochInvitation,
        salt: u128,
    ) -> Result<Self, &'static str> {
        check(keys, route, &invitation).map(|()| Self { invitation, salt })
    }

    /// The group.
    pub const fn founding(&self) -> &Founding {
        &self.invitation.epochs.founding
    }

    /// Adds the group: what to write, and what to open when that is durable.
    ///
    /// # Errors
    /// When the registry refuses it.
    pub fn plan(self, registry: &mut Registry) -> Result<(Change, OpenedGroup), RegistryError> {
        let EpochInvitation { epochs, genesis, .. } = self.invitation;
        let Founding { group, generation, incarnation, service, founders, .. } =
            epochs.founding.clone();
        let (protocol, members) = (Protocol::Pbft, founders.nodes());
        let new = NewGroup { group, generation, incarnation, service, protocol, members, genesis };
        let epoch = epochs.certificates.len() as u64;
        let record = registry.plan_epoch(new, epoch)?;
        let salt = registry.boots().has_lost_data().then_some(self.salt);
        let members = Membership::new(epochs, true, salt).to_bytes();
        let kept = Record { bars_0_2: true, ..Record::default() }.to_bytes();
        let hard = HardState::new(epoch::first(epoch, Default::default()).lock.view, None);
        let (base, runs, last, configs, history) = Default::default();
        let found =
            Kept { record: Some(kept.clone()), members: Some(members.clone()), ..Kept::default() };
        let log = Ok(Recovered { hard, base, runs, last, configs, history, kept: found });
        let change = Change::JoinEpoch { record: record.clone(), hard, kept, members };
        Ok((
            change,
            OpenedGroup { record, state_epoch: FIRST_EPOCH, log, size: Default::default() },
        ))
    }
}
