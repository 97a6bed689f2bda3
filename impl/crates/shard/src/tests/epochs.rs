//! Changes of a PBFT group's members, step by step.

use super::group::{GROUP, Group, Kind::Pbft};
use crate::{
    Lifecycle, NotApproved,
    io::Joining,
    pbft::chain::then,
    signing::batch::{batch, pack},
};
use roadstead_api::types::{Approval, Approvals, GroupState};
use roadstead_base::{
    keys::{Keyring, SecretKey},
    response::{Rejection, Response},
    settings::Limits,
};
use roadstead_spec::{
    Index, NodeId, Term,
    pbft::{
        Message, Position,
        epoch::{Seat, Stage, VIEWS},
    },
    wire::{
        Lane,
        body::{Ballot, EpochBody, EpochInvitation, PbftBody, Resolution, Vote},
    },
};
use roadstead_store::{EntryKind, Registry, entry::Entry};

const NEXT: [u32; 4] = [1, 2, 3, 5];
const NEWCOMER: NodeId = NodeId(5);
const BACKUPS: [NodeId; 3] = [NodeId(2), NodeId(3), NodeId(4)];

fn key(node: u32) -> SecretKey {
    SecretKey::from_bytes([node as u8; 32])
}

fn with_newcomer(limits: Limits) -> Group {
    let mut group = Group::with(Pbft, limits);
    group.add(NEWCOMER, limits);
    group
}

impl Group {
    fn approvals(&self, node: u32) -> Approvals {
        self.hosts[&NodeId(node)].shard.reports().approvals(GROUP, false).unwrap()
    }

    /// These voters, under the keys that they have.
    fn approval(&self, voters: &[u32]) -> Approval {
        let keys = voters.iter().map(|node| (*node, self.approvals(*node).key)).collect();
        Approval::new(self.approvals(2).index, voters.to_vec(), keys)
    }

    fn try_approve(&mut self, by: u32, approval: &Approval) -> Result<(), NotApproved> {
        let now = self.now;
        self.host(NodeId(by)).shard.approve(now, GROUP, approval)
    }

    fn approve(&mut self, by: &[u32], voters: &[u32]) {
        let approval = self.approval(voters);
        by.iter().for_each(|by| self.try_approve(*by, &approval).unwrap());
    }

    fn are_in(&self, epoch: u64, nodes: &[u32]) -> bool {
        let of =
            |node: &u32| self.hosts[&NodeId(*node)].shard.reports().approvals(GROUP, false).ok();
        nodes.iter().all(|node| of(node).is_some_and(|it| it.epoch == epoch))
    }

    fn text(&self, node: u32) -> String {
        self.status(NodeId(node)).configuration.unwrap().text
    }

    fn has_deleted(&self, node: u32) -> bool {
        self.hosts[&NodeId(node)].lifecycle.iter().any(|it| matches!(it, Lifecycle::Left(..)))
    }

    /// Founders sign for [`NEXT`].
    fn resolution(&self, stage: Stage, by: &[u32]) -> Resolution {
        let seats = NEXT.map(|it| Seat { node: NodeId(it), key: *key(it).public().as_bytes() });
        let ballot = Ballot { stage, next: seats.to_vec().try_into().unwrap() };
        let vote = |by| Vote { by, signature: self.hosts[&by].seal.sign_ballot(&ballot) };
        Resolution { votes: by.iter().copied().map(NodeId).map(vote).collect(), ballot }
    }

    /// The primary begins the log with a change that these have released.
    fn propose_change(&mut self, by: &[u32]) -> Position {
        let (prev, view) = (Position::default(), Term(1));
        let payload = self.resolution(Stage::Release, by).to_payload().into();
        let entries =
            batch(prev, view, vec![Entry { term: view, kind: EntryKind::Config, payload }]);
        let end = Position { index: Index(2), digest: entries.iter().fold(prev.digest, then) };
        let signed = self.signed(NodeId(1), Message::PrePrepare { view, prev, end });
        self.say(NodeId(1), &BACKUPS, &PbftBody::Signed { signed, entries: &pack(&entries) });
        end
    }
}

#[test]
fn a_replacement_delays_no_write_by_a_timer_and_the_old_member_deletes_its_copy() {
    let mut group = with_newcomer(Limits {
        snapshot_entries: 20,
        snapshot_keep_entries: 0,
        ..Limits::default()
    });
    group.fill(30, 10);
    group.within(6_000, |it| it.status(it.follower).first > 1);
    group.approve(&[1, 2, 3], &NEXT);
    let mut written = 30;
    while !group.are_in(1, &NEXT) {
        let writes = [1, 2].map(|node| group.write(NodeId(node), "x"));
        written += 2;
        assert_eq!(writes.map(|it| group.count(it, 300)).iter().max(), Some(&written));
        assert!(written < 400, "{}", group.text(1));
    }
    assert!(group.sent("Piece").iter().any(|it| it.to == NEWCOMER));
    let refused = group.write(NodeId(4), "x");
    assert_eq!(group.answer(refused, 50), Response::Rejected(Rejection::NoSuchGroup));
    group.within(62_000, |it| it.has_deleted(4));
    group.disconnect(NodeId(4));
    group.rests_with(written);
}

