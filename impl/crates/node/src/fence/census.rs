//! Takes the [census](roadstead_spec::census) after a loss of data.

use super::FenceHandler;
use crate::{
    command::{CensusCommand, Command},
    local_node::LocalNode,
    options::first_incarnation,
    rpc::{Method, PAGE_GROUPS, PAGES_MAX},
};
use roadstead_env::{batch_size, rt::time::timeout};
use roadstead_spec::{
    NodeId,
    census::{Report, conclude},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::Notify;

const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The event loop's part.
#[derive(Debug, Default)]
pub(crate) struct Census {
    /// Counts fences. Reports from before the last one are void.
    round: u64,
    /// Notified when a census may have become necessary or possible.
    pub(crate) due: Arc<Notify>,
}

impl Census {
    pub(crate) fn restart(&mut self) {
        self.round += 1;
        self.due.notify_one();
    }
}

/// Runs beside the event loop, for as long as that does.
pub(crate) async fn run(handle: LocalNode, node: NodeId, due: Arc<Notify>) {
    let mut pause = PAUSE_MIN;
    while let Some(begun) = handle.ask(|it| Command::Census(CensusCommand::Begin(it))).await {
        let Some((round, peers)) = begun else {
            due.notified().await;
            continue;
        };
        let mut reports = BTreeMap::new();
        for peer in peers {
            let Some(report) = fetch(&handle, node, peer).await else { break };
            reports.insert(peer, report);
        }
        let _ = handle.commands.send(Command::Census(CensusCommand::End { round, reports })).await;
        let has_news = timeout(pause, due.notified()).await.is_ok();
        pause = if has_news { PAUSE_MIN } else { PAUSE_MAX.min(2 * pause) };
    }
}

async fn fetch(handle: &LocalNode, founder: NodeId, peer: NodeId) -> Option<Report> {
    let (mut report, mut from) = (Report::default(), 0);
    for _ in 0..PAGES_MAX {
        let method = Method::Census { founder, from };
        let (page, next): (Report, Option<i32>) = handle.call(Some(peer), method).await.ok()?;
        if page.groups.len() > batch_size(1, PAGE_GROUPS) {
            break;
        }
        report.peers = page.peers;
        report.groups.extend(page.groups);
        let Some(next) = next else { return Some(report) };
        from = next;
    }
    None
}

impl FenceHandler<'_> {
    pub(crate) fn take_census(&mut self, command: CensusCommand) {
        let (options, registry) = (self.options, &self.registry);
        let peers = options.peers.keys().copied().collect();
        match command {
            CensusCommand::Begin(reply) => {
                let is_due = registry.boots().has_lost_data() && !registry.has_census();
                let _ = reply.send(is_due.then_some((self.census.round, peers)));
            }
            CensusCommand::End { round, reports } => {
                let is_known = |(group, first)| {
                    let held = registry.group(group).map(|it| first_incarnation(options, it));
                    held == Some(first) || registry.is_removed(group, first)
                };
                if round == self.census.round
                    && let Some(left) = conclude(options.node, &peers, &reports, is_known)
                {
                    tracing::info!(
                        "identified all groups that this node hosted before it lost its data; \
                         you can now add [[group]] sections to its configuration, but creating a \
                         group at run time still requires all peers to be connected"
                    );
                    let changes = self.registry.plan_census(left);
                    self.workers.submit_changes(changes);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        event_loop::EventLoop,
        tests::{id, raft, run, stepped},
    };
    use roadstead_spec::{
        Incarnation,
        raft::HardState,
        wire::{body::Invitation, negotiation::Loss},
    };

    #[test]
    fn a_founder_accepts_invitations_only_until_its_census() {
        run(async {
            let mut node = stepped(&[raft(1, "text", &[1, 2])]).await;
            let joins = |node: &mut EventLoop, group| {
                let invitation = Invitation {
                    generation: 1,
                    founders: vec![NodeId(1), NodeId(2)],
                    service: "text".to_owned(),
                    genesis: String::new(),
                    floor: HardState::UNKNOWN,
                    stores: Vec::new(),
                };
                node.group_handler().invited(id(group), Incarnation(7), invitation);
                node.registry.group(id(group)).is_some()
            };
            node.fence_handler().outdated(NodeId(2), Loss::OlderCopy { met: 9 }, 1, true);
            assert!(joins(&mut node, 8));
            let reports = [(NodeId(2), node.status_view().census_page(NodeId(2), 1).0)].into();
            node.fence_handler().take_census(CensusCommand::End { round: 1, reports });
            assert!(!joins(&mut node, 9));
        });
    }

    #[test]
    fn a_further_loss_voids_the_census() {
        run(async {
            let mut node = stepped(&[raft(1, "text", &[1, 2]), raft(2, "text", &[1])]).await;
            let (mut report, next) = node.status_view().census_page(NodeId(2), 1);
            assert_eq!((report.groups.len(), report.groups[0].1, next), (1, true, None));
            report.groups.push(((id(9), Incarnation(9)), false));
            for (round, peer) in [(1, 2), (2, 3)] {
                let boot = node.registry.boots().boot;
                node.fence_handler().outdated(NodeId(peer), Loss::OlderCopy { met: 9 }, boot, true);
                for round in [round - 1, round] {
                    assert!(!node.registry.has_census());
                    let reports = [(NodeId(2), report.clone())].into();
                    node.fence_handler().take_census(CensusCommand::End { round, reports });
                }
                assert!(node.registry.has_census());
                assert!(node.registry.has_left(id(9), Incarnation(9)));
            }
        });
    }
}
