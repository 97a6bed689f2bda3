//! Safety, told as the traces of the papers' figures and of bugs that search missed. Each trace is
//! a script that the papers' rules survive, and in which one named bug is caught by what was ever
//! committed, not by a local invariant.

use crate::cluster::{Body, Cluster, Packet, StepFn, Wrong, disk::Entry, id, member::terms_of};
use roadstead_spec::{
    Index, Term,
    raft::{Event, Gate, Limits, LogShape, Message, Paper, Rules, TermAt, step, step_with},
};

/// The papers' rules survive a trace; a bug does not.
fn check(trace: fn(StepFn) -> Result<(), Wrong>, mutant: StepFn) {
    trace(step).expect("the papers' rules");
    let wrong = trace(mutant).expect_err("the bug shows");
    println!("caught: {wrong}");
}

fn demand(fact: bool, what: &str) -> Result<(), Wrong> {
    if fact { Ok(()) } else { Err(format!("the trace went another way: {what}")) }
}

fn is_among(packet: &Packet, nodes: &[u32]) -> bool {
    nodes.contains(&packet.from.0) && nodes.contains(&packet.to.0)
}

/// Whether a packet carries or asks about no entry behind `last`.
fn is_through(packet: &Packet, last: u64) -> bool {
    !matches!(
        &packet.body,
        Body::Message { message: Message::AppendEntries { slice, .. }, .. }
            if slice.last > Index(last)
    )
}

const FIGURE_7: [&[u64]; 7] = [
    &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6],
    &[1, 1, 1, 4, 4, 5, 5, 6, 6],
    &[1, 1, 1, 4],
    &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
    &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
    &[1, 1, 1, 4, 4, 4, 4],
    &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
];

/// Paper figure 7: a leader of term 8 meets followers that lack entries, have extra ones, or both.
/// §5.3: "the leader must find the latest log entry where the two logs agree, delete any entries in
/// the follower's log after that point, and send the follower all of the leader's entries after
/// that point."
#[test]
fn figure_7_every_log_becomes_the_leaders() {
    for slice_entries_max in [1, 2, 100] {
        let limits = Limits { slice_entries_max, ..Limits::default() };
        let mut cluster = Cluster::with_disks(&FIGURE_7.map(|log| (7, log)), limits, step);
        cluster.elect(id(1)).expect("no invariant is broken");
        assert_eq!(cluster.leader(), Some(id(1)));
        cluster.heartbeat(id(1)).expect("no invariant is broken");
        cluster.settle().expect("no invariant is broken");
        for node in &cluster.nodes {
            let state = cluster.state(node.id);
            assert_eq!(
                (terms_of(&state.log), state.commit),
                (vec![1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 8], Index(11)),
                "node {}",
                node.id
            );
        }
    }
}

/// Paper §5.4.1 with figure 7: "a candidate must contact a majority of the cluster in order to be
/// elected", and its log must be up-to-date with it.
#[test]
fn figure_7_who_can_win() {
    for (node, wins) in
        [(1, true), (2, true), (3, false), (4, true), (5, true), (6, false), (7, false)]
    {
        let mut cluster =
            Cluster::with_disks(&FIGURE_7.map(|log| (7, log)), Limits::default(), step);
        cluster.elect(id(node)).expect("no invariant is broken");
        assert_eq!(cluster.leader() == Some(id(node)), wins, "node {node}");
    }
}

