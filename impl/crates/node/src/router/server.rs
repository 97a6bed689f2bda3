//! The router's part of the event loop: keeps the directory current, and serves the peers' routers.

use super::{
    Router,
    changes::Senders,
    directory::{Link, Path},
    early::EarlyRequests,
};
use crate::introductions::Introductions;
use roadstead_base::response::{Rejection, Response};
use roadstead_env::rt::time::Instant;
use roadstead_net::port::{LinkState, PeerStatus, PortEvent};
use roadstead_shard::{Input, PeerCall};
use roadstead_spec::{GroupId, NodeId, wire::Version};
use std::{collections::BTreeMap, sync::Arc};

pub(crate) struct Server {
    router: Router,
    has_stale_links: bool,
    early: EarlyRequests,
    streams: Senders,
}

impl Server {
    pub(crate) fn new(router: Router) -> Self {
        let (early, streams) = Default::default();
        Self { router, has_stale_links: true, early, streams }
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
        let mut state = self.router.directory.lock();
        if *state.links != links {
            self.router.node.catalog.journal.note(None);
            // The leader may be within reach again.
            state.hosts.retain(|_, host| host.path == Path::Direct);
        }
        state.started.get_or_insert_with(Instant::now);
        (state.node, state.links) = (Some(node), Arc::new(links));
        self.has_stale_links = false;
        self.early.release(is_up, inbox);
    }

    pub(crate) fn condition_changed(&self, group: GroupId) {
        let mut state = self.router.directory.lock();
        state.hosts.remove(&group);
        state.next_probe.remove(&group);
    }

    pub(crate) fn serve(&mut self, call: PeerCall) {
        if let Err(call) = self.streams.credit(&self.router, call) {
            let (router, response) =
                (self.router.clone(), Response::Rejected(Rejection::NoSuchGroup));
            roadstead_env::rt::spawn(async move { router.node.respond(call, response).await });
        }
    }
}
