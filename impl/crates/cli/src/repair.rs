//! `roadstead repair`: discards a stopped node's replica of a group, or truncates a torn write.

use std::path::PathBuf;

use serde_json::{Value, json};

use roadstead_spec::GroupId;
use roadstead_store::{
    check::GroupReport,
    format::{FORMAT, read_identity},
    repair::{Repair, RepairError, repair, reset_group},
};

use super::{failure::Failure, output::Output, text::joined};

const AFTER_HELP: &str = "\
The node must be stopped. Without --yes, this is a dry run.

With --group, the command discards this node's replica of that group, whether damaged or not. The \
replica is then rebuilt from the other members, which need a quorum and a leader.

A torn write after a power failure needs no repair, because the next start discards it. The \
exception is a data directory of formats 1 to 3, before its migration. Without --group, the command \
truncates such a tail of the write-ahead log, and saves the removed bytes in the data directory. It \
only truncates after the last write that the witness file records as durable, and refuses if the \
node may have acknowledged the damaged data. In that case, start the node with an empty data \
directory, using `roadstead node --replaces`.

Examples:
  roadstead repair roadstead-dev/n1/data --group 7
  roadstead repair roadstead-dev/n1/data --group 7 --yes
  roadstead repair /var/lib/roadstead --yes";

/// Discard a stopped node's damaged replica, or truncate a torn write before a migration
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Data directory (`data` in the node's configuration)
    data: PathBuf,
    /// Discard this node's replica of the group, so that it is rebuilt from the other members
    #[arg(long, value_name = "GROUP", value_parser = clap::value_parser!(i32).range(0..))]
    group: Option<i32>,
    /// Discard the replica of --group, or else truncate the torn tail (default: dry run)
    #[arg(long)]
    yes: bool,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    if let Some(group) = args.group.and_then(GroupId::new) {
        let is_old =
            read_identity(&args.data).is_ok_and(|it| it.is_some_and(|it| it.format < FORMAT));
        let report = reset_group(&args.data, group, args.yes).map_err(|error| failure(&error))?;
        let migration = is_old.then(|| {
            format!(
                "discarding a replica migrates the directory to format {FORMAT}, which earlier \
                 releases cannot open\n"
            )
        });
        let text = migration.unwrap_or_default() + &reset_text(&report, args.yes);
        return output.value(&reset_json(&report, args.yes), |_| text);
    }
    let repair = repair(&args.data, args.yes).map_err(|error| failure(&error))?;
    output.answer(
        || repair_json(repair.as_ref(), args.yes),
        || text(repair.as_ref(), args.yes).into_bytes(),
    )
}

fn failure(error: &RepairError) -> Failure {
    let exit_code = match error {
        RepairError::Open(open) => open.exit_code(),
        RepairError::Refused(_) | RepairError::Io { .. } => 1,
    };
    Failure::of_store(exit_code, error)
}

fn reset_json(group: &GroupReport, done: bool) -> Value {
    json!({
        "group": group.group,
        "done": done,
        "members": group.members,
        "last": group.log.map(|log| log.last),
    })
}

fn reset_text(group: &GroupReport, done: bool) -> String {
    let held = group
        .log
        .map_or("a damaged log".to_owned(), |log| format!("log entries through {}", log.last));
    let (verb, rest) = if done {
        (
            "discarded",
            "start the node to rebuild the replica from the other members, which need a leader; a \
             pbft group also needs `roadstead node rekey NODE`",
        )
    } else {
        ("would discard", "this was a dry run; add --yes to apply it")
    };
    format!(
        "{verb} this node's replica of group {} (members {}), which had {held}\n{rest}\n",
        group.group,
        joined(&group.members, ", ")
    )
}

fn repair_json(repair: Option<&Repair>, done: bool) -> Value {
    repair.map_or(json!({ "needed": false, "done": false }), |repair| {
        json!({
            "needed": true,
            "done": done,
            "file": repair.file,
            "offset": repair.offset,
            "bytes": repair.bytes,
            "backup": repair.backup,
            "last_batch": repair.last_batch,
            "witnessed_batch": repair.witnessed,
        })
    })
}

fn text(repair: Option<&Repair>, done: bool) -> String {
    let Some(repair) = repair else { return "nothing to repair\n".to_owned() };
    let (verb, keeping, rest) = if done {
        ("truncated", "kept", "the node can start")
    } else {
        ("would truncate", "keeping them", "this was a dry run; add --yes to apply it")
    };
    format!(
        "{verb} {} bytes from {} at offset {}, {keeping} in {}; only an unfinished write is \
         affected: batches through {} remain, and the last batch recorded as durable is \
         {}\n{rest}\n",
        repair.bytes,
        repair.file.display(),
        repair.offset,
        repair.backup.display(),
        repair.last_batch,
        repair.witnessed
    )
}

#[cfg(test)]
mod tests {
    use super::{Repair, text};

    #[test]
    fn a_dry_run_says_what_would_go_and_what_stays() {
        let repair = Repair {
            file: "d/log/0.jnl".into(),
            offset: 4_096,
            bytes: 77,
            backup: "d/cut-from-0.jnl-at-4096".into(),
            last_batch: 12,
            witnessed: 11,
        };
        assert_eq!(
            text(Some(&repair), false),
            "would truncate 77 bytes from d/log/0.jnl at offset 4096, keeping them in \
             d/cut-from-0.jnl-at-4096; only an unfinished write is affected: batches through 12 \
             remain, and the last batch recorded as durable is 11\n\
             this was a dry run; add --yes to apply it\n"
        );
        assert!(
            text(Some(&repair), true).starts_with("truncated 77 bytes")
                && text(Some(&repair), true).ends_with("the node can start\n")
        );
        assert_eq!(text(None, true), "nothing to repair\n");
    }
}
