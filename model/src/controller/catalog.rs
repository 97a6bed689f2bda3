//! Searches and mutants.

use super::{Budget, Controllers, Decisions, cluster::GROUPS};
use crate::{
    catalog::{Catalog, Tier},
    engine::{breadth::Limits, walk::Plan},
};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{
        Action, Group, Intent, NewGroups, Observed, Operation, Production, Replica, Request, Rules,
    },
    raft::{Goal, NodeSet},
};

const G1: GroupId = GROUPS[0];
const G2: GroupId = GROUPS[1];
const NONE: Budget =
    Budget { crashes: 0, silences: 0, wipes: 0, stalls: 0, delays: 0, restores: 0, deposed: 0 };

/// A pinned group, or without members one with three replicas.
fn add(id: GroupId, generation: u64, members: &[u32]) -> Request {
    let mut new = NewGroups::default();
    (new.first, new.last, new.generation, new.replicas) = (id, id, generation, 3);
    new.members = members.iter().copied().map(NodeId).collect();
    Request::AddGroups(new)
}

const fn resize(id: GroupId, replicas: usize) -> Request {
    Request::SetGroups {
        first: id,
        last: id,
        replicas: Some(replicas),
        is_pinned: None,
        is_public: None,
    }
}

const fn remove(id: GroupId) -> Request {
    Request::RemoveGroups { first: id, last: id }
}

const fn drain(node: u32) -> Request {
    Request::RemoveNode { node: NodeId(node), successor: None }
}

