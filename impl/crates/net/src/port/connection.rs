//! The sending half of a connection: written to at once when nothing waits, by its task otherwise.

use super::NotSent;
use super::{
    ConnId,
    pieces::Pieces,
    queue::{SLICES_MAX, WriteQueue},
    stream::WriteHalf,
};
use bytes::{Buf, Bytes};
use roadstead_base::close::CloseReason;
use roadstead_env::rt::time::timeout;
use roadstead_spec::{NodeId, watermark::Watermark, wire::PIECE_BYTES_MAX};
use std::{
    cell::{Cell, OnceCell, RefCell},
    io::{self, IoSlice},
    time::Duration,
};
use tokio::sync::Notify;

/// Traffic counters of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes read.
    pub bytes_in: u64,
    /// Frames read and delivered. Each message of a batch counts as one.
    pub frames_in: u64,
    /// Total bytes accepted for sending, excluding dropped buffers.
    pub bytes_out: u64,
    /// Buffers dropped whole because the queue was full.
    pub buffers_dropped: u64,
    /// Total size of the dropped buffers, in bytes.
    pub bytes_dropped: u64,
}

impl Traffic {
    pub(crate) fn add(&mut self, other: &Self) {
        self.bytes_in += other.bytes_in;
        self.frames_in += other.frames_in;
        self.bytes_out += other.bytes_out;
        self.buffers_dropped += other.buffers_dropped;
        self.bytes_dropped += other.bytes_dropped;
    }
}

/// The sending half of one connection, shared by its task and by the port.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) id: ConnId,
    /// The user that a client's certificate names.
    pub(crate) client: OnceCell<crate::tls::ClientName>,
    socket: WriteHalf,
    queue: RefCell<WriteQueue>,
    /// Large answers to a client that takes them in pieces.
    pieces: RefCell<Option<Pieces>>,
    bytes_max: usize,
    /// Something waits in the queue.
    queued: Notify,
    close: RefCell<Option<CloseReason>>,
    closing: Notify,
    /// Requests that were delivered and not answered.
    unanswered: Cell<usize>,
    answered: Notify,
    pub(crate) traffic: Cell<Traffic>,
    /// The last watermark that was sent.
    pub(crate) reported: Cell<Option<Watermark>>,
    /// Frames that wait for a watermark to become durable.
    pub(crate) held: RefCell<Vec<u8>>,
}

impl Connection {
    pub(crate) fn new(id: ConnId, socket: WriteHalf, queue_bytes_max: usize) -> Self {
        Self {
            id,
            client: OnceCell::new(),
            socket,
            queue: RefCell::new(WriteQueue::new(queue_bytes_max)),
            pieces: RefCell::new(None),
            bytes_max: queue_bytes_max,
            queued: Notify::new(),
            close: RefCell::new(None),
            closing: Notify::new(),
            unanswered: Cell::new(0),
            answered: Notify::new(),
            traffic: Cell::new(Traffic::default()),
            reported: Cell::new(None),
            held: RefCell::default(),
        }
    }

    /// From now on large frames leave in pieces.
    pub(crate) fn send_in_pieces(&self, from: NodeId) {
        self.pieces.replace(Some(Pieces::new(from)));
    }

    /// Sends a buffer of whole frames: all of it or nothing, never blocking. An empty queue costs
    /// one system call and no wake-up.
    pub(crate) fn send(&self, buffer: Bytes) -> Result<(), NotSent> {
        if buffer.len() <= PIECE_BYTES_MAX || self.pieces.borrow().is_none() {
            return self.send_whole(buffer);
        }
        if self.close.borrow().is_some() {
            return Err(NotSent::Down);
        }
        if self.queued_bytes() >= self.bytes_max {
            return self.refuse(&buffer);
        }
        self.count(|traffic| traffic.bytes_out += buffer.len() as u64);
        if let Some(pieces) = self.pieces.borrow_mut().as_mut() {
            let mut queue = self.queue.borrow_mut();
            pieces.take(buffer, |frames| queue.push(frames));
        }
        self.queued.notify_one();
        Ok(())
    }

    /// Keeps frames for later, within the limit of the queue.
    pub(crate) fn hold(&self, frames: &[u8]) -> Result<(), NotSent> {
        let mut held = self.held.borrow_mut();
        if held.len() >= self.bytes_max {
            return self.refuse(frames);
        }
        held.extend_from_slice(frames);
        Ok(())
    }

