//! Where a request goes, and when it is sent again.

use super::{links::linked, *};
use crate::tests::{Clock, led_by, options, raft, responding, start, until};
use futures_util::FutureExt;

fn query(consistency: Consistency) -> Operation {
    Operation::Query { bytes: "".into(), consistency }
}

fn not_leader(leader: Option<u32>) -> Outcome {
    Rejection::NotLeader { leader: leader.map(NodeId) }.into()
}

fn unknown() -> Outcome {
    Response::Unknown { why: "lost".into() }.into()
}

async fn search(node: &Handle) -> (Outcome, bool) {
    node.router
        .search(RelayKind::Proxy, id(1), &query(Consistency::Stale), &Retry::within(DEADLINE))
        .await
}

#[test]
fn retries_depend_on_the_operation_and_on_whether_the_caller_waits() {
    let (waits, read, write) =
        (Target::new(id(1), DEADLINE), query(Consistency::Stale), Operation::Write("".into()));
    let hurries = waits.without_waiting();
    for (outcome, expected) in [
        (not_leader(None), [true, true, false, false]),
        (not_leader(Some(2)), [true, true, true, false]),
        (unknown(), [true, false, true, false]),
        (Rejection::ShuttingDown.into(), [false; 4]),
    ] {
        let calls = [(waits, &read), (waits, &write), (hurries, &read), (hurries, &write)];
        assert_eq!(calls.map(|it| it.0.retries(it.1, &outcome)), expected, "{outcome:?}");
    }
}

#[test]
fn pauses_double_while_they_take_less_than_half_of_the_time_left() {
    run(async {
        let _clock = Clock::stop();
        for (millis, expected) in [(10, 0), (11, 1), (20, 1), (21, 2), (41, 3)] {
            let mut retry = Retry::within(Duration::from_millis(millis));
            for pauses in 0..=expected {
                assert_eq!(retry.pause().await, pauses < expected, "{millis} ms");
            }
        }
    });
}

#[test]
fn the_scope_decides_whether_a_peer_serves_a_stale_read() {
    run(async {
        let (absent, opening) =
            (Outcome::from(Rejection::NoSuchGroup), Outcome::from(Reason::Opening));
        let (proxy, own) = (hop(2), Hop::new(NodeId(2), RelayKind::Own));
        let (cut_off, removed) =
            (Some(led_by(None, None)), Some(led_by(None, Some(Trouble::Removed))));
        let (leaderless, detour) = (not_leader(None), proxy.with(Purpose::Forward));
        for (scope, as_node, condition, local, via) in [
            (Scope::Members, false, None, &absent, None),
            (Scope::Proxy, false, None, &absent, Some(proxy)),
            (Scope::Proxy, false, None, &opening, Some(proxy)),
            (Scope::Proxy, false, removed, &absent, None),
            (Scope::Proxy, false, None, &leaderless, None),
            (Scope::Relay, true, None, &absent, Some(own)),
            (Scope::Relay, true, None, &opening, None),
            (Scope::Members, false, cut_off, &leaderless, Some(detour)),
            (Scope::Members, true, cut_off, &leaderless, None),
            (Scope::Members, false, cut_off, &opening, None),
            (Scope::Members, false, removed, &leaderless, None),
            (Scope::Replica, false, cut_off, &leaderless, None),
        ] {
            let rejection = local.clone();
            let respond = move |hop: Option<Hop>, operation| {
                if hop.is_none() {
                    return rejection.clone();
                }
                let is_stale =
                    matches!(operation, Operation::Query { consistency: Consistency::Stale, .. });
                assert_eq!((hop, is_stale), (via, scope == Scope::Relay));
                done()
            };
            let node = linked(responding(respond), &[Link::Up]);
            node.set_condition(1, condition);
            let host = Host { peer: NodeId(2), path: Path::Detour };
            node.router.directory.lock().hosts.extend(condition.map(|_| (id(1), host)));
            let target =
                Target { scope, as_node, ..Target::new(id(1), DEADLINE).without_waiting() };
            let outcome = node.internal().send(target, query(Consistency::Stale)).await;
            assert_eq!(&outcome, via.map(|_| done()).as_ref().unwrap_or(local), "{target:?}");
        }
    });
}

