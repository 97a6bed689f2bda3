//! PBFT groups change their members and keys, by the commands that operators use.

use crate::{
    admin,
    cluster::{Cluster, roadstead, until},
    steps::{bring_up, edit, grow, printed, run_at},
    writers::Load,
};
use roadstead::keys::SecretKey;
use std::{fs, process::Command, time::Duration};

const PATIENCE: Duration = Duration::from_secs(60);

fn under_load(extra: &str) -> (Cluster, Load) {
    let cluster = Cluster::pbft(&[1], extra).start_steady();
    cluster.wait_until_connected();
    let load = Load::new(&cluster, &[1], 2, PATIENCE).started(20);
    (cluster, load)
}

fn new_key(cluster: &mut Cluster) {
    let file = cluster.node(4).folder.join("node.key");
    fs::remove_file(&file).unwrap();
    SecretKey::create(&file).unwrap();
}

/// Goal: one command gives a node its vote back, whatever it has lost. Method: afterwards the group
/// needs that vote.
#[test]
#[ignore = "step slow-tests"]
fn a_lost_disk_an_old_one_and_a_new_key_come_back_by_one_command() {
    let (mut cluster, mut load) = under_load("");
    cluster.does("group add 2 --members 1,2,3,4");
    let (data, copy) = (cluster.node(4).data(), cluster.node(4).folder.join("copy"));
    let rekey = |cluster: &mut Cluster| {
        cluster.node(4).wait_until_up();
        let said = cluster.does("node rekey 4");
        assert_eq!(said.matches("node 4 votes with ed25519:").count(), 2, "{said}");
        cluster.node(3).kill();
        load.acknowledged(10);
        cluster.does("kv put a b --group 2");
        cluster.node(3).start();
        cluster.wait_until_connected();
    };

    cluster.node(4).kill();
    fs::remove_dir_all(&data).unwrap();
    new_key(&mut cluster);
    cluster.node(4).start();
    let store = until("the advice", || {
        let reason = cluster.node(1).peer(4)?["reason"].as_str()?.to_owned();
        Some(reason.split_once("--replaces ")?.1.get(..32)?.to_owned())
    });
    cluster.node(4).kill();
    fs::remove_dir_all(&data).unwrap();
    cluster.node(4).start_with(&["--replaces", &store]);
    rekey(&mut cluster);

    cluster.node(4).kill();
    assert!(Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());
    new_key(&mut cluster);
    cluster.node(4).start();
    rekey(&mut cluster);

    cluster.node(4).kill();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&copy, &data).unwrap();
    cluster.node(4).start();
    rekey(&mut cluster);
    assert!(cluster.does("node rekey 4").contains("group 1: node 4 can already vote"));
    load.stop();
    load.check_all();
}

#[test]
#[ignore = "step slow-tests"]
fn owners_approve_one_by_one_and_see_who_is_missing() {
    let (mut cluster, mut load) = under_load("");
    grow(&mut cluster, "");
    let on =
        |node, line: &str| printed(&run_at(&cluster, node, &format!("group members 1 {line}")));
    assert!(on(2, "approve").contains("no matching membership change"));
    let key = on(5, "--own").split('`').nth(1).unwrap().to_owned();
    let said = on(1, &format!("replace 4 5 --own {key}"));
    assert!(said.contains("waits for the approval of 2 of the nodes 2, 3, 4"), "{said}");
    let code = &said.split_once("\nchange ").unwrap().1[..32];
    let shown: serde_json::Value = serde_json::from_str(&on(1, "--own --json")).unwrap();
    assert_eq!(shown["approvals"]["changes"][0]["code"], code);
    on(4, &format!("replace 1 5 --own {key}"));
    for node in [2, 3] {
        until("both changes", || {
            (on(node, "--own").matches("\nchange ").count() == 2).then_some(())
        });
        assert!(on(node, "approve").contains("several membership changes"));
        assert!(on(node, &format!("approve --change {code}")).starts_with("group 1: 1, 2, 3, "));
    }
    until("the change", || {
        on(5, "--own").starts_with("group 1: 1, 2, 3, 5\nPBFT epoch 1\n").then_some(())
    });
    cluster.node(4).kill();
    let with_dead = format!("{},{}", cluster.endpoint(2), cluster.endpoint(4));
    let refused = roadstead(&["node", "forget", "4", "--own", "--endpoints", &with_dead]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("leave out those that are down"));
    assert!(cluster.node(2).peer(4).is_some());
    until("node 1 to forget node 4", || {
        let forget = ["node", "forget", "4", "--own", "--endpoints", cluster.endpoint(1)];
        roadstead(&forget).status.success().then_some(())
    });
    assert_eq!(cluster.node(1).peer(4), None);
    load.acknowledged(10);
    load.stop();
    load.check_all();
}

