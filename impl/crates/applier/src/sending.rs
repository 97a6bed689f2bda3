//! Read views of the snapshots that are being sent. A view keeps old data from being reclaimed, so
//! their number and idle time are bounded.

use crate::{
    RESUME_CHUNKS_MAX, VIEW_IDLE_MAX, VIEWS_MAX,
    chunk::{Chunk, ITEM_HEADER_BYTES, encode_item},
    external::{Image, Stream},
    ids::{GroupKey, TransferId},
    recent::Recent,
    transaction::Keys,
    transfer_error::{Gone, ReadError},
};
use roadstead_env::engine::{Cursor, Read, Space, cursor};
use roadstead_spec::{EntryId, NodeId};
use roadstead_store::prefix::Local;
use std::{
    collections::{BTreeMap, VecDeque},
    iter::Peekable,
    time::Duration,
};

/// All views, over all groups.
#[derive(Default)]
pub(super) struct Views {
    views: BTreeMap<Name, View>,
    /// See [`crate::Applier::reading_chunks_once`].
    pub(super) reads_once: bool,
}

/// A group and a transfer of it.
pub(super) type Name = (Local, TransferId);

/// Time between two looks for a chunk that a database is writing.
const LOOK_AGAIN: Duration = Duration::from_millis(1);

/// Views for the digests of this node's checkpoints. Each state transfer between any two members of
/// its groups needs one.
const CHECKPOINT_VIEWS_MAX: usize = 8 * VIEWS_MAX;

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
    items: Peekable<Cursor>,
    prefix_bytes: usize,
    /// What the first chunk begins with.
    head: Vec<u8>,
    chunk_bytes: usize,
    recent: Recent,
}

impl Source {
    /// A group's data in a view of the state database, where it must all be committed.
    pub(super) fn of_store(
        read: Box<dyn Read + Send + Sync>,
        head: Vec<u8>,
        keys: Keys,
        chunk_bytes: usize,
    ) -> Self {
        let items = cursor(read, Space::State, keys.prefix()..keys.end()).peekable();
        let (prefix_bytes, recent) = (keys.prefix().len(), Recent::new(usize::MAX));
        Self(Chunks::Stored(Stored { items, prefix_bytes, head, chunk_bytes, recent }))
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
        let most = if is_own(to) { CHECKPOINT_VIEWS_MAX } else { VIEWS_MAX };
        if has_one && alike >= most && !self.views.contains_key(&name) {
            return Err(Gone::TooMany);
        }
        let mut source = source()?;
        if self.reads_once {
            match &mut source.0 {
                Chunks::Stored(stored) => stored.recent.keep_only_newest(),
                Chunks::Written { stream, .. } => stream.recent.keep_only_newest(),
            }
        }
        self.views.insert(name, View { to, source, opened: now, used: now });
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
        self.used + VIEW_IDLE_MAX
    }

    fn expired(&self, now: Duration) -> Option<Gone> {
        (now >= self.expires_at()).then(|| Gone::TooOld(now.saturating_sub(self.opened)))
    }
}

impl Stored {
    fn read_chunk(&mut self, transfer: TransferId, sequence: u64) -> Result<Chunk, ReadError> {
        if let Some(kept) = self.recent.get(sequence) {
            return kept.map_err(ReadError::Gone);
        }
        let mut items = std::mem::take(&mut self.head);
        items.reserve(self.chunk_bytes);
        while let Some(item) = self.items.next_if(|item| {
            let Ok((key, value)) = item else { return true };
            let length = ITEM_HEADER_BYTES + key.len() - self.prefix_bytes + value.len();
            items.is_empty() || items.len() + length <= self.chunk_bytes
        }) {
            let (key, value) = item.map_err(|error| ReadError::Engine(error.to_string()))?;
            encode_item(&key[self.prefix_bytes..], &value, &mut items);
        }
        // A window holds many small snapshots, and counts only their lengths.
        items.shrink_to_fit();
        let chunk = Chunk::new(transfer, sequence, items.into(), self.items.peek().is_none());
        self.recent.push(&chunk);
        Ok(chunk)
    }
}
