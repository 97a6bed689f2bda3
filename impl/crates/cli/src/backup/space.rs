//! Refuses an online restore that would fill a node's disk, which would stop all its groups' writes.

use super::{load::Loader, remote::Remote};
use crate::failure::Failure;
use indicatif::HumanBytes;
use roadstead_backup::{Plan, Restorable};
use roadstead_base::restore::Progress;
use std::collections::BTreeMap;

pub(super) async fn check(
    loader: &Loader<'_>,
    plan: &Plan,
    targets: &[Remote],
) -> Result<(), Failure> {
    let mut parts = Vec::from_iter(targets.iter().enumerate());
    if shortage(loader, plan, &parts).is_none() {
        return Ok(());
    }
    // An interrupted restore has taken some of its space already, and its groups are closed.
    for (part, target) in std::mem::take(&mut parts) {
        let status = match target.to_add {
            Some(_) => None,
            None => target.status(plan.begin(part).id()).await.ok(),
        };
        if status.is_none_or(|it| matches!(it.progress, Progress::NotBegun | Progress::InUse)) {
            parts.push((part, target));
        }
    }
    let Some((node, bytes)) = shortage(loader, plan, &parts) else { return Ok(()) };
    Err(Failure::refused(format!(
        "the data to restore does not fit on node {node}, so nothing was changed; free {} more \
         there, or choose other nodes with `roadstead group members`, or with --members for groups \
         that the restore creates",
        HumanBytes(bytes)
    )))
}

/// The first node that lacks space for these parts, and how much it lacks.
fn shortage(loader: &Loader<'_>, plan: &Plan, parts: &[(usize, &Remote)]) -> Option<(u32, u64)> {
    let mut needed = BTreeMap::<u32, u64>::new();
    for (part, target) in parts {
        for (node, _) in &target.members {
            *needed.entry(*node).or_default() += plan.bytes(*part);
        }
    }
    needed.into_iter().find_map(|(node, bytes)| {
        let disk = loader.inventory.disks.get(&node)?;
        let lacks = (bytes + disk.reserve_bytes).saturating_sub(disk.disk_free_bytes);
        (lacks > 0).then_some((node, lacks))
    })
}
