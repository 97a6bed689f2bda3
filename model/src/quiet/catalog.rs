//! Bounds and mutants of the model of quiet groups.

use super::{Budget, Decisions, Rule, Sleep};
use crate::{
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::{breadth::Limits, walk::Plan},
};

const fn within(questions: u8, writes: u8, faults: u8) -> Sleep {
    Sleep { budget: Budget { questions, writes, faults }, decisions: Decisions { without: None } }
}

const MADE_UP: &str = "a condition of `spec::quiet`, removed";

const BUGS: &[Bug<Decisions>] = &[
    Bug {
        id: "B-Q01",
        mechanism: "followers do not notice that the node of their sleeping leader is silent",
        source: "cockroachdb/cockroach#9383",
        invariants: &["I-Q1"],
        put_in: |it| it.without = Some(Rule::SilenceCounts),
    },
    Bug {
        id: "B-Q01-stop",
        mechanism: "a member stops while its node keeps running, and the node's epoch does not \
                    advance",
        source: MADE_UP,
        invariants: &["I-Q1", "I-Q3"],
        put_in: |it| it.without = Some(Rule::StopWithdraws),
    },
    Bug {
        id: "B-Q01-late",
        mechanism: "a late request to sleep counts although the node's next epoch has overtaken it",
        source: MADE_UP,
        invariants: &["I-Q1", "I-Q2"],
        put_in: |it| it.without = Some(Rule::MessagesCarryEpoch),
    },
    Bug {
        id: "B-Q03",
        mechanism: "a leader stays asleep when a member comes back",
        source: "cockroachdb/cockroach#104212",
        invariants: &["I-Q2"],
        put_in: |it| it.without = Some(Rule::LeaderNoticesReturn),
    },
    Bug {
        id: "B-Q04",
        mechanism: "a restarted follower agrees to sleep before it knows what is committed",
        source: "tikv/tikv#18233",
        invariants: &["I-Q2"],
        put_in: |it| it.without = Some(Rule::FollowerCompares),
    },
    Bug {
        id: "B-Q04-answer",
        mechanism: "a sleep acknowledgement counts although an entry was written since the request",
        source: MADE_UP,
        invariants: &["I-Q2"],
        put_in: |it| it.without = Some(Rule::AnswerNamesRest),
    },
    Bug {
        id: "B-Q-acknowledgement",
        mechanism: "a leader sleeps although a follower's acknowledgement was lost",
        source: "Roadstead, before its fix",
        invariants: &["I-Q2"],
        put_in: |it| it.without = Some(Rule::AcknowledgementCounts),
    },
    Bug {
        id: "B-Q-quorum",
        mechanism: "a leader stays asleep after losing its quorum",
        source: MADE_UP,
        invariants: &["I-Q3"],
        put_in: |it| it.without = Some(Rule::QuorumCounts),
    },
];

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model("quiet", "an idle group that sleeps, with writes and faults");
    model
        .search("quiet-quick", Tier::Quick, "3 members, a sleep request, a fault", within(1, 0, 1))
        .golden(22_403, 17);
    let write = within(2, 1, 1);
    model
        .search("quiet-write", Tier::Ci, "3 members, 2 sleep requests, a write, a fault", write)
        .golden(1_741_870, 23);
    let (wide, plan) = (within(6, 3, 5), Plan::steps(1, 1_000_000).length(80));
    model.walks(
        "quiet-swarm",
        Tier::Ci,
        "3 members, 6 sleep requests, 3 writes, 5 faults",
        wide,
        plan,
    );
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = write;
        put_in(&mut model.decisions);
        mutant.breadth("as quiet-write", model, Limits::DEFAULT);
    });
}
