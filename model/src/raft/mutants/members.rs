//! What was done wrong when members changed, and three things that only look wrong.

use super::{Bug, Hunt, core, rules};
use crate::raft::{Build, Environment, members::*};
use roadstead_spec::{
    EntryId, Index, NodeId,
    raft::{
        Config, Configs, Effect, Event, Goal, HardState, LogShape, Message, Paper, Params, Part,
        Progress, Side, State, Unchanged, step,
    },
};

/// Dissertation §4.1: no joint configuration where one voter changes.
fn single_step(next: Config) -> Config {
    let moves = |(_, part): &(_, Part)| matches!(part, Part::Incoming | Part::Outgoing(_));
    if next.iter().filter(moves).count() == 1 { next.in_the_end() } else { next }
}

/// The highest value that a majority of these nodes has reached.
fn majority<T: Ord + Copy>(nodes: impl Iterator<Item = NodeId>, of: impl Fn(NodeId) -> T) -> T {
    let mut values: Vec<T> = nodes.map(of).collect();
    values.sort_unstable();
    values[(values.len() - 1) / 2]
}

rules! {
    SingleSteps {
        fn appended(_: &Config, next: Config) -> Config { single_step(next) }
    }
    SingleStepsWithoutBarrier {
        fn appended(_: &Config, next: Config) -> Config { single_step(next) }
        fn may_configure(state: &State) -> bool {
            state.as_leader().is_some() && state.commit >= state.log.configured_at()
        }
    }
    NeverJoint {
        fn appended(_: &Config, next: Config) -> Config {
            if next.is_joint() { next.in_the_end() } else { next }
        }
    }
    InForceWhenCommitted {
        fn config_in_force<'a>(params: &'a Params, log: &'a LogShape, commit: Index) -> &'a Config {
            params.config_at(log, commit)
        }
    }
    OneMajority {
        fn agreed<T: Ord + Copy + Default>(config: &Config, of: impl Fn(NodeId) -> T) -> T {
            majority(config.voters(), of)
        }
    }
    OldMajority {
        fn agreed<T: Ord + Copy + Default>(config: &Config, of: impl Fn(NodeId) -> T) -> T {
            majority(config.side(Side::Old), of)
        }
    }
    LearnersCount {
        fn agreed<T: Ord + Copy + Default>(config: &Config, of: impl Fn(NodeId) -> T) -> T {
            if config.is_joint() {
                Paper::agreed(config, of)
            } else {
                majority(config.members(), of)
            }
        }
    }
    SnapshotDropsOldSide {
        fn configs_after_install(_: &LogShape, new: &Configs) -> Configs {
            new.iter().map(|(index, config)| (index, config.in_the_end())).collect()
        }
    }
    SnapshotKeepsOwn {
        fn configs_after_install(log: &LogShape, new: &Configs) -> Configs {
            if log.configs().is_empty() { new.clone() } else { log.configs().clone() }
        }
    }
    DoesNotWaitForCommit {
        fn may_configure(state: &State) -> bool {
            state.as_leader().is_some_and(|it| it.heir.is_none() && state.commit >= it.opened_at)
        }
    }
    LeadsAfterRemoval {
        fn stays_leader(_: &Config, _: NodeId) -> bool { true }
    }
    RemembersProgress {
        fn progress_of_joiner(log: &LogShape) -> Progress {
            Progress { matched: log.configured_at(), ..Progress::unknown(log) }
        }
    }
    Unconditional {
        fn first_config(
            params: &Params,
            state: &State,
            _: Index,
            goal: &Goal,
        ) -> Result<Config, Unchanged> {
            Paper::first_config(params, state, state.log.configured_at(), goal)
        }
    }
    GivesUpEarly {
        fn is_eligible(params: &Params, state: &State) -> bool {
            params.config(&state.log).is_voter(state.id)
        }
    }
    BlankVotes {
        fn newest_held(_: HardState, log: &LogShape) -> EntryId { log.last_id() }
    }
    BlankCampaigns {
        fn may_campaign(_: HardState, _: &LogShape) -> bool { true }
    }
}

fn refuses_demotion(params: &Params, state: &mut State, event: Event, out: &mut Vec<Effect>) {
    let demotes = |(_, it): (_, &Config)| !it.is_voter(state.id);
    let is_refused = matches!(&event, Event::SnapshotReceived { configs, .. }
        if configs.newest().is_some_and(demotes) && params.config(&state.log).is_voter(state.id));
    if !is_refused {
        step(params, state, event, out);
    }
}

