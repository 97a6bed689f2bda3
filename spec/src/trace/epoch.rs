//! The records of a PBFT group's [membership changes](crate::pbft::epoch). A signature is recorded
//! as the seat whose key verifies it, so replay needs no cryptography.

use crate::{
    NodeId,
    outbox::Ticket,
    pbft::{
        Position,
        epoch::{Roster, Seat},
    },
    wire::body::Ballot,
};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// What a node did in one epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EpochFact {
    /// It has started, moved to this epoch, or changed its key. It holds no ballots.
    Entered {
        /// The epoch's number.
        epoch: u64,
        /// The log with which the epoch begins.
        base: Position,
        /// The epoch's members.
        members: Roster,
        /// This node, with the key that it signs with. It need not be a member.
        own: Seat,
        /// The next members that its operator has approved.
        approved: Option<Roster>,
        /// The change of this epoch in its log: the position, and the next members.
        change: Option<(Position, Roster)>,
    },
    /// It has submitted a write of its certificates, its key and its operator's approval.
    Saving {
        /// The write's number, in a sequence apart from the core's writes.
        ticket: Ticket,
        /// The next members that its operator has approved.
        approved: Option<Roster>,
    },
    /// Those writes are durable through this one.
    Saved(Ticket),
    /// It has signed a ballot.
    Signed(Seat, Ballot),
    /// It has verified another node's ballots, which replace that node's previous ones.
    Received {
        /// The sender.
        from: NodeId,
        /// Each with its signer.
        ballots: Vec<(Seat, Ballot)>,
    },
    /// It has appended a change to its log.
    Ordered {
        /// The position of the entry.
        at: Position,
        /// The ballot in the entry.
        ballot: Ballot,
        /// The current and next members whose signatures it contains.
        signers: Vec<Seat>,
    },
    /// It has assembled or accepted the epoch's certificate.
    Certified {
        /// The ballot in the certificate.
        ballot: Ballot,
        /// The current and next members whose signatures it contains.
        signers: Vec<Seat>,
    },
}
