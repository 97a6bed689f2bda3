//! Leadership, watches and events must follow what the node's status says.

use super::{caller::Caller, history};
use crate::sim::{
    tally::Check,
    workload::{any_node, check, draw, group_id, think},
};
use futures_util::FutureExt;
use roadstead::{
    api::types::{GroupState, GroupStatus},
    node::{Handle, MemberState, Role},
};
use roadstead_spec::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// Two views of a node are not taken at the same moment, so they may differ, but not so many times
/// in a row. Each comparison waits for the event loop, which makes this independent of clocks.
const COMPARISONS: usize = 20;

/// `compare` returns a difference; `None` if there is none, or the node has stopped.
async fn converges(mut compare: impl AsyncFnMut() -> Option<String>) {
    let mut difference = None;
    for _ in 0..COMPARISONS {
        difference = compare().await;
        if difference.is_none() {
            break;
        }
        think(20).await;
    }
    check(Check::MemberWatch, difference.is_none(), || difference.unwrap_or_default());
}

fn agree(node: NodeId, state: &MemberState, status: &GroupStatus) -> bool {
    match status.state {
        GroupState::Failed { .. } => state.role == Role::Stopped,
        GroupState::Running => {
            let role = match state.leader {
                Some(leader) if leader == node => Role::Leader,
                _ if status.members.contains(&node.0) => Role::Follower,
                _ => Role::Learner,
            };
            (state.role, state.term.0, state.leader)
                == (role, status.epoch, status.leader.map(NodeId))
        }
        _ => true,
    }
}

pub(super) async fn follow_group(caller: &Caller) {
    let Ok(mut watch) = caller.group.watch().await else { return };
    let mut state = watch.get();
    while think(500).await {
        converges(async || {
            let status = caller.group.status().await?;
            if let Some(new) = watch.changed().now_or_never().flatten() {
                let holds = new.role == Role::Stopped || new.applied >= state.applied;
                check(Check::MemberWatch, holds, || format!("{new:?} follows {state:?}"));
                state = new;
            }
            let is_current = state.role == Role::Stopped || state.applied.0 == status.applied;
            let holds = is_current && agree(caller.node, &state, &status);
            (!holds).then(|| format!("a watch stays at {state:?}; status: {status:?}"))
        })
        .await;
    }
}

pub(super) async fn follow_node(node: Handle) {
    let (Some(mut events), Some(own)) = (node.events().await, node.status().await) else { return };
    let mut states = BTreeMap::new();
    while think(800).await {
        converges(async || {
            let groups = Some(node.groups().await).filter(|it| !it.is_empty())?;
            while let Some(state) = events.next().now_or_never().flatten() {
                states.insert(state.group, state);
            }
            let ids = BTreeSet::from_iter(groups.iter().map(|it| group_id(it.id)));
            let is_gone = |it: &&MemberState| it.role != Role::Stopped && !ids.contains(&it.group);
            if let Some(state) = states.values().find(is_gone) {
                return Some(format!("no event reports the removal of {state:?}"));
            }
            groups.iter().find_map(|status| {
                let state = states.get(&group_id(status.id));
                let holds = state.map_or(status.state != GroupState::Running, |it| {
                    agree(NodeId(own.node), it, status)
                });
                (!holds).then(|| format!("the last event is {state:?}; status: {status:?}"))
            })
        })
        .await;
    }
}

pub(super) async fn lead(caller: &Caller) {
    let Caller { node, table, group, .. } = caller;
    while think(100).await {
        let floor = history(*table, |it| it.tokens.keys().next_back().copied());
        let Ok(mut leadership) = group.leadership().await else { return };
        let token = leadership.token();
        history(*table, |it| {
            let holds = it.tokens.entry(token).or_insert(*node) == node && Some(token) >= floor;
            it.check(Check::FencingToken, holds, || {
                format!("node {node} gets {token} after {:?}", it.tokens)
            });
        });
        think(600).await;
        if draw(0..6) == 0 {
            let to = any_node();
            if group.transfer_leadership(to).await.is_ok() && to != *node {
                let holds = group.status().await.is_none_or(|it| it.epoch != token);
                check(Check::FencingToken, holds, || format!("term {token} outlasts a transfer"));
            }
        }
        converges(async || {
            let status = group.status().await?;
            let leads = (status.leader, status.epoch) == (Some(node.0), token);
            let is_lost = leadership.lost().now_or_never().is_some();
            (leads == is_lost).then(|| format!("token {token} is lost: {is_lost}; {status:?}"))
        })
        .await;
    }
}
