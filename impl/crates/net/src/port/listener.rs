//! The listener: accepts a connection, peeks at its first byte, and passes it to the handler of
//! its protocol.

use super::BindError;
use super::{
    HttpConnection,
    entrances::{BindAddress, Entrance},
    inner::Inner,
    link::{Origin, TLS_ALERT, Task, tune},
    session::{Session, Turn},
    slots::{Class, ConnectionSlot},
    stream::Stream,
    unidentified::Unidentified,
};
use crate::tls::{Proof, Protection, Selectors};
use roadstead_base::close::CloseReason;
use roadstead_env::rt::{
    tcp::{self, TcpListener, TcpStream},
    time::{sleep, timeout},
    unix,
};
use roadstead_spec::wire::{TLS_HANDSHAKE, Traffic, sniff};
use std::{future::poll_fn, io, net::SocketAddr, rc::Rc, task::Poll, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Wait after a failed accept: when file descriptors have run out, trying again at once would only
/// burn the core.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// Read at once of what nobody wants.
const UNREAD_BYTES: usize = 16 << 10;
/// The answer to HTTP in plain text where nobody may speak it, in the form of the admin API.
const TLS_WANTED: &str = "{\"error\":\"this port accepts TLS connections only\",\
    \"code\":\"bad_request\",\"hint\":\"use https:// (docs/operate/tls.md)\"}\n";
/// The HTTP header that marks the response to plaintext on a port that accepts only TLS.
pub const TLS_REQUIRED_HEADER: &str = "roadstead-tls-required";

/// Opens the port.
pub(crate) fn listen(at: &BindAddress) -> Result<TcpListener, BindError> {
    let address = at.socket_addr();
    if let BindAddress::Unix(path) = at {
        return unix::listen(path).map_err(|source| BindError::Unix { path: path.clone(), source });
    }
    let listening = match at {
        BindAddress::Everywhere(port) => tcp::listen_everywhere(*port),
        _ => tcp::listen(address),
    };
    listening.map_err(|source: io::Error| match source.kind() {
        io::ErrorKind::AddrInUse => BindError::InUse { address },
        _ => BindError::Io { address, source },
    })
}

/// Accepts until the port lets nobody in any more.
pub(crate) async fn accept(inner: Rc<Inner>, listeners: Vec<(TcpListener, Entrance)>) {
    let mut listeners = Vec::from_iter(listeners.into_iter().map(|(tcp, it)| (tcp, Rc::new(it))));
    let (mut stopping, mut leaving) = (inner.stopping.subscribe(), inner.leaving.subscribe());
    let mut unidentified = Unidentified::default();
    loop {
        // They take turns, so that clients do not keep peers out.
        listeners.rotate_left(1);
        let (accepted, entrance) = tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => return,
            _ = leaving.wait_for(|leaving| *leaving) => return,
            accepted = next(&listeners) => accepted,
        };
        match accepted {
            Ok((stream, remote)) => {
                match slot_for_unidentified(&inner, &mut unidentified, remote).await {
                    Some(slot) => unidentified.admit(slot, |slot| {
                        inner.spawn(serve(Rc::clone(&inner), entrance, stream, remote, slot))
                    }),
                    None => refuse(&inner, remote, &CloseReason::TooManyConnections),
                }
            }
            Err(error) => {
                if inner.throttle.borrow_mut().admits(inner.now(), inner.local_addr.ip()) {
                    tracing::error!(
                        %error,
                        "cannot accept connections; check the open file limit (`ulimit -n`); \
                         retrying, and suppressing this error for one minute"
                    );
                }
                sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

type Accepted = (io::Result<(TcpStream, SocketAddr)>, Rc<Entrance>);

/// The next connection at any address.
async fn next(listeners: &[(TcpListener, Rc<Entrance>)]) -> Accepted {
    poll_fn(|cx| {
        let mut polled = listeners
            .iter()
            .map(|(socket, entrance)| socket.poll_accept(cx).map(|it| (it, Rc::clone(entrance))));
        polled.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await
}

async fn slot_for_unidentified(
    inner: &Inner,
    unidentified: &mut Unidentified,
    remote: SocketAddr,
) -> Option<ConnectionSlot> {
    loop {
        if let Some(slot) = inner.slots.unidentified(remote.ip()) {
            return Some(slot);
        }
        unidentified.close_oldest().await.then_some(())?;
        inner.count_closed(&CloseReason::TooManyConnections);
    }
}

/// A connection that has said what it carries, or whose TLS handshake has failed.
struct Visitor {
    traffic: Result<Traffic, CloseReason>,
    stream: Stream,
    proof: Proof,
    selectors: Selectors,
}

impl Visitor {
    fn plain(traffic: Result<Traffic, CloseReason>, stream: Stream) -> Self {
        Self { traffic, stream, proof: Proof::default(), selectors: Selectors::default() }
    }
}

async fn serve(
    inner: Rc<Inner>,
    entrance: Rc<Entrance>,
    tcp: TcpStream,
    remote: SocketAddr,
    mut slot: ConnectionSlot,
) {
    slot.terms = entrance.terms;
    // Whatever it carries: an answer over HTTP/2 is often two small writes, too, and the second
    // must not wait for the first one's acknowledgement.
    if let Err(error) = tune(&*tcp) {
        return refuse(&inner, remote, &error.into());
    }
    let accepted_at = inner.now();
    let mut stopping = inner.stopping.subscribe();
    let introduced = tokio::select! {
        biased;
        introduced = timeout(inner.timers.handshake, introduce(&inner, &entrance, tcp)) =>
            introduced.unwrap_or(Err(CloseReason::HandshakeTimeout)),
        _ = stopping.wait_for(|stopping| *stopping) => Err(CloseReason::Shutdown),
    };
    let Visitor { traffic, mut stream, proof, selectors } = match introduced {
        Ok(visitor) => visitor,
        Err(reason) => return refuse(&inner, remote, &reason),
    };
    let limit = inner.timers.handshake;
    let reason = match traffic {
        // Whoever is too many costs no more than this.
        Err(CloseReason::TooManyHandshakes) => CloseReason::TooManyHandshakes,
        Err(reason) => {
            say(&mut stream, b"", limit).await; // the handshake has sent an alert
            reason
        }
        Ok(Traffic::Http) if proof.protection < slot.terms.demands.http().min(Protection::Tls) => {
            say(&mut stream, tls_wanted().as_bytes(), limit).await;
            CloseReason::PlainText("clients and admin")
        }
        Ok(Traffic::Http) => match (&inner.http, slot_for_http(slot, &mut stream).await) {
            (Some(http), Some(slot)) => {
                let leaving = inner.leaving.subscribe();
                return http(HttpConnection { stream, remote, proof, selectors, slot, leaving });
            }
            (None, _) => CloseReason::NoHttp,
            (Some(_), None) => CloseReason::TooManyConnections,
        },
        Ok(Traffic::Frames) if inner.is_tenant(&proof, &selectors) => CloseReason::Tenant,
        Ok(Traffic::Frames) => {
            let session = Session::accept(accepted_at, inner.local.get(), inner.session_limits());
            let origin =
                Origin::Accepted { conn: inner.next_conn(), slot, proof, remote: remote.ip() };
            let reason =
                Task::run(Rc::clone(&inner), stream, session, Turn::default(), origin).await;
            return inner.log_accepted(remote, &reason);
        }
        Ok(Traffic::Tls) => {
            say(&mut stream, &TLS_ALERT, limit).await;
            CloseReason::Tls
        }
        Ok(Traffic::ExtendedBeforeHello) => CloseReason::ExtendedBeforeHello,
        Ok(Traffic::PortSharingDraft) => CloseReason::PortSharingDraft,
        Ok(Traffic::Unknown(byte)) => CloseReason::UnknownFirstByte(byte),
    };
    refuse(&inner, remote, &reason);
}

/// Waits for the first byte; where that begins a TLS handshake, for the first one behind it.
async fn introduce(
    inner: &Inner,
    entrance: &Entrance,
    tcp: TcpStream,
) -> Result<Visitor, CloseReason> {
    let mut stream = Stream::from(tcp);
    let traffic = first_byte(&mut stream).await?;
    let (Traffic::Tls, Some(tls)) = (traffic, &entrance.tls) else {
        return Ok(Visitor::plain(Ok(traffic), stream));
    };
    let peers =
        || Vec::from_iter(inner.peers.borrow().values().map(|it| (it.node, it.address.clone())));
    let (cipher, proof, selectors) = match tls.accept(stream.tcp(), inner.tenancy(), peers).await {
        Ok(accepted) => accepted,
        Err(reason) => return Ok(Visitor::plain(Err(reason), stream)),
    };
    let mut stream = stream.encrypted(cipher);
    let traffic = match first_byte(&mut stream).await? {
        Traffic::Tls => Traffic::Unknown(TLS_HANDSHAKE), // once is enough
        traffic => traffic,
    };
    Ok(Visitor { traffic: Ok(traffic), stream, proof, selectors })
}

async fn first_byte(stream: &mut Stream) -> Result<Traffic, CloseReason> {
    stream.peek().await?.map(sniff).ok_or(CloseReason::Ended)
}

/// The first byte is there already. Of HTTP's methods only `GET` begins so, and HTTP/2 does not.
async fn slot_for_http(slot: ConnectionSlot, stream: &mut Stream) -> Option<ConnectionSlot> {
    match stream.peek().await {
        Ok(Some(b'G')) => slot.promote_get(),
        _ => slot.promote(Class::Http),
    }
}

fn refuse(inner: &Inner, remote: SocketAddr, reason: &CloseReason) {
    inner.count_closed(reason);
    inner.log_accepted(remote, reason);
}

fn tls_wanted() -> String {
    let length = TLS_WANTED.len();
    format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\
         {TLS_REQUIRED_HEADER}: true\r\nconnection: close\r\n\r\n{TLS_WANTED}"
    )
}

/// Last words, so that the other end's error says what is wrong. What it sends is read until it has
/// heard them: closing over unread bytes resets the connection, and they would be lost.
async fn say(stream: &mut Stream, words: &[u8], limit: Duration) {
    let talk = async {
        stream.write_all(words).await?;
        stream.shutdown().await?;
        let mut nowhere = vec![0; UNREAD_BYTES];
        while stream.read(&mut nowhere).await? > 0 {}
        io::Result::Ok(())
    };
    // It is refused either way; whether it hears why is its own affair.
    let _ = timeout(limit, talk).await;
}
