//! Paces the messages that a member sends to one that reports being behind.
//!
//! A member repeats its report with each heartbeat, and on a slow link it does so long after the
//! first response was sent. If every member responded to every report, the responses of all groups
//! would fill that link, and delay the entries that the member needs.

use crate::{context::Context, timers::Millis};
use roadstead_spec::{Index, NodeId, pbft::View, wire::body::Standing};
use std::mem::discriminant;

/// The interval between equal reminders starts at half an election timeout, and doubles this often.
const DOUBLINGS_MAX: u32 = 3;

/// What a member lacks. Each variant includes its report, because a member that has made progress
/// may need a message that it has ignored before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reminder {
    /// The COMMITs of a quorum.
    Commits { at: Index, reported: Standing },
    /// The messages that lead to a view.
    View { view: View, entered: bool, reported: Standing },
    /// The certificates of the epochs that it has not completed.
    Certificates { reported: u64 },
}

#[derive(Debug)]
struct Sent {
    to: NodeId,
    reminder: Reminder,
    at: Millis,
    doublings: u32,
}

/// The last reminder of each kind to each node.
#[derive(Debug, Default)]
pub(super) struct Reminders(Vec<Sent>);

impl Reminders {
    /// Whether to send a reminder now; if so, its interval starts again.
    pub(super) fn poll(&mut self, ctx: &Context, to: NodeId, reminder: Reminder) -> bool {
        let first = Sent { to, reminder, at: ctx.now, doublings: 0 };
        let is_of_kind =
            |it: &&mut Sent| it.to == to && discriminant(&it.reminder) == discriminant(&reminder);
        match self.0.iter_mut().find(is_of_kind) {
            None => self.0.push(first),
            Some(last) if last.reminder != reminder => *last = first,
            Some(last) if ctx.now.since(last.at) >= (ctx.election_ms() / 2) << last.doublings => {
                (last.at, last.doublings) = (ctx.now, (last.doublings + 1).min(DOUBLINGS_MAX));
            }
            Some(_) => return false,
        }
        true
    }

    /// Earlier reminders may have been lost with the previous connection.
    pub(super) fn on_connect(&mut self, peer: NodeId) {
        self.0.retain(|it| it.to != peer);
    }
}
