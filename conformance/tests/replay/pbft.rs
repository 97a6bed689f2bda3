//! A simulated run conforms, and does not with one record changed.

use roadstead_conformance::{
    checker::Checker,
    files,
    sim::{self, plan::Plan},
    stream::{Next, Stream},
    verdict::Rule,
};
use roadstead_spec::{
    outbox::Ticket,
    pbft::Message,
    trace::{PbftFact, Record, What},
};
use std::path::Path;

/// The first rule that the run breaks when facts of node 2 are changed.
fn broken(folder: &Path, change: fn(&mut PbftFact)) -> Option<Rule> {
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
            return streams
                .iter_mut()
                .any(|it| it.peek().unwrap().is_some())
                .then_some(Rule::Duty7);
        };
        let Some(Next::Record(_, mut record)) = streams[ready].take() else {
            checker.boot_over(streams[ready].node, false).unwrap();
            continue;
        };
        if let (1, Record { what: What::Pbft { fact, .. }, .. }) = (ready, &mut record) {
            change(fact);
        }
        if let Err(broken) = checker.hear(record) {
            return Some(broken.rule);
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
fn each_rule_rejects_a_changed_run() {
    use PbftFact::*;
    let folder = tempfile::tempdir().unwrap();
    let plan = Plan { faults_until: 0, ..Plan::pbft(2).with_only(&[]) };
    assert_eq!(sim::run(&plan, Some(folder.path().to_owned())).violation, None);
    let broken = |change| broken(folder.path(), change);
    const NOTHING: PbftFact = Signed(Message::Complaint { view: roadstead_spec::Term(0) });
    assert_eq!(broken(|_| {}), None);
    assert_eq!(broken(change!(Stepped { effects, .. } => effects.clear())), Some(Rule::Step));
    assert_eq!(broken(change!(Stepped { after, .. } => after.0 ^= 1)), Some(Rule::Step));
    assert_eq!(broken(change!(it @ Durable(_) => *it = NOTHING)), Some(Rule::Duty1));
    assert_eq!(broken(change!(Durable(it) => *it = Ticket(99))), Some(Rule::Duty2));
    assert_eq!(broken(change!(Applied(it) => it.entries[0].1.0 ^= 1)), Some(Rule::Duty4));
    assert_eq!(broken(change!(Applied(it) => it.entries.pop())), Some(Rule::Duty5));
    assert_eq!(broken(change!(it @ Signed(_) => *it = NOTHING)), Some(Rule::Duty7));
}
