//! Backs a list up, restores it into a new group, reads it there, and removes that group.

use super::{LATE, NAME, PATIENCE, STORED, handle, history, read};
use crate::sim::{
    plan::Plan,
    tally::Check,
    workload::{any_node, awaits, draw, group_id, retry, think},
};
use futures_util::future::join_all;
use roadstead::node::{GroupError, Restoring};
use roadstead_backup::{Destination, Source, file::Writer};
use roadstead_spec::wire::body::Consistency;
use std::{path::Path, sync::Arc};

const FILE: &str = "/backup";
/// Each restore gets a new generation of this group.
const COPY: i32 = 22;

pub(super) async fn run(plan: &Plan) {
    let mut generation = 0;
    while think(3000).await {
        let (group, service) = [LATE, STORED][draw(0..2)];
        let floor = history(group, |it| it.length());
        awaits(NAME, format!("a backup of group {group}"));
        let backup = retry(async || save(group).await).await;

        awaits(NAME, "a new group");
        let mut options = plan.workload_group(COPY, service, 1..=3);
        generation += 1;
        options.generation = generation;
        let add = async |node| {
            let node = handle(node)?;
            // An earlier attempt may have succeeded.
            let _ = node.add_group(options.clone(), None).await;
            node.group(options.group).await
        };
        join_all(options.members.iter().map(|node| retry(async || add(*node).await))).await;

        awaits(NAME, format!("the restore of group {group}"));
        retry(async || restore(&backup, service).await).await;
        for node in &options.members {
            let items = retry(async || read(*node, COPY).await).await;
            history(group, |it| it.read(Check::Restore, floor, &items));
        }

        awaits(NAME, "the removal of a group");
        let remove = async |node| {
            let removed = handle(node)?.remove_group(options.group).await;
            matches!(removed, Ok(_) | Err(GroupError::NoSuchGroup(_))).then_some(())
        };
        join_all(options.members.iter().map(|node| retry(async || remove(*node).await))).await;
    }
}

async fn save(group: i32) -> Option<Arc<roadstead_backup::Plan>> {
    let saving = handle(any_node())?.save(group_id(group), Consistency::Linearizable).await.ok()?;
    let mut writer = Writer::new(Destination::create(Path::new(FILE)).ok()?).ok()?;
    saving.write_to(&mut writer).ok().filter(|is_whole| *is_whole)?;
    writer.finish().ok()?.keep().ok()?;
    let plan =
        Source::open(Path::new(FILE), true).and_then(|it| roadstead_backup::Plan::new(it, 0));
    Some(Arc::new(plan.expect("a complete backup can be read")))
}

/// Resumes where an earlier attempt has stopped.
async fn restore(backup: &Arc<roadstead_backup::Plan>, service: &str) -> Option<()> {
    let targets = [Restoring {
        handle: handle(any_node())?,
        group: group_id(COPY),
        service: service.to_owned(),
    }];
    let mut progress = [targets[0].check(backup.begin(0)).await.ok()?];
    backup.close(&targets, &mut progress, PATIENCE).await.ok()?;
    backup.load(&targets, &mut progress, PATIENCE, || ()).await.ok()
}
