//! Groups that come and go at run time, by the command line, while others work.

use crate::{
    admin,
    cluster::{Cluster, roadstead, until},
    steps::{bring_up, edit, printed},
    writers::{Background, Load, kv},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::{
    client::{KvFailure, Rejected},
    service::kv::PutRequest,
};
use roadstead_spec::{GroupId, Index};
use roadstead_store::{Expected, Store, Submission, Write, check::check};
use std::{path::Path, process::Output, time::Duration};

/// Cuts the log of group 9 below what its state machine has applied.
fn forget_log(data: &Path) {
    let identity = check(data).unwrap().identity;
    let mut store =
        Store::open(data, Expected { cluster: identity.cluster, node: identity.node }).unwrap();
    let record = store.registry.group(GroupId::new(9).unwrap()).unwrap().clone();
    let write = Write::Persist { hard: None, truncate_from: Some(Index(1)), append: None };
    let submission =
        Submission { local: record.local, incarnation: record.incarnation, ticket: 1, write };
    store.storage.turn(&mut vec![submission]).unwrap();
}

/// Adds group 9 on all members.
fn add(endpoints: &str, generation: &str) -> Output {
    let line =
        format!("group add 9 --members 1,2,3 --consensus-protocol raft --generation {generation}");
    roadstead(&Vec::from_iter(line.split(' ').chain(["--endpoints", endpoints])))
}

fn remove(endpoints: &str) -> Output {
    roadstead(&["group", "remove", "9", "--yes", "--endpoints", endpoints])
}

#[test]
#[ignore = "step slow-tests"]
fn groups_come_and_go_under_load_and_survive_kill_9() {
    let mut cluster = Cluster::start(&[1, 2], "");
    let endpoints = cluster.endpoints().join(",");
    let mut load = Load::new(&cluster, &[1, 2], 4, Duration::from_secs(5)).started(20);

    let nine = kv(&cluster.client(Duration::from_secs(20)), 9);
    let put = |key: &str| load.block_on(nine.put(PutRequest::new(key.to_owned(), "value")));
    assert!(
        matches!(put("early"), Err(KvFailure::Rejected(Rejected::NoSuchGroup { .. }))),
        "unknown group"
    );
    let unknown = roadstead(&["kv", "get", "early", "--group", "9", "--endpoints", &endpoints]);
    assert!(
        unknown.status.code() == Some(1)
            && printed(&unknown).contains("group 9 was not found on any contacted node"),
        "{}",
        printed(&unknown)
    );
    assert!(admin::get(cluster.endpoint(1), "/v1/groups/9").is_err());

    for generation in ["1", "2", "3"] {
        let added = add(&endpoints, generation);
        assert!(added.status.success(), "{}", printed(&added));
        let again = add(&endpoints, generation);
        assert!(
            again.status.success() && printed(&again).contains("was there already"),
            "{}",
            printed(&again)
        );
        let revision = put("key").unwrap().revision;
        assert_eq!(revision, 2, "a new life begins empty");

        let leader = cluster.leader(9);
        cluster.node(leader).kill();
        assert_eq!(put("key").unwrap().revision, 3);
        bring_up(cluster.node(leader));
        assert!(cluster.nodes[leader as usize - 1].group(9).is_some(), "it survives a restart");

        let removed = remove(&endpoints);
        assert!(removed.status.success(), "{}", printed(&removed));
        assert!(matches!(put("late"), Err(KvFailure::Rejected(Rejected::NoSuchGroup { .. }))));
        let risen = add(&endpoints, generation);
        assert!(
            !risen.status.success() && printed(&risen).contains("generation"),
            "{}",
            printed(&risen)
        );
        load.acknowledged(20);
    }
    let follower = cluster.follower(1);
    cluster.node(follower).kill();
    bring_up(cluster.node(follower));
    assert!(
        cluster.nodes[follower as usize - 1].group(9).is_none(),
        "what was removed stays removed"
    );
    load.finish(&cluster);
}

/// The command may be repeated until every member has done it, whoever died meanwhile.
#[test]
#[ignore = "step slow-tests"]
fn kill_9_while_groups_are_added_and_removed_leaves_nothing_half_done() {
    let mut cluster = Cluster::start(&[1], "");
    let endpoints = cluster.endpoints().join(",");
    let nine = kv(&cluster.client(Duration::from_secs(20)), 9);
    let background = Background::start();
    let mut rng = StdRng::seed_from_u64(3);
    for generation in 1..=3 {
        let generation = generation.to_string();
        let mut disturbed = |cluster: &mut Cluster, act: &(dyn Fn() -> Output + Sync)| {
            let victim = rng.random_range(1..=3);
            let moment = Duration::from_micros(rng.random_range(0..60_000));
            std::thread::scope(|scope| {
                scope.spawn(act);
                std::thread::sleep(moment); // the random moment
                cluster.node(victim).kill();
            });
            bring_up(cluster.node(victim));
        };
        disturbed(&mut cluster, &|| add(&endpoints, &generation));
        let added = add(&endpoints, &generation);
        assert!(added.status.success(), "{}", printed(&added));
        cluster.leader(9);
        for _ in 0..20 {
            background.block_on(nine.put(PutRequest::new("key", "value"))).unwrap();
        }
        disturbed(&mut cluster, &|| remove(&endpoints));
        let removed = remove(&endpoints);
        let gone = |id: u32| cluster.nodes[id as usize - 1].group(9).is_none();
        assert!(
            removed.status.success() || printed(&removed).contains("group 9"),
            "{}",
            printed(&removed)
        );
        assert!([1, 2, 3].into_iter().all(gone), "{}", printed(&removed));
    }
    cluster.wait_until_level();
}

/// The files still name the group: that must not keep a member from starting, and what the log says
/// must work.
#[test]
#[ignore = "step slow-tests"]
fn a_removed_group_of_the_configuration_keeps_no_node_from_starting() {
    let mut cluster = Cluster::start(&[1, 9], "");
    let endpoints = cluster.endpoints().join(",");
    assert!(remove(&endpoints).status.success());
    let restart = |cluster: &mut Cluster| {
        for id in 1..=3 {
            cluster.node(id).terminate();
            bring_up(cluster.node(id));
        }
    };
    restart(&mut cluster);
    cluster.leader(1);
    assert!(cluster.nodes[0].group(9).is_none());
    assert!(cluster.nodes[0].log().contains("increase its `generation` there"));
    for node in &cluster.nodes {
        edit(node, |text| text.replace("id = 9\n", "id = 9\ngeneration = 2\n"));
    }
    restart(&mut cluster);
    cluster.leader(9);
    assert_eq!(cluster.nodes[0].group(9).unwrap()["generation"], 2);
}

/// Whoever wants to repair one member must not delete the others' copies.
#[test]
fn a_group_that_has_stopped_on_one_member_is_not_removed_by_the_way() {
    let mut cluster = Cluster::new(&[1, 9], "");
    cluster.start_all();
    cluster.wait_until_connected();
    let nine = kv(&cluster.client(Duration::from_secs(20)), 9);
    let background = Background::start();
    background.block_on(nine.put(PutRequest::new("key", "value"))).unwrap();
    cluster.wait_until_level();
    let victim = cluster.follower(9);
    cluster.node(victim).terminate();
    forget_log(&cluster.node(victim).data());
    bring_up(cluster.node(victim));
    let stopped = until("the group to have stopped", || {
        cluster.nodes[victim as usize - 1].group(9).filter(|group| group["state"] == "failed")
    });
    let reason = stopped["reason"].as_str().unwrap();
    assert!(reason.contains("roadstead repair DATA --group N"), "{reason}");
    let removed = remove(cluster.endpoint(victim));
    assert!(
        removed.status.code() == Some(2) && printed(&removed).contains("--even-healthy"),
        "{}",
        printed(&removed)
    );
    // Nor does it count for the quorum that would remain, once it has answered a heartbeat. It has
    // had many when a transfer to it is given up.
    let leader = until("the leader to hear of it", || {
        let leader: u32 = (1..=3)
            .find(|id| cluster.node(*id).group(9).is_some_and(|it| it["role"] == "leader"))?;
        let to = serde_json::json!({ "to": victim });
        let refused =
            admin::send(cluster.endpoint(leader), "POST", "/v1/groups/9/lead", &to).err()?;
        refused.to_string().contains("did not become leader").then_some(leader)
    });
    let healthy = 6 - leader - victim;
    cluster.refuses(
        &format!("group members 9 remove {healthy}"),
        "remove the voters that are down first",
    );
    background.block_on(nine.put(PutRequest::new("key", "value"))).unwrap();

    [leader, healthy].into_iter().for_each(|node| cluster.node(node).kill());
    cluster.refuses("group remove 9 --yes", "is unreachable and may have a healthy replica");
}

#[test]
fn wrong_groups_are_refused_by_name_on_the_port() {
    let cluster = Cluster::start(&[1], "");
    let endpoints = cluster.endpoints().join(",");
    for (args, code, words) in [
        (
            &["add", "2147483648", "--members", "1,2,3", "--consensus-protocol", "raft"][..],
            2,
            "0 to 2147483647",
        ),
        (
            &["add", "5", "--members", "1,2,9", "--consensus-protocol", "raft"],
            2,
            "node 9 is unknown",
        ),
        (&["add", "1", "--members", "1,2", "--consensus-protocol", "raft"], 1, "exists"),
        (&["remove", "5", "--yes"], 1, "group 5"),
        (&["remove", "1"], 2, "--yes"),
    ] {
        let output = roadstead(&[&["group"], args, &["--endpoints", &endpoints]].concat());
        assert!(
            output.status.code() == Some(code) && printed(&output).contains(words),
            "{args:?}: {:?} {}",
            output.status,
            printed(&output)
        );
    }
    let group = cluster.nodes[0].group(1).unwrap();
    assert_eq!(group["members"], serde_json::json!([1, 2, 3]), "nothing has changed");
}