#[test]
fn too_few_or_repeated_approvals_change_nothing_and_give_no_data_away() {
    let mut group = with_newcomer(Limits::default());
    group.approve(&[1, 2, 2, 1], &NEXT);
    group.within(200, |it| it.approvals(2).stored);
    group.restart(NodeId(2));
    group.pass(5_000);
    assert_eq!(
        group.text(3),
        "1, 2, 3, 4; add 5 and remove 4: waits for the approval of 1 of the nodes 3, 4"
    );
    assert!(group.are_in(0, &NEXT) && group.approvals(5).members.is_empty());
    let outdated = group.approval(&[1, 2, 3, 4]);
    group.approve(&[4], &NEXT);
    group.within(2_000, |it| it.are_in(1, &NEXT));
    assert!(matches!(group.try_approve(1, &outdated), Err(NotApproved::Outdated(_))));
}

#[test]
fn impossible_members_are_refused() {
    let mut group = with_newcomer(Limits::default());
    let with =
        |voters: &[u32], node, key: String| Approval::new(0, voters.to_vec(), [(node, key)].into());
    let of = |node| key(node).public().to_string();
    let cases = [
        (group.approval(&[1, 2, 3]), "4 to 7 members, not 3"),
        (group.approval(&[1, 2, 3, 3]), "named twice"),
        (with(&NEXT, 5, of(2)), "have the same key"),
        (with(&NEXT, 5, of(4)), "nodes 5 and 4 have the same key"),
        (with(&NEXT, 5, format!("ed25519:01{}", "00".repeat(31))), "small order"),
        (with(&NEXT, 4, of(4)), "not in the new membership"),
        (with(&NEXT, 1, of(1)), "the public key of node 5 is not known"),
        (with(&[1, 2, 3, 6], 6, of(6)), "node 6 has no address"),
    ];
    group.pass(20);
    for (approval, why) in cases {
        let said = group.try_approve(1, &approval).unwrap_err().to_string();
        assert!(said.contains(why), "{said}");
    }
    assert_eq!(group.text(1), "1, 2, 3, 4");
}

#[test]
fn of_two_changes_at_once_one_happens() {
    let mut group = with_newcomer(Limits::default());
    group.approve(&[1, 2], &NEXT);
    group.approve(&[3, 4], &[2, 3, 4, 5]);
    let approval = group.approval(&NEXT);
    assert!(matches!(group.try_approve(3, &approval), Err(NotApproved::AnotherChange(_))));
    group.pass(3_000);
    assert_eq!(group.approvals(1).changes.len(), 2);
    group.approve(&[3], &[1, 2, 3, 4]);
    group.approve(&[3], &NEXT);
    group.pass(3_000);
    assert!(group.are_in(1, &NEXT) && group.text(5) == "1, 2, 3, 5");
}

#[test]
fn a_newcomer_that_never_comes_stops_no_write_and_is_cancelled() {
    let mut group = with_newcomer(Limits::default());
    group.approve(&[1, 2, 3, 4], &NEXT);
    group.disconnect(NEWCOMER);
    group.pass(5_000);
    group.fill(3, 10);
    assert_eq!(group.text(2), "1, 2, 3, 4; add 5 and remove 4: waits for node 5 to catch up");
    group.approve(&[1, 2, 3, 4], &[1, 2, 3, 4]);
    group.pass(100);
    assert_eq!(group.text(2), "1, 2, 3, 4");
    group.rests_with(3);
}

#[test]
fn a_primary_orders_no_change_without_a_quorum_and_nothing_behind_one() {
    let mut group = Group::new(Pbft);
    group.lose(|_| true);
    let last = |group: &Group| BACKUPS.map(|it| group.status(it).last);
    for by in [&[1][..], &[1, 1, 1], &[1, 2]] {
        group.propose_change(by);
    }
    assert_eq!(last(&group), [0; 3]);
    let end = group.propose_change(&[1, 2, 3]);
    group.restart(BACKUPS[0]);
    group.propose(&BACKUPS, end, "behind");
    assert_eq!(last(&group), [2; 3]);
}

