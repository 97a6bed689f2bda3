//! `roadstead trace show`.

use crate::{failure::Failure, output::Output, progress::progress};
use roadstead_checker::show::{Error, Options, show};
use roadstead_spec::{GroupId, NodeId};
use rustix::fs::{FileType, fstat};
use std::{
    io::{self, BufWriter},
    path::PathBuf,
};

const AFTER_HELP: &str = "\
Each line begins with the record's number in its file. 7@2 is the entry with index 7 and term 2.
A node writes a dump (*.ring) of its most recent records when a group halts or the event loop \
panics. The command replays the steps of a dump.
Exit codes: 0 success, 1 replaying a dump does not reproduce its recorded states, 2 unreadable \
input.

Examples:
  roadstead trace show run-1 --group 1 | grep RequestVote
  roadstead trace show run-1/node-002-boot-000001.trace --from 100 --to 150
  roadstead trace show run-1 --node 2 --json
  roadstead trace show data/dumps/node-002-boot-000004-01.ring";

/// Print the records of a trace or a crash dump
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// A trace directory, a trace file (*.trace) or a dump (*.ring)
    path: PathBuf,
    /// Show only the records of this node
    #[arg(long)]
    node: Option<u32>,
    /// Show only the records of this group
    #[arg(long, value_parser = clap::value_parser!(i32).range(0..))]
    group: Option<i32>,
    /// Number of the first record to show from each file
    #[arg(long, value_name = "RECORD", default_value_t = 0)]
    from: u64,
    /// Number of the last record to show from each file [default: the last one]
    #[arg(long, value_name = "RECORD")]
    to: Option<u64>,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    if let Some(to) = args.to.filter(|to| *to < args.from) {
        return Err(Failure::Usage(format!("--from {} is greater than --to {to}", args.from)));
    }
    let mut options = Options::default();
    (options.json, options.from, options.to) = (output.json, args.from, args.to);
    (options.node, options.group) = (args.node.map(NodeId), args.group.and_then(GroupId::new));
    // A bar would garble records that reach the terminal, also through a pager.
    let is_file = fstat(io::stdout()).is_ok_and(|it| FileType::from_raw_mode(it.st_mode).is_file());
    options.progress = is_file.then(|| progress(0, super::PROGRESS));
    let shown = show(&args.path, &options, &mut BufWriter::new(io::stdout().lock()));
    drop(options); // clears the bar
    let shown = shown.map_err(|error| match error {
        Error::Write(error) => Failure::Output(error),
        error => Failure::Usage(error.to_string()),
    })?;
    shown.warnings.iter().for_each(|warning| output.warn(warning));
    if shown.records == 0 {
        output.warn("no trace record matches the filters");
    }
    if shown.diverges {
        return Err(Failure::failed("replaying the dump does not reproduce its recorded states"));
    }
    Ok(())
}