fn votes_when_applied(params: &Params, state: &mut State, event: Event, out: &mut Vec<Effect>) {
    let asks = matches!(event, Event::Receive { message: Message::RequestVote { .. }, .. });
    if !asks || params.config_at(&state.log, state.applied).is_voter(state.id) {
        step(params, state, event, out);
    }
}

fn joiner_founds(params: &Params, state: &mut State, event: Event, out: &mut Vec<Effect>) {
    let alone = Params::new(&[state.id], *params.limits()).expect("one voter");
    step(if params.founders().is_voter(state.id) { params } else { &alone }, state, event, out);
}

fn hears_members_only(params: &Params, state: &mut State, event: Event, out: &mut Vec<Effect>) {
    let is_stranger = |from: &NodeId| params.config(&state.log).part(*from).is_none();
    if !matches!(
        &event,
        Event::Receive { from, message: Message::AppendEntries { .. } } if is_stranger(from)
    ) {
        step(params, state, event, out);
    }
}

const fn keeping(keeps: fn(HardState, EntryId) -> HardState) -> Build {
    Build::PAPER.within(Environment { keeps, ..Environment::DUTIFUL })
}

const HARM: &[&str] = &["I-R1", "I-R4", "I-R5"];
const STALLS: &[&str] = &["I-V1", "I-V2", "I-V3", "I-V4"];
const ANYWHERE: &[Hunt] = &[Hunt::Walks(MANY, 1, 3_000)];
const DELETIONS: &[Hunt] = &[Hunt::Harm(DELETE, 1, 500), Hunt::Harm(GROW, 1, 3_000)];
const OURS: &str = "docs/design/replication.md";

