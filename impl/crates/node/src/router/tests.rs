//! The router against scripted peers.

mod links;
mod requests;

use super::{
    changes::WINDOW,
    directory::{Host, Link, Path},
    *,
};
use crate::{
    Handle,
    command::{Command, RelayCommand},
    tests::{DEADLINE, committed, id, run, scripted},
};
use roadstead_shard::Hop;
use roadstead_spec::{NodeId, wire::body::Purpose};
use std::{cell::RefCell, collections::VecDeque, rc::Rc, sync::Arc};

type Sent = Rc<RefCell<Vec<Hop>>>;

/// A node without replicas, with these links to nodes 2 and 3, which respond by the script.
fn node(link: Link, script: Vec<Outcome>) -> (Handle, Sent) {
    let (sent, mut script) = (Sent::default(), VecDeque::from(script));
    let log = sent.clone();
    let handle = scripted(move |command| match command {
        Command::Request { reply, .. } => reply.send(Rejection::NoSuchGroup.into()).unwrap(),
        Command::Relay(RelayCommand::Request { via, reply, .. }) => {
            log.borrow_mut().extend(via);
            reply.send(script.pop_front().unwrap_or_else(done)).unwrap();
        }
        _ => {}
    });
    handle.router.directory.lock().links = Arc::new([(NodeId(2), link), (NodeId(3), link)].into());
    (handle, sent)
}

fn done() -> Outcome {
    committed("").into()
}

fn hop(peer: u32) -> Hop {
    Hop::new(NodeId(peer), RelayKind::Proxy)
}

async fn write(node: &Handle, timeout: Duration) -> Outcome {
    let target = Target { scope: Scope::Proxy, ..Target::new(id(1), timeout) };
    node.internal().send(target, Operation::Write("".into())).await
}

#[test]
fn a_write_goes_to_another_replica_only_if_that_is_safe_and_useful() {
    run(async {
        let busy = || Outcome::from(Rejection::Busy("full"));
        for (link, first, is_retried) in [
            (Link::Up, Reason::Opening.into(), true),
            (Link::Up, Reason::Disputed.into(), true),
            (Link::Up, Reason::Restoring.into(), false),
            (Link::Up, Response::Unknown { why: "lost".into() }.into(), false),
            (Link::Up, busy(), false),
        ] {
            let (node, sent) = node(link, vec![first.clone()]);
            assert_eq!(write(&node, DEADLINE).await, if is_retried { done() } else { first });
            assert_eq!(sent.borrow().len(), 1 + usize::from(is_retried));
        }
    });
}

#[test]
fn a_write_passes_over_a_replica_with_a_full_disk() {
    run(async {
        let full = || Outcome::from(Rejection::NoSpace { node: NodeId(2) });
        let follower = Outcome::from(Rejection::NotLeader { leader: Some(NodeId(2)) });
        for (second, expected) in [(done(), done()), (follower, full())] {
            let (node, sent) = node(Link::Up, vec![full(), second]);
            assert_eq!(write(&node, DEADLINE).await, expected);
            assert_eq!(sent.borrow().len(), 2);
        }
    });
}

#[test]
fn a_follower_forwards_only_to_a_leader_that_is_out_of_reach() {
    run(async {
        for (leader, next) in [(3, hop(3)), (4, hop(2).with(Purpose::Forward))] {
            let hint = Rejection::NotLeader { leader: Some(NodeId(leader)) };
            let (node, sent) = node(Link::Up, vec![hint.into()]);
            for _ in 0..2 {
                assert_eq!(write(&node, DEADLINE).await, done());
            }
            assert_eq!(*sent.borrow(), [hop(2), next, next]);
        }
    });
}

#[test]
fn nothing_is_sent_after_the_deadline_or_to_a_peer_that_cannot_respond() {
    run(async {
        for (link, millis) in [(Link::Up, 0), (Link::OnlyOutgoing, 20)] {
            let (node, sent) = node(link, Vec::new());
            let outcome = write(&node, Duration::from_millis(millis)).await;
            assert_eq!((outcome, sent.borrow().len()), (Rejection::DeadlineExceeded.into(), 0));
        }
    });
}

#[test]
fn a_stream_grants_one_credit_for_each_page_that_is_taken() {
    run(async {
        let (node, sent) = node(Link::Up, Vec::new());
        node.router
            .directory
            .lock()
            .hosts
            .insert(id(1), Host { peer: NodeId(2), path: Path::Direct });
        let mut stream = node.internal().router().stream_changes(id(1), 1, false).unwrap();
        for taken in 0..3 {
            let _ = stream.next().await.unwrap();
            // Commands are handled in order.
            node.status().await;
            assert_eq!(sent.borrow().len(), WINDOW + taken);
        }
    });
}
