//! `roadstead backup undo`: returns to the data that an in-place restore has replaced.

use super::load::{self, Loader};
use crate::{
    block_on,
    endpoints::{List, Writer, items},
    failure::Failure,
    output::Output,
};
use roadstead_backup::{Target, Undo, undo};
use roadstead_command::ids::Ids;

const AFTER_HELP: &str = "\
A group keeps the data that `backup restore --in-place` has replaced, until you discard it or \
restore in place again. An undo keeps the data that it replaces in the same way. It also brings a \
group back online after an abandoned in-place restore. If the command is interrupted, run it \
again.

Examples:
  roadstead backup undo --group 1
  roadstead backup undo --group 1 --redo
  roadstead backup undo --group 1..9 --discard --yes";

/// Undo an in-place restore
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Group ids or id ranges
    #[arg(long, value_name = "ID,…", required = true)]
    group: Vec<List<Ids>>,
    /// Reverse the last undo
    #[arg(long, conflicts_with = "discard")]
    redo: bool,
    /// Delete the data that was kept for undo, to free disk space
    #[arg(long)]
    discard: bool,
    /// Confirm --discard
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    writer: Writer,
}

/// Returns the words for the result, unless the step needs a confirmation that is missing.
pub(crate) fn confirm(what: Undo, yes: bool) -> Result<&'static str, Failure> {
    match what {
        Undo::Discard if !yes => Err(Failure::Usage(
            "this permanently deletes the data that was kept for undo; add --yes to confirm"
                .to_owned(),
        )),
        Undo::Discard => Ok("no longer keeps data for undo"),
        Undo::Redo => Ok("has the restored data"),
        _ => Ok("has its data from before the restore"),
    }
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let what = match args {
        Args { discard: true, .. } => Undo::Discard,
        Args { redo: true, .. } => Undo::Redo,
        _ => Undo::Revert,
    };
    let done = confirm(what, args.yes)?;
    let wanted = items(&args.group);
    let groups = block_on(async {
        let loader = Loader::new(&args.writer).await?;
        let targets = loader.existing(|id| wanted.iter().any(|it| it.contains(id)))?;
        let groups = Vec::from_iter(targets.iter().map(Target::group));
        if let Some(ids) = wanted.iter().find(|ids| !groups.iter().any(|it| ids.contains(*it))) {
            return Err(Failure::refused(format!(
                "the cluster has no {ids}; `roadstead group list` lists its groups"
            )));
        }
        undo(&targets, what, &loader.options()).await.map_err(load::failure)?;
        Ok(groups)
    })?;
    output.answer(
        || serde_json::json!({ "groups": groups }),
        || String::from_iter(groups.iter().map(|id| format!("group {id} {done}\n"))).into_bytes(),
    )
}
