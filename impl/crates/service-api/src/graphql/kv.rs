//! The GraphQL schema of `kv` groups. Its doc comments are the descriptions that clients see.

use super::{group, limits::CountsFields};
use async_graphql::{
    Context, EmptySubscription, ErrorExtensions, InputObject, Object, Result, Schema, SimpleObject,
};
use roadstead_kv as kv;
use roadstead_kv::{
    Asker, Compare, DeleteRangeRequest, KvError, PutRequest, RangeRequest, Request, RequestOp,
    Response, TxnRequest, TxnResponse,
};
use std::sync::LazyLock;

pub(super) static SCHEMA: LazyLock<Schema<Query, Mutation, EmptySubscription>> =
    LazyLock::new(|| {
        Schema::build(Query, Mutation, EmptySubscription).extension(CountsFields).finish()
    });

const OTHER_ANSWER: &str = "the group returned an unexpected response type";

pub(super) struct Query;

#[Object]
impl Query {
    /// Returns a key and its value, or null if the key does not exist.
    async fn get(&self, context: &Context<'_>, key: String) -> Result<Option<KeyValue>> {
        Ok(read(context, RangeRequest::key(key)).await?.pop().map(KeyValue))
    }

    /// Returns up to 100 keys from `from` (inclusive) to `to` (exclusive), in ascending order.
    async fn range(
        &self,
        context: &Context<'_>,
        from: Option<String>,
        to: Option<String>,
        #[graphql(default = 100, validator(minimum = 1, maximum = 100))] limit: i32,
    ) -> Result<Vec<KeyValue>> {
        // A zero is the least key, and as an end it means that there is none.
        let [key, range_end] =
            [from, to].map(|it| it.filter(|it| !it.is_empty()).unwrap_or("\0".into()).into());
        let request =
            RangeRequest { key, range_end, limit: limit.into(), ..RangeRequest::default() };
        Ok(read(context, request).await?.into_iter().map(KeyValue).collect())
    }

    /// Returns up to 100 versions of a key that have not been compacted, newest first.
    async fn history(
        &self,
        context: &Context<'_>,
        key: String,
        #[graphql(default = 10, validator(minimum = 1, maximum = 100))] top: u8,
    ) -> Result<Vec<KeyValue>> {
        let one = |request| async { read(context, request).await.map(|mut found| found.pop()) };
        Ok(kv::history(key.into(), top.into(), one).await?.into_iter().map(KeyValue).collect())
    }
}

pub(super) struct Mutation;

#[Object]
impl Mutation {
    /// Authenticates a user, and returns a token for the `Authorization` header of later requests.
    async fn login(&self, context: &Context<'_>, user: String, password: String) -> Result<String> {
        Ok(group(context)?.replica.login(user, password).await??)
    }

    /// Sets a key, and returns the revision. With `ifVersion`, the write succeeds only if the key
    /// has that version (0 if it must not exist); otherwise the error has the extension
    /// `currentVersion`.
    async fn put(
        &self,
        context: &Context<'_>,
        key: String,
        value: String,
        if_version: Option<i64>,
    ) -> Result<i64> {
        let put = PutRequest::new(key, value);
        let request = match if_version {
            Some(version) => put.if_version(version),
            None => TxnRequest { success: vec![RequestOp::Put(put)], ..TxnRequest::default() },
        };
        let done = change(context, request).await?;
        done.conflict().map_or(Ok(done.revision), |conflict| {
            Err((&conflict).extend_with(|_, more| more.set("currentVersion", conflict.current)))
        })
    }

    /// Applies all changes atomically if all keys have the expected versions, and otherwise none.
    async fn transaction(
        &self,
        context: &Context<'_>,
        #[graphql(default)] expect: Vec<Expected>,
        changes: Vec<Change>,
    ) -> Result<Outcome> {
        let compare =
            expect.into_iter().map(|it| Compare::version(it.key.into(), it.version)).collect();
        let success = changes.into_iter().map(|Change { key, value }| match value {
            Some(value) => RequestOp::Put(PutRequest::new(key, value)),
            None => RequestOp::DeleteRange(DeleteRangeRequest::key(key)),
        });
        let request = TxnRequest { compare, success: success.collect(), failure: Vec::new() };
        let TxnResponse { succeeded, revision, .. } = change(context, request).await?;
        Ok(Outcome { succeeded, revision })
    }
}

#[derive(InputObject)]
struct Expected {
    key: String,
    /// The expected version, or 0 if the key must not exist.
    version: i64,
}

#[derive(InputObject)]
struct Change {
    key: String,
    /// The new value. Omit it to delete the key.
    value: Option<String>,
}

#[derive(SimpleObject)]
struct Outcome {
    succeeded: bool,
    revision: i64,
}

struct KeyValue(kv::KeyValue);

#[Object]
impl KeyValue {
    /// The key as UTF-8, or as hexadecimal with `hex: true`.
    async fn key(&self, #[graphql(default)] hex: bool) -> Result<String> {
        text(&self.0.key, hex)
    }

    /// The value as UTF-8, or as hexadecimal with `hex: true`.
    async fn value(&self, #[graphql(default)] hex: bool) -> Result<String> {
        text(&self.0.value, hex)
    }

    /// The number of times that the key has been set since it was created.
    async fn version(&self) -> i64 {
        self.0.version
    }

    /// The group's revision when the key was last modified.
    async fn revision(&self) -> i64 {
        self.0.mod_revision
    }
}

fn text(bytes: &[u8], as_hex: bool) -> Result<String> {
    if as_hex {
        return Ok(hex::encode(bytes));
    }
    Ok(str::from_utf8(bytes)
        .map_err(|_| "the data is not valid UTF-8; query the field with (hex: true)")?
        .to_owned())
}

async fn ask(context: &Context<'_>, request: Request) -> Result<kv::Answer> {
    request.check()?;
    let asker: &Option<Asker> = context.data()?;
    Ok(group(context)?.call(request.call(asker.as_ref())).await?)
}

async fn read(context: &Context<'_>, request: RangeRequest) -> Result<Vec<kv::KeyValue>> {
    match ask(context, Request::Range(request)).await? {
        Ok(Response::Range(found)) => Ok(found.kvs),
        Ok(_) => Err(OTHER_ANSWER.into()),
        Err(KvError::Compacted) => Ok(Vec::new()),
        Err(refused) => Err(refused.into()),
    }
}

async fn change(context: &Context<'_>, request: TxnRequest) -> Result<TxnResponse> {
    match ask(context, Request::Txn(request)).await?? {
        Response::Txn(done) => Ok(done),
        _ => Err(OTHER_ANSWER.into()),
    }
}
