use super::{
    collect::{Heard, Said, believe_other_links, keep_earlier_answers, survey},
    merge,
};
use roadstead_api::{
    catalog::Head,
    overview::{Election, Health, NodeState, Overview},
};
use roadstead_env::rt::time::Instant;
use roadstead_node::{MemberReport, NodeReport};
use roadstead_shard::{Size, Summary, Trouble};
use roadstead_spec::cluster::health::health;

fn overview(node: u32, nodes: &[Heard]) -> Overview {
    let survey = survey(nodes, Head::default(), None);
    merge::overview(node, nodes, &survey, &health(None, &survey))
}

fn member(id: i32, voters: &[u32], leader: u32) -> Summary {
    let (voters, leader) = (voters.to_vec(), Some(leader));
    Summary { id, voters, leader, epoch: 2, commit: 9, applied: 9, ..Summary::default() }
}

fn up(id: u32, groups: Vec<Summary>) -> Heard {
    let said = Said { at: Instant::now(), node: NodeReport::default(), groups, diagnostics: None };
    Heard { id, addr: format!("n{id}:1"), state: NodeState::Up, reason: None, said: Some(said) }
}

fn down(id: u32) -> Heard {
    Heard { state: NodeState::Down, said: None, ..up(id, Vec::new()) }
}

fn three() -> Vec<Heard> {
    Vec::from_iter((1..=3).map(|id| up(id, vec![member(7, &[1, 2, 3], 1)])))
}

fn on(nodes: &mut [Heard], node: usize) -> &mut Summary {
    &mut nodes[node - 1].said.as_mut().unwrap().groups[0]
}

#[test]
fn each_fault_has_its_health_and_is_reported_once() {
    type Fault = fn(&mut Vec<Heard>);
    let cases: [(Fault, Health, &[&str]); 10] = [
        (|_| {}, Health::Ok, &[]),
        (
            |it| it[2] = down(3),
            Health::Degraded,
            &["node 3 at n3:1 is down", "a member is down in group 7"],
        ),
        (
            |it| it[0] = down(1),
            Health::Unavailable,
            &["no leader in group 7", "node 1 at n1:1 is down"],
        ),
        (|it| on(it, 1).leader = None, Health::Unavailable, &["no leader in group 7"]),
        (
            |it| on(it, 1).lacks_space = true,
            Health::Unavailable,
            &["writes are rejected in group 7 because disks are full"],
        ),
        (
            |it| on(it, 2).trouble = Some(Trouble::Lag),
            Health::Degraded,
            &["node 2 has stopped applying entries in group 7"],
        ),
        (
            |it| it[1] = up(2, Vec::new()),
            Health::Degraded,
            &["node 2 is missing its replica of group 7"],
        ),
        (
            |it| on(it, 2).incarnation = 5,
            Health::Degraded,
            &[
                "group id conflict in group 7: node 2 hosts a separately created group with the same id",
            ],
        ),
        (
            |it| on(it, 2).leader = None,
            Health::Degraded,
            &["node 2 has no contact with the leader of group 7"],
        ),
        (
            |it| (it[1], on(it, 3).trouble) = (down(2), Some(Trouble::Failed)),
            Health::Unavailable,
            &["no quorum in group 7", "node 2 at n2:1 is down"],
        ),
    ];
    for (fault, health, problems) in cases {
        let mut nodes = three();
        fault(&mut nodes);
        let view = overview(1, &nodes);
        assert_eq!(Vec::from_iter(view.problems.iter().map(|it| &it.text)), problems);
        assert_eq!((view.health, view.groups[0].health), (health, health), "{problems:?}");
    }
}

#[test]
fn a_group_without_a_quorum_has_no_leader_and_its_own_advice() {
    let nodes = [up(1, vec![member(7, &[1, 2, 3], 1)]), down(2), down(3)];
    let summary = member(7, &[1, 2, 3], 1);
    let report = MemberReport { summary, service: "kv".into(), unavailable: None };
    let (reports, survey) = ([(1, report)].into(), survey(&nodes, Head::default(), None));
    let group = merge::detail(&nodes, &reports, None, &survey, &health(None, &survey)).unwrap();
    assert_eq!((group.row.leader, group.replicas[0].role), (None, "follower"));
    assert_eq!(group.problem.unwrap().text, "no quorum in group 7");
}

#[test]
fn only_a_pbft_member_that_may_have_lost_data_is_advised_to_rekey() {
    for is_pbft in [false, true] {
        let healthy = || Summary { is_pbft, ..member(7, &[1, 2, 3, 4], 1) };
        let recovering = |epoch| Summary { epoch, trouble: Some(Trouble::Recovering), ..healthy() };
        for (case, replicas, expected) in [
            ("fenced", vec![recovering(1)], is_pbft),
            ("absent", Vec::new(), is_pbft),
            ("opening", vec![recovering(0)], false),
            ("lagging", vec![Summary { trouble: Some(Trouble::Lag), ..healthy() }], false),
        ] {
            let mut nodes = Vec::from_iter((1..=3).map(|id| up(id, vec![healthy()])));
            nodes.push(up(4, replicas));
            let advice = overview(1, &nodes).problems.remove(0).advice;
            assert_eq!(advice.contains("`roadstead node rekey 4`"), expected, "{case}: {advice}");
        }
    }
}

