//! The service `KV`, by gRPC and through the JSON gateway.

use crate::{
    Row,
    client::{Client, expect},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use roadstead_benches::etcd::{Outcome, range, txn};
use roadstead_proto::etcdserverpb::{
    self as pb, RangeRequest,
    compare::{CompareResult, CompareTarget, TargetUnion},
    kv_client::KvClient,
    range_request::{SortOrder, SortTarget},
    request_op::Request,
};
use serde_json::json;

/// The keys that [`fill`] writes, a hundred per revision.
pub(crate) const KEYS: usize = 10_000;
const VALUE_BYTES: usize = 1_000;

fn key(number: usize) -> String {
    format!("keys/{number:05}")
}

pub(crate) fn all_keys() -> RangeRequest {
    range("keys/", "keys0")
}

pub(crate) fn put(client: &Client, key: impl Into<Bytes>, bytes: usize) -> pb::PutRequest {
    pb::PutRequest { key: key.into(), value: client.value(bytes), ..Default::default() }
}

fn put_any(client: &Client, bytes: usize) -> pb::PutRequest {
    put(client, format!("written/{}", client.draw(1_000)), bytes)
}

pub(crate) async fn fill(client: &Client) -> Outcome {
    for first in (0..KEYS).step_by(100) {
        let puts = (first..first + 100).map(|it| put(client, key(it), VALUE_BYTES));
        let header = client.kv().txn(txn(puts.map(Request::RequestPut))).await?.into_inner().header;
        if first == 0 {
            client.revision.set(header.ok_or("no header")?.revision);
        }
    }
    for (key, bytes) in [("100KiB", 100 << 10), ("1MiB", 1 << 20), ("small", 100)] {
        client.kv().put(put(client, key, bytes)).await?;
    }
    Ok(())
}

/// Keeps the data within the servers' quotas.
async fn compact(client: Client) -> Outcome {
    let header = client.kv().put(put(&client, "small", 100)).await?.into_inner().header;
    let revision = header.ok_or("no header")?.revision;
    client.kv().compact(pb::CompactionRequest { revision, physical: true }).await?;
    Ok(())
}

/// A range request that returns so many keys.
fn read(name: &str, keys: usize, request: fn(&Client) -> RangeRequest) -> Row {
    Row::new(name, async move |c| {
        expect(c.kv().range(request(&c)).await?.into_inner().kvs.len(), keys)
    })
}

pub(crate) fn reads() -> Vec<Row> {
    let any = |c: &Client| range(&key(c.draw(KEYS)), "");
    vec![
        read("get", 1, any),
        read("get", 1, any).clients(64),
        read("get, serializable", 1, |_| RangeRequest { serializable: true, ..range("small", "") }),
        read("get of a missing key", 0, |_| range("missing", "")),
        read("get of 100 KiB", 1, |_| range("100KiB", "")),
        read("get of 1 MiB", 1, |_| range("1MiB", "")),
        read("range of 100", 100, |_| range(&key(500), &key(600))),
        read("range of 100", 100, |_| range(&key(500), &key(600))).clients(16),
        read("range of 10,000", KEYS, |_| all_keys()),
        read("range, first 500 of 10,000", 500, |_| RangeRequest { limit: 500, ..all_keys() }),
        read("range, keys only", KEYS, |_| RangeRequest { keys_only: true, ..all_keys() }),
        read("range, count only", 0, |_| RangeRequest { count_only: true, ..all_keys() }),
        read("range at an old revision", 100, |c| RangeRequest {
            revision: c.revision.get(),
            ..all_keys()
        }),
        read("range, filtered by revision", 100, |c| RangeRequest {
            max_mod_revision: c.revision.get(),
            ..all_keys()
        }),
        read("range, last key", 1, |_| sorted(SortTarget::Key)),
        read("range, last modified", 1, |_| sorted(SortTarget::Mod)),
        read("range, greatest value", 1, |_| sorted(SortTarget::Value)),
        Row::new("transaction of 100 gets", async |c| {
            let gets = (0..100).map(|_| Request::RequestRange(range(&key(c.draw(KEYS)), "")));
            expect(c.kv().txn(txn(gets)).await?.into_inner().responses.len(), 100)
        }),
        Row::new("transaction that compares 10,000", async |c| {
            let RangeRequest { key, range_end, .. } = all_keys();
            let compare = vec![pb::Compare { range_end, ..exists(key) }];
            let request = pb::TxnRequest { compare, ..txn([]) };
            expect(c.kv().txn(request).await?.into_inner().succeeded, true)
        }),
        Row::new("connect and get", async |c| {
            let mut kv = KvClient::new(c.target.reload()?.connect().await?);
            expect(kv.range(range("small", "")).await?.into_inner().count, 1)
        }),
        Row::new("gateway: get", async |c| gateway_range(&c, "small", "", "1").await),
        Row::new("gateway: get of 1 MiB", async |c| gateway_range(&c, "1MiB", "", "1").await),
        Row::new("gateway: range of 100", async |c| {
            gateway_range(&c, &key(500), &key(600), "100").await
        }),
    ]
}

fn sorted(target: SortTarget) -> RangeRequest {
    let (sort_order, sort_target) = (SortOrder::Descend as i32, target as i32);
    RangeRequest { sort_order, sort_target, limit: 1, ..all_keys() }
}

fn exists(key: impl Into<Bytes>) -> pb::Compare {
    pb::Compare {
        result: CompareResult::Greater as i32,
        target: CompareTarget::Mod as i32,
        key: key.into(),
        target_union: Some(TargetUnion::ModRevision(0)),
        ..Default::default()
    }
}

async fn gateway_range(client: &Client, key: &str, end: &str, count: &str) -> Outcome {
    let [key, end] = [key, end].map(|it| BASE64_STANDARD.encode(it));
    let found = client.post("kv/range", json!({ "key": key, "range_end": end })).await?;
    expect(found["count"].as_str(), Some(count))
}

async fn gateway_put(client: &Client, bytes: usize) -> Outcome {
    let pb::PutRequest { key, value, .. } = put_any(client, bytes);
    let [key, value] = [key, value].map(|it| BASE64_STANDARD.encode(it));
    client.post("kv/put", json!({ "key": key, "value": value })).await.map(drop)
}

fn write(name: &str, request: fn(&Client) -> pb::PutRequest) -> Row {
    Row::new(name, async move |c| Ok(c.kv().put(request(&c)).await.map(drop)?))
}

fn transaction(name: &str, request: fn(&Client) -> pb::TxnRequest) -> Row {
    Row::new(name, async move |c| {
        expect(c.kv().txn(request(&c)).await?.into_inner().succeeded, true)
    })
}

/// As Kubernetes updates an object.
fn conditional_put(client: &Client) -> pb::TxnRequest {
    let key = key(client.draw(KEYS));
    pb::TxnRequest {
        failure: txn([Request::RequestRange(range(&key, ""))]).success,
        compare: vec![exists(key.clone())],
        ..txn([Request::RequestPut(put(client, key, 4 << 10))])
    }
}

fn hundred_puts(client: &Client) -> pb::TxnRequest {
    txn((0..100).map(|it| Request::RequestPut(put(client, format!("batch/{it}"), VALUE_BYTES))))
}

async fn delete(client: &Client, key: &str, end: &str, keys: i64) -> Outcome {
    let RangeRequest { key, range_end, .. } = range(key, end);
    let request = pb::DeleteRangeRequest { key, range_end, prev_kv: true };
    expect(client.kv().delete_range(request).await?.into_inner().deleted, keys)
}

pub(crate) fn writes() -> Vec<Row> {
    let rows = [
        write("put", |c| put_any(c, 100)),
        write("put", |c| put_any(c, 100)).clients(64),
        write("put", |c| put_any(c, 100)).clients(256),
        write("put with prev_kv", |c| pb::PutRequest { prev_kv: true, ..put(c, "small", 100) }),
        write("put with ignore_value", |c| pb::PutRequest {
            ignore_value: true,
            ..put(c, "small", 0)
        }),
        transaction("conditional put of 4 KiB", conditional_put),
        transaction("conditional put of 4 KiB", conditional_put).clients(64),
        transaction("nested transaction", |c| txn([Request::RequestTxn(conditional_put(c))])),
        Row::new("put and delete", async |c| {
            c.kv().put(put(&c, "deleted", 100)).await?;
            delete(&c, "deleted", "", 1).await
        }),
        Row::new("put and compact", compact),
        Row::new("gateway: put", async |c| gateway_put(&c, 100).await),
        transaction("transaction of 100 puts of 1 kB", hundred_puts),
        Row::new("put 100 and delete them", async |c| {
            c.kv().txn(hundred_puts(&c)).await?;
            delete(&c, "batch/", "batch0", 100).await
        }),
        write("put of 100 KiB", |c| put_any(c, 100 << 10)),
        write("put of 100 KiB", |c| put_any(c, 100 << 10)).clients(16),
        write("put of 1 MiB", |c| put(c, "1MiB", 1 << 20)),
        Row::new("gateway: put of 100 KiB", async |c| gateway_put(&c, 100 << 10).await),
    ];
    rows.into_iter().map(|it| it.after(compact)).collect()
}