#[test]
fn a_peer_serves_a_relayed_request_while_a_new_replica_cannot() {
    run(async {
        let (opening, leaderless) = (Outcome::from(Reason::Opening), not_leader(None));
        let (absent, served) = (Outcome::from(Rejection::NoSuchGroup), done());
        let copying = Outcome::from(Reason::CatchingUp);
        let new = led_by(None, Some(Trouble::Recovering));
        for row @ (condition, local, remote, expected) in [
            (new, &leaderless, &served, &served),
            (new, &copying, &served, &served),
            (led_by(Some(2), None), &copying, &served, &copying),
            (new, &leaderless, &absent, &leaderless),
            (Condition { forwards: false, ..new }, &opening, &served, &served),
            (Condition { forwards: false, ..new }, &leaderless, &served, &leaderless),
            (led_by(None, None), &leaderless, &served, &leaderless),
        ] {
            let (local, remote) = (local.clone(), remote.clone());
            let respond = move |hop: Option<Hop>, _| hop.map_or(&local, |_| &remote).clone();
            let node = linked(responding(respond), &[Link::Up]);
            node.set_condition(1, Some(condition));
            let target = Target::new(id(1), DEADLINE).without_waiting();
            let target = Target { scope: Scope::Relay, as_node: true, ..target };
            let outcome = node.internal().send(target, query(Consistency::Linearizable)).await;
            assert_eq!(&outcome, expected, "{row:?}");
        }
    });
}

#[test]
fn a_probe_finds_a_member_that_reaches_the_leader() {
    run(async {
        let status = start(options(&[raft(1, "text", &[1, 2, 3, 4])])).await.group(id(1)).await;
        let isolated = Hop::new(NodeId(3), RelayKind::Own).with(Purpose::Forward);
        let node = scripted(move |command| match command {
            Command::Group { reply, .. } => _ = reply.send(status.clone()),
            Command::Relay(RelayCommand::Request { via, reply, .. }) => {
                reply.send(if via == Some(isolated) { not_leader(None) } else { done() });
            }
            _ => {}
        });
        let node = linked(node, &[Link::Down, Link::Up, Link::Up]);
        node.set_condition(1, Some(led_by(Some(2), None)));
        let (target, write) = (Target::new(id(1), DEADLINE), Operation::Write("".into()));
        let detour =
            async |timeout| node.router.detour(&target, &write, &Retry::within(timeout)).await;
        let (clock, begun) = (Clock::stop(), roadstead_env::rt::time::Instant::now());
        for (millis, due) in [(0, 250), (249, 250), (1, 500)] {
            clock.advance_ms(millis);
            assert_eq!(detour(DEADLINE).await, None);
            assert_eq!((node.router.directory.lock().next_probe[&id(1)] - begun).as_millis(), due);
        }
        drop(clock);
        until(async || node.internal().router().has_detour(id(1))).await;
        assert_eq!(node.router.directory.lock().hosts[&id(1)].peer, NodeId(4));
        assert_eq!([detour(DEADLINE).await, detour(Duration::ZERO).await], [Some(done()), None]);
    });
}

#[test]
fn a_search_returns_the_rejection_that_says_most_about_the_group() {
    run(async {
        let ascending = [
            Rejection::NoSuchGroup.into(),
            Rejection::ShuttingDown.into(),
            not_leader(None),
            not_leader(Some(7)),
        ];
        for (a, b) in (0..4).flat_map(|a| (0..4).map(move |b| (a, b))) {
            // A peer that names an unreachable leader is asked again, to forward the request.
            let script =
                [a, b].map(|it| vec![ascending[it].clone(); 1 + usize::from(it == 3)]).concat();
            let (node, _) = node(Link::Up, script);
            assert_eq!(search(&node).await, (ascending[a.max(b)].clone(), a.max(b) == 3));
        }
    });
}

#[test]
fn searches_follow_hints_and_avoid_a_slow_peer() {
    run(async {
        let full = Rejection::NoSpace { node: NodeId(4) }.into();
        for (script, peers) in [
            (vec![not_leader(Some(4))], &[2, 4, 4, 4][..]),
            (vec![done(), unknown()], &[2, 2, 3]),
            (vec![not_leader(None), not_leader(Some(2))], &[2, 3, 4, 4, 4]),
            (vec![full], &[2, 2, 2]),
        ] {
            let (node, sent) = node(Link::Up, script);
            let node = linked(node, &[Link::Up; 3]);
            for _ in 0..3 {
                let _ = search(&node).await;
            }
            assert_eq!(*sent.borrow(), Vec::from_iter(peers.iter().copied().map(hop)));
        }
    });
}

#[test]
fn searches_avoid_a_peer_on_which_a_caller_has_given_up() {
    run(async {
        let clock = Clock::stop();
        for (is_report, millis, first) in [(false, 49, 2), (false, 50, 3), (true, 50, 3)] {
            let mut unanswered = Vec::new();
            let node = linked(scripted(move |it| unanswered.push(it)), &[Link::Up; 2]);
            node.router
                .directory
                .lock()
                .hosts
                .insert(id(1), Host { peer: NodeId(2), path: Path::Direct });
            let mut call = Box::pin(async {
                if is_report {
                    _ = node.internal().router().remote_member(id(1)).await
                } else {
                    _ = search(&node).await
                }
            });
            assert!((&mut call).now_or_never().is_none());
            clock.advance_ms(millis);
            drop(call);
            assert_eq!(node.router.directory.lock().candidates(id(1))[0].peer, NodeId(first));
        }
    });
}
