//! Programs that embed the nodes, a native client, and an operator. They share two lists: one in a
//! state machine that each program adds some time after its start, and one in a `Database`.

mod history;
mod machines;
mod operator;
mod program;

pub(in crate::sim) use program::run as program;

use super::{awaits, draw, expect, group_id, retry, think, with_cluster};
use crate::sim::{plan::Plan, tally::Check, world::network::name_of};
use futures_util::future::join3;
use history::History;
use machines::{List, StoredList, decode};
use roadstead::{
    Group, NodeOptions,
    client::{Client, ClientOptions, Outcome},
    database::DatabaseMachine,
    node::{Handle, Services},
};
use roadstead_spec::{NodeId, wire::body::Consistency};
use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};

pub(super) const NAME: &str = "the library workload";

/// The groups, and the services into which their backups are restored.
const LATE: (i32, &str) = (20, "list");
const STORED: (i32, &str) = (21, "stored-list");
const PATIENCE: Duration = Duration::from_secs(2);

pub(super) type Shared = BTreeMap<i32, Rc<RefCell<History>>>;

fn history<T>(group: i32, access: impl FnOnce(&mut History) -> T) -> T {
    access(
        &mut with_cluster(|it| Rc::clone(it.workloads.library.entry(group).or_default()))
            .borrow_mut(),
    )
}

fn handle(node: NodeId) -> Option<Handle> {
    with_cluster(|it| it.peek(node).life.as_ref()?.handle.clone())
}

/// A linearizable read through a node.
async fn read(node: NodeId, group: i32) -> Option<Vec<u64>> {
    let group = Group::of(handle(node)?, group_id(group), PATIENCE);
    Some(decode(&group.query("").await.answer().ok()?))
}

pub(in crate::sim) fn configure(plan: &Plan, options: &mut NodeOptions) {
    options.services = Services::default()
        .with(LATE.1, || Box::new(List::default()))
        .with(STORED.1, || Box::new(DatabaseMachine::new(StoredList::default())));
    options.groups.push(plan.workload_group(STORED.0, STORED.1, 1..=plan.nodes));
}

pub(super) async fn run(plan: Plan) {
    expect(&[
        Check::ListWrite,
        Check::ListRead,
        Check::Barrier,
        Check::FencingToken,
        Check::Restore,
    ]);
    let endpoints = ClientOptions::of(plan.members().into_iter().map(name_of));
    let client = Client::new(ClientOptions { timeout: PATIENCE, ..endpoints });
    join3(use_remotely(&client, LATE.0), use_remotely(&client, STORED.0), operator::run(&plan))
        .await;
    for (node, group) in plan.members().into_iter().flat_map(|it| [(it, LATE.0), (it, STORED.0)]) {
        awaits(NAME, format!("node {node} to serve group {group}"));
        let floor = history(group, |it| it.length());
        let items = retry(async || read(node, group).await).await;
        history(group, |it| it.read(Check::ListRead, floor, &items));
    }
}

async fn use_remotely(client: &Client, group: i32) {
    let client = client.group(group_id(group));
    while think(200).await {
        let floor = history(group, |it| it.length());
        if draw(0..2) == 0 {
            let item = history(group, History::new_item);
            match client.write(item.to_le_bytes()).await {
                Outcome::Committed { answer, .. } => {
                    history(group, |it| it.found(decode(&answer)[0], item))
                }
                Outcome::Rejected { .. } => history(group, |it| it.rejected(item)),
                Outcome::Unknown { .. } => {}
            }
        } else if let Ok(answer) = client.query("", Consistency::Linearizable).await {
            history(group, |it| it.read(Check::ListRead, floor, &decode(&answer.bytes)));
        }
    }
}
