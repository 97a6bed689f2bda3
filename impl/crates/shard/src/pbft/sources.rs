//! Chooses the member to fetch from. Members get equal shares of time, not of fetches, so one that is
//! slow on purpose cannot set the pace.

use super::core::Core;
use crate::context::Network;
use roadstead_spec::NodeId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Sources {
    /// Milliseconds that each member has had more than the one that was chosen last.
    ahead: BTreeMap<NodeId, u64>,
    /// Choices so far. Equals are taken round robin.
    turns: usize,
}

impl Sources {
    pub(super) fn choose(&mut self, net: &Network, core: &Core) -> Option<NodeId> {
        self.turns += 1;
        let turns = self.turns..self.turns + core.params.members().len();
        let ahead = |node: &NodeId| self.ahead.get(node).copied().unwrap_or_default();
        let chosen = turns.filter_map(|turn| core.nth_connected(net, turn)).min_by_key(ahead)?;
        let least = ahead(&chosen);
        self.ahead.values_mut().for_each(|ms| *ms = ms.saturating_sub(least));
        Some(chosen)
    }

    /// A fetch has taken `ms`. After a failure, all other members come first.
    pub(super) fn record(&mut self, source: NodeId, ms: u64, has_succeeded: bool) {
        let most = self.ahead.values().copied().max().filter(|_| !has_succeeded);
        self.ahead.insert(source, most.unwrap_or_default() + ms.max(1));
    }
}