/// Paper figure 8, from (b) on: S1 and S2 hold an entry of term 2, S5 one of term 3 in its place.
/// (c) S5 is down, S1 leads term 4, and its old entry reaches S3: a majority holds it. (d) S5 is
/// elected by S2, S3 and S4 and overwrites it. So S1 must not have committed it in (c).
fn figure_8(step: StepFn) -> Result<(), Wrong> {
    let mut cluster = Cluster::with_disks(
        &[(3, &[1, 2]), (3, &[1, 2]), (3, &[1]), (3, &[1]), (3, &[1, 3])],
        Limits::default(),
        step,
    );
    cluster.local_invariants = false;
    let limits = Limits { slice_entries_max: 1, ..Limits::default() };
    cluster.params = roadstead_spec::raft::Params::new(&[1, 2, 3, 4, 5].map(id), limits)
        .map_err(|error| error.to_string())?;
    cluster.crash(id(5), 0);
    cluster.time_out(id(1))?;
    let part = |packet: &Packet| is_among(packet, &[1, 2, 3]) && is_through(packet, 2);
    cluster.settle_with(part)?;
    cluster.heartbeat(id(1))?;
    cluster.settle_with(part)?;
    let copies = cluster
        .nodes
        .iter()
        .filter(|node| node.disk.entries.get(&2).is_some_and(|entry| entry.term == Term(2)))
        .count();
    demand(cluster.leader() == Some(id(1)) && copies == 3, "a majority holds the entry of term 2")?;
    cluster.crash(id(1), 9);
    cluster.restart(id(5))?;
    for _ in 0..2 {
        cluster.time_out(id(5))?;
        cluster.settle()?;
    }
    demand(cluster.leader() == Some(id(5)), "S5 leads")?;
    cluster.heartbeat(id(5))?;
    cluster.settle()?;
    demand(terms_of(&cluster.state(id(2)).log) == [1, 3, 5], "the entry of term 2 is gone")
}

/// Paper §5.4.2: "Raft never commits log entries from previous terms by counting replicas."
#[test]
fn figure_8_no_commit_by_counting_older_entries() {
    struct ByCounting;
    impl Rules for ByCounting {
        fn may_commit(log: &LogShape, _: Term, index: Index) -> bool {
            matches!(log.term_at(index), TermAt::Known(_))
        }
    }
    check(figure_8, step_with::<ByCounting>);
}

/// Paper figure 8 (e): "if S1 replicates an entry from its current term on a majority of the
/// servers before crashing …, then this entry is committed (S5 cannot win an election). At this
/// point all preceding entries in the log are committed as well."
#[test]
fn figure_8_e_an_own_entry_commits_everything_before() {
    let mut cluster = Cluster::with_disks(
        &[(3, &[1, 2]), (3, &[1, 2]), (3, &[1]), (3, &[1]), (3, &[1, 3])],
        Limits::default(),
        step,
    );
    cluster.crash(id(5), 0);
    cluster.time_out(id(1)).expect("no invariant is broken");
    cluster.settle_with(|packet| is_among(packet, &[1, 2, 3])).expect("no invariant is broken");
    assert_eq!(cluster.state(id(1)).commit, Index(3));
    cluster.crash(id(1), 9);
    cluster.restart(id(5)).expect("it starts");
    for _ in 0..3 {
        cluster.elect(id(5)).expect("no invariant is broken");
    }
    assert_eq!(cluster.leader(), None, "S2 and S3 hold a later entry than S5");
    cluster.elect(id(3)).expect("no invariant is broken");
    assert_eq!(
        (
            cluster.leader(),
            cluster.state(id(3)).log.slice(Index(1), 2).map(|slice| slice.last_id().term)
        ),
        (Some(id(3)), Some(Term(4)))
    );
}

/// A candidate asks before its disk knows. A leads term 1, its entry is durable on A and B:
/// committed. C has it in memory only, times out, takes term 2 and asks; B grants. C crashes and
/// forgets term, vote and entry. It starts again, takes term 2 once more, and B's grant to its
/// first life arrives: C leads term 2 without the entry.
fn asks_too_early(step: StepFn) -> Result<(), Wrong> {
    let mut cluster = Cluster::new(3, Limits::default(), step);
    cluster.local_invariants = false;
    let (a, b, c) = (id(1), id(2), id(3));
    cluster.time_out(a)?;
    cluster.settle_with(|packet| is_among(packet, &[1, 2]))?;
    demand(cluster.state(a).commit == Index(1), "the entry is committed on A and B")?;
    cluster.heartbeat(a)?;
    cluster.deliver_first(a, c, false, |_| true)?;
    cluster.sync(c)?;
    cluster.deliver_first(c, a, false, |_| true)?;
    cluster.deliver_first(a, c, false, |_| true)?;
    demand(
        cluster.state(c).log.last() == Index(1) && cluster.node(c).disk.entries.is_empty(),
        "C holds it in memory",
    )?;
    cluster.time_out(c)?;
    let is_pre_vote = |message: &Message| {
        matches!(message, Message::PreVote { .. } | Message::PreVoteResponse { .. })
    };
    cluster.deliver_first(c, b, false, is_pre_vote)?;
    cluster.deliver_first(b, c, true, is_pre_vote)?;
    // Under the papers' rules there is no request on its way, since C's disk did not answer.
    let is_vote = |message: &Message| {
        matches!(message, Message::RequestVote { .. } | Message::RequestVoteResponse { .. })
    };
    cluster.deliver_first(c, b, false, is_vote)?;
    cluster.sync(b)?;
    cluster.crash(c, 0);
    cluster.restart(c)?;
    demand(cluster.state(c).log.last() == Index(0), "C forgot")?;
    cluster.time_out(c)?;
    cluster.deliver_first(b, c, false, is_pre_vote)?;
    cluster.deliver_first(b, c, false, is_vote)?;
    demand(cluster.state(c).as_leader().is_none(), "C does not lead")
}

