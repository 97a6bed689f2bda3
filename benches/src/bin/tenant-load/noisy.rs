//! Loads that exceed a tenant's limits. They retry a rejected request at once.

use crate::{Outcome, count, next_events, put, watch};
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient, request_op::Request};
use tonic::{Code, Status, transport::Channel};

pub(crate) const HOT_KEY: &str = "hot";
const KEYS: usize = 20_000;
const KEYS_PER_TXN: usize = 100;

pub(crate) async fn fill(channel: Channel) -> Outcome {
    let mut kv = KvClient::new(channel);
    for first in (0..KEYS).step_by(KEYS_PER_TXN) {
        let puts = (first..first + KEYS_PER_TXN).map(|it| put(&format!("list/{it:05}"), 200));
        let success = puts.map(|it| pb::RequestOp { request: Some(Request::RequestPut(it)) });
        kv.txn(pb::TxnRequest { success: success.collect(), ..Default::default() }).await?;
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
    let all =
        pb::RangeRequest { key: "list/".into(), range_end: "list0".into(), ..Default::default() };
    loop {
        note(kv.range(all.clone()).await)?;
    }
}

/// Each client names another range, so that the server cannot read the events once for all.
pub(crate) async fn replay(channel: Channel, client: usize) -> Outcome {
    loop {
        let mut stream = watch(channel.clone(), "list/", &format!("list0{client}"), 1).await?;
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
        Err(status) => return Err(status.into()),
    }
    Ok(())
}
