//! What the model is built of.

use super::{Disk, forwarded};
use roadstead_spec::pbft::{
    Certificate, Change, Effect, Event, Hard, Paper, Params, Position, Rules, State, View,
    catch_up::Rules as _, step_with,
};

/// Functions of production, or with a bug.
#[derive(Clone, Copy, Debug)]
pub struct Build {
    /// The core.
    pub step: fn(&Params, &mut State, Event, &mut Vec<Effect>),
    /// Its rule for quorums: who may hear enough.
    pub quorum: fn(usize) -> usize,
    /// Its rule for the beginning of a view.
    pub begins: fn(&[Change]) -> Certificate,
    /// The event for a transferred state.
    pub transferred: fn(Position, View, bool) -> Event,
    /// What a start reads from the disk.
    pub reads: fn(Disk) -> Hard,
    /// Whether certificates are checked before the core hears of them.
    pub proves: bool,
}

impl Build {
    /// Production's.
    pub const PAPER: Self = Self { step: step_with::<Paper>, ..Self::of::<Paper>() };

    /// With the rules of a mutant.
    pub const fn of<R: Rules>() -> Self {
        Self {
            step: forwarded::step::<R>,
            quorum: R::quorum,
            begins: R::begins,
            transferred: Paper::transferred,
            reads: |disk| disk.hard,
            proves: true,
        }
    }
}
