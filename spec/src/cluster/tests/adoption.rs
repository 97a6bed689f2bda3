use super::{id, set};
use crate::{
    NodeId,
    cluster::{
        CATALOG, CatalogState, Group, Hold, Intent, Node, NodeReport, Observed, Operation,
        Production, Record, Replica, Request, adopter, decide, former_members, is_catalog_lost,
        may_adopt, reconcile,
    },
    raft::Goal,
    version::Release,
};
use alloc::{collections::BTreeSet, string::String, vec, vec::Vec};

const ETCD: i32 = 1;
const OWN: i32 = 9;

fn server(peers: impl IntoIterator<Item = u32>) -> NodeReport {
    NodeReport {
        peers: peers.into_iter().map(|it| (NodeId(it), String::new())).collect(),
        max_version: Some(Release::CURRENT),
        catalog: CatalogState::Wanted,
        ..NodeReport::default()
    }
}

/// Servers that all list `known`, of which those in `up` report.
fn cluster(known: &[u32], up: &[u32]) -> Observed {
    let mut observed = Observed::default();
    for &node in up {
        let report = server(known.iter().copied().filter(|it| *it != node));
        let catalog_follows = Some(id(ETCD));
        observed.set_node(NodeId(node), Some(NodeReport { catalog_follows, ..report }));
    }
    observed
}

#[test]
fn the_lowest_node_adopts_unless_any_node_gives_a_reason_to_wait() {
    let decide = |node: u32, change: fn(&mut NodeReport)| {
        let mut observed = cluster(&[1, 2, 3], &[1, 2, 3]);
        let mut report = observed.nodes()[&NodeId(node)].clone();
        change(&mut report);
        observed.set_node(NodeId(node), Some(report));
        adopter(NodeId(2), &observed)
    };
    let [one, three] = [1, 3].map(NodeId);
    assert_eq!(decide(3, |_| ()), Ok(one));
    assert_eq!(decide(3, |it| it.is_full = true), Ok(one));
    assert_eq!(decide(3, |it| it.catalog = CatalogState::Begun), Ok(three));
    assert_eq!(decide(3, |it| it.catalog = CatalogState::Exists), Err(Hold::Exists(three)));
    assert_eq!(decide(3, |it| it.catalog = CatalogState::Unwanted), Err(Hold::Embedded(three)));
    assert_eq!(decide(3, |it| it.max_version = None), Err(Hold::Version(three)));
    assert_eq!(decide(3, |it| it.max_version = Some(Release::PREVIOUS)), Err(Hold::Version(three)));
    assert_eq!(decide(3, |it| it.peers.clear()), Err(Hold::NoPeer(three, one)));
    assert_eq!(decide(3, |it| it.peers = server([1, 4]).peers), Err(Hold::Down(NodeId(4))));
    assert_eq!(decide(1, |it| it.awaits_census = true), Err(Hold::Unable(one)));
    assert_eq!(adopter(one, &Observed::default()), Err(Hold::Down(one)));
}

/// A node's durable state, and the survey that it has in progress.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Server {
    peers: BTreeSet<u32>,
    has_replica: bool,
    /// The peers of each node that has responded, and whether it had a replica.
    heard: Vec<(u32, BTreeSet<u32>, bool)>,
}

fn report(peers: &BTreeSet<u32>, has_replica: bool) -> NodeReport {
    let catalog = if has_replica { CatalogState::Begun } else { CatalogState::Wanted };
    NodeReport { catalog, ..server(peers.iter().copied()) }
}

/// Explores all interleavings of polls, crashes and creations. Nodes 2 and 3 are a cluster, which
/// node 1 joins meanwhile. Returns the most catalogs in any state.
fn most_catalogs(checks_again: bool) -> usize {
    let new = |peers: &[u32]| Server {
        peers: peers.iter().copied().collect(),
        has_replica: false,
        heard: Vec::new(),
    };
    let (mut open, mut seen) = (vec![[new(&[2, 3]), new(&[3]), new(&[2])]], BTreeSet::new());
    while let Some(all) = open.pop() {
        if !seen.insert(all.clone()) {
            continue;
        }
        for (own, it) in (1..).zip(&all) {
            let mut step = |change: &dyn Fn(&mut Server)| {
                let mut next = all.clone();
                change(&mut next[own as usize - 1]);
                open.push(next);
            };
            step(&|it| it.heard.clear());
            step(&|it| it.peers.extend((own != 1).then_some(1)));
            let mut observed = Observed::default();
            for (node, peers, has_replica) in &it.heard {
                observed.set_node(NodeId(*node), Some(report(peers, *has_replica)));
            }
            let heard = BTreeSet::from_iter(observed.nodes().keys().copied());
            let mut unheard = [NodeId(own)].into_iter().chain(observed.known_nodes());
            if let Some(NodeId(node)) = unheard.find(|it| !heard.contains(it)) {
                let Server { peers, has_replica, .. } = &all[node as usize - 1];
                step(&|it| it.heard.push((node, peers.clone(), *has_replica)));
            }
            if adopter(NodeId(own), &observed) == Ok(NodeId(own))
                && (!checks_again || may_adopt(&heard, &report(&it.peers, it.has_replica)))
            {
                step(&|it| it.has_replica = true);
            }
        }
    }
    seen.iter().map(|all| all.iter().filter(|it| it.has_replica).count()).max().unwrap()
}

