//! Steers gRPC clients away from a node that has left its groups but still runs.
//!
//! gRPC balances calls over all endpoints that have sent their HTTP/2 SETTINGS, and etcd's clients
//! do not retry a write that gets *Unavailable*. A removed etcd member exits. A node must not, since
//! it can be added again. So it closes its HTTP/2 connections, and stays silent on new ones until
//! it sees a request. Clients other than gRPC's do not wait for SETTINGS, so the admin API and the
//! probes still work.

use super::preface::Opening;
use std::{future::pending, io};
use tokio::{io::AsyncRead, sync::watch};

/// Whether the node has left its groups, as one connection last saw it.
#[derive(Clone)]
pub(super) struct Departure(pub(super) watch::Receiver<bool>);

impl Departure {
    /// Reads the start of a connection, and returns when the node may respond.
    pub(super) async fn admit(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<Opening> {
        let mut opening = Opening::read(stream).await?;
        tokio::select! {
            biased;
            // The result holds the channel's lock, so it must not outlive this branch.
            _ = async { self.0.wait_for(|has_left| !has_left).await.is_ok() } => {}
            read = opening.read_until_request(stream) => read?,
        }
        Ok(opening)
    }

    /// Waits for a departure that begins after the connection was admitted.
    pub(super) async fn next(&mut self) {
        while self.0.changed().await.is_ok() {
            if *self.0.borrow() {
                return;
            }
        }
        pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        pin::pin,
        task::{Context, Waker},
    };
    use tokio::io::{AsyncWriteExt, duplex};

    #[tokio::test]
    async fn a_waiting_client_is_admitted_when_the_node_returns() {
        let (has_left, receiver) = watch::channel(true);
        let (mut departure, (mut client, mut socket)) = (Departure(receiver), duplex(100));
        let mut cx = Context::from_waker(Waker::noop());
        client.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        {
            let mut admitted = pin!(departure.admit(&mut socket));
            assert!(admitted.as_mut().poll(&mut cx).is_pending());
            has_left.send_replace(false);
            assert!(admitted.poll(&mut cx).is_ready());
        }
        let mut dismissed = pin!(departure.next());
        assert!(dismissed.as_mut().poll(&mut cx).is_pending());
        has_left.send_replace(true);
        assert!(dismissed.poll(&mut cx).is_ready());
    }
}
