//! Turns the events of the port and the node's threads into inputs of the shard's next turn.

use super::{
    event_loop::{EventLoop, Internal},
    events::Kind,
    outputs::REGISTRY_TICKETS,
};
use roadstead_applier::Done;
use roadstead_base::close::CloseReason;
use roadstead_net::port::{PortEvent, Via};
use roadstead_shard::Input;
use roadstead_spec::{
    trace::Linked,
    wire::{Lane, Version},
};
use roadstead_store::Met;

impl EventLoop {
    pub(super) fn take_internal(&mut self, message: Internal) {
        match message {
            Internal::Durable(Ok(completions)) => {
                let (registry, groups): (Vec<_>, Vec<_>) = completions
                    .into_iter()
                    .partition(|completion| completion.ticket & REGISTRY_TICKETS != 0);
                registry.into_iter().for_each(|completion| self.change_durable(completion.ticket));
                self.inbox.push(Input::Durable(groups));
            }
            Internal::Done(done) => {
                // Taken with this very turn: their frames are made, and go or wait within the bound
                // of their connection.
                self.parts.applying.taken(done.iter().map(Done::answer_bytes).sum());
                self.inbox.push(Input::Done(done));
            }
            Internal::Checked(checked) => self.inbox.push(Input::Checked(checked)),
            Internal::Room(room) => self.room_changed(room),
            Internal::StateShrank { bytes } => self.parts.shard.state_shrank(self.now(), bytes),
            Internal::SetAside { key, group, written } => {
                self.begin_without_data(key, group, written.map(Some))
            }
            Internal::LogRead { read, entries } => {
                self.inbox.push(Input::LogRead { read, entries })
            }
            Internal::Durable(Err(reason)) | Internal::Fatal(reason) => {
                if !std::mem::replace(&mut self.has_cause, true) {
                    self.fatal = Some(reason);
                }
            }
        }
    }

    fn note_peer(&mut self, text: String) {
        let now = self.now();
        self.parts.surveyed.events.note(now, Kind::Peer, text);
    }

    pub(super) fn take_port(&mut self, event: PortEvent) {
        self.parts.probe.iter().for_each(|it| it.port_event(self.inspect(), &event));
        let event = match &mut self.nuraft {
            Some(link) => link.take(&self.parts.port, event),
            None => Some(event),
        };
        let Some(mut event) = event else { return };
        self.parts.router.observe(&mut event, &self.introductions);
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
                    if !self.remember(peer, Met { store: identity.store.0, start: identity.start })
                    {
                        return self.parts.port.close(conn, CloseReason::Replaced);
                    }
                    self.inbox.push(Input::Introduced { peer, features: identity.features });
                }
                if via == Via::Dialled && version == Version::Extended {
                    self.save_watermarks();
                    self.note_peer(format!("connected to node {peer}"));
                    self.parts.surveyed.routes.linked.notify_one();
                    if self.introductions.linked(peer) {
                        self.inbox.push(Input::PeerUp(peer));
                    }
                } else if via == Via::Dialled {
                    tracing::warn!(
                        %peer,
                        "the peer speaks the legacy header only; groups other than 0 cannot reach \
                         it"
                    );
                    self.inbox.push(Input::LegacyUp { peer, conn });
                }
            }
            PortEvent::PeerDown { peer, lane: Lane::Bulk, via: Via::Dialled, reason, .. } => {
                tracing::info!(%peer, %reason, "connection to the peer for bulk data lost");
                self.inbox.push(Input::BulkDown(peer));
            }
            PortEvent::PeerDown { peer, via: Via::Dialled, conn, version, reason, .. } => {
                tracing::info!(%peer, %reason, "connection to the peer lost");
                self.introductions.unlinked(peer);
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
                self.save_watermarks();
                self.inbox.push(Input::AnswersLost(peer))
            }
            PortEvent::PeerDown { via: Via::Accepted(conn), .. }
            | PortEvent::ClientGone { conn } => self.inbox.push(Input::Gone(conn)),
            PortEvent::Outdated { peer, loss, boot, is_refusal } => {
                self.outdated(peer, loss, boot, is_refusal)
            }
            PortEvent::Found { peer, address, is_proven } => self.found(peer, address, is_proven),
            // Version 0 knows no store ids, and what it asks must be answered.
            PortEvent::PeerFrames { peer, via, conn, version: Version::Legacy, frames, .. } => {
                self.inbox.push(match via {
                    Via::Dialled => Input::LegacyAnswers { peer, conn, frames },
                    Via::Accepted(_) => Input::LegacyRequests { peer, conn, frames },
                })
            }
            // As if the network had lost them; they are repeated.
            PortEvent::PeerFrames { peer, .. }
                if self.introductions.is_pending(peer) || self.refused.contains(&peer) => {}
            PortEvent::PeerFrames { peer, frames, .. } => {
                self.inbox.push(Input::PeerFrames { peer, frames })
            }
            PortEvent::ClientFrames { conn, frames } => {
                if let Some(user) = self.parts.port.client_name(conn) {
                    let asker = || roadstead_kv::Asker::Certificate(user.to_string());
                    self.parts.shard.certify(conn, || roadstead_kv::Request::prefix_for(&asker()));
                }
                self.inbox.push(Input::ClientFrames { conn, frames })
            }
        }
    }
}