#[test]
#[ignore = "step slow-tests"]
fn concurrent_starts_crashes_and_a_joining_node_give_exactly_one_catalog() {
    assert_eq!(most_catalogs(true), 1);
    assert_eq!(most_catalogs(false), 2, "the search finds the race that `may_adopt` closes");
}

/// The first of the `voters` leads, if it is up.
fn host(observed: &mut Observed, group: i32, voters: &[u32]) {
    let service = if group == OWN { CATALOG } else { "kv" };
    let goal = Goal { voters: set(voters.iter().copied()), ..Goal::default() };
    let replica = Replica {
        service: service.into(),
        voters: goal.voters.clone(),
        goal,
        ..Replica::default()
    };
    for &node in voters {
        if observed.nodes().contains_key(&NodeId(node)) {
            let replica = Replica { leads: node == voters[0], ..replica.clone() };
            observed.set_replica(id(group), NodeId(node), Some(replica));
        }
    }
}

#[test]
fn the_catalog_gets_the_voters_of_the_group_that_it_follows() {
    for (etcd, up, catalog, expected) in [
        (&[1, 2][..], &[1, 2, 3][..], &[1][..], Some(&[1, 2][..])),
        (&[1, 2, 3], &[1, 2], &[1], Some(&[1, 2])),
        (&[2], &[1, 2, 3], &[1, 2, 3], Some(&[2])),
        (&[1], &[1, 2, 3], &[1], None),
        (&[1, 2, 3], &[1, 2], &[1, 2, 3], None),
    ] {
        let (mut intent, mut observed) = (Intent::default(), cluster(&[1, 2, 3], up));
        host(&mut observed, ETCD, etcd);
        host(&mut observed, OWN, catalog);
        intent.extend(decide(&intent, &observed, &Request::Adopt).unwrap());
        let actions = loop {
            let plan = reconcile::<Production>(&intent, &observed, [id(ETCD), id(OWN)]);
            if plan.records.is_empty() {
                break plan.actions;
            }
            intent.extend(plan.records);
        };
        let changes = Vec::from_iter(actions.into_iter().map(|it| match it.operation {
            Operation::Change { goal, .. } => (it.group, goal.voters),
            other => panic!("{other:?}"),
        }));
        let expected = expected.map(|it| (id(OWN), set(it.iter().copied())));
        assert_eq!(changes, Vec::from_iter(expected), "{etcd:?}, with {up:?} up");
        let adopted = &intent.groups()[&id(ETCD)];
        assert!(adopted.is_pinned && !adopted.is_public);
    }
}

#[test]
fn a_former_member_is_down_and_in_no_group_but_the_catalog() {
    let mut observed = cluster(&[1, 2, 3, 4, 5], &[1, 2]);
    host(&mut observed, ETCD, &[1, 3]);
    host(&mut observed, OWN, &[1, 4]);
    let members = Goal { voters: set([5]), ..Goal::default() };
    let intent = Intent::from_iter([
        Record::Node(NodeId(6), Node::default()),
        Record::Group(id(2), Group { members, ..Group::default() }),
    ]);
    assert_eq!(former_members(&intent, &observed), [4, 6].map(NodeId).into());
}

#[test]
fn a_catalog_is_lost_only_if_its_quorum_has_left_the_cluster() {
    for (known, up, voters, is_lost) in [
        (&[2][..], &[2][..], &[1, 2][..], true),
        (&[2], &[2], &[1], true),
        (&[1, 2], &[2], &[1], false),
        (&[2, 3], &[2, 3], &[1, 2, 3], false),
    ] {
        let mut observed = cluster(known, up);
        host(&mut observed, OWN, voters);
        assert_eq!(is_catalog_lost(id(OWN), &observed), is_lost, "{voters:?} among {known:?}");
    }
}
