//! Small commands that write much must not fill a disk.

use crate::{
    admin,
    cluster::{Cluster, DEADLINE, until},
    small_disk::SmallDisks,
    steps::client_of,
    writers::{Background, kv},
};
use roadstead::{
    GroupId,
    client::{Client, ClientOptions, Consistency, KvClient, KvFailure, Outcome, Rejected},
    service::kv::{
        DeleteRangeRequest, LeaseRequest, PutRequest, RangeRequest, Request, RequestOp, TxnRequest,
    },
};
use std::fs;

const DISK_MIB: u64 = 256;
const RESERVE_MIB: u64 = DISK_MIB / 4;
/// Keys of group 1 that hold 8 MiB together.
const KEYS: u8 = 16;
const PART_BYTES: usize = 512 << 10;

struct Site {
    cluster: Cluster,
    disks: SmallDisks,
    runtime: Background,
    kv: KvClient,
}

impl Site {
    fn start(cluster: Cluster) -> Self {
        let mut cluster = cluster.steady();
        let disks = SmallDisks::mount(&mut cluster, DISK_MIB);
        cluster.start_all();
        let kv = kv(&cluster.client(DEADLINE), 1);
        Self { cluster, disks, runtime: Background::start(), kv }
    }

    fn with_values(self) -> Self {
        for key in 0..KEYS {
            let put = PutRequest::new(vec![key], noise());
            self.runtime.block_on(self.kv.put(put)).unwrap();
        }
        self.cluster.wait_until_level();
        self
    }

    /// Returns once all nodes know that they have no more than this.
    fn leave(&self, mib: u64) {
        for node in &self.cluster.nodes {
            until("the node to measure its disk", || {
                self.disks.leave(&node.data(), mib << 10);
                let endpoint = self.cluster.endpoint(node.id);
                let free = admin::metric(endpoint, "roadstead_disk_free_bytes").unwrap();
                (free as u64 <= mib << 20).then_some(())
            });
        }
    }

    fn make_room(&self) {
        self.cluster.nodes.iter().for_each(|node| self.disks.make_room(&node.data()));
    }

    /// Stores all values again, from a nested transaction. Returns whether there was space.
    fn copy(&self) -> impl Future<Output = bool> + use<> {
        let put = |key| PutRequest { ignore_value: true, ..PutRequest::new(vec![key], "") };
        let txn = |success| TxnRequest { success, ..TxnRequest::default() };
        let inner = txn((0..KEYS).map(put).map(RequestOp::Put).collect());
        let (kv, outer) = (self.kv.clone(), txn(vec![RequestOp::Txn(inner)]));
        async move { had_space(kv.txn(outer).await) }
    }
}

fn noise() -> Vec<u8> {
    let mut bytes = vec![0; PART_BYTES];
    rand::fill(&mut bytes[..]);
    bytes
}

fn had_space<T>(result: Result<T, KvFailure>) -> bool {
    match result {
        Ok(_) => true,
        Err(KvFailure::Rejected(Rejected::NoSpace { .. })) => false,
        Err(other) => panic!("{other}"),
    }
}

#[test]
#[ignore = "long tier"]
fn concurrent_copies_are_taken_only_as_far_as_the_reserve() {
    let mut site = Site::start(Cluster::new(&[1], "")).with_values();
    site.leave(RESERVE_MIB + 30);
    let calls = Vec::from_iter((0..12).map(|_| site.runtime.spawn(site.copy())));
    let results = calls.into_iter().map(|it| site.runtime.block_on(it).unwrap());
    let taken = results.filter(|had_space| *had_space).count();
    assert!((1..12).contains(&taken), "{taken} copies of 8 MiB were taken");
    // A node that stops writes all that it has applied.
    let leader = site.cluster.leader(1);
    site.cluster.node(leader).terminate();
    let filler = site.disks.filler(&site.cluster.node(leader).data());
    let disk = rustix::fs::statvfs(filler).unwrap();
    let free_mib = (disk.f_bavail * disk.f_frsize).div_ceil(1 << 20);
    assert!(free_mib >= RESERVE_MIB, "{free_mib} MiB are free after {taken} copies");
    site.cluster.node(leader).start();
    site.make_room();
    until("space for another copy", || site.runtime.block_on(site.copy()).then_some(()));
    site.cluster.wait_until_level();
}

