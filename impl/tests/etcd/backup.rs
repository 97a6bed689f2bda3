//! A snapshot as etcd's clients take it becomes the data of a new group.

use crate::protocols::on_both_protocols;
use crate::support::{Alone, connect, get, put, refusal};
use roadstead::config::Protocol;
use roadstead_proto::etcdserverpb::{
    self as pb, kv_client::KvClient, lease_client::LeaseClient,
    maintenance_client::MaintenanceClient,
};
use roadstead_tools::{Tool, require};
use std::{
    fs,
    net::SocketAddr,
    path::Path,
    process::{Command, Output},
};
use tempfile::TempDir;
use tonic::transport::Channel;

fn restore(address: SocketAddr, file: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    command.args(["kv", "restore", "--endpoints", &address.to_string()]).arg(file);
    command.output().unwrap()
}

async fn hash(channel: &Channel) -> u32 {
    let mut maintenance = MaintenanceClient::new(channel.clone());
    maintenance.hash(pb::HashRequest {}).await.unwrap().into_inner().hash
}

/// Writes 100 keys with lease 7, and downloads a snapshot.
async fn fill_and_save(channel: &Channel) -> Vec<u8> {
    let mut kv = KvClient::new(channel.clone());
    LeaseClient::new(channel.clone())
        .lease_grant(pb::LeaseGrantRequest { ttl: 1_000, id: 7 })
        .await
        .unwrap();
    for key in 0..100 {
        let leased = pb::PutRequest { lease: 7, ..put(&format!("k{key}"), &"v".repeat(50_000)) };
        kv.put(leased).await.unwrap();
    }

    let mut snapshot = Vec::new();
    let mut maintenance = MaintenanceClient::new(channel.clone());
    let mut pieces = maintenance.snapshot(pb::SnapshotRequest {}).await.unwrap().into_inner();
    while let Some(piece) = pieces.message().await.unwrap() {
        snapshot.extend_from_slice(&piece.blob);
    }
    snapshot
}

async fn a_snapshot_can_be_restored(protocol: Protocol) {
    let (folder, origin, new) =
        (TempDir::new().unwrap(), Alone::start(protocol).await, Alone::start(protocol).await);
    let channel = connect(origin.address).await;
    let mut kv = KvClient::new(channel.clone());
    let snapshot = fill_and_save(&channel).await;
    let file = folder.path().join("snapshot");
    fs::write(&file, &snapshot).unwrap();

    for damaged in [&snapshot[..snapshot.len() - 512], &snapshot[..100], b"", b"another file"] {
        fs::write(folder.path().join("damaged"), damaged).unwrap();
        let refused = restore(new.address, &folder.path().join("damaged"));
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    }
    let restored = restore(new.address, &file);
    assert!(restored.status.success(), "{restored:?}");
    let copy = connect(new.address).await;
    kv.compact(pb::CompactionRequest { revision: 101, physical: false }).await.unwrap();
    assert_eq!(hash(&copy).await, hash(&channel).await);
    let mut kv = KvClient::new(copy.clone());
    let found = kv.range(get("k9")).await.unwrap().into_inner();
    assert_eq!((found.header.unwrap().revision, found.kvs[0].lease), (101, 7));
    let compacted = pb::RangeRequest { revision: 100, ..get("k9") };
    assert_eq!(
        refusal(kv.range(compacted).await),
        "OutOfRange etcdserver: mvcc: required revision has been compacted"
    );
    let revoke = pb::LeaseRevokeRequest { id: 7 };
    LeaseClient::new(copy).lease_revoke(revoke).await.unwrap();
    assert_eq!(kv.range(get("k9")).await.unwrap().into_inner().count, 0);

    let again = restore(new.address, &file);
    assert_eq!(again.status.code(), Some(1), "{again:?}");
    origin.shutdown().await;
    new.shutdown().await;
}

async fn etcdctl_saves_the_same_snapshot(protocol: Protocol) {
    require(Tool::Etcdctl);
    let (folder, origin) = (TempDir::new().unwrap(), Alone::start(protocol).await);
    let snapshot = fill_and_save(&connect(origin.address).await).await;
    let file = folder.path().join("snapshot");
    let mut save = Command::new("etcdctl");
    save.env("ETCDCTL_API", "3").args(["--endpoints", &origin.address.to_string()]);
    let saved = save.args(["snapshot", "save"]).arg(&file).output().unwrap();
    assert!(saved.status.success(), "{saved:?}");
    assert_eq!(fs::read(file).unwrap(), snapshot);
    origin.shutdown().await;
}

on_both_protocols! {
    #[ignore = "needs etcdctl"]
    etcdctl_saves_the_same_snapshot,
    a_snapshot_can_be_restored,
}