#[test]
#[ignore = "step slow-tests"]
fn placement_moves_members_only_to_nodes_with_keys() {
    let (mut cluster, mut load) = under_load("");
    cluster.refuses("group members 1 remove 4", "4 to 7 members, not 3");
    cluster.refuses("group members 1 demote 4", "has no learners");
    cluster.refuses("group recover 1 --lost 4", "only raft groups");
    let keyless = cluster.add_node("");
    edit(cluster.node(keyless), |text| text.replace("key = \"node.key\"\n", ""));
    cluster.node(keyless).start();
    cluster.does(&format!("node address {keyless} {}", cluster.endpoint(keyless)));
    cluster.wait_until_connected();
    cluster.refuses("node remove 4", "add a node (for pbft, with a `key`)");
    grow(&mut cluster, "");
    cluster.wait_until_connected();
    cluster.node(4).kill();
    assert!(cluster.does("node remove 4").contains("group 1: moved from 1, 2, 3, 4 to 1, 2, 3, 6"));
    cluster.node(3).kill();
    load.acknowledged(10);
    load.stop();
    load.check_all();
}

#[test]
#[ignore = "step slow-tests"]
fn a_group_that_some_founder_would_refuse_is_added_on_none() {
    let mut cluster = Cluster::pbft(&[1], "").start_steady();
    grow(&mut cluster, "");
    cluster.wait_until_connected();
    let file = cluster.node(1).folder.join("all.backup").display().to_string();
    cluster.does("kv put a b");
    cluster.does(&format!("backup save {file}"));
    let restore = format!("backup restore {file} --group 1 --to 2");
    let lacking = "key of node 5 is missing or different on node 1, 2, 3";
    cluster.refuses("group add 2 --members 1,2,3,5", lacking);
    cluster.refuses("group add 2 --replicas 5", "for pbft, each other's keys");
    cluster.refuses(&format!("{restore} --members 1,2,3,5"), lacking);
    cluster.node(5).kill();
    let on_raft = format!("{restore} --members 1,2,5 --consensus-protocol raft");
    cluster.refuses(&on_raft, "node 5 does not respond");
    cluster.does(&restore);
    assert_eq!(cluster.does("kv get a --group 2 --value-only"), "b\n");

    cluster.node(4).kill();
    new_key(&mut cluster);
    bring_up(cluster.node(4));
    cluster.refuses("group add 3 --members 1,2,3,4", "key of node 4 is missing or different");
}

#[test]
#[ignore = "step slow-tests"]
fn the_copy_of_a_former_member_does_not_keep_a_removed_groups_id() {
    let mut cluster = Cluster::pbft(&[1], "").start_steady();
    grow(&mut cluster, "");
    cluster.wait_until_connected();
    for (id, protocol) in [(2, "pbft"), (3, "raft")] {
        let add = format!("group add {id} --members 1,2,3,4 --consensus-protocol {protocol}");
        let path = format!("/v1/groups/{id}");
        let leave = |cluster: &Cluster| {
            cluster.does(&format!("kv put a b --group {id}"));
            cluster.does(&format!("group members {id} replace 4 5 --wait"));
            until("node 4 to leave", || {
                admin::get(cluster.endpoint(4), &path).is_err().then_some(())
            });
        };
        cluster.does(&add);
        leave(&cluster);
        assert!(cluster.does(&format!("group remove {id} --yes")).contains("node 4: removed"));
        cluster.does(&format!("{add} --generation 2"));
        leave(&cluster);

        // As if node 4 had not answered the command.
        for node in [1, 2, 3, 5] {
            cluster.does(&format!("group remove {id} --only-on {node} --even-healthy --yes"));
        }
        let advice = format!("group remove {id} --only-on 4 --yes");
        let refused = run_at(&cluster, 1, &format!("{add} --generation 3"));
        let said = printed(&refused);
        assert!(!refused.status.success() && said.contains(&advice), "{said}");
        cluster.does(&advice);
        let add = format!("{add} --generation 3");
        until("the controller to try again", || cluster.command(&add).0.then_some(()));
    }
}
