//! Turns the events of the port and the node's threads into inputs of the shard's next turn.

use super::EventLoop;
use crate::{
    events::Kind,
    plan,
    waiting::Change,
    workers::{Notice, REGISTRY_TICKETS},
};
use roadstead_api::catalog::Catalog;
use roadstead_applier::{Done, Job, Work};
use roadstead_base::close::CloseReason;
use roadstead_net::port::{PortEvent, Via};
use roadstead_shard::Input;
use roadstead_spec::{
    trace::Linked,
    wire::{Lane, Version},
};
use roadstead_store::{Met, space::Room};

impl EventLoop {
    pub(crate) fn take_notice(&mut self, message: Notice) {
        match message {
            Notice::Durable(Ok(mut completions)) => {
                for change in completions.extract_if(.., |it| it.ticket & REGISTRY_TICKETS != 0) {
                    self.change_durable(change.ticket);
                }
                self.inbox.push(Input::Durable(completions));
            }
            Notice::Done(done) => {
                // Taken with this very turn: their frames are made, and go or wait within the bound
                // of their connection.
                self.workers.applying.taken(done.iter().map(Done::answer_bytes).sum());
                self.inbox.push(Input::Done(done));
            }
            Notice::Checked(checked) => self.inbox.push(Input::Checked(checked)),
            Notice::Room(room) => self.room_changed(room),
            Notice::StateShrank { bytes } => self.shard.state_shrank(self.now(), bytes),
            Notice::Erased(replicas) => self.purge_handler().erased(replicas),
            Notice::SetAside { key, group, written } => {
                self.set_aside_handler().begin_without_data(key, group, written.map(Some))
            }
            Notice::LogRead { read, entries } => self.inbox.push(Input::LogRead { read, entries }),
            Notice::Durable(Err(error)) => self.workers.failed(error.to_string()),
            Notice::Fatal(reason) => self.workers.failed(reason),
        }
    }

    fn change_durable(&mut self, ticket: u64) {
        match self.waiting.changes.remove(&ticket) {
            Some(Change::Peer(peer)) => {
                let is_up = self.peers.introductions.stored(peer, ticket);
                self.router.links_changed();
                self.inbox.extend(is_up.then_some(Input::PeerUp(peer)));
                self.census.due.notify_one();
            }
            Some(Change::Forgot) => {
                let boots = self.registry.boots();
                self.port.begin_again(boots.boot, boots.starts);
            }
            Some(Change::Fenced { peer, boot }) => self.fence_handler().show(peer, boot),
            Some(Change::Reset { old, group }) => {
                // Closed first, a group's own database stays: it is the data that is set aside.
                self.jobs.push(Job::Group(old, Work::Close));
                self.shard.destroy(old);
                self.waiting.opening.remove(&group.record.group);
                self.group_handler().open_recovered(*group);
            }
            Some(Change::Add { record, machine, is_new }) => {
                let forgot = self.registry.boots().may_have_held(record.protocol) && !is_new;
                self.group_handler().open_group(plan::fresh(record, forgot), machine);
            }
            Some(Change::Open(group)) => self.group_handler().open_group(*group, None),
            Some(Change::Address(reply) | Change::Approval(reply)) => drop(reply.send(true)),
            Some(Change::Remove { key, reply }) => {
                self.shard.destroy(key);
                let _ = reply.send(Ok(key.incarnation));
            }
            None => {}
        }
    }

    pub(crate) fn room_changed(&mut self, room: Room) {
        self.shard.set_room(self.now(), room);
        self.data_dir.set_room(room);
    }

    fn note_peer(&mut self, text: String) {
        let now = self.now();
        self.surveyed.events.note(now, Kind::Peer, text);
    }

