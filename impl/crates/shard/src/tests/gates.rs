//! Which requests a gate stops, how many it holds, and what becomes of them.

use super::{
    group::GROUP,
    parts::{LOCAL, shard},
};
use crate::{Millis, Operation, Rejection, ReplyTo, Request, Response, Shard, member::Origin};
use bytes::Bytes;
use roadstead_base::outcome::{Outcome, Reason};
use roadstead_spec::{Incarnation, NodeId};

fn closed() -> Shard {
    let mut shard = shard();
    shard.reset_gates(Some("kv"));
    shard
}

fn stops_clients(shard: &Shard) -> bool {
    shard.is_gated(Origin::Client, GROUP, LOCAL, ReplyTo::Nobody)
}

/// Returns whether the write was rejected.
fn write(shard: &mut Shard, command: Bytes) -> bool {
    let (operation, reply) = (Operation::Write(command), ReplyTo::Local(1));
    shard.request(Origin::Client, GROUP, Request { operation, deadline: Millis(100), reply });
    shard.ctx.out.local.pop().is_some()
}

#[test]
fn a_gate_stops_only_unchecked_clients_of_its_service_or_generation() {
    let mut shard = closed();
    let peer = |is_gated| Origin::Peer { is_gated, may_forward: false };
    let reply = ReplyTo::Peer {
        node: NodeId(2),
        boot: 1,
        request: Default::default(),
        incarnation: Incarnation(1),
    };
    let origins = [Origin::Client, Origin::Node, peer(false), peer(true)];
    assert_eq!(
        origins.map(|it| shard.is_gated(it, GROUP, LOCAL, reply)),
        [false, false, false, true]
    );
    for service in [None, Some("other"), Some("kv")] {
        shard.reset_gates(service);
        assert_eq!(stops_clients(&shard), service == Some("kv"));
    }
    shard.users_group = Some(GROUP);
    assert!(!stops_clients(&shard));
    for generation in [Some(1), Some(2), None] {
        shard.set_gate(GROUP, generation);
        shard.set_reserved(generation.map(|it| (GROUP, it)).into_iter().collect());
        assert_eq!(
            [!stops_clients(&shard), shard.is_reserved(GROUP, LOCAL)],
            [generation == Some(1); 2]
        );
    }
    assert!(write(&mut shard, "a".into()) && shard.take_gate_tickets().is_empty());
}

#[test]
fn held_requests_are_bounded_by_number_and_by_bytes() {
    let (mut shard, mebibyte) = (closed(), (1 << 20) - (8 << 10));
    for (bytes, held) in [(1, 1_024), (mebibyte + 1, 63), (mebibyte, 64), (mebibyte, 64)] {
        let command = Bytes::from(vec![0; bytes]);
        assert_eq!((0..2_000).position(|_| write(&mut shard, command.clone())), Some(held));
        let [ticket] = shard.take_gate_tickets().try_into().unwrap();
        shard.release_gate(Millis(0), ticket, false);
        assert_eq!(shard.ctx.out.local.drain(..).count(), held);
    }
}

#[test]
fn a_ticket_decides_about_held_requests_unless_the_gates_were_reset() {
    for (is_prepared, is_reset, now, response, stays_closed) in [
        // It reaches the replica, which knows no leader.
        (true, false, 99, Some(Response::Rejected(Rejection::NotLeader { leader: None })), false),
        (true, false, 100, Some(Response::Rejected(Rejection::DeadlineExceeded)), false),
        (false, false, 99, Some(Outcome::from(Reason::AwaitsUsers).into()), true),
        (true, true, 99, None, true),
        (false, true, 99, None, true),
    ] {
        let mut shard = closed();
        assert!(!write(&mut shard, "a".into()));
        if is_reset {
            shard.reset_gates(None);
            assert!(stops_clients(&shard), "no request overtakes a held one");
            shard.reset_gates(Some("kv"));
        }
        let [ticket] = shard.take_gate_tickets().try_into().unwrap();
        shard.release_gate(Millis(now), ticket, is_prepared);
        assert_eq!(shard.ctx.out.local.pop().map(|it| it.1), response);
        assert_eq!(
            (stops_clients(&shard), shard.take_gate_tickets().len()),
            (stays_closed, usize::from(is_reset))
        );
    }
}
