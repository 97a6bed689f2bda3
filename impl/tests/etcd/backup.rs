//! A snapshot as etcd's clients take it becomes the data of a new group.

use crate::protocols::on_both_protocols;
use crate::support::{
    Alone, Cluster, NODES, connect, default_group, get, pairs, put, refusal, until, with,
};
use roadstead::config::Protocol;
use roadstead_harness::{cluster::roadstead, embedded::DEADLINE};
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

pub(crate) fn restore(address: SocketAddr, file: &Path) -> Output {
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
    download(channel).await
}

pub(crate) async fn download(channel: &Channel) -> Vec<u8> {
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
    fill_and_save(&channel).await;
    kv.compact(pb::CompactionRequest { revision: 101, physical: false }).await.unwrap();
    let snapshot = download(&channel).await;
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

/// Node 1 takes the snapshot, and has no replica of group 3.
#[tokio::test]
async fn a_snapshot_has_the_default_group_wherever_it_is() {
    let groups = vec![(1, vec![NODES[0]]), (3, vec![NODES[1]])];
    let start = || Cluster::laid_out(Protocol::Raft, DEADLINE, groups.clone(), default_group(3));
    let (dir, origin, new) = (TempDir::new().unwrap(), start().await, start().await);
    let (file, mut kv) = (dir.path().join("snapshot"), origin.kv(NODES[0]).await);
    until("a write", || async { kv.clone().put(put("a", "v")).await.ok() }).await;
    let snapshot = download(&origin.channel(NODES[0]).await).await;
    assert_eq!(snapshot.len() % 512, 32, "etcdctl rejects any other length");
    fs::write(&file, snapshot).unwrap();
    let restored = restore(new.address(NODES[0]), &file);
    assert!(restored.status.success(), "{restored:?}");
    let copy = new.kv(NODES[0]).await;
    let found = until("a read", || async { copy.clone().range(get("a")).await.ok() }).await;
    assert_eq!(found.get_ref().kvs, kv.range(get("a")).await.unwrap().get_ref().kvs);
    origin.shutdown().await;
    new.shutdown().await;
}

#[tokio::test]
async fn a_snapshot_needs_a_quorum_only_if_the_client_requires_a_leader() {
    let groups = vec![(1, NODES[..2].to_vec())];
    let mut cluster = Cluster::laid_out(Protocol::Raft, DEADLINE, groups, default_group(1)).await;
    let (channel, kv) = (cluster.channel(NODES[0]).await, cluster.kv(NODES[0]).await);
    until("a write", || async { kv.clone().put(put("a", "v")).await.ok() }).await;
    let before = download(&channel).await;
    cluster.stop_node(NODES[1]).await;
    let strict = with("hasleader", "true", pb::SnapshotRequest {});
    let refused = refusal(MaintenanceClient::new(channel.clone()).snapshot(strict).await);
    assert!(refused.starts_with("Unavailable"), "{refused}");
    assert_eq!(download(&channel).await, before);
    cluster.shutdown().await;
}

#[tokio::test]
async fn exports_of_a_cluster_and_of_its_backup_keep_a_bumped_revision() {
    let start = || Alone::start(Protocol::Raft);
    let (origin, bumped, new) = (start().await, start().await, start().await);
    let dir = TempDir::new().unwrap();
    let [backup, live, offline] =
        ["backup", "live", "offline"].map(|it| dir.path().join(it).display().to_string());
    let run = |node: &Alone, line: String| {
        let line = format!("backup {line} --endpoints {}", node.address);
        let ended = roadstead(&Vec::from_iter(line.split(' ')));
        assert!(ended.status.success(), "{line}: {ended:?}");
    };
    KvClient::new(connect(origin.address).await).put(put("a", "v")).await.unwrap();
    run(&origin, format!("export --format etcd --group 1 {live}"));
    run(&bumped, format!("restore {live} --bump-revision 1000 --mark-compacted"));
    run(&bumped, format!("save {backup}"));
    run(&bumped, format!("export --format etcd --from {backup} {offline}"));
    run(&new, format!("restore {offline}"));

    let mut kv = KvClient::new(connect(new.address).await);
    let found = kv.range(get("a")).await.unwrap().into_inner();
    assert_eq!(pairs(&found), [("a".to_owned(), "v".to_owned())]);
    assert_eq!((found.header.unwrap().revision, found.kvs[0].mod_revision), (1002, 2));
    let older = kv.range(pb::RangeRequest { revision: 1001, ..get("a") }).await;
    assert_eq!(refusal(older), "OutOfRange etcdserver: mvcc: required revision has been compacted");
    for node in [origin, bumped, new] {
        node.shutdown().await;
    }
}

on_both_protocols! {
    #[ignore = "needs etcdctl"]
    etcdctl_saves_the_same_snapshot,
    a_snapshot_can_be_restored,
}
