//! The program in each node's process.

use super::{
    History, LATE, PATIENCE, STORED, history,
    machines::{Length, List, decode},
};
use crate::sim::{
    tally::Check,
    workload::{any_node, check, draw, group_id, think, with_cluster},
};
use futures_util::future::join5;
use roadstead::{
    Group, Response,
    node::{GroupError, Handle},
};
use roadstead_spec::NodeId;
use std::sync::atomic::Ordering::Relaxed;

pub(in crate::sim) async fn run(id: NodeId, node: Handle) {
    think(500).await;
    // The node does not know this service, so the group waits for the program after each start.
    let options = with_cluster(|it| it.plan.workload_group(LATE.0, "own", 1..=it.plan.nodes));
    let length = Length::default();
    let machine = List::new(length.clone(), draw(0..2) == 0);
    if let Err(error) = node.add_group(options, Some(Box::new(machine))).await {
        return check(Check::ListRead, error == GroupError::ShuttingDown, || error.to_string());
    }
    let [late, stored] =
        [LATE.0, STORED.0].map(|it| Group::of(node.clone(), group_id(it), PATIENCE));
    join5(
        use_list(&late),
        use_list(&stored),
        read_locally(&late, &length),
        lead(id, &late),
        lead(id, &stored),
    )
    .await;
}

async fn use_list(group: &Group) {
    let (id, mut acknowledged) = (group.id().get(), 0);
    while think(300).await {
        let (floor, query) = (history(id, |it| it.length()), ["", "long"][draw(0..2)]);
        let (floor, response) = match draw(0..4) {
            0 => (floor, group.query(query).await),
            1 => (acknowledged, group.query_stale(query).await),
            _ => {
                acknowledged = append(group).await.unwrap_or(acknowledged);
                continue;
            }
        };
        if let Ok(items) = response.answer() {
            history(id, |it| it.read(Check::ListRead, floor, &decode(&items)));
        }
    }
}

/// The item's position, if the write is acknowledged.
async fn append(group: &Group) -> Option<u64> {
    let item = history(group.id().get(), History::new_item);
    let command = item.to_le_bytes().to_vec();
    let response =
        if draw(0..2) == 0 { group.write(command).await } else { group.write_once(command).await };
    history(group.id().get(), |history| {
        if matches!(response, Response::Rejected(_)) {
            history.rejected(item);
        }
        response.answer().ok().map(|it| decode(&it)[0]).inspect(|it| history.found(*it, item))
    })
}

async fn read_locally(group: &Group, length: &Length) {
    while think(400).await {
        let floor = history(group.id().get(), |it| it.length());
        if group.barrier().await.is_ok() {
            let seen = length.load(Relaxed);
            check(Check::Barrier, seen >= floor, || {
                format!("the program sees {seen} of {floor} items")
            });
        }
    }
}

async fn lead(id: NodeId, group: &Group) {
    while think(400).await {
        let floor = history(group.id().get(), |it| it.highest_token());
        let Ok(leadership) = group.leadership().await else { return };
        history(group.id().get(), |it| it.got_token(floor, leadership.token(), id));
        if draw(0..10) == 0 {
            // It may be refused.
            let _ = group.transfer_leadership(any_node()).await;
        }
    }
}
