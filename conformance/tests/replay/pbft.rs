//! Recorded runs of PBFT groups conform, and do not once their records are changed.

use roadstead_conformance::{
    checker::Checker,
    files,
    sim::{self, plan::Plan},
    stream::{Next, Stream},
    verdict::{Broken, Rule},
};
use roadstead_spec::{
    outbox::Ticket,
    pbft::{
        Message,
        epoch::{Roster, Stage},
    },
    trace::{EpochFact, PbftFact, Record, What},
    wire::body::Ballot,
};
use std::{path::Path, process::Command};
use tempfile::TempDir;

/// Takes the place of a record, and has no effect.
const NOTHING: PbftFact = PbftFact::Signed(Message::Complaint { view: roadstead_spec::Term(0) });

/// The first rule that the run breaks when facts of node 2 are changed.
fn broken(folder: &Path, change: fn(&mut PbftFact)) -> Option<Rule> {
    let change = |record: &mut Record| {
        if let (2, What::Pbft { fact, .. }) = (record.node.0, &mut record.what) {
            change(fact);
        }
    };
    violation(folder, &change).map(|it| it.rule)
}

/// The first violation when records are changed.
fn violation(folder: &Path, change: &dyn Fn(&mut Record)) -> Option<Broken> {
    let run = files::find(folder).unwrap();
    let mut checker = Checker::new(run.keys().copied().collect());
    let mut streams: Vec<_> =
        run.into_iter().map(|(node, boots)| Stream::new(node, boots)).collect();
    loop {
        let mut is_ready = |stream: &mut Stream| match stream.peek().unwrap() {
            Some(Next::Record(_, record)) => checker.is_ready(record),
            next => next.is_some(),
        };
        let Some(ready) = streams.iter_mut().position(&mut is_ready) else {
            return streams.iter_mut().find_map(|it| match it.peek().unwrap() {
                Some(Next::Record(_, record)) => Some(Checker::nobody_sent(record)),
                _ => None,
            });
        };
        let Some(Next::Record(_, mut record)) = streams[ready].take() else {
            checker.boot_over(streams[ready].node, false).unwrap();
            continue;
        };
        change(&mut record);
        if let Err(broken) = checker.hear(record) {
            return Some(broken);
        }
    }
}

/// A change of the facts that match a pattern.
macro_rules! change {
    ($pattern:pat => $change:expr) => {
        |fact| {
            if let $pattern = fact {
                $change;
            }
        }
    };
}

#[test]
#[ignore = "step slow-tests"]
fn each_rule_rejects_a_changed_run() {
    use PbftFact::*;
    let folder = tempfile::tempdir().unwrap();
    let plan = Plan { faults_until: 0, ..Plan::pbft(2).with_only(&[]) };
    assert_eq!(sim::run(&plan, Some(folder.path().to_owned())).violation, None);
    let broken = |change| broken(folder.path(), change);
    assert_eq!(broken(|_| {}), None);
    assert_eq!(broken(change!(Stepped { effects, .. } => effects.clear())), Some(Rule::Step));
    assert_eq!(broken(change!(Stepped { after, .. } => after.0 ^= 1)), Some(Rule::Step));
    assert_eq!(broken(change!(it @ Durable(_) => *it = NOTHING)), Some(Rule::Duty1));
    assert_eq!(broken(change!(Durable(it) => *it = Ticket(99))), Some(Rule::Duty2));
    assert_eq!(broken(change!(Applied(it) => it.entries[0].1.0 ^= 1)), Some(Rule::Duty4));
    assert_eq!(broken(change!(Applied(it) => it.entries.pop())), Some(Rule::Duty5));
    assert_eq!(broken(change!(it @ Signed(_) => *it = NOTHING)), Some(Rule::Duty7));
    let unseated =
        of_epoch(folder.path(), change!(EpochFact::Entered { own, .. } => own.key[0] ^= 1));
    assert!(unseated.contains("I-E4"), "{unseated}");
}

