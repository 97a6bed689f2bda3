//! Tests of signatures, batches and pending bundles. The protocol as a whole is checked by
//! `model/src/pbft`, and simulated by `conformance/src/sim`.

mod catch_up;
mod fetches;
mod member;
mod reminders;
mod states;
mod timers;

use super::{
    bundles::{PendingBundle, PendingBundles, Waiter},
    votes::Votes,
};
use crate::{
    io::ReplyTo,
    signing::{
        batch::{batch, bundle, check_bundle, checkpoint, is_batch, unpack, whole},
        check::is_proved,
        signer::{Signer, Statement},
    },
    timers::Millis,
};
use bytes::Bytes;
use roadstead_base::keys::{Keyring, SecretKey};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId, Term,
    pbft::{Certificate, ChainDigest, Change, Message, Position},
    wire::body::{Bundle, Signature, Signed, Vote},
};
use roadstead_store::{EntryKind, GroupRecord, Local, Protocol, entry::Entry};
use std::sync::Arc;

const QUORUM: usize = 3;

fn secret(node: u32) -> SecretKey {
    SecretKey::from_bytes([node as u8; 32])
}

/// The signer of one of four members, or of a fifth node.
fn signer(node: u32, cluster: u128) -> Signer {
    signer_in(node, cluster, (7, 1))
}

fn signer_in(node: u32, cluster: u128, (group, generation): (i32, u64)) -> Signer {
    let nodes = (1..=5).map(|id| (NodeId(id), secret(id).public())).collect();
    let keys = Arc::new(Keyring::new(cluster, secret(node), nodes));
    let record = GroupRecord {
        local: Local(1),
        group: GroupId::new(group).unwrap(),
        generation,
        incarnation: Incarnation(1),
        service: "kv".to_owned(),
        protocol: Protocol::Pbft,
        members: (1..=4).map(NodeId).collect(),
        genesis: String::new(),
    };
    Signer::new(&keys, NodeId(node), &record).unwrap()
}

fn at(index: u64, branch: u8) -> Position {
    Position { index: Index(index), digest: ChainDigest([branch; 32]) }
}

fn signed(by: u32, message: Message) -> Signed {
    let signature = signer(by, 1).sign(&Statement::of(&message));
    Signed { by: NodeId(by), message, signature, lock: Vec::new(), changes: Vec::new() }
}

fn votes(by: &[u32], lock: Certificate) -> Vec<Vote> {
    let prepare = Message::Prepare { view: lock.view, at: lock.at };
    by.iter()
        .map(|by| Vote { by: NodeId(*by), signature: signed(*by, prepare.clone()).signature })
        .collect()
}

/// Goal: no signature stands for anything but what was signed. Method: one signature against every
/// other kind, view, place, log, member and group.
#[test]
fn a_signature_stands_for_one_thing() {
    let view = Term(2);
    let prepare = Message::Prepare { view, at: at(5, 1) };
    let Signed { signature, .. } = signed(2, prepare.clone());
    let verifier = signer(1, 1);
    assert!(verifier.has_signed(NodeId(2), &Statement::of(&prepare), &signature));
    let others = [
        Message::Commit { view, at: at(5, 1) },
        Message::PrePrepare { view, prev: at(4, 1), end: at(5, 1) },
        Message::Prepare { view: Term(3), at: at(5, 1) },
        Message::Prepare { view, at: at(6, 1) },
        Message::Prepare { view, at: at(5, 2) },
        Message::ViewChange { view, lock: Certificate { view: Term(0), at: at(5, 1) } },
        Message::Complaint { view },
    ];
    for other in others {
        assert!(!verifier.has_signed(NodeId(2), &Statement::of(&other), &signature), "{other:?}");
    }
    assert!(!verifier.has_signed(NodeId(3), &Statement::of(&prepare), &signature));
    assert!(!signer(1, 2).has_signed(NodeId(2), &Statement::of(&prepare), &signature), "a cluster");
    for other in [(8, 1), (7, 2)] {
        let signer = signer_in(1, 1, other);
        assert!(!signer.has_signed(NodeId(2), &Statement::of(&prepare), &signature), "{other:?}");
    }
    let committed = Statement::committed(at(5, 1));
    assert!(!verifier.has_signed(NodeId(2), &committed, &signature));
}