#[test]
fn a_member_that_lags_behind_a_restore_or_takeover_only_needs_time() {
    for (trouble, command) in [
        (Trouble::Restoring, "`roadstead backup restore`"),
        (Trouble::FollowsNuRaft, "`roadstead nuraft status`"),
    ] {
        let mut nodes = three();
        on(&mut nodes, 3).trouble = Some(trouble);
        let [problem] = &overview(1, &nodes).problems[..] else { panic!("expected one problem") };
        assert!(problem.advice.contains("wait for the node to catch up"), "{problem}");

        on(&mut nodes, 1).trouble = Some(trouble);
        let [problem] = &overview(1, &nodes).problems[..] else { panic!("expected one problem") };
        assert!(problem.advice.contains(command), "{problem}");
    }
}

#[test]
fn rates_add_up_and_the_slowest_member_gives_the_lag() {
    let mut nodes = three();
    let writes = &mut on(&mut nodes, 1).writes;
    (writes.per_second, writes.mean_seconds) = (100.0, 0.5);
    let reads = &mut on(&mut nodes, 2).reads;
    (reads.per_second, reads.mean_seconds) = (300.0, 0.1);
    (on(&mut nodes, 3).commit, on(&mut nodes, 3).applied) = (5, 4);
    let row = overview(1, &nodes).groups.remove(0);
    assert_eq!((row.writes_per_second, row.reads_per_second, row.lag), (100.0, 300.0, 5));
    assert!((row.latency_seconds - 0.2).abs() < 1e-6, "{row:?}");
}

#[test]
fn what_no_member_has_reported_is_not_zero() {
    let figures = |nodes: &[Heard]| {
        let row = overview(1, nodes).groups.remove(0);
        (row.keys, row.bytes, row.partial)
    };
    let mut nodes = three();
    assert_eq!(figures(&nodes), (None, None, false), "the service reports no size");
    (1..=3).for_each(|node| on(&mut nodes, node).size = Some(Size::default()));
    assert_eq!(figures(&nodes), (Some(0), Some(0), false));
    nodes[2] = down(3);
    assert_eq!(figures(&nodes), (Some(0), Some(0), true));
    (1..=2).for_each(|node| on(&mut nodes, node).trouble = Some(Trouble::Recovering));
    assert_eq!(figures(&nodes), (None, None, true));
}

#[test]
fn an_election_is_as_old_as_its_first_witness_says() {
    let seen = |(age_seconds, leader, epoch)| Election { age_seconds, leader, epoch };
    let (early, restarted) = ([(90.0, 1, 1), (30.0, 2, 3)], [(5.0, 2, 3), (1.0, 2, 4)]);
    let merged = merge::elections([restarted, early].concat().into_iter().map(seen).collect());
    assert_eq!(merged, [(1.0, 2, 4), (30.0, 2, 3), (90.0, 1, 1)].map(seen));
}

#[test]
fn old_data_is_shown_as_old_and_brings_no_group_back() {
    let alone_and_removed = vec![member(8, &[3], 3), member(9, &[1, 3], 3)];
    let before = vec![up(1, Vec::new()), up(3, alone_and_removed)];
    let mut nodes = vec![up(1, Vec::new()), down(3)];
    keep_earlier_answers(&mut nodes, before);
    let view = overview(1, &nodes);
    let groups =
        Vec::from_iter(view.groups.iter().map(|it| (it.id, it.health, it.leader, it.stale)));
    assert_eq!(groups, [(8, Health::Unavailable, None, true)]);
    assert_eq!((view.nodes[1].state, view.nodes[1].groups), (NodeState::Down, 2));
}

#[test]
fn a_node_that_others_reach_is_not_down() {
    let mut nodes = three();
    nodes[0] = down(1);
    nodes[2].said.as_mut().unwrap().node.connected = vec![1, 2];
    believe_other_links(&mut nodes);
    let view = overview(2, &nodes);
    assert_eq!((view.nodes[0].state, view.groups[0].leader), (NodeState::Unknown, Some(1)));
    assert_eq!((view.health, view.groups[0].health), (Health::Degraded, Health::Ok));
}

#[test]
fn a_node_that_reaches_nobody_doubts_itself_first() {
    let mut nodes = three();
    (nodes[1], nodes[2]) = (down(2), down(3));
    assert_eq!(overview(1, &nodes).problems[0].text, "this node cannot reach any other node");
}