#[test]
#[ignore = "long tier"]
fn deletions_need_space_for_their_tombstones() {
    let site = Site::start(Cluster::new(&[1], ""));
    let group = site.cluster.client(DEADLINE).group(GroupId::new(1).unwrap());
    let lease = |request| site.runtime.block_on(group.write(Request::Lease(request).encode()));
    let granted = lease(LeaseRequest::Grant { id: 7, ttl: 3_600 });
    assert!(matches!(granted, Outcome::Committed { .. }), "{granted:?}");
    let keys = Vec::from_iter((0..6 * KEYS).map(|_| [b"long/", &noise()[..]].concat()));
    for key in &keys {
        let put = PutRequest { lease: 7, ..PutRequest::new(key.clone(), "") };
        site.runtime.block_on(site.kv.put(put)).unwrap();
    }
    let delete = |request| had_space(site.runtime.block_on(site.kv.delete(request)));
    // The tombstones take 48 MiB. Nodes free old segments and journals at any time.
    site.cluster.wait_until_level();
    let disks = Vec::from_iter(site.cluster.nodes.iter().map(|it| site.disks.filler(&it.data())));
    for kept in disks.iter().map(|filler| filler.with_file_name("kept")) {
        fs::create_dir(&kept).unwrap();
        for dir in ["log", "state"] {
            for file in fs::read_dir(kept.with_file_name(dir)).unwrap().flatten() {
                // This fails for a directory, and for a file that has just gone.
                let _ = fs::hard_link(file.path(), kept.join(file.file_name()));
            }
        }
    }
    site.leave(RESERVE_MIB + 4);
    assert!(!delete(DeleteRangeRequest::prefix("long/")));
    let revoked = lease(LeaseRequest::Revoke { id: 7 });
    assert!(
        matches!(revoked, Outcome::Rejected { reason: Rejected::NoSpace { .. } }),
        "{revoked:?}"
    );
    assert!(delete(DeleteRangeRequest::key(keys[0].clone())));
    site.make_room();
    disks.iter().for_each(|it| fs::remove_dir_all(it.with_file_name("kept")).unwrap());
    until("space for all", || delete(DeleteRangeRequest::prefix("long/")).then_some(()));
}

#[test]
#[ignore = "long tier"]
fn the_file_of_a_flush_that_filled_the_disk_does_not_prevent_a_start() {
    let mut site = Site::start(Cluster::new(&[1], "")).with_values();
    let data = site.cluster.node(1).data();
    site.cluster.node(1).terminate();
    site.disks.leave(&data, 0);
    let filler = site.disks.filler(&data);
    fs::rename(&filler, filler.with_file_name("state/fjall/keyspaces/1/blobs/999")).unwrap();
    site.cluster.node(1).start();
    site.cluster.wait_until_level();
    site.cluster.does("group digest 1");
}

/// The last member returns to 96 MiB of committed copies, with space for few of them.
fn a_member_applies_only_what_fits(cluster: Cluster) {
    let mut site = Site::start(cluster).with_values();
    let id = site.cluster.nodes.len() as u32;
    let neighbour = kv(&client_of(&[site.cluster.endpoint(id)], DEADLINE), 2);
    let data = site.cluster.node(id).data();
    site.runtime.block_on(neighbour.put(PutRequest::new("k", "v"))).unwrap();
    site.cluster.node(id).terminate();
    site.kv = kv(&Client::new(ClientOptions::of([site.cluster.endpoint(1)])), 1);
    for _ in 0..12 {
        assert!(site.runtime.block_on(site.copy()));
    }
    site.disks.leave(&data, (RESERVE_MIB + 8) << 10);
    for _ in 0..2 {
        site.cluster.node(id).start();
        until("the member to wait for space", || {
            let name = r#"roadstead_groups_not_applying{cause="disk_full"}"#;
            admin::metric(site.cluster.endpoint(id), name).ok().filter(|groups| *groups > 0.0)
        });
        let read = neighbour.range(RangeRequest::key("k"), Consistency::Linearizable);
        assert_eq!(site.runtime.block_on(read).unwrap().kvs.len(), 1);
        site.cluster.node(id).kill();
    }
    site.cluster.node(id).start();
    site.disks.make_room(&data);
    site.cluster.wait_until_level();
    site.cluster.does("group digest 1");
}

#[test]
#[ignore = "long tier"]
fn a_raft_member_applies_only_what_fits() {
    a_member_applies_only_what_fits(Cluster::new(&[1, 2], ""));
}

#[test]
#[ignore = "long tier"]
fn a_pbft_member_applies_only_what_fits() {
    a_member_applies_only_what_fits(Cluster::pbft(&[1, 2], ""));
}
