//! How often a member responds to one that reports being behind.

use super::{at, signed};
use crate::{
    Millis,
    context::Context,
    member::Member,
    pbft::{Replica, reminders::Reminder},
    tests::parts::{pbft_replica, receivers},
};
use bytes::Bytes;
use roadstead_spec::{
    Index, NodeId, Term,
    pbft::Message,
    wire::body::{PbftBody, Standing},
};

/// Whether a report of `from` gets a message with this name.
fn responds(ctx: &mut Context, it: &mut Replica, from: u32, report: Standing, name: &str) -> bool {
    it.receive(ctx, NodeId(from), PbftBody::Standing(report), &Bytes::new()).unwrap();
    receivers(ctx, name).contains(&from)
}

/// Node 1 has entered view 2, and has proof that entry 5 is committed. The report lacks both.
fn ahead() -> (Context, Replica, Standing) {
    let (ctx, mut it) = pbft_replica(1);
    let (report, view) = (it.standing(), Term(2));
    it.core.state.hard.view = view;
    it.epoch.votes.new_view = Some(signed(2, Message::NewView { view, changes: Vec::new() }));
    for by in 1..=3 {
        it.epoch.votes.insert(3, &signed(by, Message::Commit { view, at: at(5, 1) }));
    }
    it.epoch.timer.ticks_since_commit = 2;
    (ctx, it, report)
}

#[test]
fn responses_to_the_same_report_back_off() {
    for name in ["NewView", "Commit"] {
        let (mut ctx, mut it, report) = ahead();
        let sent = (0..12_000).step_by(100).filter(|now| {
            ctx.now = Millis(*now);
            responds(&mut ctx, &mut it, 4, report, name)
        });
        assert_eq!(Vec::from_iter(sent), [0, 500, 1_500, 3_500, 7_500, 11_500], "{name}");
    }
}

#[test]
fn another_member_progress_or_a_new_connection_gets_a_response_at_once() {
    for name in ["NewView", "Commit"] {
        let (mut ctx, mut it, report) = ahead();
        let later = Standing { committed: Index(1), ..report };
        for row @ (connected, from, report, expected) in [
            (2, 4, report, true),
            (2, 3, report, true),
            (3, 4, report, false),
            (2, 4, later, true),
            (2, 4, later, false),
            (4, 4, later, true),
        ] {
            it.reachable(&mut ctx, NodeId(connected));
            assert_eq!(responds(&mut ctx, &mut it, from, report, name), expected, "{name} {row:?}");
        }
    }
}

#[test]
fn each_kind_of_reminder_has_its_own_interval() {
    let (ctx, mut it, reported) = ahead();
    let commits = |at| Reminder::Commits { at: Index(at), reported };
    let certificates = Reminder::Certificates { reported: 0 };
    let due = [commits(5), certificates, commits(5), certificates, commits(6)]
        .map(|reminder| it.epoch.reminders.poll(&ctx, NodeId(4), reminder));
    assert_eq!(due, [true, true, false, false, true]);
}
