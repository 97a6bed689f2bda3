//! Holds the new replica of a group in the configuration until the peers have confirmed that this
//! data directory is no wiped one, and that no other group has the id. [`roadstead_spec::opening`]
//! decides.

use crate::{
    NodeOptions,
    clock::millis,
    command::{Command, FoundingRound, Responses},
    local_node::LocalNode,
    options::{GroupOptions, first_incarnation},
    plan::identity,
    rpc::Method,
};
use futures_util::future::join_all;
use roadstead_config::HeaderPolicy;
use roadstead_env::rt::time::{Instant, sleep};
use roadstead_net::port::Port;
use roadstead_shard::Shard;
use roadstead_spec::{
    GroupId, Index, NodeId, Term,
    opening::{Decision, Facts, Holding, Peer, witnesses},
    tenant::TENANT,
    wire::{Start, Version},
};
use roadstead_store::{GroupRecord, OpenedGroup, Protocol, Registry};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// How often a node logs the peers that it is waiting for.
pub(crate) const WARN_INTERVAL: Duration = Duration::from_secs(5);
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// The event loop's part.
#[derive(Debug, Default)]
pub(super) struct Founding {
    /// Held replicas that claim their ids. Those that have yielded are held without a claim.
    pub(super) claims: BTreeSet<GroupId>,
    /// Those of them that are not in the configuration, or no longer.
    unlisted: BTreeSet<GroupId>,
    /// The peers of earlier runs.
    met: BTreeSet<NodeId>,
    /// The reason that was logged last for each group.
    logged: BTreeMap<GroupId, String>,
}

/// Runs beside the event loop, until no replica claims its id.
pub(super) async fn run(node: LocalNode) {
    let (mut responses, mut pause) = (Responses::new(), Duration::ZERO);
    while let Some((groups, peers)) =
        node.ask(|it| Command::Founding(FoundingRound(responses, it))).await
        && !groups.is_empty()
    {
        sleep(pause).await;
        pause = (2 * pause).clamp(PAUSE_MIN, PAUSE_MAX);
        let rounds = join_all(peers.into_iter().map(|peer| ask(&node, peer, &groups))).await;
        responses = rounds.into_iter().flatten().collect();
    }
}

async fn ask(node: &LocalNode, peer: NodeId, groups: &[GroupId]) -> Responses {
    let mut responses = Responses::new();
    for &group in groups {
        let Ok(it) = node.call(Some(peer), Method::Holding(group.get())).await else { break };
        responses.insert((group, peer), it);
    }
    responses
}

/// Holds and releases new replicas.
pub(crate) struct FoundingHandler<'a> {
    pub(crate) started: Instant,
    pub(crate) shard: &'a mut Shard,
    pub(crate) registry: &'a Registry,
    pub(crate) port: &'a Port,
    pub(crate) options: &'a NodeOptions,
    pub(crate) founding: &'a mut Founding,
}

