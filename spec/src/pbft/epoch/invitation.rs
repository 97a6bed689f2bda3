//! Which invitations a node accepts (I-E5, I-E6).
//!
//! An invitation contains the group's founders and keys, so anybody can construct one that is
//! consistent in itself. The root of trust is the set of keys that the node's configuration lists.
//! A signature covers the founding and all epochs up to its own, so one by a correct node
//! authenticates those, and the certificates authenticate the later epochs.

use super::{CHANGES_MAX, Roster, Rules as _, Seat, Stage};
use crate::{
    GroupId, Incarnation, NodeId,
    pbft::Paper,
    wire::body::{EpochInvitation, Founding, Resolution},
};
use alloc::collections::BTreeSet;

/// What the invited node knows, and the cryptography that it applies to one invitation.
pub trait Invitee {
    /// Its id.
    fn node(&self) -> NodeId;

    /// Its cluster, and the group that the invitation's frame is addressed to.
    fn group(&self) -> (u128, GroupId, Incarnation);

    /// The digest of a genesis.
    fn digest(&self, genesis: &str) -> [u8; 32];

    /// Whether its configuration lists this key for this node.
    fn lists(&self, seat: &Seat) -> bool;

    /// Whether `resolution` has a signature by `seat` that is valid in this epoch of the invitation.
    fn has_voted(&self, epoch: usize, seat: &Seat, resolution: &Resolution) -> bool;
}

/// Why an invitation is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// It describes another group, or has another genesis than it names.
    WrongGroup,
    /// Too few of its signers are listed in the configuration.
    UnknownSigners,
    /// One of its certificates is invalid.
    InvalidCertificate,
    /// The node is neither a member nor approved by a quorum.
    NotInvited,
}

/// The decisions as default methods, so that a mutant can override one.
pub trait Rules {
    /// Whether the invitation is for the group that the node would create or update.
    fn is_for(founding: &Founding, group: (u128, GroupId, Incarnation)) -> bool {
        (founding.cluster, founding.group, founding.incarnation) == group
    }

    /// Whether the genesis, which is not signed, has the digest that is.
    fn has_genesis(founding: &Founding, digest: [u8; 32]) -> bool {
        founding.genesis == digest
    }

    /// Whether so many listed signers include a correct one. The group's size cannot be trusted
    /// yet: two of seven members may be Byzantine, and three of four must suffice.
    fn is_trusted(listed_signers: usize) -> bool {
        listed_signers >= 3
    }

    /// Whether a resolution ends the epoch of `members`.
    fn certifies(members: &Roster, it: &Resolution, signed: impl Fn(&Seat) -> bool) -> bool {
        it.end().is_some() && Paper::is_certified(members, &it.ballot.next, signed)
    }

    /// Whether a resolution shows that `members` want `node` as a member of the next epoch.
    fn invites(
        members: &Roster,
        node: NodeId,
        it: &Resolution,
        signed: impl Fn(&Seat) -> bool,
    ) -> bool {
        matches!(it.ballot.stage, Stage::Approve | Stage::Release)
            && it.ballot.next.seat(node).is_some()
            && Paper::is_approved(members, signed)
    }
}

impl Rules for Paper {}

/// Checks an invitation.
///
/// # Errors
/// The first reason to refuse it.
pub fn check<R: Rules>(invitee: &dyn Invitee, it: &EpochInvitation) -> Result<(), Refusal> {
    let (founding, certificates) = (&it.epochs.founding, &it.epochs.certificates);
    if !R::is_for(founding, invitee.group())
        || !R::has_genesis(founding, invitee.digest(&it.genesis))
    {
        return Err(Refusal::WrongGroup);
    }
    if certificates.len() as u64 > CHANGES_MAX {
        return Err(Refusal::InvalidCertificate);
    }
    // Listed keys come first, so that a long chain under invented keys costs little.
    if !R::is_trusted(listed_signers(invitee, it)) {
        return Err(Refusal::UnknownSigners);
    }
    let mut members = &founding.founders;
    for (epoch, certificate) in certificates.iter().enumerate() {
        if !R::certifies(members, certificate, |seat| invitee.has_voted(epoch, seat, certificate)) {
            return Err(Refusal::InvalidCertificate);
        }
        members = &certificate.ballot.next;
    }
    let (node, epoch) = (invitee.node(), certificates.len());
    let is_invited = members.seat(node).is_some()
        || it.wanted.as_ref().is_some_and(|wanted| {
            R::invites(members, node, wanted, |seat| invitee.has_voted(epoch, seat, wanted))
        });
    is_invited.then_some(()).ok_or(Refusal::NotInvited)
}

/// How many different nodes have signed any part of the invitation with a listed key.
fn listed_signers(invitee: &dyn Invitee, it: &EpochInvitation) -> usize {
    let (mut signers, mut members) = (BTreeSet::new(), &it.epochs.founding.founders);
    for (epoch, resolution) in it.epochs.certificates.iter().chain(&it.wanted).enumerate() {
        for seat in members.seats().iter().chain(resolution.ballot.next.seats()) {
            if invitee.lists(seat)
                && !signers.contains(&seat.node)
                && invitee.has_voted(epoch, seat, resolution)
            {
                signers.insert(seat.node);
            }
        }
        members = &resolution.ballot.next;
    }
    signers.len()
}
