use super::*;
use alloc::{collections::BTreeSet, vec};

const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const NODE: NodeId = ALL[0];

fn identity(incarnation: u64) -> Identity {
    Identity::new(Incarnation(incarnation), String::new(), false)
}

fn facts(holdings: [Option<Holding>; 2]) -> Facts {
    let peers = holdings.map(|holding| Peer { holding, was_met: true, other_store: None });
    Facts { peers: ALL[1..].iter().copied().zip(peers).collect(), ..Facts::default() }
}

fn replica(incarnation: u64) -> Option<Holding> {
    Some(Holding::Replica(identity(incarnation), None))
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    #[default]
    Idle,
    Asking,
    Writing,
    Durable,
}

/// Whether nodes 0 and 1 can create one group, and node 2 another. `shown` maps a node's phase to
/// the one that it reports.
fn can_split(shown: fn(Phase) -> Phase) -> bool {
    let wanted = |node: usize| identity(node as u64 / 2);
    let holding = |node, phase| match phase {
        Phase::Idle => Holding::Nothing,
        Phase::Asking => Holding::Claim(wanted(node)),
        _ => Holding::of_replica(wanted(node), None, phase == Phase::Durable, false),
    };
    // Each node's phase, and the responses of its two peers.
    let mut pending = vec![<[(Phase, [Option<Phase>; 2]); 3]>::default()];
    let mut seen = BTreeSet::new();
    while let Some(state) = pending.pop() {
        for (node, (phase, heard)) in state.into_iter().enumerate() {
            let peer = |place: usize| (node + 1 + place) % 3;
            let mut go = |phase, heard| {
                let mut next = state;
                next[node] = (phase, heard);
                pending.extend(seen.insert(next).then_some(next));
            };
            match phase {
                Phase::Idle => go(Phase::Asking, heard),
                Phase::Asking => {
                    go(phase, [Some(shown(state[peer(0)].0)), heard[1]]);
                    go(phase, [heard[0], Some(shown(state[peer(1)].0))]);
                    let facts = facts([0, 1].map(|it| Some(holding(peer(it), heard[it]?))));
                    if let Decision::Create { .. } =
                        facts.without_replica(NODE, &ALL, &wanted(node))
                    {
                        go(Phase::Writing, [None; 2]);
                    }
                }
                Phase::Writing => go(Phase::Durable, heard),
                Phase::Durable => continue,
            }
            // The call fails or is cancelled, or the node crashes.
            go(Phase::Idle, [None; 2]);
        }
    }
    let ends = BTreeSet::from_iter(seen.iter().map(|it| it.map(|it| it.0 == Phase::Durable)));
    assert!(ends.contains(&[true, true, false]) && ends.contains(&[false, false, true]));
    ends.into_iter().any(|[first, second, other]| (first || second) && other)
}

#[test]
fn one_group_per_id() {
    assert!(!can_split(|it| it));
}

#[test]
fn a_missing_claim_or_an_early_report_of_the_replica_splits_the_group() {
    assert!(can_split(|it| if it == Phase::Asking { Phase::Idle } else { it }));
    assert!(can_split(|it| if it == Phase::Writing { Phase::Idle } else { it }));
    assert!(can_split(|it| if it == Phase::Writing { Phase::Durable } else { it }));
}

#[test]
fn a_node_without_a_replica_waits_only_for_peers_that_matter() {
    let decide = |it: &Facts, founders| it.without_replica(NODE, founders, &identity(1));
    let (wait, create) = (Decision::Wait(vec![ALL[2]]), Decision::Create { is_new: false });
    let (exists, unknown) = (facts([replica(1), None]), facts([Some(Holding::Nothing), None]));
    assert_eq!(decide(&exists, &ALL), create);
    assert_eq!(decide(&Facts { is_empty: true, ..exists.clone() }, &ALL), wait);
    assert_eq!(decide(&unknown, &ALL), wait);
    assert_eq!(decide(&unknown, &ALL[1..]), Decision::Joining);
    assert_eq!(decide(&Facts { is_connecting: true, ..unknown.clone() }, &ALL[1..]), wait);

    let lost = Facts { has_lost_data: true, ..unknown };
    assert_eq!(decide(&lost, &ALL), create);
    assert_eq!(decide(&lost, &[NODE, NodeId(9)]), Decision::Joining);
    assert_eq!(decide(&Facts { has_census: true, ..lost }, &ALL), wait);
    let counted = Facts { has_lost_data: true, has_census: true, ..exists };
    assert_eq!(decide(&counted, &ALL), Decision::Create { is_new: true });
    assert_eq!(decide(&counted, &ALL[..1]), create);
}

