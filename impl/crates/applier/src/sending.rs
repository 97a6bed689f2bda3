//! Read views of the snapshots that are being sent. A view keeps old data from being reclaimed, so
//! their number, age and idle time are bounded.

use bytes::Bytes;
use roadstead_spec::{EntryId, NodeId};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::ControlFlow,
    time::Duration,
};

use super::{
    RESUME_CHUNKS_MAX, VIEW_AGE_MAX, VIEW_IDLE_MAX, VIEWS_MAX,
    chunk::{Chunk, ITEM_HEADER_BYTES, encode_item},
    database::{Image, Stream},
    job::{Gone, GroupKey, TransferId},
    transaction::Keys,
};
use roadstead_base::engine::{EngineError, Read, Space};
use roadstead_store::prefix::Local;

/// All views, over all groups.
#[derive(Default)]
pub(super) struct Views {
    views: BTreeMap<Name, View>,
}

/// A group and a transfer of it.
pub(super) type Name = (Local, TransferId);

/// Time between two looks for a chunk that a database is writing.
const LOOK_AGAIN: Duration = Duration::from_millis(1);

struct View {
    to: NodeId,
    source: Source,
    opened: Duration,
    used: Duration,
}

/// Where a view's chunks come from.
pub(super) struct Source(Chunks);

enum Chunks {
    Stored(Stored),
    /// Of a group's own database at an entry, with the chunks that were asked for, in order.
    Written {
        key: GroupKey,
        at: EntryId,
        stream: Stream,
        wanted: VecDeque<u64>,
    },
}

struct Stored {
    read: Box<dyn Read + Send + Sync>,
    keys: Keys,
    /// What the first chunk begins with.
    head: Vec<u8>,
    chunk_bytes: usize,
    /// Full first keys of consecutive chunks; the front is chunk `front`. The last one has not been
    /// read yet, unless the end was.
    starts: VecDeque<Bytes>,
    front: u64,
    ended: bool,
}

/// Why a chunk could not be read.
pub(super) enum ReadError {
    Gone(Gone),
    Engine(String),
    Database(String),
}

impl Source {
    /// A group's data in a view of the state database, where it must all be committed.
    pub(super) fn of_store(
        read: Box<dyn Read + Send + Sync>,
        head: Vec<u8>,
        keys: Keys,
        chunk_bytes: usize,
    ) -> Self {
        let starts = VecDeque::from([Bytes::copy_from_slice(keys.prefix())]);
        Self(Chunks::Stored(Stored {
            read,
            keys,
            head,
            chunk_bytes,
            starts,
            front: 0,
            ended: false,
        }))
    }

    pub(super) fn of_database(
        key: GroupKey,
        at: EntryId,
        transfer: TransferId,
        head: Vec<u8>,
        image: Image,
        chunk_bytes: usize,
    ) -> Result<Self, Gone> {
        let stream =
            Stream::begin(transfer, head, image, chunk_bytes).map_err(|_| Gone::TooMany)?;
        Ok(Self(Chunks::Written { key, at, stream, wanted: VecDeque::new() }))
    }
}

impl Views {
    /// A view of the same name is replaced.
    pub(super) fn open(
        &mut self,
        now: Duration,
        name: Name,
        to: NodeId,
        source: impl FnOnce() -> Result<Source, Gone>,
    ) -> Result<(), Gone> {
        // Checkpoints have slots of their own.
        let is_own = |to| to == name.1.sender;
        let alike = self.views.values().filter(|view| is_own(view.to) == is_own(to)).count();
        let has_one = self.views.values().any(|view| view.to == to);
        if has_one && alike >= VIEWS_MAX && !self.views.contains_key(&name) {
            return Err(Gone::TooMany);
        }
        self.views.insert(name, View { to, source: source()?, opened: now, used: now });
        Ok(())
    }

