//! Makes the program's own machine fail on one node. That must stop only this replica, and leave its
//! data intact for the next start.

use super::{has_time_for, swarm::Activity};
use crate::sim::{
    plan::{FaultKind, MILLI, Micros, SECOND},
    probe::observe,
    workload::{draw, with_cluster},
};
use rand::RngExt;
use roadstead::StateMachineError;
use roadstead_spec::NodeId;
use std::panic::resume_unwind;

const MESSAGE: &str = "injected failure";

/// From when on calls may fail.
#[derive(Clone, Copy, Default)]
pub(super) struct Defect(Option<Micros>);

impl Defect {
    /// Also schedules the restart that repairs it.
    pub(super) fn draw(node: NodeId) -> Self {
        let (after, lasts) = (draw(0..2 * SECOND).saturating_sub(SECOND / 2), 3 * SECOND / 2);
        let restart = [FaultKind::Kill, FaultKind::Restart][draw(0..2_usize)];
        let has_time = has_time_for(after + lasts + SECOND);
        Self(with_cluster(|it| {
            (has_time && Activity::Defects.node(&it.plan) == Some(node)).then(|| {
                let life = it.running(node).number;
                it.workloads.library.defective.insert(life);
                it.inflict(after + lasts, 100 * MILLI, node, restart);
                it.now + after
            })
        }))
    }

    pub(super) const fn exists(self) -> bool {
        self.0.is_some()
    }

    pub(super) fn is_due(self) -> bool {
        let is_due = |at| observe(|it, _| it.now >= at && it.rng.random_ratio(1, 5));
        self.0.and_then(is_due) == Some(true)
    }

    /// Strikes if that is due.
    pub(super) fn fail(self) -> Result<(), StateMachineError> {
        if self.is_due() { self.strike() } else { Ok(()) }
    }

    /// Returns an error, or panics.
    pub(super) fn strike(self) -> Result<(), StateMachineError> {
        if self.0.is_some_and(|it| it.is_multiple_of(2)) {
            Self::panic();
        }
        Err(StateMachineError::Corrupt(MESSAGE.into()))
    }

    /// Without the panic hook, which would print.
    pub(super) fn panic() -> ! {
        resume_unwind(Box::new(MESSAGE))
    }
}
