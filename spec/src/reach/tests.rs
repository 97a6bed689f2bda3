use super::*;
use crate::raft::{Limits, Params};

const NODES: [NodeId; 4] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4)];

/// Lets election timeouts pass, in which frames arrive if `is_open(from, to)`.
fn pass(nodes: &mut [Reach; 4], timeouts: u64, is_open: impl Fn(u32, u32) -> bool) {
    for _ in 0..timeouts {
        for to in NODES {
            let heard = NODES.into_iter().filter(|from| *from != to && is_open(from.0, to.0));
            nodes[to.0 as usize - 1].observe(heard.clone().collect());
            for from in heard {
                let report = nodes[from.0 as usize - 1].report(to);
                nodes[to.0 as usize - 1].receive(from, &report);
            }
            nodes[to.0 as usize - 1].age();
        }
    }
}

fn connected() -> [Reach; 4] {
    let mut nodes = NODES.map(Reach::new);
    pass(&mut nodes, 2 * STEADY_TIMEOUTS, |_, _| true);
    nodes
}

/// All nodes order their neighbours by one measure, so transfers cannot form a cycle.
#[test]
#[ignore = "step slow-tests"]
fn nodes_compare_their_true_coverage_under_every_set_of_one_way_cuts() {
    let params = Params::new(&NODES, Limits::default()).unwrap();
    let (config, healthy) = (params.founders(), connected());
    // One bit for each direction between two different nodes.
    for cuts in (0..=u16::MAX).filter(|cuts| cuts & 0x8421 == 0) {
        let is_open = |from: u32, to: u32| cuts >> (4 * from + to - 5) & 1 == 0;
        let linked =
            |a: NodeId| NODES.into_iter().filter(move |b| is_open(a.0, b.0) && is_open(b.0, a.0));
        let mut nodes = healthy.clone();
        pass(&mut nodes, STEADY_TIMEOUTS + 3, is_open);
        for node in &nodes {
            for peer in linked(node.id).filter(|peer| *peer != node.id) {
                let order = linked(peer).count().cmp(&linked(node.id).count());
                let transfers = node.is_partitioned() && node.reaches_more(config, peer);
                assert_eq!(transfers, order.is_gt(), "{cuts:#x}");
                assert_eq!(node.reaches_less(config, peer), order.is_lt(), "{cuts:#x}");
            }
        }
    }
}

#[test]
fn a_dead_node_and_a_flapping_link_are_no_partition() {
    let faults: [fn(u64, u32, u32) -> bool; 3] = [
        |_, from, to| from == 3 || to == 3,
        |now, from, to| from + to == 3 && now % 10 < 6,
        // Node 4 returns, and connects to one node after the other.
        |now, from, to| from.max(to) == 4 && now < 15 + 3 * u64::from(from.min(to)),
    ];
    for is_cut in faults {
        let mut nodes = connected();
        for now in 0..50 {
            pass(&mut nodes, 1, |from, to| !is_cut(now, from, to));
            assert!(!nodes.iter().any(Reach::is_partitioned), "at {now}");
        }
    }
}
