//! `roadstead tenant create --from-group`: a backup of the group, restored into the new tenant.

use super::{Target, backup, create};
use crate::{
    backup::{
        load::{How, Loader, Reading, Unfinished},
        save,
    },
    block_on,
    failure::Failure,
    kv::Freshness,
    output::Output,
};
use tempfile::NamedTempFile;

pub(super) fn run(args: &create::Args, from: i32, output: Output) -> Result<(), Failure> {
    let (Target { name, writer }, reading) = (&args.target, Reading::default());
    // First, so that a wrong id creates no tenant.
    let file = download(&args.target, from)?;
    let source = reading.open(file.path())?;
    let part = source.parts.iter().find(|it| it.has_keys()).cloned().ok_or_else(|| {
        Failure::refused(format!("group {from} is not a kv group; see `roadstead group list`"))
    })?;
    block_on(async {
        create::run(args, output).await?;
        let loader = Loader::new(writer).await?;
        let tenant = backup::find(loader.inventory.catalog.as_ref(), name, None)?;
        let plan = backup::plan(&loader, (file.path(), source, part), tenant, &reading).await?;
        // An interrupted run had another file. A tenant that has been used is never overwritten.
        loader.load(&plan, &How::data_only(Unfinished { start_over: true }), output).await?;
        output.note(&format!(
            "copied group {from} into tenant {name}; the group is unchanged, so remove it when its \
             clients have moved"
        ))
    })
}

fn download(Target { writer, .. }: &Target, group: i32) -> Result<NamedTempFile, Failure> {
    let (downloader, inventory) = save::connect(writer, &[group], Freshness::Linearizable)?;
    let failed = |error| Failure::failed(format!("cannot write a file in $TMPDIR: {error}"));
    let mut file = NamedTempFile::new().map_err(failed)?;
    downloader.save((group, &inventory.holders(group)), &mut file, failed)?;
    Ok(file)
}
