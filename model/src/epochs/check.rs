//! Invariants and reachability properties.

use super::{
    Event,
    state::{Entry, Nodes, State},
};
use crate::{Invariant, Sometimes};
use roadstead_spec::invariants::Broken;

pub(super) const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-E1",
        statement: "a quorum of its epoch approved every certified change and every newcomer; a \
                    member releases only what its operator approves",
        source: "ours",
    },
    Invariant {
        id: "I-E2",
        statement: "all epochs commit a single log; an epoch commits nothing after a membership \
                    change, and certifies only that change",
        source: "Lamport, Malkhi & Zhou 2010, the stop sign",
    },
    Invariant {
        id: "I-E3",
        statement: "f + 1 correct members of the newest certified epoch have its base on disk; a \
                    deleted certificate is with f + 1 correct members of its epoch or a later one",
        source: "ours",
    },
    Invariant {
        id: "I-E4",
        statement: "only members vote in an epoch, and only for logs that begin with its base",
        source: "ours",
    },
];

pub(super) const SOMETIMES: &[Sometimes] = &[
    Sometimes {
        name: "a change is ordered after all approvals were withdrawn",
        twin_of: &["I-E1"],
    },
    Sometimes { name: "a view change drops a change", twin_of: &["I-E2"] },
    Sometimes { name: "a node restarts with a change in its log", twin_of: &["I-E2", "I-E3"] },
    Sometimes { name: "a state is installed", twin_of: &["I-E2"] },
    Sometimes { name: "a node catches up on two certificates", twin_of: &["I-E2"] },
    Sometimes { name: "a node stores a certificate without its base", twin_of: &["I-E4"] },
    Sometimes { name: "a former member deletes its replica", twin_of: &["I-E3"] },
    Sometimes { name: "a node that deleted its replica votes again", twin_of: &["I-E2", "I-E4"] },
];

/// In the order of [`SOMETIMES`].
pub(super) enum Reach {
    Withdrawn,
    Dropped,
    Restarted,
    Installed,
    TwoBehind,
    WithoutBase,
    Deleted,
    Returned,
}

impl Reach {
    /// What this event is about to show.
    pub(super) fn of(state: &State, node: usize, event: Event) -> Option<Self> {
        let own = state.replicas[node].as_ref()?;
        let is_withdrawn = state.approves == Nodes::default() && state.released.has(node);
        Some(match event {
            Event::Order { .. } if state.left[node] > 0 => Self::Returned,
            Event::Order { next: Some(_), .. } if is_withdrawn => Self::Withdrawn,
            Event::NewView if own.change().is_some() => Self::Dropped,
            Event::Restart if own.change().is_some() => Self::Restarted,
            Event::Install { .. } => Self::Installed,
            Event::Adopt if own.epoch + 2 < state.bases.len() => Self::TwoBehind,
            Event::Adopt if !own.log.starts_with(state.base(own.epoch + 1)) => Self::WithoutBase,
            Event::Delete if own.locked > 0 => Self::Deleted,
            _ => return None,
        })
    }
}

pub(super) fn require(holds: bool, invariant: &'static str, or: &str) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err(Broken { invariant, values: or.to_owned() }) }
}

/// This node is about to sign PREPARE.
pub(super) fn voter(state: &State, node: usize) -> Result<(), Broken> {
    let fit = state.nodes(|it| {
        state.members(it.epoch).correct().has(node) && it.log.starts_with(state.base(it.epoch))
    });
    require(fit.has(node), "I-E4", "a voter is not a member or lacks the base")
}

/// A quorum has signed COMMIT for this log.
pub(super) fn commit(state: &State, log: &[Entry]) -> Result<(), Broken> {
    let is_one = log.starts_with(&state.history) || state.history.starts_with(log);
    require(is_one, "I-E2", "two committed logs conflict")?;
    let stops =
        log.windows(2).all(|two| two[1].epoch == two[0].epoch + usize::from(two[0].next.is_some()));
    require(stops, "I-E2", "an epoch commits an entry after its change")
}

pub(super) fn copies(state: &State) -> Result<(), Broken> {
    let newest = state.bases.len() - 1;
    let holders = state.nodes(|it| it.log[..it.written].starts_with(state.base(newest)));
    require(state.members(newest).has_two_of(holders), "I-E3", "too few members have the data")?;
    let deleted = state.left.into_iter().max().unwrap_or_default();
    let is_kept = |epoch| state.members(epoch).has_two_of(state.nodes(|it| it.epoch >= epoch));
    require((deleted..=newest).any(is_kept), "I-E3", "too few members have the certificate")
}
