//! A filter or subscription is only the first block that its client has not got. Blocks are final
//! and are never deleted: so each change comes once and in order, and a slow client costs no
//! memory.

use super::{
    chains::FEEDS_MAX,
    error::Error,
    objects,
    session::{Json, Session, json},
};
use alloy_primitives::U128;
use roadstead_base::{flow::Permit, keys};
use roadstead_env::rt::time::Instant;
use roadstead_services::contract::{Filter, rpc};
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// Memory of a feed, and of each address or topic of it.
const FEED_BYTES: usize = 1 << 10;
const CRITERION_BYTES: usize = 64;
/// Pages of one answer. Each has at most 256 KiB of events.
pub(super) const PAGES_MAX: usize = 10;

/// Random, so no other member has a feed of the same name, and no other client guesses it.
pub(super) type Id = U128;

#[derive(Clone)]
pub(super) enum Kind {
    Logs(Filter),
    Headers,
    BlockHashes,
    TransactionHashes,
}

pub(super) struct Feed {
    pub(super) kind: Kind,
    pub(super) next: u64,
    _held: (OwnedSemaphorePermit, Permit),
}

impl Session {
    /// It begins behind the latest block.
    pub(super) async fn feed(&mut self, kind: Kind) -> Result<(Id, Feed), Error> {
        let (first, criteria) = match &kind {
            Kind::Logs(it) => {
                (it.from, it.topics.iter().fold(it.addresses.len(), |sum, it| sum + it.len()))
            }
            _ => (None, 0),
        };
        if self.chain.feeds.available_permits() == 0 {
            self.chain.filters.expire(Instant::now());
        }
        let slot = Arc::clone(&self.chain.feeds).try_acquire_owned().ok();
        let memory = self.chain.memory.acquire(FEED_BYTES + criteria * CRITERION_BYTES).ok();
        let _held = slot.zip(memory).ok_or_else(|| {
            Error::limit(format!(
                "too many filters and subscriptions: the limit is {FEEDS_MAX} per group on each \
                 node, or fewer if they are large; uninstall some, or use eth_getLogs"
            ))
        })?;
        let next = (self.latest().await? + 1).max(first.unwrap_or(0));
        let random = keys::random().map_err(Error::internal)?;
        // With the first bit set it has an even number of digits, as some tools need.
        let id = Id::from_be_slice(random.split_at(16).0) | (Id::ONE << 127);
        Ok((id, Feed { kind, next, _held }))
    }

    /// Some changes of the blocks `from..=to`, and the first block that they do not cover.
    pub(super) async fn page(
        &mut self,
        kind: &Kind,
        from: u64,
        to: u64,
    ) -> Result<(Vec<Json>, u64), Error> {
        if let Kind::Logs(filter) = kind {
            let last = filter.to.unwrap_or(to).min(to);
            if last < from {
                return Ok((Vec::new(), to + 1));
            }
            let filter = Filter { from: Some(from), to: Some(last), ..filter.clone() };
            let page = self.ask(rpc::search(filter)).await?;
            let logs = page.found.into_iter().map(|(found, time)| json(objects::log(found, time)));
            return Ok((logs.collect::<Result<_, _>>()?, from.max(page.through + 1)));
        }
        let (rules, blocks) = (self.rules().await?, self.ask(rpc::blocks(from, to)).await?);
        let changes = blocks.iter().filter_map(|block| match kind {
            Kind::Headers => Some(json(objects::block(&rules, block, false).header)),
            Kind::TransactionHashes => block.receipt.as_ref().map(|it| json(it.hash)),
            _ => Some(json(block.hash)),
        });
        Ok((changes.collect::<Result<_, _>>()?, from + blocks.len() as u64))
    }

    /// The same for as many pages as an answer has.
    pub(super) async fn pages(
        &mut self,
        kind: &Kind,
        mut from: u64,
        to: u64,
    ) -> Result<(Vec<Json>, u64), Error> {
        let mut all = Vec::new();
        for _ in 0..PAGES_MAX {
            if from > to {
                break;
            }
            let (changes, next) = self.page(kind, from, to).await?;
            all.extend(changes);
            from = next;
        }
        Ok((all, from))
    }
}
