//! A WebSocket that ends when its client is silent, does not read or loses its access, and when the
//! node stops.

use super::{Host, Visitor};
use axum::{
    extract::{
        WebSocketUpgrade,
        ws::{CloseFrame, Message, Utf8Bytes, WebSocket},
    },
    response::Response,
};
use roadstead_env::rt::time::{Instant, Interval, timeout};
use roadstead_service_api::{
    group::Group,
    host::{self, Closed},
};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

pub(super) struct Socket {
    /// Holds the memory of the socket's buffers.
    group: Group,
    leaving: watch::Receiver<bool>,
    /// Time between two pings, and the limit of a write.
    period: Duration,
    socket: WebSocket,
    pings: Interval,
    /// Pings since the client's last message.
    unanswered: u8,
}

/// Runs `serve` on the thread of these interfaces.
pub(super) fn accept<F: Future<Output = ()> + Send + 'static>(
    host: Arc<Host>,
    visitor: Visitor,
    group: Group,
    upgrade: WebSocketUpgrade,
    message_bytes_max: usize,
    serve: impl FnOnce(Socket) -> F + Send + 'static,
) -> Result<Response, crate::error::ApiError> {
    group.spend(2 * message_bytes_max)?;
    let upgrade = upgrade
        .read_buffer_size(4096)
        .max_frame_size(message_bytes_max)
        .max_message_size(message_bytes_max);
    Ok(upgrade.on_upgrade(|socket| async move {
        let (period, Visitor { leaving, revoked, .. }) = (host.read_timeout, visitor.clone());
        let serving = async move {
            let pings = Interval::new(Instant::now() + period, period);
            let revoked = revoked();
            let served = serve(Socket { group, leaving, period, socket, pings, unanswered: 0 });
            tokio::select! {
                biased;
                () = revoked => {}
                () = served => {}
            }
        };
        let _ = host.aside(visitor, serving).await;
    }))
}

impl Socket {
    async fn write(&mut self, message: Message) -> Result<(), Closed> {
        let sent = timeout(self.period, self.socket.send(message)).await;
        sent.ok()
            .and_then(Result::ok)
            .ok_or((1008, "the client is not reading messages fast enough"))
    }
}

impl host::Socket for Socket {
    type Text = Utf8Bytes;

    async fn next(&mut self) -> Result<Utf8Bytes, Closed> {
        loop {
            tokio::select! {
                biased;
                _ = self.leaving.changed() => {
                    return Err((1001, "the node is shutting down"));
                }
                message = self.socket.recv() => {
                    self.unanswered = 0;
                    match message {
                        Some(Ok(Message::Text(text))) => return Ok(text),
                        // As web3.py sends them.
                        Some(Ok(Message::Binary(bytes))) => {
                            return bytes.try_into().map_err(|_| (1007, "the message is not valid UTF-8"));
                        }
                        Some(Ok(_)) => {}
                        Some(Err(_)) => return Err((1009, "a message is too large or malformed")),
                        None => return Err((1000, "")),
                    }
                }
                _ = self.pings.tick() => {
                    self.unanswered += 1;
                    if self.unanswered > 3 {
                        return Err((4408, "the client did not respond to pings"));
                    }
                    self.write(Message::Ping(Default::default())).await?;
                }
            }
        }
    }

    async fn send(&mut self, text: String) -> Result<(), Closed> {
        let _held =
            self.group.hold(text.len()).map_err(|_| (1013, "the node is busy; try again"))?;
        self.write(Message::text(text)).await
    }

    async fn close(mut self, (code, reason): Closed) {
        let _ = self.write(Message::Close(Some(CloseFrame { code, reason: reason.into() }))).await;
    }
}
