//! The GraphQL schema of `ledger` and `utxo` groups. Clients see its doc comments as descriptions.

mod types;

use self::types::{About, Transaction, TransactionInput, Unspent};
use super::{Group, group, limits::CountsFields};
use async_graphql::{Context, ID, Object, Result, Schema};
use futures_util::{Stream, stream};
use roadstead_base::flow::Permit;
use roadstead_services::{
    ledger,
    ledger::{Id, Recorded, calls},
};
use roadstead_spec::Index;
use roadstead_spec::wire::body::Consistency;
use std::{
    collections::VecDeque,
    sync::{Arc, LazyLock},
};
use tokio::sync::watch;

pub(super) static SCHEMA: LazyLock<Schema<Query, Mutation, Subscription>> =
    LazyLock::new(|| Schema::build(Query, Mutation, Subscription).extension(CountsFields).finish());

/// What a subscription holds: one page.
const FEED_BYTES: usize = 192 << 10;

pub(super) struct Query;

#[Object]
impl Query {
    /// Returns information about this ledger.
    async fn about(&self, context: &Context<'_>) -> Result<About> {
        Ok(group(context)?.call(calls::about()).await??.into())
    }

    /// Returns a transaction by its id.
    async fn transaction(&self, context: &Context<'_>, id: ID) -> Result<Option<Transaction>> {
        Ok(group(context)?.call(calls::transaction(id.parse()?)).await??.map(Into::into))
    }

    /// Returns transactions with numbers above `after`, oldest first, optionally for one asset
    /// only. A page holds up to 100, or fewer if they are large, so continue until a page is empty.
    async fn transactions(
        &self,
        context: &Context<'_>,
        asset: Option<ID>,
        #[graphql(default)] after: u64,
        #[graphql(default = 100)] limit: u32,
    ) -> Result<Vec<Transaction>> {
        let found = group(context)?.call(calls::list(parsed(asset)?, after, limit)).await??;
        Ok(found.into_iter().map(Into::into).collect())
    }

    /// Returns up to 100 unspent outputs of an owner. Set `after` to the last id of the previous
    /// page.
    async fn outputs(
        &self,
        context: &Context<'_>,
        owner: String,
        asset: Option<ID>,
        after: Option<ID>,
    ) -> Result<Vec<Unspent>> {
        let call = calls::unspent(owner.parse()?, parsed(asset)?, parsed(after)?);
        Ok(group(context)?.call(call).await??.into_iter().map(Into::into).collect())
    }
}

pub(super) struct Mutation;

#[Object]
impl Mutation {
    /// Records a transaction that its owners have signed. It is final when this returns.
    async fn submit(
        &self,
        context: &Context<'_>,
        transaction: TransactionInput,
    ) -> Result<Transaction> {
        let transaction = ledger::Transaction::try_from(transaction)?;
        let (number, id) = group(context)?.call(calls::submit(transaction.clone())).await??;
        Ok(Recorded { number, id, transaction }.into())
    }
}

pub(super) struct Subscription;

#[async_graphql::Subscription]
impl Subscription {
    /// Streams transactions with numbers above `after` (by default, only new ones), in order and
    /// exactly once.
    async fn transactions(
        &self,
        context: &Context<'_>,
        asset: Option<ID>,
        after: Option<u64>,
    ) -> Result<impl Stream<Item = Result<Transaction>> + use<>> {
        let group = Arc::clone(group(context)?);
        let _held = group.hold(FEED_BYTES)?;
        let applied = group.replica.follow().await.ok_or("the node is shutting down")?;
        // Linearizable, so this member has all that the client may know of.
        let now = group.call(calls::about()).await??.transactions;
        let (asset, after, page) = (parsed(asset)?, after.unwrap_or(now), VecDeque::new());
        Ok(stream::try_unfold(Feed { group, applied, asset, after, page, _held }, Feed::next))
    }
}

/// Reads from this member's state as fast as its client does, so a slow one costs no more memory.
struct Feed {
    group: Arc<Group>,
    applied: watch::Receiver<Index>,
    asset: Option<Id>,
    after: u64,
    page: VecDeque<Recorded>,
    _held: Permit,
}

impl Feed {
    async fn next(mut self) -> Result<Option<(Transaction, Self)>> {
        loop {
            if let Some(next) = self.page.pop_front() {
                self.after = next.number;
                return Ok(Some((next.into(), self)));
            }
            self.applied.mark_unchanged();
            let list = calls::list(self.asset, self.after, ledger::PAGE_MAX);
            self.page = self.group.call_with(list, Consistency::Stale).await??.into();
            self.group.renew();
            if self.page.is_empty() {
                self.applied.changed().await.map_err(|_| "the group has stopped on this node")?;
            }
        }
    }
}

fn parsed<T: std::str::FromStr>(id: Option<ID>) -> Result<Option<T>, T::Err> {
    id.map(|id| id.parse()).transpose()
}
