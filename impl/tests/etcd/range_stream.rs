//! `RangeStream`: its messages together are the answer of `Range`.

use crate::{
    protocols::on_both_protocols,
    support::{Alone, Cluster, connect, get, get_range, put, refusal, until, with},
};
use prost_reflect::prost::Message;
use roadstead::config::Protocol;
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient, request_op::Request};
use tonic::{Status, Streaming, transport::Channel};

type Chunks = Streaming<pb::RangeStreamResponse>;

async fn open(kv: &mut KvClient<Channel>, request: pb::RangeRequest) -> Result<Chunks, Status> {
    Ok(kv.range_stream(request).await?.into_inner())
}

/// The remaining messages as one. Only the last may say anything but keys.
pub(crate) async fn merged(mut chunks: Chunks) -> Result<pb::RangeResponse, Status> {
    let mut whole = pb::RangeResponse::default();
    while let Some(chunk) = chunks.message().await? {
        assert_eq!((whole.header, whole.more, whole.count), (None, false, 0));
        whole.merge(&chunk.range_response.unwrap().encode_to_vec()[..]).unwrap();
    }
    Ok(whole)
}

async fn streamed(
    kv: &mut KvClient<Channel>,
    request: pb::RangeRequest,
) -> Result<pb::RangeResponse, Status> {
    merged(open(kv, request).await?).await
}

async fn the_messages_together_are_the_answer_of_range(protocol: Protocol) {
    let ours = Alone::start(protocol).await;
    let mut kv = KvClient::new(connect(ours.address).await);
    for keys in [50..150, 0..100] {
        let puts = keys.map(|it| Request::RequestPut(put(&format!("k{it:03}"), &it.to_string())));
        let success = puts.map(|it| pb::RequestOp { request: Some(it) }).collect();
        kv.txn(pb::TxnRequest { success, ..Default::default() }).await.unwrap();
    }
    let all = || get_range("k", "l");
    let limits = [-1, 0, 1, 10, 11, 50, 149, 150, 151];
    let mut requests = Vec::from(limits.map(|limit| pb::RangeRequest { limit, ..all() }));
    requests.extend([
        get("k007"),
        get("none"),
        get_range("k140", "\0"),
        get_range("l", "k"),
        pb::RangeRequest { revision: 2, ..all() },
        pb::RangeRequest { revision: -1, ..all() },
        pb::RangeRequest { keys_only: true, serializable: true, ..all() },
        pb::RangeRequest { count_only: true, limit: 3, ..all() },
        pb::RangeRequest { sort_order: 1, limit: 20, ..all() },
        pb::RangeRequest { sort_target: 3, ..all() },
        pb::RangeRequest { sort_target: 4, limit: 20, ..all() },
    ]);
    for request in requests {
        let expected = kv.range(request.clone()).await.unwrap().into_inner();
        assert_eq!(streamed(&mut kv, request.clone()).await.unwrap(), expected, "{request:?}");
    }

    let unsupported = "Unimplemented RangeStream does not support";
    for (request, expected) in [
        (get(""), "InvalidArgument etcdserver: key is not provided".to_owned()),
        (pb::RangeRequest { sort_order: 2, ..all() }, format!("{unsupported} custom sort orders")),
        (
            pb::RangeRequest { min_mod_revision: 1, ..all() },
            format!("{unsupported} revision filters"),
        ),
        (
            pb::RangeRequest { revision: 9, ..all() },
            "OutOfRange etcdserver: mvcc: required revision is a future revision".to_owned(),
        ),
    ] {
        assert_eq!(refusal(streamed(&mut kv, request).await), expected);
    }
    ours.shutdown().await;
}

on_both_protocols! {
    the_messages_together_are_the_answer_of_range,
}

/// Goal: pages are read as the client takes them, all at one revision, and sent in messages that a
/// client takes by default. Method: the first page is more than flow control lets pass; the last key
/// changes while two streams are not read, and history is compacted before the second goes on.
#[tokio::test]
async fn a_slow_reader_sees_one_revision_until_that_is_compacted() {
    let ours = Alone::start(Protocol::Raft).await;
    let mut kv = KvClient::new(connect(ours.address).await);
    for key in 0..12 {
        kv.put(put(&format!("k{key:02}"), &"v".repeat(1 << 20))).await.unwrap();
    }
    let begin = async || {
        let mut own = KvClient::new(connect(ours.address).await);
        let mut chunks = open(&mut own, get_range("k", "l")).await.unwrap();
        chunks.message().await.unwrap().unwrap();
        chunks
    };
    let (first, second) = (begin().await, begin().await);

    let revision = kv.put(put("k11", "new")).await.unwrap().into_inner().header.unwrap().revision;
    let rest = merged(first).await.unwrap();
    assert_eq!((rest.header.unwrap().revision, rest.count), (revision - 1, 12));
    assert_eq!(Vec::from_iter(rest.kvs.iter().map(|kv| kv.value.len())), [1 << 20; 11]);

    kv.compact(pb::CompactionRequest { revision, physical: false }).await.unwrap();
    assert_eq!(
        refusal(merged(second).await.map(drop)),
        "OutOfRange etcdserver: mvcc: required revision has been compacted"
    );
    ours.shutdown().await;
}

/// Goal: a stream that requires a leader reads no further page without one, although the member
/// could answer it alone. Method: as above, flow control stops the stream in its first page.
#[tokio::test]
async fn a_stream_that_requires_a_leader_ends_without_one() {
    let mut cluster = Cluster::of(Protocol::Raft).await;
    let last = cluster.follower(1).await;
    let mut kv = cluster.kv(last).await;
    for key in 0..12 {
        kv.put(put(&format!("k{key:02}"), &"v".repeat(1 << 20))).await.unwrap();
    }
    let request =
        |range| with("hasleader", "true", pb::RangeRequest { serializable: true, ..range });
    let mut chunks = kv.range_stream(request(get_range("k", "l"))).await.unwrap().into_inner();
    chunks.message().await.unwrap().unwrap();

    for id in cluster.ids().into_iter().filter(|id| *id != last) {
        cluster.stop_node(id).await;
    }
    let other = cluster.kv(last).await;
    until("no leader", || async { other.clone().range(request(get("none"))).await.err() }).await;
    assert_eq!(refusal(merged(chunks).await.map(drop)), "Unavailable etcdserver: no leader");
    cluster.shutdown().await;
}
