//! The send side of a watch stream: batches gRPC messages, and charges their memory until sent.
//!
//! They are framed here and not by tonic, since events are encoded once for all watches.

use axum::http::HeaderMap;
use bytes::{BufMut, Bytes};
use http_body_util::StreamBody;
use hyper::body::Frame;
use prost_reflect::prost::Message;
use roadstead_base::flow::{Account, Permit};
use roadstead_env::batch_size;
use roadstead_proto::etcdserverpb as pb;
use std::{sync::Arc, time::Duration};
use tokio::sync::mpsc;
use tonic::{Status, codegen::tokio_stream::wrappers::ReceiverStream};

/// Responses are sent when they have this many bytes together.
const GATHERED_BYTES: usize = 64 << 10;
/// Memory that is taken before events are read: one step of a watch, unless a revision is larger.
const STEP_BYTES: usize = 1 << 20;
/// The most that a step waits for: an amount that a connection can get.
const STEP_WAIT_BYTES_MAX: usize = 128 << 20;
/// How long a stream waits when its connection has no memory left.
const PAUSE: Duration = Duration::from_millis(100);

/// The client has gone, or must go.
pub(super) struct Over;

/// The stream's end of a response.
pub(super) struct Outgoing {
    frames: mpsc::Sender<Result<Frame<Bytes>, Status>>,
    gathered: Vec<u8>,
    account: Account,
    /// Memory that the next step waits for.
    step_bytes: usize,
}

/// The connection's end.
type Frames = StreamBody<ReceiverStream<Result<Frame<Bytes>, Status>>>;

/// A response whose bytes are charged to `account`.
pub(super) fn channel(account: Account) -> (Outgoing, Frames) {
    let (frames, body) = mpsc::channel(1);
    (
        Outgoing { frames, gathered: Vec::new(), account, step_bytes: STEP_BYTES },
        StreamBody::new(body.into()),
    )
}

impl Outgoing {
    /// Waits until the client has gone.
    pub(super) async fn closed(&self) {
        self.frames.closed().await;
    }

    /// Gives up a wait if the client goes.
    pub(super) async fn unless_closed(&self, wait: impl Future<Output = ()>) -> Result<(), Over> {
        tokio::select! {
            biased;
            () = wait => Ok(()),
            () = self.closed() => Err(Over),
        }
    }

    /// Waits until the client reads, and takes the memory for a step.
    pub(super) async fn room(&self) -> Result<Permit, Over> {
        loop {
            drop(self.frames.reserve().await.map_err(|_| Over)?);
            if let Ok(permit) = self.account.acquire(self.step_bytes) {
                return Ok(permit);
            }
            roadstead_env::rt::time::sleep(PAUSE).await;
        }
    }

    /// Takes the memory for events beyond what [`Self::room`] took. If there is none, the caller
    /// drops them and ends its step, and the next one waits for enough.
    pub(super) fn reserve(&mut self, events: &[Bytes]) -> Option<Permit> {
        let bytes = events.iter().map(Bytes::len).sum::<usize>().min(STEP_WAIT_BYTES_MAX);
        let permit = match bytes.saturating_sub(self.step_bytes) {
            0 => Some(self.account.permit()),
            more => self.account.acquire(more).ok(),
        };
        self.step_bytes = if permit.is_some() { STEP_BYTES } else { bytes };
        permit
    }

    /// Whether the next step needs more memory than usual.
    pub(super) const fn is_starved(&self) -> bool {
        self.step_bytes > STEP_BYTES
    }

    /// Adds a response. `events` are parts of its message, encoded already.
    pub(super) fn push(&mut self, head: &pb::WatchResponse, events: &[Bytes]) {
        let length = head.encoded_len() + events.iter().map(Bytes::len).sum::<usize>();
        self.gathered.reserve(length + 5);
        // Source: gRPC over HTTP/2, "Length-Prefixed-Message".
        self.gathered.put_u8(0);
        self.gathered.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
        let _ = head.encode(&mut self.gathered); // a vector takes everything
        events.iter().for_each(|part| self.gathered.extend_from_slice(part));
    }

    pub(super) fn is_full(&self) -> bool {
        self.gathered.len() >= batch_size(64, GATHERED_BYTES)
    }

    /// Sends what was added.
    pub(super) async fn flush(&mut self) -> Result<(), Over> {
        if self.gathered.is_empty() {
            return Ok(());
        }
        let (bytes, mut permit) = (std::mem::take(&mut self.gathered), self.account.permit());
        // The bytes exist, so they count in any case. It is the next step that waits for room.
        let _ = permit.add(bytes.capacity());
        let counted = Arc::new(permit).attach(bytes);
        self.frames.send(Ok(Frame::data(counted))).await.map_err(|_| Over)
    }

    /// Ends the call with an error.
    pub(super) async fn end(&mut self, why: &Status) -> Over {
        let mut trailers = HeaderMap::new();
        if self.flush().await.is_ok() && why.add_header(&mut trailers).is_ok() {
            let _ = self.frames.send(Ok(Frame::trailers(trailers))).await;
        }
        Over
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;
    use roadstead_base::flow::AtomicQuota;
    use std::{
        pin::pin,
        task::{Context, Waker},
    };

    fn has_room(out: &Outgoing) -> bool {
        pin!(out.room()).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    /// Goal: all streams of a connection stop when what they have not sent takes its memory.
    #[tokio::test]
    async fn responses_count_until_their_bytes_are_gone() {
        let quota = AtomicQuota::new(8 * STEP_BYTES);
        let connection = quota.account();
        let ((mut out, mut frames), (beside, _kept)) =
            (channel(connection.clone()), channel(connection));
        out.push(&pb::WatchResponse::default(), &[vec![0; 4 * STEP_BYTES].into()]);
        assert!(out.flush().await.is_ok());
        let in_transport = frames.frame().await;
        assert!(!has_room(&out) && !has_room(&beside));
        assert!(has_room(&channel(quota.account()).0), "another connection goes on");
        drop(in_transport);
        assert!(has_room(&out) && has_room(&beside));
    }
}
