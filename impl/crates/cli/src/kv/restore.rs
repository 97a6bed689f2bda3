//! `roadstead kv restore`: loads keys into groups that are there and unused.

use super::{Target, import};
use crate::{
    backup::load::{self, Loader, NewGroups, Reading, Unsupported},
    block_on,
    endpoints::{AdminToken, Writer},
    failure::Failure,
    output::Output,
};
use roadstead_backup::Format;
use std::path::PathBuf;

const AFTER_HELP: &str = "\
FILE comes from `roadstead kv save` or `etcdctl snapshot save`. Each group in it is restored to \
the group of the same number, which must be there and unused; the keys of etcd go where the \
nodes route them.
A group serves nobody until it has all its data. If the command breaks off, repeat it.

Examples:
  roadstead group add 9 --members 1,2,3 --consensus-protocol raft
  roadstead kv restore keys.backup --group 9   the one group of the file becomes group 9";

/// Write the data of a file into new groups
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The file
    file: PathBuf,
    #[command(flatten)]
    reading: Reading,
    #[command(flatten)]
    unfinished: load::Unfinished,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    token: AdminToken,
}

pub(super) fn run(
    Args { file, reading, unfinished, target, token }: &Args,
    output: Output,
) -> Result<(), Failure> {
    let source = reading.open(file)?;
    if source.format == Format::Backup {
        return Err(Failure::Usage(format!(
            "{} is a file of `backup save`; use `roadstead backup restore`",
            file.display()
        )));
    }
    if target.group.is_some() && source.parts.len() > 1 {
        return Err(Failure::Usage(
            "--group: the file holds several groups, and nothing is restored; leave the option \
             out, or use `roadstead backup restore --group ID --to ID`"
                .to_owned(),
        ));
    }
    let can_import = source.format == Format::Keys && reading.bump_revision.is_none();
    let writer = Writer {
        endpoints: target.endpoints.clone(),
        token: token.clone(),
        user: target.user.clone(),
    };
    let restored = block_on(async {
        let loaded = match Loader::new(&writer).await {
            Ok(loader) => {
                let plan = loader.plan(file, source, target.group, reading).await?;
                let groups = Vec::from_iter(plan.parts().iter().map(|part| part.group));
                (loader.load(&plan, &NewGroups::default(), *unfinished).await?, groups)
            }
            // The admin API may be closed to a caller whom the groups serve.
            Err(Failure::Failed(why)) if can_import => (
                Err(Unsupported(why.error)),
                source.parts.iter().map(|it| target.group.unwrap_or(it.group)).collect(),
            ),
            Err(failure) => return Err(failure),
        };
        match loaded {
            (Err(Unsupported(why)), groups) if can_import => {
                import::run(file, target, &groups, &why, output).await
            }
            (loaded, _) => Ok(loaded?),
        }
    })?;
    load::report(&restored, output)
}