    pub(crate) fn take_port(&mut self, event: PortEvent) {
        self.probe.iter().for_each(|it| it.port_event(self.inspect(), &event));
        let event = match &mut self.nuraft {
            Some(link) => link.take(&self.port, event),
            None => Some(event),
        };
        let Some(mut event) = event else { return };
        self.router.observe(&mut event, &self.peers.introductions);
        match event {
            PortEvent::PeerUp { peer, lane, via, conn, identity, version } => {
                let dialled = via == Via::Dialled;
                self.inbox.push(Input::Linked(Linked {
                    peer,
                    boot: identity.map(|identity| identity.start.boot),
                    dialled,
                    version,
                }));
                if lane == Lane::Bulk {
                    return; // the port sends on it from now on
                }
                if let Some(identity) = identity {
                    let met = Met {
                        store: identity.store.0,
                        start: identity.start,
                        features: identity.features,
                    };
                    if !self.peer_handler().remember(peer, met) {
                        return self.port.close(conn, CloseReason::Replaced);
                    }
                }
                if via == Via::Dialled && version == Version::Extended {
                    self.workers.save_watermarks();
                    self.note_peer(format!("connected to node {peer}"));
                    if self.peers.introductions.linked(peer) {
                        self.inbox.push(Input::PeerUp(peer));
                    }
                } else if via == Via::Dialled {
                    tracing::warn!(
                        %peer,
                        "the peer supports only the legacy (NuRaft) frame header, so only group 0 \
                         can communicate with it"
                    );
                    self.inbox.push(Input::LegacyUp { peer, conn });
                }
            }
            PortEvent::PeerDown { peer, lane: Lane::Bulk, via: Via::Dialled, reason, .. } => {
                tracing::info!(%peer, %reason, "lost the bulk data connection to the peer");
                self.inbox.push(Input::BulkDown(peer));
            }
            PortEvent::PeerDown { peer, via: Via::Dialled, conn, version, reason, .. } => {
                tracing::info!(%peer, %reason, "connection to the peer lost");
                self.peers.introductions.unlinked(peer);
                self.note_peer(format!("lost its connection to node {peer}"));
                self.inbox.push(match version {
                    Version::Extended => Input::PeerDown(peer),
                    Version::Legacy => Input::LegacyDown { peer, conn },
                });
            }
            // Answers to forwarded writes come on both lanes, by their size.
            PortEvent::PeerDown {
                peer, via: Via::Accepted(_), version: Version::Extended, ..
            } => {
                self.workers.save_watermarks();
                self.inbox.push(Input::AnswersLost(peer))
            }
            PortEvent::PeerDown { via: Via::Accepted(conn), .. }
            | PortEvent::ClientGone { conn } => self.inbox.push(Input::Gone(conn)),
            PortEvent::Outdated { peer, loss, boot, is_refusal } => {
                self.fence_handler().outdated(peer, loss, boot, is_refusal)
            }
            PortEvent::Found { peer, address, is_proven } => {
                self.peer_handler().found(peer, address, is_proven)
            }
            // Version 0 knows no store ids, and what it asks must be answered.
            PortEvent::PeerFrames { peer, via, conn, version: Version::Legacy, frames, .. } => {
                self.inbox.push(match via {
                    Via::Dialled => Input::LegacyAnswers { peer, conn, frames },
                    Via::Accepted(_) => Input::LegacyRequests { peer, conn, frames },
                })
            }
            // As if the network had lost them; they are repeated.
            PortEvent::PeerFrames { peer, .. }
                if self.peers.introductions.is_pending(peer)
                    || self.peers.refused.contains(&peer) => {}
            PortEvent::PeerFrames { peer, frames, .. } => {
                self.inbox.push(Input::PeerFrames { peer, frames })
            }
            PortEvent::ClientFrames { conn, mut frames } => {
                for frame in &mut frames {
                    self.expire_token(frame);
                }
                if let Some(user) = self.port.client_name(conn) {
                    let asker = || roadstead_kv::Asker::Certificate(user.to_string());
                    self.shard.certify(conn, || roadstead_kv::Request::prefix_for(&asker()));
                }
                self.inbox.push(Input::ClientFrames { conn, frames })
            }
        }
    }

    /// Before each turn: tells the router about connections that have changed, and the shard
    /// about reservations and backups.
    pub(crate) fn update_links(&mut self) {
        if self.reserved.has_changed().unwrap_or(false) {
            let reserved = self.reserved.borrow_and_update().clone();
            self.shard.set_reserved(reserved);
        }
        let has_backups = |it: &Catalog| it.intent.settings().shared.backup.is_some();
        self.shard.date_journals(self.catalog.read(has_backups) == Some(true));
        if self.router.has_stale_links() {
            let (node, peers) = (self.options.node, self.status_view().port_status().peers);
            let is_up =
                |peer| self.peers.introductions.is_up(peer) && !self.peers.refused.contains(&peer);
            self.router.set_links(node, &peers, is_up, &mut self.inbox);
        }
    }
}