    fn refuse(&self, buffer: &[u8]) -> Result<(), NotSent> {
        self.reported.set(None); // the buffer may hold it
        self.count(|traffic| {
            traffic.buffers_dropped += 1;
            traffic.bytes_dropped += buffer.len() as u64;
        });
        Err(NotSent::QueueFull)
    }

    fn send_whole(&self, mut buffer: Bytes) -> Result<(), NotSent> {
        if self.close.borrow().is_some() {
            return Err(NotSent::Down);
        }
        let mut queue = self.queue.borrow_mut();
        if !queue.has_room() {
            return self.refuse(&buffer);
        }
        self.count(|traffic| traffic.bytes_out += buffer.len() as u64);
        if queue.is_empty() {
            match self.socket.try_write(&buffer) {
                Ok(written) => buffer.advance(written),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => {
                    self.close(error.into());
                    return Err(NotSent::Down);
                }
            }
        }
        // Half written or not, the rest is taken: a frame is never torn.
        queue.push(buffer);
        if !queue.is_empty() || self.socket.holds_bytes() {
            self.queued.notify_one();
        }
        Ok(())
    }

    /// Bytes that wait.
    pub(crate) fn queued_bytes(&self) -> usize {
        self.queue.borrow().bytes() + self.pieces.borrow().as_ref().map_or(0, Pieces::bytes)
    }

    /// Ends the connection; the first reason stays.
    pub(crate) fn close(&self, reason: CloseReason) {
        self.close.borrow_mut().get_or_insert(reason);
        self.closing.notify_one();
    }

    /// Waits for [`Self::close`].
    pub(crate) async fn closed(&self) -> CloseReason {
        loop {
            if let Some(reason) = self.close.borrow().as_ref() {
                return reason.clone();
            }
            self.closing.notified().await;
        }
    }

    /// Writes whatever is queued, for as long as the connection lives.
    pub(crate) async fn write_queued(&self, stall: Duration) -> CloseReason {
        loop {
            if let Err(reason) = self.drain(stall).await {
                return reason;
            }
            self.queued.notified().await;
        }
    }

    /// Writes until nothing waits.
    pub(crate) async fn drain(&self, stall: Duration) -> Result<(), CloseReason> {
        while self.queued_bytes() > 0 || self.socket.holds_bytes() {
            match timeout(stall, self.socket.writable()).await {
                Ok(ready) => ready?,
                Err(_) => return Err(CloseReason::WriteTimeout),
            }
            self.write_some()?;
        }
        Ok(())
    }

    /// Tells the other end that nothing more comes.
    pub(crate) fn end_of_stream(&self) -> io::Result<()> {
        self.socket.end_of_stream()
    }

    /// One vectored write of several buffers.
    fn write_some(&self) -> Result<(), CloseReason> {
        let mut queue = self.queue.borrow_mut();
        // One piece at a time: what is small waits for no more than that.
        if queue.is_empty()
            && let Some(piece) = self.pieces.borrow_mut().as_mut().and_then(Pieces::next)
        {
            queue.push(piece);
        }
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let count = queue.slices(&mut slices);
        let written = if count == 0 {
            self.socket.try_flush().map(|()| 0)
        } else {
            self.socket.try_write_vectored(slices.get(..count).unwrap_or_default())
        };
        match written {
            Ok(0) if count > 0 => Err(CloseReason::Ended),
            Ok(written) => {
                queue.advance(written);
                Ok(())
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// `count` requests were delivered.
    pub(crate) fn requested(&self, count: usize) {
        self.unanswered.set(self.unanswered.get().saturating_add(count));
    }

    /// `count` requests were answered.
    pub(crate) fn answered(&self, count: usize) {
        self.unanswered.set(self.unanswered.get().saturating_sub(count));
        self.answered.notify_one();
    }

    /// Waits until fewer than `max` requests have no answer.
    pub(crate) async fn wait_for_answers(&self, max: usize) {
        while self.unanswered.get() >= max {
            self.answered.notified().await;
        }
    }

    pub(crate) fn count(&self, change: impl FnOnce(&mut Traffic)) {
        let mut traffic = self.traffic.get();
        change(&mut traffic);
        self.traffic.set(traffic);
    }
}
