//! Ballots, invitations, and whether a node keeps up with the members.

use crate::{
    Millis,
    context::Context,
    pbft::Replica,
    tests::parts::{first_time, pbft_replica, take_frames},
};
use roadstead_base::keys::{Keyring, SecretKey};
use roadstead_spec::{
    Index, NodeId,
    pbft::epoch::{Roster, Seat, Stage},
    wire::body::{Ballot, EpochBody, EpochInvitation, Standing},
};

#[test]
fn a_ballot_needs_its_senders_signature_and_lapses_after_three_timeouts() {
    for row @ (signer, stage, epoch, counts) in [
        (2, Stage::Approve, 0, true),
        (3, Stage::Approve, 0, false),
        (2, Stage::Begun, 0, false),
        (2, Stage::Approve, 1, false),
    ] {
        let (mut ctx, mut it) = pbft_replica(1);
        let (name, next) = (it.core.epoch().name, it.core.epoch().members.clone());
        let ballot = |stage| Ballot { stage, next: next.clone() };
        // The valid one comes first, so that its cached verification cannot cover the other.
        for (signer, stage) in [(2, Stage::Approve), (signer, stage)] {
            let signature = pbft_replica(signer).1.core.signer.sign_ballot(&ballot(Stage::Approve));
            let ballots = vec![(ballot(stage), signature)];
            it.on_epoch_frame(&mut ctx, NodeId(2), EpochBody::Ballots { epoch, name, ballots });
        }
        let ballots = &it.epoch.handover.ballots;
        assert_eq!(ballots.signed_by(NodeId(2)).len(), usize::from(counts), "{row:?}");
        assert!(ballots.resolution(Stage::Begun, &next).votes.is_empty());
        let lapsed = first_time(&mut ctx, |ctx| {
            it.tick_handover(ctx);
            it.epoch.handover.is_idle()
        });
        assert_eq!(lapsed, Some(if counts { 3_000 } else { 0 }), "{row:?}");
    }
}

#[test]
fn a_node_keeps_up_if_it_applies_what_was_committed_within_half_a_timeout() {
    let (mut ctx, mut it) = pbft_replica(1);
    for (now, reports, committed, applied, keeps_up) in [
        (0, 1, 0, 0, false),
        (100, 2, 10, 0, false),
        (200, 2, 20, 9, false),
        (600, 2, 20, 10, true),
        (1_100, 2, 30, 19, true),
        (1_101, 2, 30, 19, false),
        (1_102, 2, 30, 20, false),
        (9_000, 3, 30, 30, true),
    ] {
        let standing = Standing { committed: Index(committed), ..it.standing() };
        it.peers.standings = (2..2 + reports).map(|node| (NodeId(node), standing)).collect();
        (ctx.now, it.apply.applied.index) = (Millis(now), Index(applied));
        it.tick_handover(&mut ctx);
        assert_eq!(it.epoch.handover.keeps_up, keeps_up, "at {now}");
    }
}

/// Node 1, after these members have approved node 5.
fn adding(approvers: &[u32]) -> (Context, Replica) {
    let (mut ctx, mut it) = pbft_replica(1);
    let (name, mut seats) = (it.core.epoch().name, it.core.epoch().members.seats().to_vec());
    seats.push(Seat { node: NodeId(5), key: *SecretKey::from_bytes([5; 32]).public().as_bytes() });
    let ballot = Ballot { stage: Stage::Approve, next: Roster::try_from(seats).unwrap() };
    for by in approvers {
        let ballots = vec![(ballot.clone(), pbft_replica(*by).1.core.signer.sign_ballot(&ballot))];
        it.on_epoch_frame(&mut ctx, NodeId(*by), EpochBody::Ballots { epoch: 0, name, ballots });
    }
    ctx.net.links.insert(NodeId(5));
    (ctx, it)
}

#[test]
fn a_change_is_shown_with_one_approval_and_under_way_with_a_quorum() {
    for (approvers, missing, text) in [
        (&[2][..], 2, "2 of the nodes 1, 3, 4"),
        (&[2, 3], 1, "1 of the nodes 1, 4"),
        (&[2, 3, 4], 0, "5 to catch up"),
    ] {
        let (ctx, it) = adding(approvers);
        let change = it.reconfiguration().approvals().changes.remove(0);
        assert_eq!(
            (&change.approved_by[..], change.missing, change.released),
            (approvers, missing, false)
        );
        assert!(change.text.starts_with("add 5: ") && change.text.ends_with(text), "{change:?}");
        assert_eq!(it.reconfiguration().configuration().changing, missing == 0);
        assert_eq!(it.reconfiguration().uninformed(&ctx.net).len(), usize::from(missing == 0));
    }
}

#[test]
fn a_connected_newcomer_is_invited_once_per_timeout_until_it_has_the_group() {
    let ((mut ctx, mut it), node) = (adding(&[2, 3, 4]), NodeId(5));
    for (now, is_invited) in [(0, true), (999, false), (1_000, true), (1_001, false)] {
        ctx.now = Millis(now);
        it.tick_handover(&mut ctx);
        assert_eq!(take_frames(&mut ctx).len(), usize::from(is_invited), "at {now}");
    }
    it.epoch.handover.informed.insert(node);
    assert_eq!(it.reconfiguration().uninformed(&ctx.net), []);
    it.peers.absent.insert(node);
    assert_eq!(it.reconfiguration().uninformed(&ctx.net), [node]);
    ctx.net.links.remove(&node);
    assert_eq!(it.reconfiguration().uninformed(&ctx.net), []);
}

#[test]
fn an_invitation_needs_the_right_node_and_genesis_and_signatures_under_listed_keys() {
    for (fault, reason) in [
        ("", None),
        ("node", Some("valid quorum")),
        ("genesis", Some("valid quorum")),
        ("key", Some("fewer than three")),
        ("signature", Some("fewer than three")),
    ] {
        let (_, it) = adding(&[2, 3, 4]);
        let mut wanted = it
            .epoch
            .handover
            .ballots
            .resolution(Stage::Approve, it.reconfiguration().next().unwrap());
        let (mut keys, mut genesis, mut node) =
            (Keyring::clone(it.core.signer.keys()), it.genesis.clone(), NodeId(5));
        match fault {
            "node" => node = NodeId(6),
            "genesis" => genesis.push('x'),
            "key" => keys.nodes.extend([(NodeId(2), keys.own.public())]),
            "signature" => wanted.ballot.stage = Stage::Begun,
            _ => {}
        }
        let invitation =
            EpochInvitation { epochs: it.membership.epochs.clone(), genesis, wanted: Some(wanted) };
        let route = (node, it.core.group, it.core.key.incarnation);
        match (super::invitation::check(&keys, route, &invitation).err(), reason) {
            (Some(found), Some(reason)) => assert!(found.contains(reason), "{fault}: {found}"),
            (found, _) => assert_eq!(found, reason, "{fault}"),
        }
    }
}