#[test]
fn a_member_that_signs_the_end_knows_after_a_restart_that_it_is_committed() {
    let mut group = Group::new(Pbft);
    group.lose(|sent| sent.name == "Epoch");
    group.propose_change(&[1, 2, 3]);
    group.within(500, |it| it.status(BACKUPS[0]).applied == 1);
    group.pass(50);
    group.lose(|_| true);
    let now = group.now;
    group.host(BACKUPS[0]).restart(now);
    group.within(50, |it| it.status(BACKUPS[0]).state == GroupState::Running);
    let status = group.status(BACKUPS[0]);
    assert_eq!((status.commit, status.applied), (2, 1));
}

#[test]
fn a_primary_that_leaves_a_change_out_is_replaced() {
    let mut group = with_newcomer(Limits::default());
    group.lose(|sent| sent.name == "Epoch" && sent.to == NodeId(1));
    group.approve(&[2, 3, 4], &[2, 3, 4, 5]);
    group.within(6_000, |it| it.are_in(1, &[2, 3, 4, 5]));
}

#[test]
fn no_write_waits_for_a_first_primary_that_is_down() {
    let mut group = with_newcomer(Limits::default());
    group.disconnect(NodeId(1));
    group.approve(&[2, 3, 4], &NEXT);
    group.within(6_000, |it| it.are_in(1, &[2]));
    let write = group.write(NodeId(2), "x");
    assert_eq!(group.count(write, 300), 1);
}

#[test]
fn a_removed_member_that_goes_on_sending_is_not_heard() {
    let (mut group, stay) = (with_newcomer(Limits::default()), [2, 3, 4, 5]);
    group.lose(|sent| sent.to == NodeId(1));
    group.approve(&[2, 3, 4], &stay);
    group.within(8_000, |it| it.are_in(1, &stay));
    let view = Term(VIEWS + 1);
    group.write(NodeId(1), "of the removed");
    // The next primary's own complaint would end its view, but not under the old epoch's name.
    for by in [1, 2].map(NodeId) {
        let signed = group.signed(by, Message::Complaint { view });
        group.say(by, &BACKUPS[1..], &PbftBody::Signed { signed, entries: &[] });
    }
    let forged = group.resolution(Stage::End(Position::default()), &[1, 2, 3, 4]);
    group.say(NodeId(1), &BACKUPS, &PbftBody::Epoch(EpochBody::Certificates(1, vec![forged])));
    group.pass(5_000);
    assert_eq!(BACKUPS.map(|it| group.status(it).epoch), [view.0; 3]);
    group.disconnect(NodeId(1));
    group.rests_with(0);
}

#[test]
fn a_leaving_member_keeps_its_copy_until_a_quorum_has_the_certificate() {
    let mut group = with_newcomer(Limits::default());
    group.approve(&[1, 2, 3], &NEXT);
    group.within(2_000, |it| it.are_in(1, &[4]));
    group.lose(|sent| sent.from == NodeId(4) && sent.to.0 > 2);
    let keep = roadstead_base::settings::Timers::default().removed_keep.as_millis() as u64;
    group.pass(keep + 2_000);
    assert!(!group.has_deleted(4));
    group.lose(|_| false);
    group.within(2_000, |it| it.has_deleted(4));
}

#[test]
fn a_member_that_has_lost_data_signs_nothing_until_its_new_key_is_approved() {
    let (mut group, lost) = (Group::new(Pbft), NodeId(4));
    let (now, old) = (group.now, group.approvals(4).key);
    group.host(lost).shard.fence(now, |_| true);
    group.pass(200);
    group.restart(lost);
    group.fill(2, 10);
    assert!(
        group.sent("Prepare").iter().all(|it| it.from != lost) && group.approvals(4).key != old
    );
    assert!(group.status(lost).unavailable.unwrap().contains("roadstead node rekey 4"));
    group.approve(&[1, 2, 3], &[1, 2, 3, 4]);
    group.within(2_000, |it| it.are_in(1, &[1, 2, 3, 4]));
    group.disconnect(NodeId(3));
    let write = group.write(lost, "x");
    assert_eq!(group.count(write, 300), 3);
}