/// Paper fig. 2, "updated on stable storage before responding to RPCs", also for a candidate's own
/// vote.
#[test]
fn a_candidate_asks_behind_its_disk() {
    struct AsksTooEarly;
    impl Rules for AsksTooEarly {
        fn request_vote_gate() -> Gate {
            Gate::Now
        }
    }
    check(asks_too_early, step_with::<AsksTooEarly>);
}

/// A leader counts what its disk does not know. A leads term 1 and sends its first entry to B while
/// it writes it; B acknowledges. A crashes before its write; B is slow. C takes term 2 with A's
/// vote, whose log is empty again, and leads without the entry: had A committed it, it would be
/// lost.
fn counts_too_early(step: StepFn) -> Result<(), Wrong> {
    let mut cluster = Cluster::new(3, Limits::default(), step);
    cluster.local_invariants = false;
    cluster.ghost.counts_copies = false;
    let (a, b, c) = (id(1), id(2), id(3));
    let is_election = |packet: &Packet| match &packet.body {
        Body::Message { message, .. } => !matches!(message, Message::AppendEntries { .. }),
        Body::Snapshot { .. } => false,
    };
    cluster.time_out(a)?;
    for _ in 0..3 {
        for node in [a, b, c] {
            if cluster.state(a).as_leader().is_none() {
                cluster.sync(node)?;
            }
        }
        while let Some(number) = cluster.network.iter().position(is_election) {
            cluster.deliver(number, false)?;
        }
    }
    demand(
        cluster.state(a).as_leader().is_some() && cluster.node(a).disk.entries.is_empty(),
        "A leads, and its entry is not durable",
    )?;
    cluster.deliver_first(a, b, false, |_| true)?;
    cluster.sync(b)?;
    cluster.deliver_first(b, a, false, |_| true)?;
    cluster.crash(a, 0);
    cluster.restart(a)?;
    cluster.network.clear();
    cluster.time_out(c)?;
    cluster.settle_with(|packet| is_among(packet, &[1, 3]))?;
    demand(cluster.leader() == Some(c), "C leads")
}

/// Dissertation §10.2.1: a leader counts its own copy when it is durable.
#[test]
fn a_leader_counts_its_disk_not_its_memory() {
    struct CountsTooEarly;
    impl Rules for CountsTooEarly {
        fn durable_after_append(_: Index, last: Index) -> Index {
            last
        }
    }
    check(counts_too_early, step_with::<CountsTooEarly>);
}

/// A short log in a high term beside a long log in a low term, and nobody else: the one has no
/// votes for its log, the other for its term, until the refusal teaches it.
fn short_log_in_a_high_term(step: StepFn) -> Result<(), Wrong> {
    let mut cluster =
        Cluster::with_disks(&[(5, &[1]), (2, &[1, 2]), (5, &[1])], Limits::default(), step);
    cluster.crash(id(3), 0);
    for node in [1, 2, 1, 2, 1, 2] {
        if cluster.leader().is_none() {
            cluster.elect(id(node))?;
        }
    }
    demand(cluster.leader() == Some(id(2)), "the long log leads")
}

/// Dissertation §9.6 with openraft#1796, etcd-io/etcd#8501: a refused pre-vote's term is adopted.
#[test]
fn a_short_log_in_a_high_term_does_not_block() {
    struct IgnoresRefusals;
    impl Rules for IgnoresRefusals {
        fn term_of(message: &Message) -> Option<Term> {
            Paper::term_of(message).filter(|_| !matches!(message, Message::PreVoteResponse { .. }))
        }
    }
    check(short_log_in_a_high_term, step_with::<IgnoresRefusals>);
}

