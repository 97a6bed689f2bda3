//! Loads that exceed a tenant's limits. They retry a rejected request at once.

use crate::{Outcome, count, next_events, of_key, put, range, receive, txn, watch};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient, request_op::Request};
use tonic::{Code, Status, transport::Channel};

pub(crate) const HOT_KEY: &str = "hot";
const KEYS: usize = 20_000;
const KEYS_PER_TXN: usize = 100;
/// Values of 1 MiB.
const LARGE_KEYS: usize = 16;

pub(crate) async fn fill(channel: Channel) -> Outcome {
    let mut kv = KvClient::new(channel);
    for first in (0..KEYS).step_by(KEYS_PER_TXN) {
        let puts = (first..first + KEYS_PER_TXN).map(|it| put(&format!("list/{it:05}"), 200));
        kv.txn(txn(puts.map(Request::RequestPut))).await?;
    }
    for number in 0..LARGE_KEYS {
        kv.put(put(&format!("large/{number}"), 1 << 20)).await?;
    }
    Ok(())
}

pub(crate) async fn gigabyte(channel: Channel) -> Outcome {
    let (mut kv, mut random) = (KvClient::new(channel), StdRng::seed_from_u64(0));
    for first in (0..250_000).step_by(KEYS_PER_TXN) {
        let puts = (first..first + KEYS_PER_TXN).map(|it| {
            let mut value = vec![0_u8; 4_000];
            random.fill(&mut value[..]);
            pb::PutRequest { value: value.into(), ..put(&format!("{}/{it}", it % 1_000), 0) }
        });
        kv.txn(txn(puts.map(Request::RequestPut))).await?;
    }
    Ok(())
}

pub(crate) async fn write(channel: Channel, bytes: usize) -> Outcome {
    let (mut kv, request) = (KvClient::new(channel), put(HOT_KEY, bytes));
    loop {
        note(kv.put(request.clone()).await)?;
    }
}

pub(crate) async fn read(channel: Channel) -> Outcome {
    let mut kv = KvClient::new(channel).max_decoding_message_size(usize::MAX);
    loop {
        note(kv.range(range("list/", "list0")).await)?;
    }
}

pub(crate) async fn compare(channel: Channel) -> Outcome {
    let all_differ = pb::Compare {
        result: pb::compare::CompareResult::NotEqual.into(),
        target: pb::compare::CompareTarget::Value.into(),
        key: "list/".into(),
        range_end: "list0".into(),
        target_union: Some(pb::compare::TargetUnion::Value("other".into())),
    };
    let (mut kv, compare) = (KvClient::new(channel), vec![all_differ; 4]);
    loop {
        note(kv.txn(pb::TxnRequest { compare: compare.clone(), ..Default::default() }).await)?;
    }
}

/// All clients share one thread, so their responses pile up on the server.
pub(crate) async fn hoard(channel: Channel, writes: bool) -> Outcome {
    let mut kv = KvClient::new(channel).max_decoding_message_size(usize::MAX);
    let write = writes.then(|| Request::RequestPut(put("small", 1)));
    let request = txn(write.into_iter().chain([Request::RequestRange(range("large/", "large0"))]));
    loop {
        note(kv.txn(request.clone()).await)?;
    }
}

pub(crate) async fn watch_previous(channel: Channel) -> Outcome {
    loop {
        let create = pb::WatchCreateRequest { prev_kv: true, ..of_key(HOT_KEY) };
        let _ = async { receive(watch(channel.clone(), create).await?).await }.await;
        count("rejections", 1);
    }
}

/// Each client names another range, so that the server cannot read the events once for all.
pub(crate) async fn replay(channel: Channel, client: usize) -> Outcome {
    loop {
        let range_end = format!("list0{client}").into();
        let create = pb::WatchCreateRequest { range_end, start_revision: 1, ..of_key("list/") };
        let mut stream = watch(channel.clone(), create).await?;
        let mut events = 0;
        while events < KEYS {
            events += next_events(&mut stream).await?;
        }
    }
}

fn note<T>(result: Result<T, Status>) -> Outcome {
    match result {
        Ok(_) => count("requests", 1),
        Err(status) if status.code() == Code::ResourceExhausted => count("rejections", 1),
        Err(status) if status.code() == Code::Unavailable => count("unknown outcomes", 1),
        Err(status) => return Err(status.into()),
    }
    Ok(())
}