/// Goal: a lock counts with a quorum of good signatures, whatever lies beside them (CometBFT
/// #1823), and not with one signature twice, or for another log (BFT-SMaRt b63112bf).
#[test]
fn a_lock_needs_a_quorum_that_signed_it() {
    let lock = Certificate { view: Term(1), at: at(5, 1) };
    let change = |votes| {
        let message = Message::ViewChange { view: Term(2), lock };
        is_proved(&signer(1, 1), QUORUM, &Signed { lock: votes, ..signed(4, message) })
    };
    assert!(change(votes(&[1, 2, 3], lock)));
    let bad = Vote { by: NodeId(4), signature: Signature([[7; 32]; 2]) };
    assert!(change([vec![bad], votes(&[1, 2, 3], lock)].concat()));
    assert!(!change(votes(&[1, 2], lock)));
    assert!(!change(votes(&[1, 2, 2], lock)));
    assert!(!change(votes(&[1, 2, 5], lock)), "a node that is no member");
    assert!(!change([votes(&[1, 2], lock), vec![bad]].concat()));
    let other = Certificate { view: Term(1), at: at(5, 2) };
    assert!(!change(votes(&[1, 2, 3], other)));
    let empty = Message::ViewChange { view: Term(2), lock: Certificate::default() };
    assert!(is_proved(&signer(1, 1), QUORUM, &signed(4, empty)), "everybody has the empty log");
}

/// Goal: one invalid VIEW-CHANGE among valid ones spoils a NEW-VIEW, and so does a highest lock
/// that nobody signed.
#[test]
fn a_new_view_shows_what_its_members_signed() {
    let (view, lock) = (Term(2), Certificate { view: Term(1), at: at(5, 1) });
    let locks = [(1, Certificate::default()), (2, lock), (4, Certificate::default())];
    let changes: Vec<Change> =
        locks.iter().map(|(by, lock)| Change { by: NodeId(*by), lock: *lock }).collect();
    let signatures: Vec<Signature> = locks
        .iter()
        .map(|(by, lock)| signed(*by, Message::ViewChange { view, lock: *lock }).signature)
        .collect();
    let shown = |signatures: Vec<Signature>, lock: Vec<Vote>| {
        let message = Message::NewView { view, changes: changes.clone() };
        let signed = Signed { lock, changes: signatures, ..signed(2, message) };
        is_proved(&signer(3, 1), QUORUM, &signed)
    };
    assert!(shown(signatures.clone(), votes(&[1, 2, 4], lock)));
    assert!(!shown(signatures.clone(), votes(&[1, 2], lock)));
    assert!(!shown(signatures[..2].to_vec(), votes(&[1, 2, 4], lock)));
    let swapped = vec![signatures[0], signatures[0], signatures[2]];
    assert!(!shown(swapped, votes(&[1, 2, 4], lock)));
}

fn commands(count: usize) -> Vec<(EntryKind, Bytes)> {
    (0..count).map(|number| (EntryKind::Command, format!("command {number}").into())).collect()
}

/// Goal: a primary can neither invent commands nor change, drop or repeat them within a bundle.
#[test]
fn a_batch_holds_what_its_nodes_signed() {
    let (own, view, prev) = (signer(2, 1), Term(3), at(8, 1));
    let bundled = bundle(&own, NodeId(2), (1, 5), commands(3));
    let header = check_bundle(&own, &bundled).unwrap();
    assert_eq!((header.by, header.boot, header.number, header.count), (NodeId(2), 1, 5, 3));
    let good = batch(prev, view, [bundled, bundle(&own, NodeId(2), (1, 6), [])].concat());
    let is_good = |entries: &[Entry]| is_batch(&signer(4, 1), NodeId(4), prev, view, entries);
    assert!(is_good(&good) && is_good(&checkpoint(prev, view)));
    assert!(!is_batch(&signer(4, 1), NodeId(4), at(8, 2), view, &good), "it follows another log");
    assert!(!is_batch(&signer(4, 1), NodeId(4), prev, Term(4), &good), "of another view");
    // Leaving out a whole bundle, as the empty one at the end, is a choice that a primary has.
    for (place, entry) in good.iter().enumerate().take(5).skip(1) {
        let mut without = good.clone();
        without.remove(place);
        assert!(!is_good(&without), "without entry {place}");
        let mut changed = good.clone();
        changed[place].payload = [&entry.payload[..], b"x"].concat().into();
        assert!(!is_good(&changed), "entry {place} changed");
    }
    let mut numbered = good.clone();
    numbered[2].kind = EntryKind::Numbered;
    assert!(!is_good(&numbered), "of another kind");
    let stolen = Bundle { by: NodeId(3), ..header };
    let mut forged = good.clone();
    forged[1].payload = stolen.to_payload().into();
    assert!(!is_good(&forged), "signed by another node");
    let mut mixed = good;
    mixed.extend(checkpoint(prev, view).into_iter().skip(1));
    assert!(!is_good(&mixed), "a checkpoint stands alone");
}