/// A candidate persisted its term and crashed before it asked anybody. The others lead a lower term
/// and hear each other, so they refuse its pre-votes; it refuses their appends.
fn crashed_before_asking(step: StepFn) -> Result<(), Wrong> {
    let mut cluster =
        Cluster::with_disks(&[(2, &[1]), (2, &[1]), (5, &[1])], Limits::default(), step);
    cluster.time_out(id(1))?;
    cluster.settle_with(|packet| is_among(packet, &[1, 2]))?;
    demand(cluster.leader() == Some(id(1)), "the others have a leader")?;
    for _ in 0..3 {
        if let Some(leader) = cluster.leader() {
            cluster.heartbeat(leader)?;
        } else {
            cluster.time_out(id(1))?;
        }
        cluster.settle()?;
        cluster.event(id(3), Event::ElectionTimeout, Vec::new())?;
        cluster.settle()?;
    }
    let leader = cluster.leader().ok_or("nobody leads")?;
    demand(
        cluster.state(id(3)).log.last_id() == cluster.state(leader).log.last_id(),
        "the one in a high term follows",
    )
}

/// Paper §5.1 under pre-vote: an append of a lower term is answered with the own one, and the
/// leader steps down, although its voters hear it.
#[test]
fn a_lonely_high_term_does_not_block() {
    struct IgnoresAnswers;
    impl Rules for IgnoresAnswers {
        fn term_of(message: &Message) -> Option<Term> {
            Paper::term_of(message)
                .filter(|_| !matches!(message, Message::AppendEntriesResponse { .. }))
        }
    }
    check(crashed_before_asking, step_with::<IgnoresAnswers>);
}

/// Paper §5.5: "If a server crashes after completing an RPC but before responding, then it will
/// receive the same RPC again after it restarts"; and the leader notices by itself.
#[test]
fn a_crashed_follower_catches_up() {
    let mut cluster = Cluster::new(3, Limits::default(), step);
    cluster.elect(id(1)).expect("no invariant is broken");
    cluster.propose(id(1), 5).expect("no invariant is broken");
    cluster.deliver_first(id(1), id(3), false, |_| true).expect("no invariant is broken");
    cluster.crash(id(3), 0);
    cluster.settle().expect("no invariant is broken");
    assert_eq!(
        cluster.state(id(1)).commit,
        Index(6),
        "a minority of slow servers need not impact the performance (paper §2)"
    );
    cluster.restart(id(3)).expect("it starts");
    cluster.heartbeat(id(1)).expect("no invariant is broken");
    cluster.settle().expect("no invariant is broken");
    cluster.heartbeat(id(1)).expect("no invariant is broken");
    cluster.settle().expect("no invariant is broken");
    assert_eq!(cluster.state(id(3)).applied, Index(6));
}

/// Paper §5.4, Leader Completeness: what a majority acknowledged is in every later leader's log,
/// whoever of the rest crashes and whatever they forgot.
#[test]
fn what_is_committed_stays() {
    let mut cluster = Cluster::new(5, Limits::default(), step);
    cluster.elect(id(1)).expect("no invariant is broken");
    cluster.propose(id(1), 4).expect("no invariant is broken");
    cluster.settle_with(|packet| is_among(packet, &[1, 2, 3])).expect("no invariant is broken");
    assert_eq!(cluster.state(id(1)).commit, Index(5));
    for node in 1..=5 {
        cluster.crash(id(node), 0);
    }
    let kept: Vec<Entry> = cluster.node(id(2)).disk.entries.values().copied().collect();
    for node in 2..=5 {
        cluster.restart(id(node)).expect("it starts");
    }
    for node in [4, 5, 4, 5, 3] {
        cluster.elect(id(node)).expect("no invariant is broken");
    }
    assert_eq!(cluster.leader(), Some(id(3)), "four and five lack what is committed");
    let now: Vec<Entry> =
        cluster.node(id(4)).disk.entries.values().copied().take(kept.len()).collect();
    assert_eq!(now, kept);
}
