//! A group begins on node 1 alone and grows. Then node 1 forgets that, and could lead alone again.
//! Its file names no peers. It also founds the catalog alone.

use crate::{
    admin,
    cluster::{Cluster, until},
    copies::{replace_disk, restore, undetectable_copy},
    steps::{bring_up, edit, run_at, wait_for_state, wipe},
};
use serde_json::json;
use std::fs;

const ADD: &str = "group add 9 --members 1 --consensus-protocol raft";
const IN_FILE: &str =
    "[etcd]\ndefault_group = 9\n[[group]]\nid = 9\nmembers = [1]\nconsensus_protocol = \"raft\"\n";

/// Steps that these tests share.
trait Founding {
    /// Starts the three nodes. `extra` is added to the file of node 1.
    fn start_with_founder(self, extra: &str) -> Self;
    /// Runs a command against one node; what it prints, if it succeeds.
    fn at(&self, node: u32, line: &str) -> Option<String>;
    fn put_at(&self, node: u32, key: &str, value: &str);
    fn grow_to(&self, others: &[u32]);
    /// What node 1 itself has.
    fn stale(&self) -> Option<String>;
    fn wait_until_the_founder_agrees(&self);
    fn wait_until_fenced(&self);
}

impl Founding for Cluster {
    fn start_with_founder(mut self, extra: &str) -> Self {
        for node in &mut self.nodes {
            let file = fs::read_to_string(node.config()).unwrap();
            let mut file = file.replace("founders = [1, 2, 3]", "founders = [1]");
            if node.id == 1 {
                file = file.split("[[peer]]").next().unwrap().to_owned() + extra;
            }
            fs::write(node.config(), file).unwrap();
            bring_up(node);
        }
        self.groups.push(9);
        self
    }

    fn at(&self, node: u32, line: &str) -> Option<String> {
        let output = run_at(self, node, &format!("{line} --timeout 2"));
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap().trim().to_owned())
    }

    fn put_at(&self, node: u32, key: &str, value: &str) {
        until("a write", || self.at(node, &format!("kv put {key} {value} --group 9")));
    }

    fn grow_to(&self, others: &[u32]) {
        for id in others {
            self.at(1, &format!("node address {id} {}", self.endpoint(*id))).unwrap();
            self.does(&format!("group members 9 add {id} --wait"));
        }
        self.put_at(1, "key", "group");
    }

    fn stale(&self) -> Option<String> {
        self.at(1, "kv get key --group 9 --consistency stale --value-only")
    }

    fn wait_until_the_founder_agrees(&self) {
        until("the group's value", || self.stale().filter(|value| value == "group"));
        self.wait_until_level();
    }

    fn wait_until_fenced(&self) {
        wait_for_state(self, 1, 9, "recovering");
        assert_eq!(self.stale(), None);
        let ready = admin::text(self.endpoint(1), "/readyz");
        assert!(ready.unwrap_err().to_string().starts_with("HTTP/1.1 503"));
    }
}

/// With its disk, node 1 has lost the catalog too. It must not adopt a second one while it is alone.
#[test]
#[ignore = "step slow-tests"]
fn a_replaced_founder_is_found_by_its_peers_and_founds_nothing_meanwhile() {
    let mut cluster = Cluster::new(&[], "").without_founders().start_with_founder("");
    cluster.at(1, ADD).unwrap();
    cluster.grow_to(&[2, 3]);
    cluster.kill_all();
    replace_disk(cluster.node(1));
    cluster.refuses(ADD, "node 1 is recovering from a loss of data");
    let spec = json!({ "id": 9, "members": [1], "consensus_protocol": "raft" });
    admin::send(cluster.endpoint(1), "POST", "/v1/groups", &spec).unwrap();
    cluster.wait_until_fenced();

    cluster.node(2).start();
    cluster.node(3).start();
    cluster.wait_until_the_founder_agrees();
    assert!(!cluster.node(1).data().join("set-aside").exists());
    until("the catalog", || cluster.at(1, "group set 9 --pin"));
}

#[test]
#[ignore = "step slow-tests"]
fn a_wiped_founder_stays_fenced_until_it_is_replaced() {
    let mut cluster = Cluster::new(&[], "").start_with_founder(IN_FILE);
    cluster.grow_to(&[2, 3]);
    cluster.node(1).kill();
    wipe(cluster.node(1));
    cluster.node(1).start();
    let id = until("the advice", || {
        let log = cluster.nodes[0].log();
        Some(log.split("or with `--replaces ").nth(1)?.get(..32)?.to_owned())
    });
    cluster.wait_until_fenced();
    cluster.node(1).terminate();
    cluster.node(2).kill();
    cluster.node(3).kill();
    cluster.node(1).start();
    cluster.wait_until_fenced();

    cluster.node(1).kill();
    wipe(cluster.node(1));
    cluster.node(1).start_with(&["--replaces", &id]);
    cluster.node(2).start();
    cluster.node(3).start();
    cluster.wait_until_the_founder_agrees();
}

