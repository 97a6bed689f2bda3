//! The program in each node's process.

use super::{
    CONFIGURED, OWN, PARTIAL, caller::Caller, database::Stored, defect::Defect, group_options,
    history, inspection, is_database, machine::Machine, schedule, swarm::Activity, table::TableId,
    watches,
};
use crate::sim::{
    tally::Check,
    workload::{check, draw, think, with_cluster},
};
use futures_util::future::join_all;
use roadstead::{
    GroupOptions,
    node::{GroupError, Handle},
    state_machine::SizeGauge,
};
use roadstead_env::{Instant, rt::spawn_local};
use roadstead_spec::NodeId;

pub(in crate::sim) async fn run(id: NodeId, node: Handle) {
    if with_cluster(|it| Activity::Schedule.node(&it.plan)) == Some(id) {
        spawn_local(schedule::watch());
    }
    if Activity::Watches.is_on() {
        spawn_local(watches::follow_node(node.clone()));
    }
    if Activity::Proxies.is_on() && id.0 > 3 {
        spawn(id, PARTIAL, use_remote_table);
    }
    start_clients(id, CONFIGURED);
    think(500).await;
    if let Some(gauge) = add_own_group(id, &node).await {
        start_clients(id, OWN);
        spawn(id, OWN, async move |it| read_locally(it, &gauge).await);
    }
}

fn spawn(node: NodeId, table: TableId, task: impl AsyncFnOnce(&Caller) + 'static) {
    if let Some(caller) = Caller::on(node, table) {
        spawn_local(async move { task(&caller).await });
    }
}

fn start_clients(node: NodeId, table: TableId) {
    spawn(node, table, use_table);
    if Activity::Watches.is_on() {
        spawn(node, table, watches::lead);
        spawn(node, table, watches::follow_group);
    }
    if Activity::Inspection.is_on() {
        spawn(node, table, inspection::run);
    }
}

/// The node does not know this service, so the group waits for the program after each start.
async fn add_own_group(id: NodeId, node: &Handle) -> Option<SizeGauge> {
    let (options, is_database, was_added) = with_cluster(|it| {
        let was_added = it.workloads.library.has_own_group.contains(&id);
        (group_options(&it.plan, OWN), is_database(&it.plan, OWN), was_added)
    });
    let options = GroupOptions { service: "own".into(), ..options };
    if was_added && draw(0..2) == 0 {
        let other = GroupOptions { generation: 2, ..options.clone() };
        let added = node.add_group(other, Some(Box::new(Machine::default()))).await;
        let holds = matches!(added, Err(GroupError::Differs { .. } | GroupError::ShuttingDown));
        check(Check::Lifecycle, holds, || {
            format!("a group is claimed with different options: {added:?}")
        });
    }
    let (gauge, defect) = (SizeGauge::default(), Defect::draw(id));
    let machine = Machine {
        gauge: gauge.clone(),
        is_slow: draw(0..2) == 0,
        defect,
        clock: (!is_database).then(Instant::now),
        ..Machine::default()
    };
    let machine = if is_database { Stored::boxed(machine) } else { Box::new(machine) };
    if let Err(error) = node.add_group(options, Some(machine)).await {
        let holds = error == GroupError::ShuttingDown
            || (defect.exists() && matches!(error, GroupError::Failed { .. }));
        check(Check::Lifecycle, holds, || error.to_string());
        return None;
    }
    with_cluster(|it| it.workloads.library.has_own_group.insert(id));
    Some(gauge)
}

async fn use_table(caller: &Caller) {
    while think(if Activity::Bursts.is_on() { 800 } else { 400 }).await {
        caller.act().await;
    }
}

/// It begins at once, so that the numbers of its requests overlap with those of the last start.
async fn use_remote_table(caller: &Caller) {
    join_all((0..8).map(|_| caller.write_and_read())).await;
    use_table(caller).await;
}

async fn read_locally(caller: &Caller, gauge: &SizeGauge) {
    while think(800).await {
        let floor = history(OWN, |it| it.seen);
        if let Ok(index) = caller.group.barrier().await {
            let (seen, named) = (gauge.keys() as usize, history(OWN, |it| it.version_at(index)));
            check(Check::Barrier, seen >= named && named >= floor, || {
                format!(
                    "after version {floor}, the program sees a barrier for version {named}, but \
                     reads version {seen}"
                )
            });
        }
    }
}