#[test]
fn an_empty_replica_on_a_node_that_lost_data_does_not_excuse_a_silent_peer() {
    for (commit, waits) in [(None, true), (Some(0), true), (Some(1), false)] {
        let view = commit.map(|it| View::new(Incarnation(1), Index(it), ALL.to_vec()));
        let facts = facts([Some(Holding::of_replica(identity(1), view, true, true)), None]);
        let decision = facts.without_replica(NODE, &ALL, &identity(1));
        assert_eq!(matches!(decision, Decision::Wait(_)), waits);
    }
}

#[test]
fn founders_and_later_members_notice_conflicts_and_wipes() {
    for founders in [&ALL[..], &ALL[1..]] {
        let decide = |it: &Facts| it.without_replica(NODE, founders, &identity(1));
        let claim = Some(Holding::Claim(identity(2)));
        let conflict = Decision::Conflict(ALL[2], Difference::Incarnation);
        assert_eq!(decide(&facts([None, claim.clone()])), conflict);
        assert_eq!(decide(&facts([replica(1), replica(2)])), conflict);
        let mut exists = facts([replica(1), None]);
        assert_eq!(decide(&facts([replica(1), claim])), decide(&exists));
        exists.peers.get_mut(&ALL[2]).unwrap().other_store = Some(None);
        assert_eq!(decide(&exists), Decision::Wait(vec![ALL[2]]));
        exists.peers.get_mut(&ALL[2]).unwrap().other_store = Some(Some(StoreId(7)));
        assert_eq!(decide(&exists), Decision::WrongStore(ALL[2], StoreId(7)));
    }
}

#[test]
fn the_most_advanced_peer_knows_whether_an_unlisted_replica_was_removed() {
    let view = |incarnation, commit, members: &[NodeId]| {
        let view = View::new(Incarnation(incarnation), Index(commit), members.to_vec());
        Some(Holding::Replica(identity(1), Some(view)))
    };
    let decide = |views, founders, is_pbft| {
        facts(views).with_unlisted_replica(NODE, founders, (Incarnation(1), Index(5)), is_pbft)
    };
    let others = &ALL[1..];
    assert_eq!(decide([view(1, 5, others), view(1, 6, &ALL)], others, false), Decision::Member);
    assert_eq!(decide([view(1, 7, others), view(1, 6, &ALL)], others, false), Decision::Removed);
    assert_eq!(decide([view(1, 7, others), None], others, true), Decision::Joining);
    assert_eq!(decide([view(1, 4, &ALL), view(2, 9, &ALL)], others, false), Decision::Joining);
    assert_eq!(decide([view(1, 4, &ALL), None], &ALL, false), Decision::Removed);
}

/// What a node does about the group in its configuration.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Configured {
    /// It runs without that table, or has yielded.
    #[default]
    Absent,
    Held,
    Released,
}

