//! Restores backups into new groups and in place, and undoes that. Each command may be interrupted
//! at any moment, and is then repeated.

use super::{
    Group, NAME, alongside,
    backup::{self, Backup},
    target::Members,
    timeline::Replacement,
};
use crate::sim::{
    plan::{self, FaultKind, MILLI, SECOND},
    tally::{Check, Situation},
    workload::{
        any_node, awaits, check, draw,
        etcd::{GROUPS, chance, connection::PATIENCE, pick},
        library::disruptions::{crash_soon, inflict},
        now, reach, retry, think,
    },
};
use futures_util::future::{join_all, join3};
use roadstead::GroupOptions;
use roadstead_backup::{Fault, Plan, Restorable, RestoreOptions, Undo};
use roadstead_base::restore::Progress;
use roadstead_env::rt::time::timeout;
use std::{sync::Arc, time::Duration};

const FIRST_COPY: i32 = 30;

pub(super) async fn run(plan: &plan::Plan, groups: &[Group<'_>]) {
    for id in FIRST_COPY.. {
        let one = &groups[draw(0..groups.len())..][..1];
        match draw(0..8) {
            0 | 1 => restore_as_new(plan, &one[0], id).await,
            2 => abandon(one).await,
            3..6 => restore_in_place(one).await,
            _ => restore_in_place(groups).await,
        }
        think(300).await;
        if now() > plan.faults_until {
            break;
        }
    }
}

fn options(in_place: bool) -> RestoreOptions {
    let mut options = RestoreOptions::new(PATIENCE);
    (options.in_place, options.default_group) = (in_place, Some(GROUPS[0].0));
    options
}

/// A backup of each group, and the plan that restores them together.
async fn choose(groups: &[Group<'_>], bump: i64) -> (Vec<Backup>, Arc<Plan>) {
    awaits(NAME, "a backup");
    let backups = join_all(groups.iter().map(Group::take_backup)).await;
    let mut source = backup::open(backups.iter().map(|it| &it.file));
    source.parts.sort_by_key(|it| it.group);
    (backups, Plan::new(source, bump).expect("the files are valid").into())
}

async fn restore_as_new(cluster: &plan::Plan, source: &Group<'_>, id: i32) {
    let bump = draw(-1000..1000).max(0);
    let (backups, plan) = choose(std::slice::from_ref(source), bump).await;
    let new = cluster.workload_group(id, "kv", 1..=pick(&[1, 3, 4, 4]));
    let new = GroupOptions { is_new: chance(2), ..new };
    let timeline = source.timeline.borrow().fork(backups[0].revision, bump);
    let copy = Group::new(source.etcd, new, source.prefix, timeline);
    copy.is_restoring.set(true);
    let targets = [Members::of(&copy.options)];
    targets[0].exists.set(false);
    let work = async {
        if chance(2) {
            // Random interruptions seldom fall between a group's creation and its first order.
            command(format!("group {id}"), async || targets[0].create().await).await;
            think(600).await;
            copy.list(&mut copy.session(), chance(2)).await;
        }
        command(format!("the restore of group {id}"), async || {
            restore(&plan, &targets, false).await
        })
        .await;
        copy.read_history(&mut copy.session()).await;
        copy.await_cache().await;
    };
    alongside(join3(copy.run_clients(), copy.run_backups(), disturb(&copy)), work).await;
    copy.finish().await;
    reach(Situation::NewGroupRestore);
}

pub(in crate::sim::workload::etcd) async fn restore_in_place(groups: &[Group<'_>]) {
    let (backups, plan) = choose(groups, 0).await;
    let targets = Vec::from_iter(groups.iter().map(|it| Members::of(&it.options)));
    let other = if chance(6) { Some(choose(&groups[..1], 0).await.1) } else { None };
    replace(groups, |part| Replacement::Restore(backups[part].revision), async {
        if let Some(other) = other {
            load_partly(&other, &groups[0]).await;
            let mut options = options(true);
            options.start_over = true;
            command("a restore to start over", async || plan.prepare(&targets, &options).await)
                .await;
        }
        command("a restore in place", async || restore(&plan, &targets, true).await).await;
    })
    .await;
    reach(match groups[0].tenant {
        Some(_) => Situation::TenantRestore,
        None => Situation::InPlaceRestore,
    });
    for what in [Undo::Revert, Undo::Redo, Undo::Revert] {
        if chance(3) {
            break;
        }
        think(500).await;
        replace(groups, |_| Replacement::Swap, undo(&targets, what)).await;
    }
    if chance(4) {
        undo(&targets, Undo::Discard).await;
    }
}

pub(in crate::sim::workload::etcd) async fn abandon(groups: &[Group<'_>]) {
    let (_, plan) = choose(groups, 0).await;
    replace(groups, |_| Replacement::Abandon, async {
        load_partly(&plan, &groups[0]).await;
        undo(&[Members::of(&groups[0].options)], Undo::Revert).await;
    })
    .await;
}

/// Closes a live group, and sends it some pieces, but not all.
async fn load_partly(plan: &Arc<Plan>, group: &Group<'_>) {
    let (targets, options) = ([Members::of(&group.options)], options(true));
    command("a group to close", async || plan.prepare(&targets, &options).await).await;
    targets[0].pieces.set(draw(0..plan.len()));
    let _ = plan.restore(&targets, &options, || ()).await;
}

/// Runs `work`, which must replace the data of each group as `expected`.
async fn replace(
    groups: &[Group<'_>],
    expected: impl Fn(usize) -> Replacement,
    work: impl Future<Output = ()>,
) {
    for group in groups {
        group.is_restoring.set(true);
        group.timeline.borrow_mut().compactable = i64::MAX;
    }
    alongside(disturb(&groups[draw(0..groups.len())]), work).await;
    awaits(NAME, "the replaced groups to serve");
    join_all(groups.iter().map(Group::await_read)).await;
    for (part, group) in groups.iter().enumerate() {
        group.is_restoring.set(false);
        group.timeline.borrow_mut().replaced(expected(part));
    }
}

/// Crashes a member in the middle of a command, or has one receive that state in a snapshot.
async fn disturb(Group { options, .. }: &Group<'_>) {
    think(400).await;
    match draw(0..4) {
        0 => crash_soon(any_node()),
        1 => {
            let away = draw(SECOND / 2..SECOND);
            inflict(0, away, pick(&options.members), FaultKind::Kill);
            for node in &options.members {
                inflict(away - 100 * MILLI, 0, *node, FaultKind::Compact(options.group));
            }
        }
        _ => {}
    }
}

async fn restore(plan: &Arc<Plan>, targets: &[Members<'_>], in_place: bool) -> Result<(), Fault> {
    let result = plan.restore(targets, &options(in_place), || ()).await;
    let Err(Fault::Final(_)) = result else { return result.map(drop) };
    // It refuses to repeat a restore that has finished, if clients have written since.
    for (part, target) in targets.iter().enumerate() {
        let status = target.status(plan.begin(part).id()).await?;
        if !matches!(status.progress, Progress::Done | Progress::Changed) {
            return result.map(drop);
        }
    }
    Ok(())
}

async fn undo(targets: &[Members<'_>], what: Undo) {
    let undo = async || roadstead_backup::undo(targets, what, &options(true)).await;
    command(format!("{what:?}"), undo).await;
}

/// Repeats a command until it succeeds, and sometimes beyond that. It must never fail permanently.
async fn command<T>(what: impl Into<String>, run: impl AsyncFn() -> Result<T, Fault>) {
    let what = what.into();
    tracing::warn!("the operator waits for {what}");
    awaits(NAME, &what);
    retry(async || {
        let lifetime = Duration::from_millis(if chance(3) { draw(1..500) } else { 60_000 });
        match timeout(lifetime, Box::pin(run())).await.ok()?.map(drop) {
            Err(Fault::Transient(why)) => awaits(NAME, format!("{what} ({why})")),
            result => {
                check(Check::Resume, result.is_ok(), || format!("{what}: {result:?}"));
                if !chance(4) {
                    return Some(());
                }
                // Clients write meanwhile.
                think(400).await;
            }
        }
        None
    })
    .await;
}
