//! `roadstead tenant create --from-group`: a backup of the group, restored into the new tenant.

use super::{Target, backup, create};
use crate::{
    backup::{
        load::{Loader, Reading, Unfinished},
        save,
    },
    block_on,
    failure::Failure,
    kv::Freshness,
    output::Output,
};
use tempfile::NamedTempFile;

pub(super) fn run(args: &create::Args, from: i32, output: Output) -> Result<(), Failure> {
    // First, so that a wrong id creates no tenant.
    let file = download(&args.target, from)?;
    block_on(async {
        create::run(args, output).await?;
        load(&args.target, &file, output).await?;
        output.note(&format!(
            "copied group {from} into tenant {}; the group is unchanged, so remove it when its \
             clients have moved",
            args.target.name
        ))
    })
}

/// Gives an unused tenant the data that was downloaded, with its history.
pub(super) async fn load(
    target: &Target,
    file: &NamedTempFile,
    output: Output,
) -> Result<(), Failure> {
    let (loader, reading) = (Loader::new(&target.writer).await?, Reading::default());
    let source = (file.path(), reading.open(file.path())?);
    // An interrupted run had another file. A tenant that has been used is never overwritten.
    let unfinished = Unfinished { start_over: true };
    backup::fill((&loader, &target.name), source, &reading, unfinished, output).await
}

pub(super) fn download(
    Target { writer, .. }: &Target,
    group: i32,
) -> Result<NamedTempFile, Failure> {
    let (downloader, inventory) = save::connect(writer, &[group], Freshness::Linearizable)?;
    if inventory
        .groups
        .get(&group)
        .is_some_and(|it| !roadstead_backup::has_keys(&it.status.service))
    {
        return Err(Failure::refused(format!(
            "group {group} is not a kv group; see `roadstead group list`"
        )));
    }
    let failed = |error| Failure::failed(format!("cannot write a file in $TMPDIR: {error}"));
    let mut file = NamedTempFile::new().map_err(failed)?;
    downloader.save((group, &inventory.holders(group)), &mut file, failed)?;
    Ok(file)
}
