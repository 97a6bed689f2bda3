//! How far the archive of each group is.

use super::Listing;
use crate::Export;
use roadstead_env::{clock::unix_time, rt::time::Instant};
use roadstead_spec::archive::{self, Content, Mark, Object};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// `GET /v1/archive`: the state of scheduled backups. Times are Unix time in seconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Status {
    /// The path or URL of the cluster's archive.
    pub archive: String,
    /// The node that writes it.
    pub node: u32,
    /// That node's time.
    pub now: u64,
    /// Whether it has tried the store yet.
    pub has_begun: bool,
    /// Why it could not use the store when it last tried.
    pub error: Option<String>,
    /// By group id.
    pub groups: BTreeMap<i32, Archived>,
}

/// One group in a [`Status`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Archived {
    /// The tenant that it stores.
    pub tenant: Option<String>,
    /// Since when the node has known of it.
    pub since: u64,
    /// The newest time that can be restored.
    pub restorable_at: Option<u64>,
    /// The number of the object that has that time.
    pub object: u64,
    /// Why the last attempt has failed.
    pub error: Option<String>,
}

/// What the writer knows of one group's directory.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The newest base and the changes after it. While a base is written, its changes follow.
    pub(super) path: Vec<Object>,
    pub(super) bytes: Vec<u64>,
    /// The highest number in use.
    number: Option<u64>,
    /// `None` once a write may have landed that `path` lacks.
    pub(super) listed: Option<Instant>,
    /// The last object that had expired in an earlier listing, and the time of that.
    expired: Option<(Object, Instant)>,
    /// The incarnation and applied index that the last object is known to cover.
    pub(super) seen: Option<(u64, u64)>,
    /// Until when the last object is known to be current.
    pub(super) until: u64,
    /// While a base is written: whether the last object depends on it.
    pub(super) awaits_base: Option<bool>,
}

impl Progress {
    pub(super) fn head(&self) -> Option<Object> {
        self.path.last().copied()
    }

    pub(super) fn continue_from(&mut self, listing: &Listing) {
        let (chain, before) = (listing.chain(), self.head());
        let path = chain.newest().map(|at| chain.path(at)).unwrap_or_default();
        self.path = path.iter().map(|at| listing.objects[*at]).collect();
        self.bytes = path.iter().map(|at| listing.files[*at].1).collect();
        self.number = self.number.max(listing.objects.last().map(|it| it.number));
        if self.head() != before {
            (self.seen, self.until) = (None, self.head().map_or(0, |it| it.saved_at));
        }
    }

    /// Returns how many objects to delete, from the oldest on.
    pub(super) fn expire(&mut self, listing: &Listing, now: u64, keep: u64) -> usize {
        let chain = listing.chain();
        let expired = &listing.objects[..chain.expired(now, keep)];
        let earlier = self.expired.filter(|it| expired.first().is_some_and(|first| *first <= it.0));
        let count = earlier.map_or(0, |(it, at)| {
            chain.deletable(expired.len(), &it, at.elapsed().as_secs(), keep)
        });
        let last = expired[count..].last().map(|it| (*it, Instant::now()));
        self.expired = earlier.filter(|_| count == 0).or(last);
        count
    }

    pub(super) fn next_number(&mut self, now_ms: u64) -> u64 {
        *self.number.insert(archive::next_number(self.number, now_ms))
    }

    pub(super) fn push(&mut self, object: Object, bytes: u64) {
        self.path.push(object);
        self.bytes.push(bytes);
        self.until = object.saved_at;
    }

    pub(super) fn object(
        &mut self,
        saved_at: u64,
        export: &Export,
        to: Mark,
        content: Content,
    ) -> Object {
        let number = self.next_number(unix_time().as_millis() as u64);
        Object { number, saved_at, applied: export.header.applied, to, content }
    }

    /// Forgets a base that was not written, and the changes that depend on it.
    pub(super) fn abandon(&mut self, base: Object, until: u64) {
        let kept = self.path.iter().position(|it| *it == base).unwrap_or(0);
        self.path.truncate(kept);
        self.bytes.truncate(kept);
        (self.seen, self.until) = (None, until);
    }
}