/// G1 begins unpinned on `members`, and G2 pinned on node 4.
fn system(members: &[u32], requests: &[Request], budget: Budget) -> Controllers {
    let setup = vec![add(G1, 1, members), resize(G1, members.len()), add(G2, 1, &[4])];
    Controllers {
        decisions: Decisions::of::<Production>(),
        setup,
        requests: requests.to_vec(),
        budget,
        disks: None,
    }
}

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model("controller", "two controllers create, move and delete two groups");
    let three = |requests: &[Request], budget| system(&[1, 2, 3], requests, budget);
    let mut search = |name, tier, bounds, system: Controllers, (states, depth)| {
        model.search(name, tier, bounds, system.clone()).golden(states, depth);
        system
    };

    let it = three(&[], Budget { crashes: 2, ..NONE });
    let repair = search("controller-repair", Tier::Quick, "2 crashes", it, (8_747, 28));
    let it = three(&[resize(G1, 2)], Budget { crashes: 1, ..NONE });
    let shrink =
        search("controller-shrink", Tier::Quick, "a group shrinks; 1 crash", it, (1_588, 21));
    let bounds = "a cancelled change; a deposed controller, 1 delay";
    let it = three(&[resize(G1, 1), resize(G1, 3)], Budget { delays: 1, deposed: 1, ..NONE });
    let cancel = search("controller-cancel", Tier::Quick, bounds, it, (6_146, 34));
    let mut it = system(&[2, 4], &[resize(G1, 3)], Budget { silences: 1, ..NONE });
    // The node in the unused zone has the higher load.
    it.setup[2] = add(G2, 1, &[1]);
    let zones =
        search("controller-zones", Tier::Quick, "a group grows; 1 silent node", it, (105, 10));
    let reuse = [remove(G2), add(G2, 2, &[4])];
    let bounds = "an id is reused; 1 restore, 1 new disk, 1 delay";
    let it = system(&[1], &reuse, Budget { restores: 1, wipes: 1, delays: 1, ..NONE });
    let restore = search("controller-restore", Tier::Quick, bounds, it, (1_735, 11));
    let bounds = "a group is added and removed; 1 delay";
    let mut it = three(&[add(G2, 1, &[]), remove(G2)], Budget { delays: 1, ..NONE });
    it.setup.pop();
    search("controller-create", Tier::Quick, bounds, it, (943, 13));
    let mut it = three(&[add(G2, 1, &[1, 2, 3])], Budget { crashes: 1, ..NONE });
    it.setup.pop();
    let found =
        search("controller-found", Tier::Quick, "a group is added; 1 crash", it, (8_674, 24));
    let it = three(&[drain(1)], Budget { stalls: 1, ..NONE });
    search("controller-drain", Tier::Quick, "a node is removed; stale reports", it, (339, 11));

    let bounds = "1 crash, stale reports, a deposed controller, 1 delay";
    let it = three(&[], Budget { crashes: 1, stalls: 1, deposed: 1, delays: 1, ..NONE });
    search("controller-stale", Tier::Ci, bounds, it, (60_406, 17));
    let bounds = "both groups leave a node; 1 crash";
    let it = system(&[1, 2, 4], &[drain(4)], Budget { crashes: 1, ..NONE });
    search("controller-both", Tier::Ci, bounds, it, (25_027, 36));
    let bounds = "a pinned group moves; 1 restore, 1 crash";
    let it = system(&[1], &[drain(4)], Budget { crashes: 1, restores: 1, ..NONE });
    search("controller-pinned", Tier::Ci, bounds, it, (5_954, 23));
    let bounds = "balancing; a deposed controller, 1 delay";
    let balance = Request::Balance { leaders_only: false };
    let it = three(std::slice::from_ref(&balance), Budget { delays: 1, deposed: 1, ..NONE });
    search("controller-balance", Tier::Ci, bounds, it, (2_105, 18));

    // Both groups are on nodes 1 to 3, and node 4 has space for one of them.
    let mut space = three(&[], Budget { crashes: 1, ..NONE });
    space.setup[2] = add(G2, 1, &[1, 2, 3]);
    space.setup.push(resize(G2, 3));
    space.disks = Some([14, 14, 14, 10]);
    let space =
        search("controller-space", Tier::Quick, "space for 1 replica; 1 crash", space, (544, 14));
    let it = Controllers { budget: Budget { crashes: 1, stalls: 1, ..NONE }, ..space.clone() };
    let bounds = "space for 1 replica; 1 crash, stale reports";
    search("controller-space-stale", Tier::Ci, bounds, it, (13_072, 15));

    let requests = [resize(G1, 2), remove(G2), add(G2, 2, &[]), resize(G1, 3), balance, drain(1)];
    let all =
        Budget { crashes: 3, silences: 1, wipes: 1, stalls: 2, delays: 3, restores: 1, deposed: 3 };
    let (it, plan) = (three(&requests, all), Plan::steps(1, 500_000).length(150));
    model.walks("controller-swarm", Tier::Ci, "6 requests, all faults together", it, plan);

    macro_rules! mutant {
        ($id:literal, $invariant:literal, $mechanism:literal, $search:ident, { $rule:item }) => {{
            struct Mutant;
            impl Rules for Mutant {
                $rule
            }
            let system = Controllers { decisions: Decisions::of::<Mutant>(), ..$search.clone() };
            let mutant = model.mutant($id, $mechanism, "a rule, weakened", &[$invariant]);
            mutant.breadth(concat!("as controller-", stringify!($search)), system, Limits::DEFAULT);
        }};
    }
    mutant!("B-CT.order", "I-P2", "a voter is removed before its replacement is added", repair, {
        fn next_goal(leader: &Replica, target: &Goal) -> Goal {
            let voters = leader.voters.iter().filter(|it| target.voters.contains(*it)).collect();
            if voters == leader.voters { target.clone() } else { Goal { voters, ..target.clone() } }
        }
    });
    mutant!("B-CT.blind", "I-P6", "actions are unconditional", cancel, {
        fn accepts(_: Option<&Group>, replica: Option<&Replica>, action: &Action) -> bool {
            replica.is_none() == (action.operation == Operation::Create)
        }
    });
    mutant!("B-CT.absent", "I-P3", "a replica that the catalog lacks is deleted", restore, {
        fn deletes(record: Option<&Group>, replica: &Replica) -> bool {
            !record.is_some_and(|it| it.is_listed() && it.incarnation == replica.incarnation)
        }
    });
    mutant!("B-CT.again", "I-P4", "a restarted controller creates what it cannot see", restore, {
        fn creates(record: &Group, _: Option<&Replica>) -> bool {
            record.genesis.is_some()
        }
    });
    mutant!("B-CT.late", "I-P8", "a late founder waits for a leader", found, {
        fn creates(record: &Group, newest: Option<&Replica>) -> bool {
            Production::creates(record, newest.filter(|it| it.leads))
        }
    });
    mutant!("B-CT.zone", "I-P7", "a silent node has no zone", zones, {
        fn zone<'a>(_: &'a Intent, observed: &'a Observed, node: NodeId) -> Option<&'a str> {
            observed.nodes().get(&node)?.zone.as_deref()
        }
    });
    mutant!("B-CT.size", "I-P12", "a replica is placed whatever its size", space, {
        fn size(_: &Observed, _: GroupId, _: &Group) -> u64 {
            0
        }
    });
    mutant!("B-CT.inflight", "I-P12", "copies in flight take no space", space, {
        fn receivers(_: &Observed, _: GroupId, _: &Group) -> NodeSet {
            NodeSet::new()
        }
    });
    mutant!("B-CT.quorum", "I-P1", "a change ignores which voters run", shrink, {
        fn keeps_quorum(_: &Observed, _: GroupId, _: &Replica, _: &Goal) -> bool {
            true
        }
    });
    mutant!("B-CT.timid", "I-P8", "a change waits for all voters", repair, {
        fn keeps_quorum(observed: &Observed, id: GroupId, leader: &Replica, goal: &Goal) -> bool {
            leader.voters.iter().all(|it| observed.runs(id, leader.incarnation, it))
                && Production::keeps_quorum(observed, id, leader, goal)
        }
    });
}
