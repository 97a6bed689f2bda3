//! `roadstead trace check`.

use crate::{failure::Failure, output::Output, progress::progress, text::counted};
use roadstead_checker::{
    Options,
    gaps::Gap,
    replay,
    verdict::{Rejection, Verdict},
};
use std::path::PathBuf;

const AFTER_HELP: &str = "\
Replays every recorded step, and checks the invariants within and across nodes.
Exit codes: 0 no violation, 1 a violation, 2 the trace cannot be checked.

Examples:
  roadstead dev --trace run-1            record a run; kill -9 a node if you like
  roadstead trace check run-1
  roadstead trace check run-1 --json     with counts of each kind of event and message";

/// Check a recorded run against the specification
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// The directory with the trace files of all nodes
    dir: PathBuf,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let options = Options { progress: Some(progress(0, super::PROGRESS)), ..Options::default() };
    let verdict = replay(&args.dir, &options).map_err(|error| Failure::Usage(error.to_string()))?;
    drop(options); // clears the bar
    if let Some(Rejection { gap: Some(gap), file, record, .. }) = &verdict.rejection
        && !matches!(gap, Gap::Unfinished(_))
    {
        return Err(Failure::Usage(format!(
            "{gap}: record {record} of {file} depends on missing trace records; stop the nodes \
             and copy their files again, or record a new run with --trace on every start"
        )));
    }
    verdict.notes.iter().for_each(|note| output.warn(note));
    let printed = output.value(&verdict, text);
    // A closed pipe must not turn a violation into exit code 0.
    if verdict.conforms { printed } else { Err(Failure::Told) }
}

fn text(verdict: &Verdict) -> String {
    if let Some(rejection) = &verdict.rejection {
        return format!(
            "{rejection}Unless files were changed or mixed from different runs, this is a bug or a \
             disk fault: keep the trace."
        );
    }
    let figures = &verdict.figures;
    format!(
        "replayed {} of {} on {} ({}, {} killed or still running)\nok: no violations{}",
        counted(figures.steps, "step"),
        counted(figures.groups as u64, "group"),
        counted(figures.nodes as u64, "node"),
        counted(figures.boots as u64, "process start"),
        figures.killed,
        if verdict.notes.is_empty() { "" } else { ", but the check is partial (see the warnings)" },
    )
}
