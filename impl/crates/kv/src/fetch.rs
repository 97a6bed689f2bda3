//! Reads many items from the store, with one scan for each run of nearby revisions.

use crate::{item::Revision, view::View};
use bytes::Bytes;
use roadstead_base::state_machine::StateMachineError;
use roadstead_env::batch_size;
use std::ops::ControlFlow;

/// A scan seeks in every level of the store, so fewer items are read one by one.
const RUN_MIN: usize = 16;
/// A point read costs about as much as scanning this many small items.
const POINT_READ_COST: usize = 4;

/// A revision, and its position in the caller's order.
type Wanted = (Revision, usize);

impl View<'_> {
    /// Passes each item to `found`, in the store's order, so that each block is read once.
    pub(super) fn fetch_items(
        &self,
        mut wanted: Vec<Wanted>,
        mut found: impl FnMut(Wanted, &Bytes) -> Result<(), StateMachineError>,
    ) -> Result<(), StateMachineError> {
        wanted.sort_unstable_by_key(|(revision, _)| *revision);
        let run_min = batch_size(2, RUN_MIN);
        for run in wanted.chunk_by(|one, next| is_near(one.0, next.0)) {
            let rest = if run.len() < run_min { run } else { self.scan_run(run, &mut found)? };
            rest.iter().try_for_each(|it| found(*it, &self.stored(it.0)?))?;
        }
        Ok(())
    }

    /// Scans until it has skipped more than point reads would have cost. Returns the rest of the run.
    fn scan_run<'r>(
        &self,
        mut run: &'r [Wanted],
        found: &mut impl FnMut(Wanted, &Bytes) -> Result<(), StateMachineError>,
    ) -> Result<&'r [Wanted], StateMachineError> {
        let [(first, _), .., (last, _)] = run else { return Ok(run) };
        let (start, end) = (first.key(), [&last.key()[..], &[0]].concat());
        let mut credit = RUN_MIN;
        self.state.scan(&start..&end, &mut |key, stored| {
            match run {
                [next, rest @ ..] if key == next.0.key() => {
                    found(*next, &stored)?;
                    (run, credit) = (rest, credit + POINT_READ_COST);
                }
                _ => credit = credit.saturating_sub(1 + (stored.len() >> 10)),
            }
            Ok(if credit == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        Ok(run)
    }
}

/// An estimate, because the index does not know how many changes a main revision has.
fn is_near(one: Revision, next: Revision) -> bool {
    let subs = if one.main == next.main { next.sub - one.sub } else { next.sub };
    next.main.abs_diff(one.main) + u64::from(subs) <= 2 * POINT_READ_COST as u64
}
