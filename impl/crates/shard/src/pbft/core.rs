//! The protocol's state and this member's identity: what every part of a replica may read. Only
//! [`Core::step`] and a [change of the members](super::epochs) change it.

use crate::{
    context::Network,
    options::ShardOptions,
    outgoing::encoded,
    signing::{check::Check, signer::Signer},
    timers::{Millis, Timers},
    trace::Keeper,
};
use bytes::Bytes;
use roadstead_applier::GroupKey;
use roadstead_base::{epochs::Epoch, state_machine::Timed};
use roadstead_spec::{
    GroupId, Index, NodeId,
    pbft::{self, Effect, Event, Paper, Params, Rules, State, View, epoch::Rules as _},
    trace::{Digest, PbftFact},
    wire::{
        Lane,
        body::{PbftBody, Route, Signed},
    },
};
use std::sync::Arc;

pub(crate) struct Core {
    pub(super) group: GroupId,
    pub(super) key: GroupKey,
    pub(super) params: Params,
    pub(super) state: State,
    pub(super) signer: Arc<Signer>,
    /// Nodes that a quorum wants as members. They get what is committed.
    pub(super) learners: Vec<NodeId>,
    pub(super) timed: Option<Timed>,
}

impl Core {
    pub(super) fn step(&mut self, records: &mut Keeper, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        let traced = records.is_whole().then(|| event.clone());
        pbft::step(&self.params, &mut self.state, event, &mut effects);
        if let Some(event) = traced {
            let after = Digest::of_state(&self.state);
            self.trace(records, || PbftFact::Stepped { event, effects: effects.clone(), after });
        }
        effects
    }

    /// Adds a record to the trace, if the run is traced.
    pub(super) fn trace(&self, records: &mut Keeper, fact: impl FnOnce() -> PbftFact) {
        records.pbft(self.group, self.key.incarnation, fact);
    }

    /// Arms the group's timer. It keeps only the earliest deadline, so a part that still waits
    /// after it has fired must arm it again.
    pub(super) fn wake_at(&self, timers: &mut Timers, deadline: Millis) {
        timers.arm(self.key.local.0, deadline);
    }

    pub(super) fn epoch(&self) -> &Epoch {
        self.signer.epoch()
    }

    /// Whether a view is one of this epoch.
    pub(super) fn counts(&self, view: View) -> bool {
        Paper::counts(self.epoch().number, view)
    }

    /// Whether this node is a member, under whatever key.
    pub(super) fn is_member(&self) -> bool {
        self.params.members().contains(self.state.id)
    }

    /// Whether its signatures count.
    pub(super) fn has_seat(&self) -> bool {
        self.epoch().members.has(&self.signer.seat())
    }

    /// Whether it takes part in agreements and view changes.
    pub(super) fn votes(&self) -> bool {
        Paper::votes(self.has_seat(), self.committed(), self.epoch().base.index)
    }

    pub(super) fn route(&self, to: NodeId) -> Route {
        Route { from: self.state.id, to, group: self.group, incarnation: self.key.incarnation }
    }

    pub(super) fn view(&self) -> View {
        self.state.hard.view
    }

    pub(super) fn committed(&self) -> Index {
        self.state.log.committed().index
    }

    pub(super) fn has_uncommitted(&self) -> bool {
        self.state.log.last() != self.state.log.committed()
    }

    pub(super) fn primary(&self) -> NodeId {
        Paper::primary(&self.params, self.view())
    }

    /// Whether this member is the primary, and has entered its view.
    pub(super) fn leads(&self) -> bool {
        self.state.hard.entered && self.primary() == self.state.id && self.has_seat()
    }

    pub(super) fn quorum(&self) -> usize {
        Paper::quorum(self.params.members().len())
    }

    /// f + 1: so many members include a correct one.
    pub(super) fn weak_quorum(&self) -> usize {
        Paper::weak_quorum(self.params.members().len())
    }

    pub(super) fn others(&self) -> impl Iterator<Item = NodeId> {
        self.params.members().iter().filter(|member| *member != self.state.id)
    }

    /// The other members that are connected.
    pub(super) fn connected(&self, net: &Network) -> impl Iterator<Item = NodeId> {
        self.others().filter(|it| net.links.contains(it))
    }

    /// Picks one of the connected members, round robin.
    pub(super) fn nth_connected(&self, net: &Network, nth: usize) -> Option<NodeId> {
        let connected = Vec::from_iter(self.connected(net));
        connected.get(nth % connected.len().max(1)).copied()
    }

    /// Sends a frame, or drops it if there is no connection: retransmission covers the loss.
    pub(super) fn send(&self, net: &mut Network, to: NodeId, lane: Lane, body: &PbftBody<'_>) {
        if net.links.contains(&to) {
            net.messages_sent += 1;
            encoded(body.encode(&self.route(to), net.frames.to(to, lane)));
        }
    }

    /// Sends a small frame to all other members, and to the learners.
    pub(super) fn announce(&self, net: &mut Network, body: &PbftBody<'_>) {
        self.multicast(net, body);
        self.learners.iter().for_each(|to| self.send(net, *to, Lane::Control, body));
    }

    /// Sends a small frame to all other members.
    pub(super) fn multicast(&self, net: &mut Network, body: &PbftBody<'_>) {
        self.others().for_each(|to| self.send(net, to, Lane::Control, body));
    }

    /// The check of a message without entries that came from its signer.
    pub(super) fn check(&self, signed: Signed) -> Check {
        let (key, signer, quorum) = (self.key, Arc::clone(&self.signer), self.quorum());
        Check { key, from: signed.by, signer, quorum, signed, packed: Bytes::new(), frame_bytes: 0 }
    }

    /// Its epoch, and that requests may share a signature, which clients of release 0.4 ask.
    pub(crate) fn for_clients(&self) -> (u64, bool) {
        (self.epoch().number, true)
    }
}

/// How long work may be delayed so that more requests share its cost. Beyond one tick, the group
/// would appear stalled.
pub(super) fn delay_ms_max(options: &ShardOptions) -> u64 {
    options.heartbeat_ms().min(20)
}