/// The sets of nodes that can be released together, if each has these founders in its file. They
/// restart at any moment, and may have run without the table before. `mutate` changes their facts.
fn released(founders: [&[NodeId]; 3], mutate: fn(&mut Peer)) -> BTreeSet<[bool; 3]> {
    let wanted = |node: usize| identity(founders[node].iter().map(|it| 1 << it.0).sum());
    let holding = |node, phase| match phase {
        Configured::Absent => Holding::Nothing,
        Configured::Held => Holding::Claim(wanted(node)),
        Configured::Released => Holding::Replica(wanted(node), None),
    };
    // Each node's phase, what it has heard from each peer, and whether it met that one before its
    // start. Then whether each pair has met, by the node that is not in the pair.
    type Node = (Configured, [Option<Configured>; 2], [bool; 2]);
    let mut pending = vec![<([Node; 3], [bool; 3])>::default()];
    let mut seen = BTreeSet::new();
    while let Some((nodes, met)) = pending.pop() {
        for (node, (phase, heard, was_met)) in nodes.into_iter().enumerate() {
            let peer = |place: usize| (node + 1 + place) % 3;
            let mut go = |own: Node, met| {
                let mut next = nodes;
                next[node] = own;
                pending.extend(seen.insert((next, met)).then_some((next, met)));
            };
            if phase != Configured::Released {
                go((Configured::Held, [None; 2], [met[peer(1)], met[peer(0)]]), met);
            }
            if phase != Configured::Held {
                continue;
            }
            let mut facts = Facts::default();
            for place in [0, 1] {
                if heard[place].is_none() {
                    let (mut heard, mut met) = (heard, met);
                    (heard[place], met[peer(1 - place)]) = (Some(nodes[peer(place)].0), true);
                    go((phase, heard, was_met), met);
                }
                let holding = heard[place].map(|it| holding(peer(place), it));
                let mut known = Peer { holding, was_met: was_met[place], other_store: None };
                mutate(&mut known);
                facts.peers.insert(ALL[peer(place)], known);
            }
            let next = match facts.with_held_replica(ALL[node], founders[node], &[], &wanted(node))
            {
                Decision::Member => (Configured::Released, [None; 2], [false; 2]),
                Decision::Yield(..) => Node::default(),
                _ => (phase, [None; 2], was_met),
            };
            go(next, met);
        }
    }
    seen.iter().map(|(nodes, _)| nodes.map(|it| it.0 == Configured::Released)).collect()
}

const TWO_AGAINST_ONE: [&[NodeId]; 3] = [&ALL, &ALL, &[ALL[2]]];

#[test]
fn one_configured_group_per_id() {
    let pairs = released(TWO_AGAINST_ONE, |_| ());
    assert!(pairs.contains(&[true, true, false]) && pairs.contains(&[false, false, true]));
    assert!(pairs.iter().all(|[first, second, other]| !((*first || *second) && *other)));
    let singles = released([&ALL[..1], &ALL[1..2], &ALL[2..]], |_| ());
    assert!(singles.contains(&[true, false, false]));
    assert!(singles.iter().all(|it| it.iter().filter(|it| **it).count() <= 1));
}

#[test]
fn forgetting_earlier_runs_or_taking_silence_for_consent_splits_a_configured_group() {
    let mutants: [fn(&mut Peer); 2] =
        [|it| it.was_met = false, |it| _ = it.holding.get_or_insert(Holding::Nothing)];
    for mutate in mutants {
        assert!(released(TWO_AGAINST_ONE, mutate).contains(&[true, true, true]));
    }
}

#[test]
fn a_wiped_founder_has_a_witness_that_remembers_it() {
    for count in 1..=7_u32 {
        let founders = Vec::from_iter((1..=count).rev().map(NodeId));
        for wiped in (0..1_u32 << count).filter(|it| 2 * it.count_ones() < count) {
            let is_wiped = |node: &NodeId| wiped >> (node.0 - 1) & 1 == 1;
            for node in founders.iter().copied().filter(is_wiped) {
                assert!(!witnesses(node, &founders).iter().all(is_wiped), "{count}: {wiped:b}");
            }
        }
        let last = NodeId(count / 2 + 1);
        let mut needed = (1..=last.0).flat_map(|it| witnesses(NodeId(it), &founders));
        assert!(needed.all(|it| it <= last), "the first majority of {count} starts alone");
    }
}

#[test]
fn a_held_replica_waits_for_its_witness_even_if_the_group_exists() {
    let decide = |it: &Facts| it.with_held_replica(NODE, &ALL, &ALL[1..2], &identity(1));
    assert_eq!(decide(&facts([replica(1), None])), Decision::Member);
    let without_witness = facts([None, replica(1)]);
    assert_eq!(decide(&without_witness), Decision::Wait(vec![ALL[1]]));
    assert_eq!(decide(&Facts { has_lost_data: true, ..without_witness }), Decision::Member);
}
