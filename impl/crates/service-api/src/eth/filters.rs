//! `eth_getLogs`, and the filters that clients poll.

use super::{
    error::Error,
    feed::{Feed, Id, Kind},
    session::{Json, Session},
};
use parking_lot::Mutex;
use roadstead_env::rt::time::Instant;
use roadstead_services::contract::{Filter, Refusal};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// A filter that is not asked for so long is removed. Source: geth.
const IDLE: Duration = Duration::from_secs(5 * 60);

/// Locked during a poll, so that two at once do not get the same changes.
type Shared = Arc<tokio::sync::Mutex<Feed>>;

/// Those of one group, each with its last use.
pub(super) struct Filters<T = Shared>(Mutex<BTreeMap<Id, (T, Instant)>>);

impl<T> Default for Filters<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone> Filters<T> {
    /// Returns how many are left.
    pub(super) fn expire(&self, now: Instant) -> usize {
        let mut all = self.0.lock();
        all.retain(|_, (_, used)| now < *used + IDLE);
        all.len()
    }

    pub(super) fn remove(&self, id: Id) -> bool {
        self.0.lock().remove(&id).is_some()
    }

    /// On this very error tools make a new filter.
    fn get(&self, id: Id, now: Instant) -> Result<T, Error> {
        let mut all = self.0.lock();
        let (feed, used) = all.get_mut(&id).ok_or_else(|| Error::refused("filter not found"))?;
        *used = now;
        Ok(feed.clone())
    }
}

impl Session {
    pub(super) async fn new_filter(&mut self, kind: Kind) -> Result<Id, Error> {
        let (id, feed) = self.feed(kind).await?;
        self.chain.filters.0.lock().insert(id, (Arc::new(feed.into()), Instant::now()));
        Ok(id)
    }

    /// What does not fit the answer comes with the next one.
    pub(super) async fn filter_changes(&mut self, id: Id) -> Result<Vec<Json>, Error> {
        let mut feed = self.chain.filters.get(id, Instant::now())?.lock_owned().await;
        let is_of_blocks = matches!(feed.kind, Kind::BlockHashes);
        let latest = if is_of_blocks { self.head().await } else { self.latest().await }?;
        let (changes, next) = self.pages(&feed.kind, feed.next, latest).await?;
        feed.next = next;
        Ok(changes)
    }

    pub(super) async fn filter_logs(&mut self, id: Id) -> Result<Vec<Json>, Error> {
        let kind = self.chain.filters.get(id, Instant::now())?.lock().await.kind.clone();
        let Kind::Logs(filter) = kind else { return Err(Error::refused("filter not found")) };
        let latest = self.latest().await?;
        self.all_logs(filter, latest).await
    }

    pub(super) async fn logs(&mut self, filter: Filter) -> Result<Vec<Json>, Error> {
        let latest = self.latest().await?;
        // "From the next block on" is how clients poll, and finds nothing yet.
        if filter.from.unwrap_or(latest) > filter.to.unwrap_or(latest + 1) {
            return Err(Error::invalid("invalid block range params"));
        } else if filter.to > Some(latest) {
            return Err(Error::invalid("block range extends beyond current head block"));
        }
        self.all_logs(filter, latest).await
    }

    async fn all_logs(&mut self, filter: Filter, latest: u64) -> Result<Vec<Json>, Error> {
        let (from, to) = (filter.from.unwrap_or(latest), filter.to.unwrap_or(latest).min(latest));
        let (logs, next) = self.pages(&Kind::Logs(filter), from, to).await?;
        if next > to { Ok(logs) } else { Err(Refusal::Range(next.saturating_sub(1)).into()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_lives_as_long_as_it_is_polled() {
        let (filters, now) = (Filters::default(), Instant::now());
        filters.0.lock().extend([Id::ZERO, Id::ONE].map(|id| (id, ((), now))));
        filters.get(Id::ONE, now + IDLE / 2).unwrap();
        assert_eq!([1, 2, 3].map(|halves| filters.expire(now + IDLE * halves / 2)), [2, 1, 0]);
    }
}
