//! Every decision of the hand-over. The caller checks signatures, and says who has signed.

use super::{Roster, Seat};
use crate::{
    Index,
    pbft::{self, Paper, View},
};

/// The decisions as default methods, so that a mutant can override one.
pub trait Rules {
    /// Whether a quorum of these members has signed.
    fn is_quorum(members: &Roster, signed: impl Fn(&Seat) -> bool) -> bool {
        let seats = members.seats();
        seats.iter().filter(|it| signed(it)).count() >= <Paper as pbft::Rules>::quorum(seats.len())
    }

    /// Whether the next members get the data.
    fn is_approved(members: &Roster, approves: impl Fn(&Seat) -> bool) -> bool {
        Self::is_quorum(members, approves)
    }

    /// Whether a member releases an approved change. A group stops between a change and its
    /// certificate, so all newcomers, and a quorum of the next members, must be ready before.
    fn releases(
        approves: bool,
        members: &Roster,
        next: &Roster,
        is_ready: impl Fn(&Seat) -> bool,
    ) -> bool {
        approves
            && next.seats().iter().all(|seat| members.has(seat) || is_ready(seat))
            && Self::is_quorum(next, is_ready)
    }

    /// Whether a change may be in the log (I-E1).
    fn is_valid(members: &Roster, has_released: impl Fn(&Seat) -> bool) -> bool {
        Self::is_quorum(members, has_released)
    }

    /// Whether a member proposes or accepts a batch. `change`: where its log has one of this
    /// epoch. So no quorum signs for anything behind a change, and an epoch commits one (I-E2).
    fn extends(change: Option<Index>) -> bool {
        change.is_none()
    }

    /// How far a member executes. The change is left to the next epoch: a member that got the
    /// state behind it would not know that its log is closed.
    fn executes(committed: Index, change: Option<Index>) -> Index {
        change.map_or(committed, |change| committed.min(change.prev()))
    }

    /// Whether a member signs the end. `durable`: how far its log is committed and on its disk.
    fn signs_end(durable: Index, change: Index) -> bool {
        change <= durable
    }

    /// Whether the next epoch begins. Its own quorum has signed too, so f + 1 of its correct
    /// members have all data, and can bring the others up to date (I-E3).
    fn is_certified(members: &Roster, next: &Roster, has_ended: impl Fn(&Seat) -> bool) -> bool {
        Self::is_quorum(members, &has_ended) && Self::is_quorum(next, &has_ended)
    }

    /// Whether a message counts, or is still signed, in an epoch.
    fn counts(epoch: u64, view: View) -> bool {
        super::of(view) == epoch
    }

    /// Whether a node votes in an epoch that begins behind `base`. Otherwise it only learns what
    /// is committed.
    fn votes(has_seat: bool, committed: Index, base: Index) -> bool {
        has_seat && committed >= base
    }

    /// Whether a node that is no member may delete its copy: the members do not need it for the
    /// certificate, and it has signed no end.
    fn deletes(members: &Roster, has_begun: impl Fn(&Seat) -> bool, change: Option<Index>) -> bool {
        change.is_none() && Self::is_quorum(members, has_begun)
    }

    /// Whether a node that deleted its copy in epoch `left` follows an invitation. It has
    /// forgotten what it signed in earlier ones.
    fn joins(left: u64, invited_in: u64) -> bool {
        left <= invited_in
    }
}

impl Rules for Paper {}
