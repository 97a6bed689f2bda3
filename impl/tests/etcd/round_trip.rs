//! A store with a random history moves from server to server through snapshots. It must remain
//! indistinguishable from a control that gets the same requests and never moves.
//!
//! `ROADSTEAD_SEED` is the first seed, and `ROADSTEAD_ROUND_TRIPS` the number of seeds.

use crate::{
    backup::{download, restore},
    language::sent,
    random::Requests,
    server::{Etcd, Server},
    support::{Alone, connect, get, get_range, until},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::config::Protocol;
use roadstead_proto::{
    etcdserverpb::{
        self as pb, kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient,
        watch_request::RequestUnion,
    },
    mvccpb,
};
use std::{collections::BTreeMap, env, fs, net::SocketAddr, path::Path};
use tempfile::NamedTempFile;
use tonic::{
    Code,
    codegen::tokio_stream::{self as stream, StreamExt},
    transport::Channel,
};

#[derive(Clone, Copy)]
enum System {
    Etcd,
    Roadstead,
}

enum Store {
    Etcd(Etcd),
    Roadstead(Alone),
}

impl Store {
    async fn start(system: System, snapshot: Option<&Path>) -> Self {
        let store = match system {
            System::Etcd => Self::Etcd(Etcd::restored(snapshot)),
            System::Roadstead => {
                let node = Alone::start(Protocol::Raft).await;
                if let Some(file) = snapshot {
                    let restored = restore(node.address, file);
                    assert!(restored.status.success(), "{restored:?}");
                }
                Self::Roadstead(node)
            }
        };
        let kv = KvClient::new(store.channel().await);
        until("a leader", || async { kv.clone().range(get("a")).await.ok() }).await;
        store
    }

    fn address(&self) -> SocketAddr {
        match self {
            Self::Etcd(it) => it.address,
            Self::Roadstead(it) => it.address,
        }
    }

    async fn channel(&self) -> Channel {
        connect(self.address()).await
    }

    async fn stop(self) {
        if let Self::Roadstead(node) = self {
            node.shutdown().await;
        }
    }
}

/// All that a client can learn.
#[derive(Debug, Default, PartialEq)]
struct Observed {
    /// The keys at each readable revision.
    revisions: BTreeMap<i64, Vec<mvccpb::KeyValue>>,
    /// The changes after the oldest of these.
    events: Vec<mvccpb::Event>,
    /// The granted TTL and the keys of each lease.
    leases: BTreeMap<i64, (i64, Vec<bytes::Bytes>)>,
}

async fn observe(store: &Store) -> Observed {
    let (channel, mut seen) = (store.channel().await, Observed::default());
    let mut kv = KvClient::new(channel.clone());
    let newest = kv.range(get("a")).await.unwrap().into_inner().header.unwrap().revision;
    for revision in (1..=newest).rev() {
        match kv.range(pb::RangeRequest { revision, ..get_range("\0", "\0") }).await {
            Err(compacted) if compacted.code() == Code::OutOfRange => break,
            found => seen.revisions.insert(revision, found.unwrap().into_inner().kvs),
        };
    }

    let oldest = *seen.revisions.keys().next().unwrap();
    let create = RequestUnion::CreateRequest(pb::WatchCreateRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        start_revision: oldest + 1,
        ..Default::default()
    });
    let requests = stream::iter([pb::WatchRequest { request_union: Some(create) }]);
    let watch = WatchClient::new(channel.clone()).watch(requests.chain(stream::pending())).await;
    let mut watch = watch.unwrap().into_inner();
    while seen.events.last().map_or(oldest, |it| it.kv.as_ref().unwrap().mod_revision) < newest {
        let response = watch.message().await.unwrap().unwrap();
        assert!(!response.canceled, "{response:?}");
        seen.events.extend(response.events);
    }

    let mut leases = LeaseClient::new(channel);
    let listed = leases.lease_leases(pb::LeaseLeasesRequest {}).await.unwrap().into_inner();
    for pb::LeaseStatus { id } in listed.leases {
        let lease = leases.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: true }).await;
        let mut lease = lease.unwrap().into_inner();
        lease.keys.sort();
        seen.leases.insert(id, (lease.granted_ttl, lease.keys));
    }
    seen
}

/// Sends the same random writes to both.
async fn write(stores: [&Store; 2], rng: &mut StdRng, seed: u64) {
    let mut control = Server::connect(&[stores[0].address()]).await;
    let mut moved = Server::connect(&[stores[1].address()]).await;
    let mut requests = Requests::new(rng.random());
    for _ in 0..rng.random_range(0..120) {
        let line = match rng.random_range(0..20) {
            0 | 1 => format!("put large {}", "v".repeat(rng.random_range(1..10_000))),
            2 => format!("grant {}", rng.random_range(1..4)),
            _ => requests.draw(control.newest),
        };
        if !line.starts_with("get") && !line.starts_with("stale") {
            let expected = control.ask(0, sent(&line, 0)).await;
            assert_eq!(moved.ask(0, sent(&line, 0)).await, expected, "seed {seed}: {line}");
        }
    }
}

async fn round_trips(home: System) {
    let number = |name, default| env::var(name).map_or(default, |it| it.parse::<u64>().unwrap());
    let (first, file) = (number("ROADSTEAD_SEED", 1), NamedTempFile::new().unwrap());
    for seed in first..first + number("ROADSTEAD_ROUND_TRIPS", 3) {
        let mut rng = StdRng::seed_from_u64(seed);
        let (control, mut moved) = (Store::start(home, None).await, Store::start(home, None).await);
        write([&control, &moved], &mut rng, seed).await;
        for next in [System::Roadstead, home] {
            fs::write(&file, download(&moved.channel().await).await).unwrap();
            moved.stop().await;
            moved = Store::start(next, Some(file.path())).await;
            assert_eq!(observe(&moved).await, observe(&control).await, "seed {seed}");
            write([&control, &moved], &mut rng, seed).await;
        }
        assert_eq!(observe(&moved).await, observe(&control).await, "seed {seed}");
        moved.stop().await;
        control.stop().await;
    }
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn random_histories_survive_snapshots() {
    round_trips(System::Roadstead).await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn random_histories_move_from_etcd_and_back() {
    round_trips(System::Etcd).await;
}
