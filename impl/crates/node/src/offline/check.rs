//! Adds to the store's check what only a node can judge: whether its files fit together.

use crate::backup::read_reserved;
use roadstead_applier::{Failure, StateEpoch, applied};
use roadstead_spec::{cluster::CATALOG, tenant::TENANT};
use roadstead_store::{OpenError, check::Report, offline::ReadOnly};
use std::path::Path;

/// Checks a data directory that no process uses. Damage is not an error, but a problem in the report.
pub fn check(dir: &Path) -> Result<Report, OpenError> {
    let mut report = roadstead_store::check::check(dir)?;
    if report.problems.is_empty() {
        report.problems =
            ReadOnly::open(dir).map_or_else(|it| vec![it.to_string()], |it| lost_states(&it));
    }
    report.problems.extend(read_reserved(dir).err().map(|error| {
        format!(
            "cannot read restoring.json ({error}), so empty groups would reject requests; finish \
             the restore, or delete the file"
        )
    }));
    Ok(report)
}

/// The groups whose logs cannot bring their states up to date.
fn lost_states(store: &ReadOnly) -> Vec<String> {
    let state = store.state();
    let problems = store.groups.iter().filter_map(|it| {
        // Any other service may keep its state in a database of its own.
        let service = it.record.service.as_str();
        roadstead_services::names().chain([TENANT, CATALOG]).find(|name| *name == service)?;
        let log_base = it.log.as_ref().ok()?.base.index;
        let failure = match applied(&*state, it.record.local, StateEpoch(it.state_epoch)) {
            Ok(applied) if applied.index >= log_base => return None,
            Ok(applied) => Failure::StateLost { applied, log_base },
            Err(failure) => failure,
        };
        Some(format!("group {}: {failure}", it.record.group))
    });
    problems.collect()
}