/// The violation, as text, when node 2's records of membership changes are changed.
fn of_epoch(folder: &Path, change: fn(&mut EpochFact)) -> String {
    let change = |record: &mut Record| {
        if let (2, Some(fact)) = (record.node.0, epoch_fact(record)) {
            change(fact);
        }
    };
    violation(folder, &change)
        .map_or("conforms".to_owned(), |it| format!("{}: {}", it.rule, it.why))
}

fn epoch_fact(record: &mut Record) -> Option<&mut EpochFact> {
    let What::Pbft { fact: PbftFact::Epoch { fact, .. }, .. } = &mut record.what else {
        return None;
    };
    Some(fact)
}

/// Real nodes: node 5 replaces node 4, which is down, and then node 2 restarts.
fn membership_change() -> TempDir {
    let archive = "../impl/tests/released/data/0.4.0-epoch-trace.tar.gz";
    let (directory, mut tar) = (TempDir::new().unwrap(), Command::new("tar"));
    tar.args(["--no-same-owner", "--strip-components=2", "-xzf"]);
    tar.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(archive)).arg("./trace");
    assert!(tar.current_dir(&directory).status().unwrap().success());
    directory
}

fn change_a_key(members: &mut Roster) {
    let mut seats = members.seats().to_vec();
    seats[0].key[0] ^= 1;
    *members = seats.try_into().unwrap();
}

#[test]
fn an_altered_ballot_or_certificate_is_rejected() {
    use {EpochFact::*, Stage::*};
    let run = membership_change();
    let expect = |expected: &str, change: fn(&mut EpochFact)| {
        let found = of_epoch(run.path(), change);
        assert!(found.contains(expected), "expected {expected}, found {found}");
    };
    expect("conforms", |_| {});
    expect("I-E1", change!(Signed(_, Ballot { stage: Approve, next }) => change_a_key(next)));
    expect("I-E1", change!(Signed(_, Ballot { stage: Release, next }) => change_a_key(next)));
    expect("I-E2", change!(Signed(_, Ballot { stage: End(_), next }) => change_a_key(next)));
    expect("I-E2", change!(Signed(_, Ballot { stage: End(at), .. }) => at.digest.0[0] ^= 1));
    expect("I-E1", change!(Received { ballots, .. } => ballots.retain(|it| it.1.stage != Ready)));
    expect("DUTY-7", change!(Received { ballots, .. } => for it in ballots { it.0.key[0] ^= 1 }));
    expect("DUTY-1", change!(Saved(through) => through.0 -= 1));
    expect("I-E1", change!(Ordered { signers, .. } => signers.truncate(2)));
    expect("DUTY-7", change!(Ordered { ballot, .. } => change_a_key(&mut ballot.next)));
    expect("I-E3", change!(Certified { signers, .. } => signers.truncate(2)));
    expect("I-E3", change!(Certified { ballot, .. } => ballot.stage = Ready));
    expect("DUTY-7", change!(Certified { ballot, .. } => change_a_key(&mut ballot.next)));
    expect("I-E2", change!(it @ Certified { .. } => *it = Saved(Ticket::NONE)));
    expect("I-E2", change!(Entered { epoch: 1, members, .. } => change_a_key(members)));
}

/// After the restart, node 2's records are consistent in themselves.
#[test]
fn a_node_that_restarts_with_other_members_than_were_certified_is_rejected() {
    let change = |record: &mut Record| {
        if let (2, Some(EpochFact::Entered { members, .. })) = (record.boot, epoch_fact(record)) {
            change_a_key(members);
        }
    };
    let why = violation(membership_change().path(), &change).unwrap().why;
    assert!(why.starts_with("I-E2"), "{why}");
}

#[test]
fn only_a_node_with_the_previous_format_may_omit_its_ballots() {
    let run = membership_change();
    for (claimed, expected) in [(6, None), (7, Some(Rule::Duty7))] {
        let change = |record: &mut Record| match (record.node.0, &mut record.what) {
            (2, What::Booted { format }) => *format = claimed,
            (2, What::Pbft { fact: fact @ PbftFact::Epoch { .. }, .. }) => *fact = NOTHING,
            _ => {}
        };
        assert_eq!(violation(run.path(), &change).map(|it| it.rule), expected);
    }
}