#[test]
fn an_invitation_needs_a_quorum_of_known_keys_and_is_not_followed_twice() {
    let group = Group::new(Pbft);
    let epochs = group.hosts[&NodeId(1)].shard.groups.pbft(GROUP).unwrap().epochs().clone();
    let joins = |node, listed: &[u32], by: &[u32], genesis: &str| {
        let keys = Keyring::new(
            1,
            key(node),
            listed.iter().map(|it| (NodeId(*it), key(*it).public())).collect(),
        );
        let (genesis, wanted) = (genesis.to_owned(), Some(group.resolution(Stage::Approve, by)));
        let invitation = EpochInvitation { epochs: epochs.clone(), genesis, wanted };
        Joining::new(&keys, (NodeId(node), GROUP, epochs.founding.incarnation), invitation, 0)
    };
    let three = &[1, 2, 3];
    assert!(joins(5, &[1, 2], three, "").is_err() && joins(5, three, &[1, 2, 2], "").is_err());
    assert!(joins(6, three, three, "").is_err() && joins(5, three, three, "other").is_err());
    let (joining, mut registry) = (joins(5, three, three, "").unwrap(), Registry::default());
    joining.clone().plan(&mut registry).unwrap();
    registry
        .plan_leave(GROUP, roadstead_spec::raft::HardState::new(Term(2 * VIEWS + 1), None))
        .unwrap();
    assert!(joining.plan(&mut registry).is_err());
}

/// Kills each node after each number of steps, with all that its disk has not synced.
fn survives_kills(steps: usize) {
    for node in (1..=5).map(NodeId) {
        for after in (node.0 as u64 % steps as u64..).step_by(steps) {
            let mut group = with_newcomer(Limits::default());
            group.fill(1, 10);
            group.host(node).sync_ms = super::STEP_MS;
            group.approve(&[1, 2, 3, 4], &NEXT);
            group.pass(after * super::STEP_MS);
            let is_over =
                group.are_in(1, &NEXT) && NEXT.iter().all(|it| group.approvals(*it).stored);
            let write = group.write(NodeId(if node.0 == 2 { 3 } else { 2 }), "x");
            group.host(node).lose_state();
            group.restart(node);
            group.within(8_000, |it| it.are_in(1, &NEXT));
            assert_eq!(group.count(write, 7_000), 2, "node {node} after {after}");
            let write = group.write(NEWCOMER, "x");
            assert_eq!(group.count(write, 7_000), 3, "node {node} after {after}");
            if is_over {
                break;
            }
        }
    }
}

#[test]
#[ignore = "step slow-tests"]
fn a_change_survives_the_kill_of_each_node() {
    survives_kills(5);
}

#[test]
#[ignore = "long tier"]
fn a_change_survives_the_kill_of_any_node_at_any_step() {
    survives_kills(1);
}

#[test]
fn two_replaced_disks_of_seven_get_new_keys_one_after_the_other() {
    let (mut group, all) = (Group::of(Pbft, 7, Limits::default()), [1, 2, 3, 4, 5, 6, 7]);
    group.fill(3, 10);
    for node in [6, 7].map(NodeId) {
        group.host(node).replace_disk();
        group.restart(node);
    }
    group.pass(500);
    for node in [6, 7] {
        assert_eq!(group.status(NodeId(node)).state, GroupState::Recovering);
        let key = [(node, group.approvals(node).key)].into();
        let approval = Approval::new(group.approvals(2).index, all.to_vec(), key);
        (1..=5).for_each(|by| group.try_approve(by, &approval).unwrap());
        group.within(8_000, |it| it.status(NodeId(node)).state == GroupState::Running);
        group.pass(500);
    }
    let write = group.write(NodeId(7), "a");
    assert_eq!(group.count(write, 4_000), 4);
}

#[test]
fn no_member_is_ready_to_sleep_while_an_approval_is_pending() {
    let mut group = with_newcomer(Limits::default());
    let is_ready = |group: &mut Group, node| {
        let mut rest = None;
        let shard = &mut group.host(node).shard;
        shard
            .groups
            .with(&mut shard.ctx, super::parts::LOCAL, |member, ctx| rest = member.rest(ctx));
        rest.is_some()
    };
    assert_eq!(BACKUPS.map(|it| is_ready(&mut group, it)), [true; 3]);
    group.approve(&[2], &NEXT);
    group.pass(500);
    assert_eq!(BACKUPS.map(|it| is_ready(&mut group, it)), [false; 3]);
}

#[test]
fn a_member_that_has_missed_a_change_is_invited_once_per_timeout_until_it_is_heard() {
    let (mut group, absent) = (with_newcomer(Limits::default()), NodeId(3));
    group.lose(move |it| it.from == absent || it.to == absent);
    group.approve(&[1, 2, 4], &NEXT);
    group.within(5_000, |it| it.are_in(1, &[1, 2, 5]));
    for expected in [&[absent; 3][..], &[]] {
        group.pass(2_000);
        group.sent.clear();
        group.pass(3_000);
        let invitations = group
            .sent("Members")
            .into_iter()
            .filter(|it| (it.from, it.lane) == (NodeId(1), Lane::Bulk));
        assert_eq!(Vec::from_iter(invitations.map(|it| it.to)), expected);
        group.lose(|_| false);
    }
    assert!(group.are_in(1, &NEXT));
}