/// Goal: a state machine is never given half a bundle, nor what lies behind a checkpoint.
#[test]
fn jobs_end_where_a_bundle_ends() {
    let own = signer(2, 1);
    let two = [
        bundle(&own, NodeId(2), (1, 1), commands(2)),
        bundle(&own, NodeId(2), (1, 2), commands(1)),
    ];
    let log = batch(at(0, 0), Term(1), two.concat());
    let ends: Vec<usize> = (0..=log.len()).map(|count| whole(&log[..count])).collect();
    assert_eq!(ends, [0, 1, 1, 1, 4, 4, 6]);
    let ordered = [checkpoint(at(6, 1), Term(1)), log].concat();
    assert_eq!(whole(&ordered), 2);
    assert!(unpack(&Bytes::from_static(b"rubbish of a stranger")).is_err());
}

fn own(count: usize, number: u64) -> PendingBundle {
    let entries = bundle(&signer(2, 1), NodeId(2), (1, number), commands(count));
    let waiter = |token| {
        let (since, deadline) = (Millis(0), Millis(9));
        Some(Waiter { reply: ReplyTo::Local(token as u64), since, deadline, bytes: 1 })
    };
    PendingBundle { entries, waiters: (0..count).map(waiter).collect(), since: Millis(0), at: None }
}

/// Goal: every command is answered once. One whose bundle was passed over comes back to be asked
/// anew; one that was executed never does, wherever else the bundle lies in the log.
#[test]
fn a_command_is_answered_or_comes_back() {
    let mut pending = PendingBundles::default();
    for count in [2, 1] {
        let number = pending.next();
        pending.push(own(count, number));
    }
    pending.on_append(1, Index(5));
    pending.on_append(2, Index(8));
    pending.on_append(1, Index(20)); // proposed twice, after a view change
    assert_eq!(pending.first(), Some(Index(6)));
    assert!(
        pending.on_applied(Millis(0), Index(6), vec![]).bundles.is_empty(),
        "the first one is not whole"
    );
    let answers = vec![(Index(6), Ok("a".into())), (Index(7), Ok("b".into()))];
    let applied = pending.on_applied(Millis(0), Index(9), answers);
    let answered: Vec<_> =
        applied.answered.iter().map(|it| (it.index, &it.answer.as_ref().unwrap()[..])).collect();
    assert_eq!(answered, [(Index(6), &b"a"[..]), (Index(7), &b"b"[..])]);
    assert_eq!(applied.bundles, [(1, Index(5)), (2, Index(8))]);
    let [skipped] = &applied.skipped[..] else { panic!("one was passed over") };
    assert_eq!(skipped.reply, ReplyTo::Local(0));
    assert!(
        pending.is_empty() && pending.on_applied(Millis(0), Index(30), vec![]).skipped.is_empty()
    );
}

/// Goal: a bundle that was lost or overtaken does not keep its place among those under way. With
/// four of them its node would serve nobody any more.
#[test]
fn a_bundle_that_never_reaches_the_log_comes_back() {
    let mut pending = PendingBundles::default();
    for count in [2, 1, 3] {
        let number = pending.next();
        pending.push(own(count, number));
    }
    pending.on_append(2, Index(5));
    assert!(
        pending.on_applied(Millis(0), Index(4), vec![]).skipped.is_empty(),
        "the log may be cut"
    );
    let applied = pending.on_applied(Millis(0), Index(6), vec![(Index(6), Ok(Bytes::new()))]);
    assert_eq!((applied.answered.len(), applied.skipped.len(), pending.len()), (1, 2, 3));
}

/// Goal: a member that votes for a thousand logs crowds out nobody else's votes.
#[test]
fn votes_of_each_member_are_bounded() {
    let mut kept = Votes::default();
    let lock = Certificate { view: Term(1), at: at(1, 1) };
    kept.insert(3, &signed(1, Message::Prepare { view: lock.view, at: lock.at }));
    let Signed { signature, .. } = signed(2, Message::Complaint { view: Term(1) });
    let mut say = |by, message| {
        let (lock, changes) = (Vec::new(), Vec::new());
        kept.insert(3, &Signed { by: NodeId(by), message, signature, lock, changes });
    };
    let view = Term(1);
    for by in [1, 3] {
        say(by, Message::Commit { view, at: at(5, 1) });
    }
    for index in 0..1_000 {
        say(2, Message::Prepare { view, at: at(index, 2) });
        say(2, Message::Commit { view, at: at(index, 2) });
    }
    for by in [1, 3, 4] {
        say(by, Message::Commit { view, at: at(6, 1) });
    }
    let (committed, proof) = kept.committed(3).expect("three members signed it");
    assert_eq!((committed, proof.count()), (at(6, 1), 3));
    assert_eq!(kept.prepares(lock).len(), 1);
    assert!(kept.prepares(Certificate { view: Term(1), at: at(0, 2) }).is_empty());
    assert_eq!(kept.prepares(Certificate { view: Term(1), at: at(999, 2) }).len(), 1);
}

