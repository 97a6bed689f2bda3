//! `roadstead repair`: truncates the torn tail of an unacknowledged write after a power cut.

use std::path::PathBuf;

use clap::Args as ClapArgs;
use serde_json::{Value, json};

use roadstead_spec::GroupId;
use roadstead_store::{
    check::GroupReport,
    format::{FORMAT, read_identity},
    repair::{Repair, RepairError, repair, reset_group},
};

use super::{failure::Failure, output::Output};

const AFTER_HELP: &str = "\
The node must be stopped. Without --yes it only says what it would do. It cuts damage at the end \
of the log, beyond everything that the witness
remembers, and keeps the cut bytes in the folder; damage to anything that the node may have \
acknowledged is refused: start such a node with
an empty folder and --replaces.

With --group it gives up what the folder holds of that group, healthy or not: the group comes back \
from its other members, which need a quorum and a leader.

Examples:
  roadstead repair roadstead-dev/n1/data
  roadstead repair roadstead-dev/n1/data --yes
  roadstead repair roadstead-dev/n1/data --group 7 --yes";

/// Repair the data folder of a stopped node that was torn by a power cut
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// The data folder (`data` of the node's configuration)
    data: PathBuf,
    /// Give up this group's log and data here; it comes back from its other members
    #[arg(long, value_name = "GROUP", value_parser = clap::value_parser!(i32).range(0..))]
    group: Option<i32>,
    /// Do it (default: say what would be done)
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
                "giving up a group migrates the folder to format {FORMAT}; the group comes back when \
                 all its members run this release\n"
            )
        });
        return output.answer(
            || reset_json(&report, args.yes),
            || (migration.unwrap_or_default() + &reset_text(&report, args.yes)).into_bytes(),
        );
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
    let members: Vec<String> = group.members.iter().map(ToString::to_string).collect();
    let held =
        group.log.map_or("a damaged log".to_owned(), |log| format!("entries through {}", log.last));
    let (verb, rest) = if done {
        (
            "gave up",
            "start the node: the group comes back from its other members, which need a leader; \
             a pbft group also needs `roadstead node rekey`",
        )
    } else {
        ("would give up", "repeat with --yes to do it")
    };
    format!(
        "{verb} what this folder holds of group {} of nodes {}: {held}\n{rest}\n",
        group.group,
        members.join(", ")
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
        ("cut", "kept", "the node can start")
    } else {
        ("would cut", "keeping them", "repeat with --yes to do it")
    };
    format!(
        "{verb} {} bytes from {} at offset {}, {keeping} in {}; batches through {} stay, the \
         witness remembers {}\n{rest}\n",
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
            "would cut 77 bytes from d/log/0.jnl at offset 4096, keeping them in \
             d/cut-from-0.jnl-at-4096; batches through 12 stay, the witness remembers 11\n\
             repeat with --yes to do it\n"
        );
        assert!(
            text(Some(&repair), true).starts_with("cut 77 bytes")
                && text(Some(&repair), true).ends_with("the node can start\n")
        );
        assert_eq!(text(None, true), "nothing to repair\n");
    }
}
