//! What each table must do once the faults are over.

use super::{
    MIGRATED, OWN, PARTIAL, awaiting,
    caller::Caller,
    group_options, history, inspection, is_database,
    lifecycle::any_member,
    swarm::Activity,
    table::{TIMER, Table, TableId, encode},
};
use crate::sim::{
    plan::Plan,
    tally::Check,
    workload::{check, retry},
};
use futures_util::future::join_all;
use roadstead::{
    GroupOptions, Response, Typed,
    applier::testing::{HarnessError, StateMachineHarness},
};
use roadstead_env::batch_size;
use roadstead_spec::{
    sessions::{ANSWER_BYTES_MAX, TABLE_BYTES_MAX},
    wire::body::Consistency,
};

pub(super) async fn run(plan: &Plan, table: TableId) {
    let (options, group) = (group_options(plan, table), table.group);
    awaiting(format!("the tickets of group {group}"), resolve_tickets(table, &options)).await;
    let nodes = if table == PARTIAL { plan.members() } else { options.members.clone() };
    let has_timer = table == OWN && !is_database(plan, table);
    let serve = async |node| {
        retry(async || Caller::on(node, table)?.write().await).await;
        retry(async || {
            let all = Caller::on(node, table)?.read_all(Consistency::Linearizable).await?;
            (!has_timer || all.items.iter().all(|(key, _)| *key != TIMER)).then_some(())
        })
        .await;
    };
    join_all(
        nodes.iter().map(|it| awaiting(format!("node {it} to serve group {group}"), serve(*it))),
    )
    .await;
    let is_current = async |node| {
        let caller = Caller::on(node, table)?;
        // The model has no indices for NuRaft's commands.
        if table == MIGRATED {
            caller.group.barrier().await.ok()?;
        }
        inspection::digest(&caller).await.filter(|it| *it == history(table, |it| it.newest()))
    };
    let replicas = options.members.iter().map(|it| retry(async || is_current(*it).await));
    awaiting(format!("the digests of group {group}"), join_all(replicas)).await;
    if table == OWN && Activity::Inspection.is_on() {
        let replayed = replay(table);
        check(Check::Inspection, matches!(replayed, Ok(true)), || {
            format!("the harness does not reproduce the model: {replayed:?}")
        });
    }
}

/// A ticket gets its result, unless that was too large to keep, or sessions may have been evicted.
async fn resolve_tickets(table: TableId, options: &GroupOptions) {
    let may_evict = batch_size(TABLE_BYTES_MAX / 56, TABLE_BYTES_MAX) < TABLE_BYTES_MAX;
    let tickets = history(table, |it| std::mem::take(&mut it.tickets));
    join_all(tickets.into_iter().map(async |(command, mut ticket)| {
        retry(async || {
            let response =
                Caller::on(any_member(options), table)?.send(&command, &mut ticket).await;
            let reply = history(table, |it| encode(&it.execution(&command).map(|it| &it.reply)));
            let is_large = reply.len() > ANSWER_BYTES_MAX;
            (matches!(response, Response::Committed { .. }) || is_large || may_evict).then_some(())
        })
        .await;
    }))
    .await;
}

/// Whether the harness for users' tests, an applier without threads, arrives at the model's data.
fn replay(table: TableId) -> Result<bool, HarnessError> {
    let versions = history(table, |it| Vec::from_iter(it.versions.iter().take(40).cloned()));
    let commands = Vec::from_iter(versions.iter().filter_map(|it| it.command.as_ref().map(encode)));
    StateMachineHarness::check_determinism(|| Typed(Table), &commands, &commands)?;
    let mut harness = StateMachineHarness::new(|| Typed(Table))?;
    harness.apply(commands)?;
    let items = harness.items()?.into_iter().collect();
    Ok(versions.last().is_some_and(|it| it.map.0 == items))
}
