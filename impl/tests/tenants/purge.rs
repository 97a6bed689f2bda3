//! A purge erases a tenant's data from the files of all nodes.

use crate::{
    small_disk::SmallDisks,
    support::{Fixture, put, until},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_proto::etcdserverpb::PutRequest;
use std::{fs, path::Path};

const SECRET: &[u8] = b"Zq7#xK2!vW9$mB4%";
/// Puts the secret as key and as value.
const PUT: &str = r#"{"key": "WnE3I3hLMiF2VzkkbUI0JQ==", "value": "WnE3I3hLMiF2VzkkbUI0JQ=="}"#;

/// A running node may delete a file at any time.
fn has_secret(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|it| has_secret(&it.path())),
        Err(_) => fs::read(path).is_ok_and(|it| it.windows(SECRET.len()).any(|it| it == SECRET)),
    }
}

/// Creates the tenant `acme`, and waits until these nodes have its secret.
fn create(f: &mut Fixture, options: &str, nodes: u32) {
    let client = f.create("acme", options);
    until("the write", || (client.http(1, "POST", "/v3/kv/put", PUT).0 == 200).then_some(()));
    for node in 1..=nodes {
        let data = f.cluster.node(node).data();
        until("the node has the secret", || has_secret(&data).then_some(()));
    }
}

fn wait_until_erased(f: &mut Fixture, nodes: u32) {
    let status = || f.operator().http(1, "GET", "/v1/tenants/acme?usage=false", "").0;
    until("the purge ends", || (status() == 404).then_some(()));
    f.refuses("tenant show acme", "no such tenant");
    for node in 1..=nodes {
        assert!(!has_secret(&f.cluster.node(node).data()), "node {node}");
    }
}

#[test]
fn a_purge_ends_when_a_member_that_was_down_has_erased_the_data_too() {
    let mut f = Fixture::start(3);
    create(&mut f, "", 3);
    f.cluster.node(3).kill();
    f.does("tenant delete acme --purge --yes");
    for node in [1, 2] {
        let data = f.cluster.node(node).data();
        until("the node has erased the secret", || (!has_secret(&data)).then_some(()));
    }
    assert!(f.does("tenant show acme").contains("purging"));
    f.cluster.node(3).start();
    wait_until_erased(&mut f, 3);
}

#[test]
#[ignore = "step slow-tests"]
fn a_pbft_tenant_ends_with_its_grace_period_where_the_owners_have_approved_that() {
    let mut f = Fixture::start(4);
    create(&mut f, "--protocol pbft", 4);
    let tenant = f.json("tenant delete acme --grace 1h --yes")["tenant"].take();
    let (id, group) = (tenant["id"].as_str().unwrap(), format!("/v1/groups/{}", tenant["group"]));
    let approve = |node, name: &str| {
        let path = format!("/v1/tenants/{name}/approvals?id={id}&not_before=1");
        f.operator().http(node, "POST", &path, "").0
    };
    assert_eq!([approve(1, "acme"), approve(2, "other")], [200, 404]);

    // The catalog alone shortens the grace period, so only node 1 deletes its replica.
    assert_eq!(f.operator().http(1, "DELETE", "/v1/tenants/acme?grace_seconds=1", "").0, 200);
    let hosts = |node| f.operator().http(node, "GET", &group, "").0 == 200;
    until("node 1 deletes its replica", || (!hosts(1)).then_some(()));
    assert!((2..=4).all(hosts));
    assert_eq!([2, 3, 4].map(|node| approve(node, "acme")), [200; 3]);
    wait_until_erased(&mut f, 4);
}

#[test]
#[ignore = "step slow-tests"]
fn the_command_line_collects_the_approvals_of_a_pbft_tenant() {
    let mut f = Fixture::start(4);
    create(&mut f, "--protocol pbft", 4);
    f.does("tenant delete acme --grace 2s --yes");
    wait_until_erased(&mut f, 4);
}

/// A flush sorts by tenant, so the purged one has much of a few files, and nothing of the others.
#[tokio::test]
#[ignore = "long tier"]
async fn a_purge_frees_its_space_on_a_disk_without_room_for_a_copy_of_the_data() {
    let mut disks = None;
    let f = Fixture::prepared(1, "", |it| disks = Some(SmallDisks::mount(it, 256)));
    let (disks, data) = (disks.unwrap(), f.cluster.nodes[0].data());
    let mut clients = Vec::from_iter((0..12).map(|it| f.create(&format!("t{it}"), "").kv(1)));
    let (mut rng, mut value) = (StdRng::seed_from_u64(1), vec![0_u8; 64 << 10]);
    for key in 0..160 {
        for client in &mut clients {
            rng.fill(&mut value[..]);
            let request = PutRequest { value: value.clone().into(), ..put(&key.to_string(), "") };
            client.put(request).await.unwrap();
        }
    }
    let blobs = disks.filler(&data).with_file_name("state/fjall/keyspaces/1/blobs");
    let mib = || {
        let files = fs::read_dir(&blobs).unwrap().flatten();
        files.filter_map(|it| Some(it.metadata().ok()?.len())).sum::<u64>() >> 20
    };
    until("the flush", || (mib() >= 120).then_some(()));
    disks.leave(&data, 56 << 10);
    f.does("tenant delete t5 --purge --yes");
    until("seven of its ten MiB are free", || (mib() <= 113).then_some(()));
}
