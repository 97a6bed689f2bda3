//! Members come and go while clients write, and requests that must be refused are.

use crate::{
    admin,
    cluster::{Cluster, free_endpoint, from_env, roadstead, until},
    steps::{bring_up, edit, grow, raft_beside_pbft, run_at, wait_for_state, wipe},
    writers::Load,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::api::types::{GroupStatus, MembersChange, Role};
use serde_json::json;
use std::{fs, time::Duration};

/// Joiners get snapshots.
const SHORT_LOGS: &str = "[limits]\nsnapshot_entries = 100\nsnapshot_keep_entries = 10";
const PATIENCE: Duration = Duration::from_secs(60);

/// Steps that these tests share.
trait Membership {
    /// The members that a command shows. An election may begin at any time.
    fn shows(&self, line: &str) -> String;
    /// A follower may still be applying when the command looks.
    fn wait_for_equal_digests(&self);
    /// Starts one more node, and has the others dial it. The controller leaves group 1 to the test.
    fn grow(&mut self, extra: &str);
    /// Who leads group 1 by its own word, and what it says.
    fn leading(&self) -> Option<(u32, GroupStatus)>;
    /// Asks the leader of group 1 for these voters; `Some` when it has them.
    fn head_for(&self, voters: &[u32]) -> Option<()>;
    /// Starts node 3 with an empty folder, and a file that names node 4.
    fn start_3_wiped(&mut self);
    fn deletions(&mut self, node: u32) -> usize;
}

impl Membership for Cluster {
    #[track_caller]
    fn shows(&self, line: &str) -> String {
        self.does(line)
            .replace("; no leader: an election is in progress, or the leader is unreachable", "")
    }

    fn wait_for_equal_digests(&self) {
        until("equal digests", || {
            let (is_done, said) = self.command("group digest 1");
            assert!(!said.contains("have diverged"), "{said}");
            is_done.then_some(())
        });
    }

    fn grow(&mut self, extra: &str) {
        self.does("group set 1 --pin");
        grow(self, extra);
    }

    fn leading(&self) -> Option<(u32, GroupStatus)> {
        let views = self.nodes.iter().filter_map(|node| {
            Some((node.id, serde_json::from_value::<GroupStatus>(node.group(1)?).ok()?))
        });
        views.filter(|(_, it)| it.role == Role::Leader).max_by_key(|(_, it)| it.epoch)
    }

    fn head_for(&self, voters: &[u32]) -> Option<()> {
        let (leader, status) = self.leading()?;
        let on = status.configuration.as_ref()?.index;
        let change = json!(MembersChange { on, voters: voters.to_vec(), learners: Vec::new() });
        admin::send(self.endpoint(leader), "POST", "/v1/groups/1/members", &change).ok()?;
        (status.is_settled() && status.members == voters).then_some(())
    }

    fn start_3_wiped(&mut self) {
        let peer = format!("[[peer]]\nid = 4\naddr = \"{}\"\n", self.endpoint(4));
        let node = self.node(3);
        edit(node, |text| text + &peer);
        wipe(node);
        node.start();
    }

    fn deletions(&mut self, node: u32) -> usize {
        self.node(node).log().matches("deleted the data of a removed group").count()
    }
}

/// In the end no founder is left, so all that is read came by snapshots and survived a restart.
#[test]
#[ignore = "step slow-tests"]
fn dead_nodes_are_replaced_while_clients_write() {
    let mut cluster = Cluster::start(&[1, 2], SHORT_LOGS);
    (0..3).for_each(|_| _ = cluster.add_node(SHORT_LOGS));
    let mut load = Load::new(&cluster, &[1, 2], 8, PATIENCE);
    load.start();
    for old in 1..=3 {
        load.acknowledged(300);
        cluster.node(old).kill();
        // Only now, or the controller would move replicas to it by itself.
        let new = old + 3;
        bring_up(cluster.node(new));
        cluster.does(&format!("node replace {old} {new} --addr {}", cluster.endpoint(new)));
    }
    load.stop();
    cluster.kill_all();
    (4..=6).for_each(|id| cluster.node(id).start());
    cluster.wait_for_leaders();
    assert_eq!(cluster.shows("group members 2"), "group 2: 4, 5, 6\n");
    assert_eq!(load.check_all().unknown, 0);
    cluster.wait_for_equal_digests();
    cluster.check_tenant();
    cluster.does("node remove 3");
}

/// `CHANGES=200` for a long run.
#[test]
#[ignore = "step slow-tests"]
fn every_goal_is_reached_whoever_is_killed() {
    let mut cluster = Cluster::start(&[1], SHORT_LOGS);
    (0..2).for_each(|_| cluster.grow(SHORT_LOGS));
    let (mut load, mut rng) = (Load::new(&cluster, &[1], 2, PATIENCE), StdRng::seed_from_u64(1));
    load.start();
    for _ in 0..from_env("CHANGES").unwrap_or(8) {
        let (set, victim) = (rng.random_range(1..32), rng.random_range(1..=5));
        let voters: Vec<u32> = (1..=5).filter(|id| set >> (id - 1) & 1 == 1).collect();
        let victim_pid =
            rustix::process::Pid::from_raw(cluster.node(victim).process().pid() as i32);
        let delay = Duration::from_millis(rng.random_range(0..60));
        let killer = std::thread::spawn(move || {
            std::thread::sleep(delay); // a random moment, not a synchronisation
            rustix::process::kill_process(victim_pid.unwrap(), rustix::process::Signal::KILL)
        });
        cluster.head_for(&voters);
        killer.join().unwrap().unwrap();
        cluster.node(victim).kill();
        cluster.node(victim).start();
        until("the goal", || cluster.head_for(&voters));
    }
    until("all nodes to vote", || cluster.head_for(&[1, 2, 3, 4, 5]));
    load.stop();
    load.check_all();
    cluster.wait_for_equal_digests();
}

/// Every second time it has deleted its data. `RETURNS=100` for a long run.
#[test]
#[ignore = "step slow-tests"]
fn a_node_is_removed_and_added_again_and_again() {
    let mut cluster = Cluster::start(&[1], SHORT_LOGS);
    let mut load = Load::new(&cluster, &[1], 2, PATIENCE);
    load.start();
    for round in 0..from_env("RETURNS").unwrap_or(3) {
        until("node 3 to lead", || cluster.command("group lead 1 --to 3").0.then_some(()));
        let deletions = cluster.deletions(3);
        assert_eq!(cluster.shows("group members 1 remove 3 --wait"), "group 1: 1, 2\n");
        if round % 2 == 0 {
            until("the deletion", || (cluster.deletions(3) > deletions).then_some(()));
        }
        assert_eq!(cluster.shows("group members 1 add 3 --wait"), "group 1: 1, 2, 3\n");
    }
    load.stop();
    assert_eq!(load.check_all().unknown, 0);
    cluster.wait_for_equal_digests();
}

#[test]
#[ignore = "step slow-tests"]
fn a_member_that_was_removed_while_it_was_away_leaves_and_stays_out() {
    for part in ["promote", "demote"] {
        let mut cluster = Cluster::start(&[1], "");
        cluster.does(&format!("group members 1 {part} 3 --wait"));
        cluster.wait_until_level();
        cluster.node(3).kill();
        cluster.leader(1);
        cluster.does("group members 1 remove 3 --wait");
        cluster.node(3).start();
        until("the deletion", || (cluster.deletions(3) == 1).then_some(()));
        cluster.node(3).kill();
        bring_up(cluster.node(3));
        assert_eq!(cluster.node(3).group(1), None, "although its file names the group");
        cluster.does("group members 1 add 3 --wait");
    }
}

/// These commands also work while a cluster cannot adopt a catalog.
#[test]
fn a_node_that_has_missed_its_removal_does_not_block_the_next() {
    let mut cluster = Cluster::new(&[1], "").without_catalog();
    cluster.start_all();
    cluster.wait_until_level();
    cluster.node(3).kill();
    cluster.leader(1);
    for line in
        ["group members 1 remove 3 --wait", "node forget 3", "group members 1 remove 2 --wait"]
    {
        cluster.does(line);
    }
    bring_up(cluster.node(3));
    cluster.does("node forget 2");
    assert_eq!(cluster.node(1).peer(2), None);
}

/// It never founded the group, and the member that it replaced is dead.
#[test]
#[ignore = "step slow-tests"]
fn a_wiped_disk_under_its_old_id_is_refused_until_it_says_so() {
    let mut cluster = Cluster::start(&[1], "");
    cluster.node(3).kill();
    cluster.grow("");
    cluster.does("node replace 3 4");
    cluster.wait_until_connected();
    cluster.node(4).kill();
    wipe(cluster.node(4));
    cluster.node(4).start();
    let store = until("the advice", || {
        let reason = cluster.node(1).peer(4)?["reason"].as_str()?.to_owned();
        Some(reason.split_once("--replaces ")?.1.get(..32)?.to_owned())
    });
    assert_eq!(cluster.node(4).group(1), None);
    cluster.node(4).kill();
    wipe(cluster.node(4));
    cluster.node(4).start_with(&["--replaces", &store]);
    until("node 4 to lead", || cluster.command("group lead 1 --to 4").0.then_some(()));
}

/// Nodes 3 and 4 are a quorum, never ran at the same time, and neither has the write.
#[test]
fn a_wiped_disk_is_refused_by_a_member_that_joined_while_it_was_down() {
    let mut cluster = Cluster::start(&[1], "");
    cluster.node(3).kill();
    cluster.grow("");
    until("node 4 to vote", || cluster.head_for(&[1, 3, 4]));
    [2, 4].into_iter().for_each(|id| cluster.node(id).kill());
    cluster.node(3).start();
    until("the write", || cluster.command("kv put kept yes").0.then_some(()));
    cluster.kill_all();

    cluster.start_3_wiped();
    cluster.node(4).start();
    let store = until("the advice", || {
        let peer = cluster.node(4).peer(3)?;
        assert_ne!(peer["state"], "connected", "node 4 takes the empty folder for node 3");
        Some(peer["reason"].as_str()?.split_once("--replaces ")?.1.get(..32)?.to_owned())
    });

    cluster.node(3).kill();
    wipe(cluster.node(3));
    cluster.node(3).start_with(&["--replaces", &store]);
    cluster.wait_until_met(4, 3);
    cluster.node(1).start();
    let read = until("a read", || Some(cluster.command("kv get kept")).filter(|it| it.0));
    assert!(read.1.contains("yes"), "{read:?}");
    // The tenant still has node 2 in the place of node 4.
    cluster.node(2).start();
}

/// It cannot tell which of the two folders is node 3.
#[test]
fn a_node_that_met_the_wiped_disk_first_does_not_join_beside_it() {
    let mut cluster = Cluster::start(&[1], "");
    cluster.node(3).kill();
    // Before a leader can tell it which one counts.
    let new = cluster.add_node("");
    cluster.node(new).start();
    cluster.start_3_wiped();
    cluster.wait_until_met(new, 3);
    cluster.node(3).kill();
    cluster.does(&format!("node address {new} {}", cluster.endpoint(new)));
    until("the refusal", || {
        cluster.head_for(&[1, 2, 4]);
        assert_eq!(cluster.node(4).group(1), None);
        cluster.node(4).log().contains("remove node 3 from the group").then_some(())
    });
    for voters in [&[1, 2, 3][..], &[1, 2], &[1, 2, 4]] {
        until("the advice to work", || cluster.head_for(voters));
    }
}

#[test]
#[ignore = "step slow-tests"]
fn a_learner_that_cannot_catch_up_holds_nobody_up_and_is_given_up() {
    let mut cluster = Cluster::start(&[1], "");
    let id = cluster.add_node("");
    edit(cluster.node(id), |text| text.replace("faults", "another"));
    cluster.node(id).start();
    cluster.refuses("group members 1 add 4", "roadstead node address 4");
    cluster.does(&format!("node address 4 {}", cluster.endpoint(id)));
    assert!(cluster.does("group members 1 replace 3 4").contains("4 (catching up)"));
    until("the refusal", || (cluster.node(1).peer(4)?["state"] == "refused").then_some(()));
    cluster.does("kv put key value");
    cluster.refuses("group members 1 remove 2", "another membership change is in progress");
    cluster.refuses("node forget 4", "remove it from that group first");
    assert_eq!(cluster.shows("group members 1 cancel --wait"), "group 1: 1, 2, 3\n");
    assert_eq!(cluster.node(id).group(1), None);
    let late = json!({ "on": 0, "voters": [1, 2] });
    let refused = admin::send(cluster.endpoint(1), "POST", "/v1/groups/1/members", &late);
    assert!(refused.unwrap_err().to_string().contains("was changed concurrently"));
}

#[test]
#[ignore = "step slow-tests"]
fn changes_that_would_stop_the_group_are_refused() {
    let mut cluster = Cluster::new(&[1], "").start_steady();
    cluster.wait_until_connected();
    cluster.refuses("group members 1 remove 1,2,3", "1 to 7 voters, not 0");
    cluster.refuses("group remove 1 --only-on 2 --yes", "node 2 is still a member");
    cluster.refuses("group members 1 add 2 --learner", "use `demote`");
    cluster.refuses(
        &format!("node address 2 {}", cluster.endpoint(3)),
        "node 3 is already running at",
    );
    cluster.refuses("group members 1 remove 9", "node 9 is not a member");
    cluster.refuses("group recover 1 --lost 2,3 --yes", "is still running this group");
    let id = cluster.add_node("");
    cluster.remove_catalog(id);
    cluster.node(id).set_header("legacy");
    cluster.node(id).start();
    cluster.does(&format!("node address 4 {}", cluster.endpoint(id)));
    for node in 1..=3 {
        until("the old node", || {
            (cluster.node(node).peer(4)?["header_version"] == 0).then_some(())
        });
    }
    cluster.refuses("group members 1 add 4", "speaks only the legacy header");
    [3, 4].into_iter().for_each(|id| cluster.node(id).kill());
    cluster.leader(1);
    cluster.refuses("group members 1 remove 2", "remove the voters that are down first");
    cluster.refuses("group recover 1 --lost 3", "a quorum of the group's voters is running");
    let forced = admin::send(cluster.endpoint(1), "POST", "/v1/groups/1/recover", &json!(null));
    assert!(forced.unwrap_err().to_string().contains("a quorum of the group's voters is running"));
    cluster.node(2).kill();
    until("no leader", || cluster.node(1).group(1)?["leader"].is_null().then_some(()));
    cluster.refuses("group members 1 remove 2,3", "roadstead group recover");
    cluster.refuses("group recover 1 --lost 3", "member 2 does not respond");
    cluster.refuses("node remove 2", "first run `roadstead group recover 1 --lost 2,3`");
    cluster.does("group recover 1 --lost 2,3 --yes");
    cluster.does("kv put key value");
}

#[test]
#[ignore = "step slow-tests"]
fn the_survivor_with_the_newest_log_goes_on_and_lost_members_are_stopped() {
    let mut cluster = Cluster::start(&[1], "");
    (0..2).for_each(|_| cluster.grow(""));
    cluster.does("group members 1 add 4,5 --wait");
    cluster.node(5).kill();
    cluster.node(3).kill();
    cluster.does("kv put kept yes");
    cluster.kill_all();
    for id in [1, 5] {
        bring_up(cluster.node(id));
    }
    assert!(
        cluster.does("group recover 1 --lost 2,3,4 --yes").contains("node 1 has the newest log")
    );
    cluster.node(1).kill();
    (1..=3).for_each(|id| cluster.node(id).start());
    for id in [2, 3] {
        wait_for_state(&cluster, id, 1, "failed");
    }
    until("a leader of the new life", || cluster.leading());
    assert_eq!(cluster.shows("group members 1 add 2,3 --wait"), "group 1: 1, 2, 3, 5\n");
    assert!(cluster.does("kv get kept").contains("yes"));
    cluster.wait_for_equal_digests();
}

fn raft_group_beside_pbft(nodes: usize) -> Cluster {
    let cluster = raft_beside_pbft(3, nodes);
    cluster.wait_until_connected();
    until("the pin", || cluster.command("group set 1 --pin").0.then_some(()));
    cluster
}

/// Node 1 shares a PBFT group with node 4, and was down while that became a voter and the leader.
#[test]
#[ignore = "step slow-tests"]
fn a_member_follows_a_new_leader_on_the_word_of_an_old_member() {
    let mut cluster = raft_group_beside_pbft(4);
    cluster.node(1).kill();
    until("the new voter", || cluster.head_for(&[1, 3, 4]));
    until("node 4 to lead", || cluster.command("group lead 1 --to 4").0.then_some(()));
    cluster.node(1).start();
    until("node 1 to follow it", || (cluster.node(1).group(1)?["leader"] == 4).then_some(()));
}

/// Node 3 shares a PBFT group with nodes 4 and 5, and was down while they became voters.
#[test]
#[ignore = "step slow-tests"]
fn a_member_that_trusts_none_of_the_voters_is_brought_back_by_the_operator() {
    for has_quorum in [true, false] {
        let mut cluster = raft_group_beside_pbft(5);
        cluster.node(3).kill();
        until("the new voters", || cluster.head_for(&[3, 4, 5]));
        cluster.does("kv put kept yes --group 1");
        let asked = if has_quorum {
            cluster.node(3).start();
            until("a voter that it knows", || cluster.head_for(&[1, 3, 4, 5]));
            3
        } else {
            let last = cluster.leading().unwrap().1.last;
            until("node 4 to hold all", || {
                (cluster.node(4).group(1)?["last"].as_u64()? >= last).then_some(())
            });
            cluster.node(5).kill();
            let recover = "group recover 1 --lost 3,5 --yes";
            until("the recovery", || cluster.command(recover).0.then_some(()));
            4
        };
        let read = "kv get kept --group 1 --consistency stale";
        until("the value", || {
            run_at(&cluster, asked, read).stdout.ends_with(b"yes\n").then_some(())
        });
    }
}

/// A voter sends nothing to a learner, so the survivor has to speak first.
#[test]
fn a_voter_that_returns_after_a_recovery_from_a_learner_is_stopped() {
    let mut cluster = Cluster::start(&[1], "");
    cluster.does("group members 1 demote 3 --wait");
    cluster.wait_until_level();
    cluster.kill_all();
    cluster.node(3).start();
    until("the recovery", || cluster.command("group recover 1 --lost 1,2 --yes").0.then_some(()));
    cluster.node(1).start();
    wait_for_state(&cluster, 1, 1, "failed");
    let status =
        until("the catalog's quorum", || Some(cluster.command("status")).filter(|it| it.0));
    assert!(status.1.contains("was recovered without this member"));
    cluster.does("group remove 1 --only-on 1 --yes");
}

#[test]
fn the_id_of_a_group_that_has_moved_is_not_free() {
    let mut cluster = Cluster::start(&[1], "");
    cluster.does("group members 1 remove 1,2 --wait");
    for node in [1, 2] {
        until("the deletion", || (cluster.deletions(node) == 1).then_some(()));
    }
    cluster.refuses("group add 1 --members 1,2 --consensus-protocol raft", "with the members 3");
}

#[test]
#[ignore = "long tier"]
fn the_wait_for_a_node_that_cannot_join_ends() {
    let cluster = Cluster::start(&[1], "");
    cluster.wait_until_connected();
    until("node 1 to lead", || cluster.command("group lead 1 --to 1").0.then_some(()));
    cluster.does("group remove 1 --only-on 3 --even-healthy --yes");
    cluster.does("group members 1 remove 3 --wait");
    cluster.refuses("group members 1 add 3 --wait", "node 3 has not joined");
    assert_eq!(cluster.shows("group members 1 cancel --wait"), "group 1: 1, 2\n");
}

/// Node 3 is down meanwhile, and learns it from the others.
#[test]
fn an_address_reaches_every_node_and_outlives_restarts() {
    let mut cluster = Cluster::start(&[], "");
    cluster.node(3).kill();
    cluster.node(1).wait_until_up();
    let address = free_endpoint();
    cluster.does(&format!("node address 9 {address}"));
    cluster.node(1).kill();
    cluster.node(2).kill();
    [1, 3].into_iter().for_each(|id| cluster.node(id).start());
    assert_eq!(until("the address", || cluster.node(3).peer(9))["addr"], address);
    cluster.does("node forget 9");
    assert_eq!(cluster.node(3).peer(9), None);
}

/// The write is in the leader's log alone when its client gives up.
#[test]
fn a_ticket_is_sent_again_after_an_unknown_outcome() {
    use roadstead::{GroupId, client::Outcome, service::kv};
    let mut cluster = Cluster::new(&[1], "").start_steady();
    let (leader, background) = (cluster.leader(1), crate::writers::Background::start());
    let group = cluster.client(PATIENCE).group(GroupId::new(1).unwrap());
    let put = kv::Request::Put(kv::PutRequest::new("key", "value")).encode();
    let mut ticket = background.block_on(group.ticket(put)).unwrap();
    let others = (1..=3).filter(|id| *id != leader);
    others.clone().for_each(|id| cluster.node(id).kill());
    let hasty = group.clone().with_timeout(Duration::from_secs(1));
    let first = background.block_on(hasty.send(&mut ticket));
    assert!(!matches!(first, Outcome::Committed { .. }), "{first:?}");
    others.for_each(|id| cluster.node(id).start());
    let second = background.block_on(group.send(&mut ticket));
    assert!(matches!(second, Outcome::Committed { .. }), "{second:?}");
    assert_eq!(background.block_on(group.send(&mut ticket)), second);
    assert!(cluster.does("kv get key --json").contains("\"version\":1"));
}

/// Through a follower. `conformance/programs` compares the refusals with etcd's.
#[test]
fn clients_of_etcd_add_promote_and_remove_members() {
    let etcd = "[etcd]\ndefault_group = 1";
    let mut cluster = Cluster::start(&[1], etcd);
    let follower = cluster.follower(1);
    let (asked, id) = (cluster.endpoint(follower).to_owned(), cluster.add_node(etcd));
    let call =
        |verb, body| admin::send(&asked, "POST", &format!("/v3/cluster/member/{verb}"), &body);
    let new =
        json!({ "peerURLs": [format!("http://{}", cluster.endpoint(id))], "isLearner": true });
    assert_eq!(call("add", new).unwrap()["member"]["ID"], "4");
    assert!(call("promote", json!({ "ID": 4 })).unwrap_err().to_string().contains("in sync"));
    cluster.node(id).start();
    until("the promotion", || call("promote", json!({ "ID": 4 })).ok());
    assert!(cluster.shows("group members 1 --wait").ends_with(": 1, 2, 3, 4\n"));
    // The follower judges by its own log.
    until("the follower", || {
        (cluster.node(follower).group(1)?["configuration"]["text"] == "1, 2, 3, 4").then_some(())
    });
    call("remove", json!({ "ID": follower })).unwrap();
    until("it to leave the group", || {
        let has_left = cluster.node(follower).group(1).is_none();
        (has_left && cluster.deletions(follower) >= 1).then_some(())
    });
}

/// It must not lead an empty group of one beside the real one. Without it the other has no quorum.
#[test]
fn a_sole_founder_that_lost_its_data_waits_for_those_that_came_later() {
    let mut cluster = Cluster::start(&[], "");
    (1..=3).for_each(|id| cluster.node(id).wait_until_up());
    cluster.does("group add 1 --members 1 --consensus-protocol raft");
    cluster.does("group members 1 add 2 --wait");
    cluster.does("kv put kept yes --group 1");
    cluster.kill_all();
    let data = cluster.node(1).data();
    assert!(
        roadstead(&["repair", data.to_str().unwrap(), "--group", "1", "--yes"]).status.success()
    );
    cluster.node(1).start();
    assert_eq!(until("its status", || cluster.node(1).group(1))["state"], "recovering");
    cluster.node(2).start();
    cluster.leader(1);
    assert!(cluster.does("kv get kept --group 1").contains("yes"));
}

/// Method: node 4 is invited, and gets nothing: until its first election timeout it waits for
/// node 3, which is dead.
#[test]
#[ignore = "step slow-tests"]
fn a_joiner_without_the_data_serves_nobody_and_nobody_waits_for_it() {
    let mut cluster = Cluster::start(&[1], "");
    cluster.grow("[etcd]\ndefault_group = 1");
    cluster.node(4).kill();
    let file = cluster.node(4).config();
    let usual = fs::read_to_string(&file).unwrap();
    let slow = usual.replace("[timers]\n", "[timers]\nelection_timeout_ms = 600000\n");
    fs::write(&file, slow).unwrap();
    crate::copies::replace_disk(cluster.node(4));
    cluster.node(3).kill();
    cluster.refuses("group members 1 replace 3 4 --wait", "start node 3");
    let read = json!({ "key": "YQ==", "serializable": true });
    let refused = admin::send(cluster.endpoint(4), "POST", "/v3/kv/range", &read).unwrap_err();
    assert!(refused.to_string().contains("has not caught up yet; try another"), "{refused}");

    cluster.node(4).kill();
    fs::write(&file, usual).unwrap();
    cluster.node(4).start();
    assert!(cluster.shows("group members 1 --wait").ends_with(": 1, 2, 4\n"));
    until("a read", || admin::send(cluster.endpoint(4), "POST", "/v3/kv/range", &read).ok());
}

#[test]
#[ignore = "step slow-tests"]
fn a_group_is_recovered_while_the_nodes_that_lost_their_disks_run() {
    let mut cluster = Cluster::start(&[1], "");
    cluster.does("kv put kept yes");
    cluster.wait_until_level();
    cluster.give_up_tenant();
    [1, 2].into_iter().for_each(|id| cluster.node(id).kill());
    [1, 2].into_iter().for_each(|id| crate::copies::replace_disk(cluster.node(id)));
    until("the survivor to hear of it", || {
        let why = cluster.node(3).group(1)?["unavailable"].as_str()?.to_owned();
        (why.matches("not participating").count() == 2).then_some(())
    });
    assert!(cluster.does("group recover 1 --yes").ends_with("runs on node 1, 2, 3\n"));
    cluster.node(3).kill();
    assert!(cluster.does("kv get kept").contains("yes"));
}

/// Both have seen the same members, and go to different nodes.
#[test]
fn of_two_changes_at_once_one_is_made() {
    let cluster = Cluster::new(&[1], "").start_steady();
    cluster.wait_until_connected();
    let ask = |node: u32, voters: [u32; 2]| {
        let change = json!({ "on": 0, "voters": voters, "learners": [6 - voters[0] - voters[1]] });
        admin::send(cluster.endpoint(node), "POST", "/v1/groups/1/members", &change)
    };
    let outcomes = std::thread::scope(|scope| {
        let other = scope.spawn(|| ask(1, [1, 2]));
        [ask(3, [2, 3]), other.join().unwrap()]
    });
    let (done, refused): (Vec<_>, Vec<_>) = outcomes.into_iter().partition(Result::is_ok);
    assert_eq!(done.len(), 1, "{done:?} {refused:?}");
    assert!(format!("{refused:?}").contains("was changed concurrently"), "{refused:?}");
}
