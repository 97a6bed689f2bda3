//! Verifies the signatures of an invitation for [`invitation::check`], and adds its group.

use super::{super::record::Record, membership::Membership};
use crate::io::Joining;
use roadstead_base::{epochs::Epoch, keys::Keyring};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    pbft::{
        Paper,
        epoch::{
            self, Seat,
            invitation::{self, Invitee, Refusal},
        },
    },
    raft::HardState,
    wire::body::{EpochInvitation, Founding, Resolution},
};
use roadstead_store::{
    Change, Kept, NewGroup, OpenedGroup, Protocol, Recovered, Registry, RegistryError,
    registry::FIRST_EPOCH,
};
use sha2::{Digest, Sha256};

const FORGED: &str = "it is for another group or cluster, or lacks a valid quorum of signatures \
    from the members; check with `roadstead group members GROUP` that they approved adding this \
    node";
const UNKNOWN: &str = "this node knows fewer than three of the keys that signed the invitation; \
    give each member a [[peer]] with the `key` that `roadstead group members GROUP` shows, and \
    restart";

struct Verifier<'a> {
    keys: &'a Keyring,
    route: (NodeId, GroupId, Incarnation),
    /// As the invitation describes them.
    epochs: Vec<Epoch>,
}

impl Invitee for Verifier<'_> {
    fn node(&self) -> NodeId {
        self.route.0
    }

    fn group(&self) -> (u128, GroupId, Incarnation) {
        (self.keys.cluster, self.route.1, self.route.2)
    }

    fn digest(&self, genesis: &str) -> [u8; 32] {
        Sha256::digest(genesis).into()
    }

    fn lists(&self, seat: &Seat) -> bool {
        self.keys.nodes.get(&seat.node).is_some_and(|key| *key.as_bytes() == seat.key)
    }

    fn has_voted(&self, epoch: usize, seat: &Seat, resolution: &Resolution) -> bool {
        self.epochs.get(epoch).is_some_and(|epoch| epoch.has_voted(seat, resolution))
    }
}

/// Returns the reason for the operator if an invitation to this group is refused.
pub(super) fn check(
    keys: &Keyring,
    route: (NodeId, GroupId, Incarnation),
    it: &EpochInvitation,
) -> Result<(), &'static str> {
    let verifier = Verifier { keys, route, epochs: Epoch::all(&it.epochs).collect() };
    invitation::check::<Paper>(&verifier, it).map_err(|refusal| match refusal {
        Refusal::UnknownSigners => UNKNOWN,
        _ => FORGED,
    })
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
        let kept = Record::default().to_bytes();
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
