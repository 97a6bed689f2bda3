//! Where a watch is in the order of changes, and what it does next.
//!
//! A member reads each change of a group once for all watches, and keeps the newest ones in memory:
//! the [`Window`]. A watch has no queue, only a [`Cursor`]. What it has missed is in the window or
//! in the store. Revisions are those of the key-value service.
//!
//! Source: etcd's synced and unsynced watchers, `server/storage/mvcc/watchable_store.go`.

/// The revisions whose changes a member has in memory: after `since`, up to `through`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Window {
    /// The last revision before the window.
    pub since: i64,
    /// The newest revision that was read. The store may be further.
    pub through: i64,
}

impl Window {
    /// An empty window that goes on after a revision.
    pub const fn after(revision: i64) -> Self {
        Self { since: revision, through: revision }
    }
}

/// How far a watch is. The number is the first revision that it has not seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Cursor {
    /// It has just begun. Only the store knows whether a start in the past is compacted.
    New(i64),
    /// It may have something to send.
    Unsynced(i64),
    /// It has seen everything up to the end of the window, and waits for a change of its keys.
    Synced,
    /// It waits for the window: it starts in the future, or has read further in the store.
    Ahead(i64),
}

/// Where a watch reads next, and from which revision on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Source {
    /// The changes in memory.
    Window(i64),
    /// The store, which may answer that they are compacted.
    Store(i64),
}

impl Cursor {
    /// Where to read next. `None`: there is nothing to read, and the watch waits from now on.
    pub fn poll(&mut self, window: Window) -> Option<Source> {
        match *self {
            Self::Synced | Self::Ahead(_) => None,
            Self::New(next) | Self::Unsynced(next) if next > window.through => {
                *self = if next - 1 == window.through { Self::Synced } else { Self::Ahead(next) };
                None
            }
            Self::Unsynced(next) if next > window.since => Some(Source::Window(next)),
            Self::New(next) | Self::Unsynced(next) => Some(Source::Store(next)),
        }
    }

    /// The cursor of a watch that has sent all its changes up to a revision.
    pub const fn sent(through: i64) -> Self {
        Self::Unsynced(through.saturating_add(1))
    }

    /// A key of the watch was changed at a revision that enters the window. Revisions that were
    /// compacted before the window had them count as a change of all keys.
    #[must_use]
    pub const fn changed(self, revision: i64) -> Self {
        match self {
            Self::Synced => Self::Unsynced(revision),
            other => other,
        }
    }

    /// The window has a new end.
    #[must_use]
    pub const fn moved(self, window: Window) -> Self {
        match self {
            Self::Ahead(next) if next - 1 <= window.through => Self::Unsynced(next),
            other => other,
        }
    }

    /// The revision of a progress notification, if one may be sent. A client that reconnects goes
    /// on after it: a higher one would lose changes, a lower one repeat some.
    pub const fn progress(self, window: Window) -> Option<i64> {
        match self {
            Self::Synced => Some(window.through),
            Self::New(_) | Self::Unsynced(_) | Self::Ahead(_) => None,
        }
    }
}
