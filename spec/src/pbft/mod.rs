//! The PBFT core: one pure transition function over a small state, as [`crate::raft`] is.
//!
//! A group of 4 to 7 members keeps one log whose entries are chained by their digests. The primary
//! of a view proposes batches; members sign PREPARE for the end of a batch, and with a quorum of
//! them COMMIT; a quorum of those commits the log through there. When a primary does not serve, the
//! members change the view, and the next primary goes on from the highest certificate.
//!
//! The core sees no signature, no key and no bytes of an entry. Its driver delivers a message only
//! if `from` has signed it, and a certificate only if a quorum has signed it.
//!
//! What it may do is proved in `model/proof/pbft.py`, for any number of members, views and entries. Why
//! it is as it is: `docs/design/pbft.md`.
//!
//! Source: Castro & Liskov, "Practical Byzantine Fault Tolerance" (OSDI 1999): "the paper", by
//! section.

mod agreement;
mod answers;
pub mod catch_up;
mod checkpoint;
mod effect;
pub mod epoch;
mod event;
mod log;
mod message;
mod params;
mod position;
pub mod read;
mod recover;
mod rules;
mod state;
mod step;
#[cfg(test)]
mod tests;
pub mod time;
pub mod transfer;
mod view_change;
mod votes;

pub use answers::AnswerVotes;
pub use checkpoint::StateVotes;
pub use effect::{Append, Effect, Invariant};
pub use event::Event;
pub use log::Log;
pub use message::{Change, Message};
pub use params::{BadParams, Limits, MEMBERS_MIN, Params};
pub use position::{Certificate, ChainDigest, Position, View};
pub use recover::{Unrecoverable, found, recover};
pub use rules::{Paper, Rules};
pub use state::{Hard, Phase, State};
pub use step::{step, step_with};
pub use votes::{Stage, Vote, Votes};
