//! `roadstead kv restore`: loads keys into groups that are there and unused.

use super::Target;
use crate::{
    backup::{
        intent::has_closed_groups,
        load::{self, How, Loader, Reading},
    },
    block_on,
    failure::Failure,
    output::Output,
};
use std::path::PathBuf;

const AFTER_HELP: &str = "\
FILE comes from `roadstead kv save` or `etcdctl snapshot save`. Each group in it is restored to \
the group with the same id, which must exist and be unused (never written to). Without --group, \
an etcd snapshot is restored to the default group. The command needs operator rights.
A group rejects clients until it has all its data. If the command is interrupted, run it again.

Examples:
  roadstead group add 9 --members 1,2,3 --consensus-protocol raft
  roadstead kv restore keys.backup --group 9   the one group of the file becomes group 9";

/// Restore a backup file into empty groups
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// A path or s3://BUCKET/KEY
    file: PathBuf,
    #[command(flatten)]
    reading: Reading,
    #[command(flatten)]
    unfinished: load::Unfinished,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(
    Args { file, reading, unfinished, target }: &Args,
    output: Output,
) -> Result<(), Failure> {
    let source = reading.open(file)?;
    if !source.gaps.is_empty()
        || source.parts.iter().any(|it| it.service() != roadstead_services::DEFAULT)
    {
        return Err(Failure::Usage(format!(
            "{} is incomplete, or contains services other than kv; use `roadstead backup restore`",
            file.display()
        )));
    }
    if target.group.is_some() && source.parts.len() > 1 {
        return Err(Failure::Usage(
            "--group: the file holds several groups, so nothing was restored; omit --group, or \
             restore one group with `roadstead backup restore FILE --group SOURCE_ID --to \
             TARGET_ID`"
                .to_owned(),
        ));
    }
    let restored = block_on(async {
        let loader = Loader::connect(&target.writer, &[], has_closed_groups(&source)).await?;
        let plan = loader.plan(file, source, target.group, reading).await?;
        loader.load(&plan, &How::data_only(*unfinished), output).await
    })?;
    load::report(&restored, output)
}
