//! The router's part of the event loop: keeps the directory current, and serves the peers' routers.

use super::{
    changes::Senders,
    directory::{Link, Path},
    early::EarlyRequests,
};
use crate::{Handle, introductions::Introductions};
use roadstead_base::response::{Rejection, Response};
use roadstead_net::port::{LinkState, PeerStatus, PortEvent};
use roadstead_rt::time::Instant;
use roadstead_shard::{Condition, Input, OpenGroup, PeerCall, Trouble};
use roadstead_spec::{
    GroupId, NodeId,
    wire::{Version, body::Purpose},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub(crate) struct Server {
    handle: Handle,
    has_stale_links: bool,
    routed: BTreeSet<GroupId>,
    early: EarlyRequests,
    streams: Senders,
}

impl Server {
    pub(crate) fn new(handle: Handle) -> Self {
        let (routed, early, streams) = Default::default();
        Self { handle, has_stale_links: true, routed, early, streams }
    }

    pub(crate) const fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Sees each event of the port first, and takes out the requests that have come too early.
    pub(crate) fn observe(&mut self, event: &mut PortEvent, introductions: &Introductions) {
        match event {
            PortEvent::PeerFrames { peer, conn, frames, .. } if !introductions.is_up(*peer) => {
                self.early.hold(*peer, *conn, frames);
            }
            PortEvent::PeerUp { .. } => self.links_changed(),
            PortEvent::PeerDown { peer, conn, .. } => {
                self.early.discard(*peer, *conn);
                self.links_changed();
            }
            _ => {}
        }
    }

    pub(crate) fn links_changed(&mut self) {
        self.has_stale_links = true;
    }

    pub(crate) fn has_stale_links(&self) -> bool {
        self.has_stale_links
    }

    /// Publishes the links, and passes the early requests of peers that are up now to `inbox`.
    pub(crate) fn set_links(
        &mut self,
        node: NodeId,
        peers: &[PeerStatus],
        is_up: impl Fn(NodeId) -> bool,
        inbox: &mut Vec<Input>,
    ) {
        let link = |peer: &PeerStatus| match (is_up(peer.node), peer.accepted) {
            _ if peer.state == (LinkState::Connected { version: Version::Legacy }) => Link::Legacy,
            (true, true) => Link::Up,
            (true, false) => Link::OnlyOutgoing,
            (false, true) => Link::OnlyIncoming,
            (false, false) => Link::Down,
        };
        let links = BTreeMap::from_iter(peers.iter().map(|peer| (peer.node, link(peer))));
        let mut state = self.handle.directory.lock();
        if *state.links != links {
            self.handle.cluster.journal.note(None);
            // The leader may be within reach again.
            state.hosts.retain(|_, host| host.path == Path::Direct);
        }
        (state.node, state.links) = (Some(node), Arc::new(links));
        self.has_stale_links = false;
        self.early.release(is_up, inbox);
    }

    /// Connects a state machine to the tag index.
    pub(crate) fn index(&self, group: &mut OpenGroup) {
        if let Ok(machine) = &mut group.machine {
            machine.report_tags_to(self.handle.directory.tags.register(group.record.group));
        }
    }

    pub(crate) fn set_routed(&mut self, groups: &[GroupId]) {
        self.handle.directory.lock().started = Some(Instant::now());
        self.routed = groups.iter().copied().collect();
        for group in groups {
            self.condition_changed(*group, self.handle.internal().condition(*group));
        }
    }

    pub(crate) fn condition_changed(&self, group: GroupId, condition: Option<Condition>) {
        let directory = &self.handle.directory;
        let mut state = directory.lock();
        state.hosts.remove(&group);
        state.next_probe.remove(&group);
        state.absent.remove(&group);
        state.unindexed.remove(&group);
        if !self.routed.contains(&group) {
            return;
        }
        match condition.filter(|it| it.trouble != Some(Trouble::Removed)) {
            None => _ = state.absent.insert(group),
            Some(Condition { leader: Some(_), trouble: None, .. })
                if directory.tags.count(group).is_some() => {}
            Some(_) => _ = state.unindexed.insert(group),
        }
    }

    pub(crate) fn serve(&mut self, call: PeerCall) {
        let (response, call) = match call.purpose {
            Purpose::FindTags => (self.handle.serve_tags(&call.bytes), call),
            _ => match self.streams.credit(&self.handle, call) {
                Ok(()) => return,
                Err(call) => (Response::Rejected(Rejection::NoSuchGroup), call),
            },
        };
        let handle = self.handle.clone();
        roadstead_rt::spawn(async move { handle.respond(call, response).await });
    }
}