/// Those without invariants must not be killed.
pub(super) const BUGS: &[Bug] = &[
    Bug {
        id: "B-M01",
        mechanism: "one voter changes without a joint configuration, before an entry of the term \
            is committed",
        source: "Ongaro 2015; atomix/copycat#23; openraft#2051",
        invariants: HARM,
        build: core::<SingleStepsWithoutBarrier>(),
        hunts: &[Hunt::Harm(SINGLE, 1, 3_000)],
    },
    Bug {
        id: "B-M01.barrier",
        mechanism: "one voter changes without a joint configuration, after an entry of the term \
            is committed",
        source: "Ongaro 2015",
        invariants: &[],
        build: core::<SingleSteps>(),
        hunts: &[Hunt::Walks(SINGLE, 1, 1_500), Hunt::Walks(MANY, 1, 200)],
    },
    Bug {
        id: "B-M02",
        mechanism: "a candidate counts votes by the last configuration that it knows to be \
            committed",
        source: "etcd-io/etcd#7280, #11284",
        invariants: HARM,
        build: core::<InForceWhenCommitted>(),
        hunts: &[Hunt::Harm(GROW, 1, 3_000)],
    },
    Bug {
        id: "B-N7",
        mechanism: "a configuration takes effect only when it is committed, so the previous one \
                    commits it",
        source: "NuRaft, reproduced",
        invariants: &["I-R13", "I-C5"],
        build: core::<InForceWhenCommitted>(),
        hunts: &[Hunt::Breadth(REPLACE, 500)],
    },
    Bug {
        id: "B-M03",
        mechanism: "a joint configuration has one majority, of all its voters",
        source: "async-raft/async-raft#62",
        invariants: &["I-R13", "I-C5", "I-R24", "I-L2"],
        build: core::<OneMajority>(),
        hunts: ANYWHERE,
    },
    Bug {
        id: "B-C30",
        mechanism: "the old voters alone commit the entry that adds new ones",
        source: "openraft#364",
        invariants: &["I-R13", "I-C5"],
        build: core::<OldMajority>(),
        hunts: &[Hunt::Breadth(REPLACE, 500)],
    },
    Bug {
        id: "B-M06",
        mechanism: "a snapshot carries only C_new of a joint configuration",
        source: "etcd-io/etcd#11003, #12631",
        invariants: &["I-C4"],
        build: core::<SnapshotDropsOldSide>(),
        hunts: ANYWHERE,
    },
    Bug {
        id: "B-M07",
        mechanism: "a configuration outlives the log that a snapshot replaces",
        source: "openraft#1808",
        invariants: &["I-C4"],
        build: core::<SnapshotKeepsOwn>(),
        hunts: ANYWHERE,
    },
    Bug {
        id: "B-M09",
        mechanism: "a joint configuration is left before it is committed",
        source: "etcd-io/etcd#12136",
        invariants: &["I-C2"],
        build: core::<DoesNotWaitForCommit>(),
        hunts: &[Hunt::Breadth(DELETE, 500)],
    },
    Bug {
        id: "B-M10",
        mechanism: "a voter refuses a snapshot in which it is a learner",
        source: "etcd-io/etcd#10864",
        invariants: STALLS,
        build: Build::PAPER.stepping(refuses_demotion),
        hunts: ANYWHERE,
    },
    Bug {
        id: "B-M12",
        mechanism: "learners count as voters",
        source: "etcd-io/etcd#19557",
        invariants: &["I-R13", "I-R24", "I-L2", "I-V4"],
        build: core::<LearnersCount>(),
        hunts: ANYWHERE,
    },
    Bug {
        id: "B-M13",
        mechanism: "a leader does not step down after its removal is committed",
        source: "dissertation §4.2.2",
        invariants: &["I-C6"],
        build: core::<LeadsAfterRemoval>(),
        hunts: &[Hunt::Breadth(REPLACE, 500)],
    },
    Bug {
        id: "B-M14",
        mechanism: "a member that is added again is credited with its replication progress from \
                    before its removal",
        source: "ClickHouse/ClickHouse#118740",
        invariants: &["I-R12"],
        build: core::<RemembersProgress>(),
        hunts: ANYWHERE,
    },
    Bug {
        id: "B-M16",
        mechanism: "two concurrent changes that are based on the same configuration are both \
                    executed",
        source: "openraft, FAQ on parallel changes",
        invariants: &["I-C3"],
        build: core::<Unconditional>(),
        hunts: ANYWHERE,
    },
    Bug {
        id: "B-M17",
        mechanism: "several voters change at once without a joint configuration",
        source: "redisraft#17, #44; nats-server#7545",
        invariants: HARM,
        build: core::<NeverJoint>(),
        hunts: &[Hunt::Harm(MANY, 1, 3_000)],
    },
    Bug {
        id: "B-M17.step",
        mechanism: "a voter is replaced without a joint configuration",
        source: "Raft paper fig. 10",
        invariants: &["I-C1"],
        build: core::<NeverJoint>(),
        hunts: ANYWHERE,
    },
    Bug {
        id: "B-M18",
        mechanism: "a new voter votes only when it has applied its promotion",
        source: "etcd-io/etcd#12359",
        invariants: STALLS,
        build: Build::PAPER.stepping(votes_when_applied),
        hunts: ANYWHERE,
    },
    Bug {
        id: "B-M19",
        mechanism: "majorities of the two sides of a joint configuration are disjoint",
        source: "etcd-io/raft#372",
        invariants: &[],
        build: Build::PAPER,
        hunts: &[Hunt::Walks(MANY, 2, 200)],
    },
    Bug {
        id: "B-M20",
        mechanism: "a member stops campaigning when its removal is appended",
        source: "dissertation §4.2.2",
        invariants: STALLS,
        build: core::<GivesUpEarly>(),
        hunts: &[Hunt::Breadth(SHRINK, 500)],
    },
    Bug {
        id: "B-M21",
        mechanism: "a member whose data was deleted votes by its empty log",
        source: OURS,
        invariants: HARM,
        build: core::<BlankVotes>(),
        hunts: DELETIONS,
    },
    Bug {
        id: "B-M22",
        mechanism: "a member whose data was deleted campaigns under a stale configuration",
        source: OURS,
        invariants: HARM,
        build: core::<BlankCampaigns>(),
        hunts: DELETIONS,
    },
    Bug {
        id: "B-M23",
        mechanism: "term and vote are deleted with the data",
        source: OURS,
        invariants: HARM,
        build: keeping(|_, held| HardState { held, ..HardState::default() }),
        hunts: DELETIONS,
    },
    Bug {
        id: "B-M24",
        mechanism: "a member whose data is deleted twice remembers only its second log",
        source: OURS,
        invariants: HARM,
        build: keeping(|hard, held| HardState { held, ..hard.without_log(held) }),
        hunts: DELETIONS,
    },
    Bug {
        id: "B-M25",
        mechanism: "a member rejects entries from a leader that is not in its configuration",
        source: "dissertation §4.1",
        invariants: &["I-R22", "I-V4"],
        build: Build::PAPER.stepping(hears_members_only),
        hunts: ANYWHERE,
    },
    Bug {
        id: "B-N2",
        mechanism: "a joiner elects itself alone before it is added",
        source: "NuRaft, reproduced",
        invariants: HARM,
        build: Build::PAPER.stepping(joiner_founds),
        hunts: &[Hunt::Harm(REPLACE, 1, 100)],
    },
    Bug {
        id: "B-N5.raft",
        mechanism: "a vote is granted to a node that is in no configuration; the candidate's \
                    configuration decides whether it counts",
        source: "NuRaft; dissertation §4.1",
        invariants: &[],
        build: Build::PAPER,
        hunts: &[Hunt::Walks(WIDE, 2, 200)],
    },
];
