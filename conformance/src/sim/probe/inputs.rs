//! What reaches a node's event loop and its shard.

use crate::sim::{aims::Thread, bug::Bug, cluster::Cluster, world};
use roadstead_net::port::{PortEvent, Via};
use roadstead_node::probe::View;
use roadstead_shard::Input;
use roadstead_spec::{NodeId, wire::Lane};
use roadstead_store::Backlog;

/// Submissions that fill the disk's queue. Its real limit is far beyond a simulation's load.
const WAITING_MAX: usize = 64;

impl Cluster {
    pub(super) fn port_event(&mut self, id: NodeId, node: View<'_>, event: &PortEvent) {
        match *event {
            PortEvent::PeerUp { peer, lane, via, conn, identity: Some(identity), .. } => {
                let Some(theirs) = self.losses.life_of(peer, identity.start) else { return };
                self.running(id).observed.remotes.insert(conn, theirs);
                if via != Via::Dialled && lane == Lane::Control {
                    self.accepts_offer(id, (peer, theirs));
                }
                self.meets(id, (peer, theirs), identity.store, node.registry.peer(peer));
            }
            PortEvent::PeerFrames { peer, conn, .. } => {
                let observed = &mut self.running(id).observed;
                observed.senders.extend(observed.remotes.get(&conn).map(|life| (peer, *life)));
            }
            PortEvent::Outdated { peer, .. } => self.tell_of_loss(id, peer),
            _ => {}
        }
    }

    pub(super) fn before_turn(
        &mut self,
        id: NodeId,
        node: View<'_>,
        inbox: &mut Vec<Input>,
        backlog: &mut Backlog,
    ) {
        let (now, arrived) = (self.now, std::mem::take(inbox));
        self.note_start(id, node.registry.boots());
        let observed = &mut self.running(id).observed;
        observed.groups = node.registry.groups().map(|it| (it.local, it.group)).collect();
        inbox.append(&mut observed.injected);
        let is_stalled =
            |thread: Thread| world::machine(id, |it| it.stalled.get(thread.name()) > Some(&now));
        inbox.extend(observed.held.extract_if(.., |it| !is_stalled(it.0)).map(|it| it.1));
        if observed.waiting >= WAITING_MAX || self.plan.bug == Some(Bug::NoRoom) {
            *backlog = Backlog::Full;
        }
        // A node that is still opening its groups has no timer, and cannot be woken after a stall.
        let has_started = self.running(id).handle.is_some();
        for mut input in arrived {
            if !self.spoiler.input(&self.plan, id, Bug::is_due(self.events()), &mut input) {
                continue;
            }
            match &input {
                Input::Done(_) if has_started && is_stalled(Thread::Answers) => {
                    self.running(id).observed.held.push((Thread::Answers, input));
                    continue;
                }
                Input::LogRead { .. } if is_stalled(Thread::Reader) => {
                    self.running(id).observed.held.push((Thread::Reader, input));
                    continue;
                }
                Input::Durable(completions) => self.check_witnessed(id, completions),
                Input::PeerFrames { peer, frames } => {
                    let sender = self.running(id).observed.senders.get(peer).copied();
                    self.hears(id, sender);
                    self.bounds.traffic.receive(now, id, frames);
                    self.overhear(id, *peer, frames);
                    self.aim_at_frames(id, *peer, frames);
                }
                _ => {}
            }
            inbox.push(input);
        }
        self.owed.before_turn(id, node, inbox);
    }
}