impl FoundingHandler<'_> {
    /// Before any group opens. `stored` are the replicas of earlier runs.
    pub(super) fn hold_new_replicas(
        &mut self,
        catalog: Option<&GroupOptions>,
        stored: &[OpenedGroup],
    ) {
        let (options, registry) = (self.options, self.registry);
        if options.peers.is_empty() || options.header == HeaderPolicy::Legacy {
            return;
        }
        let is_empty = |it: &OpenedGroup| {
            it.log.as_ref().is_ok_and(|log| (log.last, log.hard.term) == (Index(0), Term(0)))
        };
        let (empty, begun): (Vec<_>, Vec<_>) = stored.iter().partition(|it| is_empty(it));
        let begun = BTreeSet::from_iter(begun.iter().map(|it| it.record.group));
        let configured = options.groups.iter().chain(catalog);
        let configured = BTreeMap::from_iter(configured.map(|it| (it.group, it.is_new)));
        let founding = &mut *self.founding;
        // Deleting its table must not release a replica. A tenant never had one, and the log of a
        // PBFT group is also empty if nobody has written to it.
        let unlisted = empty.iter().map(|it| &it.record).filter(|it| {
            it.protocol == Protocol::Raft
                && it.service != TENANT
                && !configured.contains_key(&it.group)
        });
        founding.unlisted = unlisted.map(|it| it.group).collect();
        // PBFT tolerates a wiped member, and another group would need a node beyond its members.
        let needs_check = |it: &&GroupRecord| {
            let has_other_nodes = options.peers.keys().any(|peer| !it.members.contains(peer));
            (it.protocol == Protocol::Raft || has_other_nodes)
                && it.incarnation == first_incarnation(options, it)
                && !begun.contains(&it.group)
                && !registry.boots().may_have_held(it.protocol)
        };
        let groups = configured.iter().filter(|it| !it.1).map(|it| it.0).chain(&founding.unlisted);
        for record in groups.filter_map(|it| registry.group(*it)).filter(needs_check) {
            self.shard.hold_replica(record.group, explain(&Decision::Wait(Vec::new())));
            founding.claims.insert(record.group);
        }
        let has_connected =
            |it: &NodeId| registry.peer(*it).is_some_and(|it| it.start != Start::default());
        founding.met = registry.stores().map(|it| it.0).filter(has_connected).collect();
    }

    pub(super) fn end_founding_round(
        &mut self,
        FoundingRound(mut responses, reply): FoundingRound,
    ) {
        for group in std::mem::take(&mut self.founding.claims) {
            let record = self.registry.group(group).filter(|_| self.shard.reports().is_held(group));
            let Some(decision) = record.map(|it| self.decide(it, &mut responses)) else { continue };
            if decision == Decision::Member {
                self.shard.release_replica(millis(self.started), group);
                continue;
            }
            let (founding, reason) = (&mut *self.founding, explain(&decision));
            let has_yielded = matches!(decision, Decision::Yield(..));
            founding.claims.extend((!has_yielded).then_some(group));
            // Peers that start a moment later, or that are about to yield, are no cause for alarm.
            if (has_yielded || self.started.elapsed() >= WARN_INTERVAL)
                && founding.logged.insert(group, reason.clone()).as_ref() != Some(&reason)
            {
                roadstead_base::group_warn!(%group, %reason, "the group cannot start on this node");
            }
            self.shard.hold_replica(group, reason);
        }
        let groups = self.founding.claims.iter().copied().collect();
        let _ = reply.send((groups, self.options.peers.keys().copied().collect()));
    }

    fn decide(&self, record: &GroupRecord, responses: &mut Responses) -> Decision {
        let (options, wanted) = (self.options, identity(self.options, record));
        let mut facts = Facts::default();
        facts.has_lost_data = self.registry.boots().may_have_held(record.protocol);
        for &id in options.peers.keys() {
            // The legacy header carries neither this question nor a store id.
            let is_legacy = self.port.peer_version(id) == Some(Version::Legacy);
            let assumed = || is_legacy.then(|| Holding::Claim(wanted.clone()));
            let mut peer = Peer::default();
            peer.holding = responses.remove(&(record.group, id)).or_else(assumed);
            peer.was_met = self.founding.met.contains(&id);
            facts.peers.insert(id, peer);
        }
        let needs_witnesses = record.protocol == Protocol::Raft
            && !options.empty_means_new
            && !self.founding.unlisted.contains(&record.group);
        let witnesses =
            if needs_witnesses { witnesses(options.node, &record.members) } else { Vec::new() };
        facts.with_held_replica(options.node, &record.members, &witnesses, &wanted)
    }
}

fn explain(decision: &Decision) -> String {
    match decision {
        Decision::Conflict(peer, difference) | Decision::Yield(peer, difference) => format!(
            "node {peer} has another group with this id, with {difference}; on the node that is \
             wrong, run `roadstead group remove ID --only-on NODE --yes`, correct or delete its \
             [[group]] (library: `NodeOptions::groups`), and restart both nodes"
        ),
        Decision::Wait(silent) if !silent.is_empty() => format!(
            "no leader: the group is new on this node, and peers must first confirm that this node \
             has lost no data and that no other group has the id; start node {}",
            Vec::from_iter(silent.iter().map(ToString::to_string)).join(", ")
        ),
        _ => "no leader: the group is new on this node, which is contacting its peers".to_owned(),
    }
}