/// Goal: these records stay readable.
#[test]
fn the_records_of_a_member_are_part_of_the_format() {
    use super::{epochs::Membership, record::Record};
    let lock = Certificate { view: Term(2), at: at(5, 1) };
    let record = Record {
        lock,
        commits: Some((lock, votes(&[1], lock))),
        ended: Some(at(5, 1)),
        ..Record::default()
    };
    for prefix in [&[][..], &[0xff; 11]] {
        assert_eq!(Record::from_bytes(&[prefix, &record.to_bytes()].concat()).unwrap(), record);
    }
    let seats = Vec::from_iter((1..=4).flat_map(|node| [node; 33]));
    let founding = [&[1, 14, 1, 1, 2][..], b"kv", &[0; 32], &[4], &seats].concat();
    let certificate = [&[3, 5][..], &[1; 32], &[4], &seats, &[1, 2], &[9; 64]].concat();
    let stored = [&founding[..], &[1], &certificate, &[1, 1, 77, 0, 0]].concat();
    let (read, rest) = postcard::take_from_bytes::<Membership>(&stored).unwrap();
    assert_eq!(
        (read.epochs.founding.group.get(), read.is_confirmed, read.salt, rest.len()),
        (7, true, Some(77), 0)
    );
    let signer = read.signer(signer(1, 1).keys(), NodeId(1), 1);
    let short = |bytes: [u8; 32]| hex::encode(&bytes[..8]);
    assert_eq!(signer.epoch().base, at(5, 1));
    assert_eq!(
        [signer.epoch().name, signer.seat().key].map(short),
        ["f6ebdeb75e2ab714", "2a9081cb09f8aece"]
    );
}

#[test]
fn only_a_quorum_of_commits_supersedes_earlier_ones() {
    let commit = |by, at| signed(by, Message::Commit { view: Term(1), at });
    let (mut kept, others) =
        (Votes::default(), [at(4, 1), at(5, 2), at(6, 1)].map(|it| commit(4, it)));
    others.iter().for_each(|it| kept.insert(QUORUM, it));
    for by in [1, 2, 2, 3] {
        assert!(others.iter().all(|it| kept.has_commit(it)) && kept.proof(QUORUM).is_none());
        kept.insert(QUORUM, &commit(by, at(5, 1)));
    }
    assert_eq!(others.map(|it| kept.has_commit(&it)), [false, false, true]);
    let mut restarted = Votes::default();
    restarted.recover(kept.proof(QUORUM).unwrap());
    let (end, proof) = restarted.committed(QUORUM).unwrap();
    assert!(end == at(5, 1) && proof.eq(&[1, 2, 3].map(|by| commit(by, end))));
}

#[test]
fn locks_and_view_changes_drop_outdated_votes() {
    let mut kept = Votes::default();
    let all = [1, 2, 3, 4].map(|view| Certificate { view: Term(view), at: at(5, 1) });
    let lock = all[0];
    for (by, Certificate { view, at }) in [1, 2, 3, 3].into_iter().zip(all) {
        kept.insert(QUORUM, &signed(by, Message::Prepare { view, at }));
        kept.insert(QUORUM, &signed(by, Message::ViewChange { view, lock }));
    }
    kept.new_view =
        Some(signed(2, Message::NewView { view: Term(2), changes: Default::default() }));
    kept.on_view_change(Term(2));
    let has = |(by, view)| kept.view_change(Term(view), &Change { by: NodeId(by), lock }).is_some();
    assert_eq!(
        [(1, 1), (2, 2), (3, 3), (3, 4), (2, 4)].map(has),
        [false, true, false, true, false]
    );
    assert_eq!(all.map(|it| kept.prepares(it).len()), [0, 1, 1, 1]);
    kept.on_lock(all[2]);
    assert_eq!(all.map(|it| kept.prepares(it).len()), [0, 0, 0, 1]);
    assert!(kept.new_view.is_some());
    kept.on_view_change(Term(3));
    assert!(kept.new_view.is_none());
}
