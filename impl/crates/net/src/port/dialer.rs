//! Keeps an outgoing link to a peer up: resolves, connects, negotiates, runs, backs off, retries.

use super::{
    address::{Address, NotConnected},
    backoff::Backoff,
    inner::Inner,
    link::{Origin, Task, tune},
    peer::Peer,
    session::Session,
    status::LinkState,
    stream::Stream,
};
use crate::tls::Protection;
use rand::RngExt;
use roadstead_base::close::CloseReason;
use roadstead_env::rt::{
    tcp::TcpStream,
    time::{Instant, sleep, timeout},
};
use roadstead_spec::wire::Lane;
use std::rc::Rc;

/// Dials a peer, for one lane, until it is removed or the port stops.
pub(crate) async fn dial(inner: Rc<Inner>, peer: Rc<Peer>, lane: Lane) {
    let mut stopping = inner.stopping.subscribe();
    let mut backoff = Backoff::new(inner.timers.reconnect_min, inner.timers.reconnect_max);
    let mut address = if inner.has_unix_peers {
        Address::unix(&peer.address)
    } else {
        Address::new(&peer.address)
    };
    while !peer.removed.get() && !*stopping.borrow() {
        tokio::select! {
            biased;
            () = peer.wants(lane) => {}
            _ = stopping.wait_for(|stopping| *stopping) => return,
        }
        if peer.removed.get() {
            return;
        }
        // Status shows a refusal until the next attempt has an outcome.
        if peer.on(lane).state.get() != LinkState::Refused {
            peer.on(lane).state.set(LinkState::Connecting);
        }
        let began = Instant::now();
        if let Some(detector) = inner.detector_of(&peer, lane) {
            detector.dial(peer.node);
        }
        let reason = attempt(&inner, &peer, lane, &mut address).await;
        if let Some(detector) = inner.detector_of(&peer, lane) {
            detector.disconnect(peer.node);
        }
        // A link that is closed as soon as it is up is no success: do not knock at the fastest rate
        // forever.
        if began.elapsed() > inner.timers.reconnect_max {
            backoff.reset();
        }
        note(&peer, lane, &reason);
        inner.update_rejection();
        let wait = backoff.next(&mut *inner.rng.borrow_mut());
        tokio::select! {
            biased;
            () = sleep(wait) => {}
            () = peer.on(lane).nudge.notified() => {}
            _ = stopping.wait_for(|stopping| *stopping) => {}
        }
    }
}

/// Dials once, and runs the link until it closes.
async fn attempt(
    inner: &Rc<Inner>,
    peer: &Rc<Peer>,
    lane: Lane,
    address: &mut Address,
) -> CloseReason {
    let mut stopping = inner.stopping.subscribe();
    let connected = tokio::select! {
        biased;
        connected = address.dial(inner.timers.connect) => connected,
        _ = stopping.wait_for(|stopping| *stopping) => return CloseReason::Shutdown,
    };
    let address = || peer.address.clone();
    let stream = match connected {
        Ok(stream) => stream,
        Err(NotConnected::Name(why)) => {
            return count(inner, CloseReason::Name { address: address(), why });
        }
        Err(NotConnected::Machine(why)) => {
            return count(inner, CloseReason::Connect { address: address(), why });
        }
    };
    if let Err(error) = tune(&*stream) {
        return count(inner, error.into());
    }
    let secured = tokio::select! {
        biased;
        secured = secure(inner, peer, lane, stream) => secured,
        _ = stopping.wait_for(|stopping| *stopping) => Err(CloseReason::Shutdown),
    };
    let stream = match secured {
        Ok(stream) => stream,
        Err(reason) => return count(inner, reason),
    };
    let local = inner.local_for(peer.node).on(lane);
    let nonce = inner.rng.borrow_mut().random();
    let own = (lane == Lane::Control).then(|| inner.address.borrow().clone());
    let (now, limits) = (inner.now(), inner.session_limits());
    let (session, first) =
        Session::dial_from(own, now, local, limits, (peer.node, peer.known()), nonce);
    Task::run(Rc::clone(inner), stream, session, first, Origin::Dialled(Rc::clone(peer))).await
}

/// The TLS handshake, if this node speaks TLS.
async fn secure(
    inner: &Inner,
    peer: &Peer,
    lane: Lane,
    tcp: TcpStream,
) -> Result<Stream, CloseReason> {
    let Some(tls) = &inner.tls else { return Ok(tcp.into()) };
    let refused = &peer.on(lane).refused_tls;
    // A cluster turns TLS on node by node: meanwhile those that have it must reach those that have
    // not. Each attempt in plain text is followed by one with TLS.
    if refused.take() && tls.demands().peers == Protection::Plain {
        return Ok(tcp.into());
    }
    let shaken =
        timeout(inner.timers.handshake, tls.connect(peer.node, &peer.address, &*tcp)).await;
    let shaken = shaken.unwrap_or(Err(CloseReason::HandshakeTimeout));
    refused.set(matches!(shaken, Err(CloseReason::TlsRefused)));
    Ok(Stream::from(tcp).encrypted(shaken?))
}

fn count(inner: &Inner, reason: CloseReason) -> CloseReason {
    inner.count_closed(&reason);
    reason
}

/// A line in the log when something changed, not at each attempt.
fn note(peer: &Peer, lane: Lane, reason: &CloseReason) {
    let refused = reason.is_refusal();
    peer.on(lane).state.set(if refused { LinkState::Refused } else { LinkState::Waiting });
    if !peer.on(lane).note_error(reason) {
        return;
    }
    let (node, address) = (peer.node, &peer.address);
    if refused {
        let reason = super::evidence::explain(reason);
        tracing::error!(peer = %node, %address, %reason, ?lane, "peer connection rejected");
    } else if !matches!(reason, CloseReason::Shutdown | CloseReason::Removed) {
        tracing::warn!(
            peer = %node,
            %address,
            %reason,
            ?lane,
            "not connected to the peer; retrying"
        );
    }
}