/// Node 1 has written alone from a copy, and nothing but its history gives it away.
fn diverged(others: &[u32]) -> Cluster {
    let mut cluster = Cluster::new(&[], "").start_with_founder(IN_FILE);
    for id in others {
        cluster.at(1, &format!("node address {id} {}", cluster.endpoint(*id))).unwrap();
    }
    cluster.put_at(1, "key", "early");
    let backup = undetectable_copy(cluster.node(1));
    cluster.grow_to(others);
    // The group's log no longer has the entries at which the two part.
    for id in others {
        admin::send(cluster.endpoint(*id), "POST", "/v1/groups/9/snapshot", &().into()).unwrap();
    }
    cluster.kill_all();
    restore(cluster.node(1), &backup);
    cluster.node(1).start();
    cluster.put_at(1, "key", "founder");
    let calls = [
        ("user/add", json!({ "name": "root", "password": "secret" })),
        ("user/grant", json!({ "user": "root", "role": "root" })),
        ("enable", json!({})),
    ];
    // They must not keep the node from its own data.
    for (call, body) in calls {
        admin::send(cluster.endpoint(1), "POST", &format!("/v3/auth/{call}"), &body).unwrap();
    }
    cluster
}

#[test]
#[ignore = "step slow-tests"]
fn a_second_history_is_set_aside_in_a_backup() {
    let mut cluster = diverged(&[2, 3]);
    cluster.node(2).start();
    cluster.node(3).start();
    cluster.wait_until_the_founder_agrees();

    let log = cluster.node(1).log();
    let file = log.split("its data was saved to ").nth(1).unwrap().split(", and").next().unwrap();
    let file = cluster.nodes[0].folder.join(file);
    cluster.does("group add 10 --members 1,2,3 --consensus-protocol raft --public");
    cluster.does(&format!("kv restore {} --group 10", file.display()));
    assert_eq!(
        cluster.does("kv get key --group 10 --value-only --user root:secret").trim(),
        "founder"
    );
}

/// The followers still take node 1 for their leader: their election timeout outlasts the test.
#[test]
fn followers_ask_no_leader_that_has_restarted_on_a_copy() {
    let mut cluster = Cluster::new(&[], "").start_with_founder(IN_FILE);
    for node in &mut cluster.nodes[1..] {
        node.kill();
        let slow = "profile = \"fast\"\nelection_timeout_ms = 60000\n";
        edit(node, |text| text.replace("profile = \"fast\"\n", slow));
        bring_up(node);
    }
    cluster.put_at(1, "key", "early");
    for id in [2, 3] {
        cluster.at(1, &format!("node address {id} {}", cluster.endpoint(id))).unwrap();
    }
    cluster.wait_until_connected();
    let backup = undetectable_copy(cluster.node(1));
    cluster.grow_to(&[2, 3]);
    cluster.wait_until_level();
    cluster.node(1).kill();
    restore(cluster.node(1), &backup);
    cluster.node(1).start();
    cluster.put_at(1, "key", "founder");
    cluster.wait_until_connected();
    assert_eq!(cluster.at(2, "kv get key --group 9"), None);
    assert_eq!(cluster.at(2, "kv put key lost --group 9"), None);
}

/// Node 2 cannot be elected without node 1, and is believed all the same.
#[test]
fn a_founder_yields_to_the_one_voter_that_it_has_forgotten() {
    let mut cluster = diverged(&[2]);
    cluster.node(2).start();
    until("the group's value", || cluster.stale().filter(|value| value == "group"));
}

/// Two pairs of three voters have written in turn: node 3 was a copy from before the first write.
#[test]
#[ignore = "step slow-tests"]
fn members_that_cannot_tell_who_is_right_both_refuse() {
    let mut cluster = Cluster::start(&[9], "");
    cluster.wait_until_level();
    let early = undetectable_copy(cluster.node(3));
    cluster.node(2).kill();
    cluster.put_at(1, "key", "first");
    until("the value", || cluster.stale().filter(|value| value == "first"));
    cluster.node(1).terminate();
    cluster.node(3).kill();
    restore(cluster.node(3), &early);
    cluster.node(2).start();
    cluster.node(3).start();
    cluster.put_at(2, "key", "second");
    let second = "kv get key --group 9 --consistency stale --value-only";
    until("the value", || cluster.at(2, second).filter(|value| value == "second"));
    cluster.node(3).kill();
    until("no leader", || cluster.nodes[1].group(9)?["leader"].is_null().then_some(()));

    cluster.node(1).start();
    for node in &cluster.nodes[..2] {
        until("the refusal", || {
            node.group(9)?["unavailable"].as_str()?.contains("group recover 9").then_some(())
        });
        assert_eq!(cluster.at(node.id, second), None);
    }
    cluster.node(2).kill();
    cluster.does("group recover 9 --lost 2,3 --yes");
    assert_eq!(cluster.does("kv get key --group 9 --value-only").trim(), "first");
}

#[test]
fn a_group_that_was_added_at_run_time_returns_to_a_replaced_disk() {
    let mut cluster = Cluster::start(&[1], "");
    cluster.does("group add 9 --members 1,2,3 --consensus-protocol raft");
    cluster.groups.push(9);
    cluster.put_at(2, "key", "group");
    cluster.node(1).kill();
    replace_disk(cluster.node(1));
    cluster.wait_until_the_founder_agrees();
}
