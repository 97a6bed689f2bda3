//! The records of a PBFT group. A signed message binds its signer whoever brings it, and however
//! often: so signing is recorded, and sending is not.

use super::{Content, Digest, EpochFact};
use crate::{
    EntryId,
    outbox::Ticket,
    pbft::{Effect, Event, Message, Params, State},
};
use alloc::{boxed::Box, vec::Vec};
use serde::{Deserialize, Serialize};

/// What happened to a member, in the order in which it happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PbftFact {
    /// It came up from its disk: the first fact of a boot.
    Recovered {
        /// What `step` is told in this boot.
        params: Box<Params>,
        /// Where `step` starts from.
        state: Box<State>,
        /// The last entry that the state machine has.
        applied: EntryId,
    },
    /// `step` was called. Each effect that writes has the next ticket.
    Stepped {
        /// With this event.
        event: Event,
        /// These effects came out.
        effects: Vec<Effect>,
        /// [`Digest::of_state`] of the state that it left behind.
        after: Digest,
    },
    /// Every write through this one is durable.
    Durable(Ticket),
    /// The member signed this.
    Signed(Message),
    /// The state machine applied these entries.
    Applied(Content),
    /// The state machine goes on from the state behind this entry.
    Installed(EntryId),
    /// [`crate::pbft::epoch::begin`] was called. Its write has the next ticket.
    Began {
        /// What `step` is given from now on.
        params: Box<Params>,
        /// The epoch.
        epoch: u64,
        /// The log with which it begins.
        base: crate::pbft::Position,
    },
    /// A step of a membership change. Since format 7.
    Epoch {
        /// The digest that names the epoch. Every signature of a ballot covers it.
        name: [u8; 32],
        /// What happened.
        fact: Box<EpochFact>,
    },
}