    /// `None`: the chunk comes from [`Views::read_streams`].
    pub(super) fn read(
        &mut self,
        now: Duration,
        name: Name,
        sequence: u64,
    ) -> Option<Result<Chunk, ReadError>> {
        let Some(view) = self.views.get_mut(&name) else {
            return Some(Err(ReadError::Gone(Gone::Unknown)));
        };
        if let Some(gone) = view.expired(now) {
            self.close(name);
            return Some(Err(ReadError::Gone(gone)));
        }
        view.used = now;
        match &mut view.source.0 {
            Chunks::Stored(stored) => return Some(stored.read_chunk(name.1, sequence)),
            Chunks::Written { wanted, .. } if wanted.contains(&sequence) => {}
            Chunks::Written { wanted, .. } if wanted.len() <= RESUME_CHUNKS_MAX => {
                wanted.push_back(sequence)
            }
            Chunks::Written { .. } => return Some(Err(ReadError::Gone(Gone::TooMany))),
        }
        None
    }

    /// The chunks that were asked for and are written, each with its group and its view's entry.
    pub(super) fn read_streams(
        &mut self,
        wait: Duration,
    ) -> Vec<(GroupKey, EntryId, TransferId, Result<Chunk, ReadError>)> {
        let mut chunks = Vec::new();
        for ((_, transfer), view) in &mut self.views {
            let Chunks::Written { key, at, stream, wanted } = &mut view.source.0 else { continue };
            while let Some(chunk) = wanted.front().and_then(|it| stream.read(*it, wait)) {
                wanted.pop_front();
                chunks.push((*key, *at, *transfer, chunk));
            }
        }
        chunks
    }

    pub(super) fn close(&mut self, name: Name) {
        self.views.remove(&name);
    }

    pub(super) fn close_group(&mut self, local: Local) {
        self.views.retain(|(owner, _), _| *owner != local);
    }

    /// Gives back the views that nobody reads any more.
    pub(super) fn expire(&mut self, now: Duration) {
        self.views.retain(|_, view| view.expired(now).is_none());
    }

    /// When [`Views::expire`] or [`Views::read_streams`] has something to do.
    pub(super) fn due(&self, now: Duration) -> Option<Duration> {
        let due = |view: &View| match &view.source.0 {
            Chunks::Written { wanted, .. } if !wanted.is_empty() => now + LOOK_AGAIN,
            _ => view.expires_at(),
        };
        self.views.values().map(due).min()
    }
}

impl View {
    fn expires_at(&self) -> Duration {
        (self.used + VIEW_IDLE_MAX).min(self.opened + VIEW_AGE_MAX)
    }

    fn expired(&self, now: Duration) -> Option<Gone> {
        (now >= self.expires_at()).then(|| Gone::TooOld(now.saturating_sub(self.opened)))
    }
}

impl Stored {
    fn read_chunk(&mut self, transfer: TransferId, sequence: u64) -> Result<Chunk, ReadError> {
        let next = self.front + self.starts.len() as u64 - 1;
        let start = sequence
            .checked_sub(self.front)
            .and_then(|at| self.starts.get(usize::try_from(at).ok()?));
        let Some(start) = start else {
            return Err(ReadError::Gone(Gone::OutOfReach { wanted: sequence, next }));
        };
        let head = if sequence == 0 { &self.head[..] } else { &[] };
        let (items, behind) =
            self.items_from(head, start).map_err(|error| ReadError::Engine(error.to_string()))?;
        let chunk = Chunk::new(transfer, sequence, items, behind.is_none());
        if sequence == next && !self.ended {
            match behind {
                Some(behind) => self.starts.push_back(behind),
                None => self.ended = true,
            }
            if self.starts.len() > RESUME_CHUNKS_MAX + 1 {
                self.starts.pop_front();
                self.front += 1;
            }
        }
        Ok(chunk)
    }

    /// The items of one chunk and the first key behind it.
    fn items_from(&self, head: &[u8], start: &[u8]) -> Result<(Bytes, Option<Bytes>), EngineError> {
        let mut items = Vec::with_capacity(self.chunk_bytes);
        items.extend_from_slice(head);
        let mut behind = None;
        let prefix_bytes = self.keys.prefix().len();
        self.read.scan(Space::State, start..self.keys.end(), &mut |key, value| {
            let relative = key.get(prefix_bytes..).unwrap_or_default();
            let length = ITEM_HEADER_BYTES + relative.len() + value.len();
            if !items.is_empty() && items.len() + length > self.chunk_bytes {
                behind = Some(Bytes::copy_from_slice(key));
                return ControlFlow::Break(());
            }
            encode_item(relative, &value, &mut items);
            ControlFlow::Continue(())
        })?;
        Ok((items.into(), behind))
    }
}
