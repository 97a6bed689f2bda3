//! What can be seen of a group without looking into a member's reasons: what disks hold, which
//! messages leave, what clients hear; and of leaders, which log they lead with.
//!
//! `model/proof/runs.py` finds the rules of `model/proof/raft.py` that explain it. So nothing here names a
//! rule.

use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    raft::{Event, HardState, LogShape, Message, ReadId, Round, State},
};
use serde_json::{Value, json};

/// Something that was seen.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Observation {
    /// After a write became durable: what the disk holds now.
    Disk(NodeId, HardState, LogShape),
    /// A leader has this log in memory.
    Leads(NodeId, Term, LogShape),
    /// The leader of a term takes entries for committed, through this one.
    Commits(NodeId, Term, Index),
    /// Entries through this one go to the state machine.
    Applies(NodeId, Index),
    /// A request for votes left, with the candidate's last entry.
    Asks(NodeId, Term, EntryId),
    /// A vote left, for this candidate.
    Votes(NodeId, Term, NodeId),
    /// An answer to the leader of a term left: entries through this one are on the disk.
    Acknowledges(NodeId, Term, Index),
    /// A member takes a round of the leader of a term for one of its leader.
    Follows(NodeId, Term, Round),
    /// A member started with this state.
    Starts(NodeId, HardState, LogShape),
    /// A leader was asked for a read, which waits for this round.
    Reads(NodeId, Term, ReadId, Round),
    /// A leader answered a read: apply through this index.
    Serves(ReadId, Index),
}

impl Observation {
    /// As a line of JSON has it.
    pub fn value(&self) -> Value {
        let read = |id: &ReadId| json!([id.node, id.boot, id.number]);
        match self {
            Self::Disk(node, hard, log) => json!(["disk", node, hard.term, hard.vote, shape(log)]),
            Self::Leads(node, term, log) => json!(["leads", node, term, shape(log)]),
            Self::Commits(node, term, index) => json!(["commits", node, term, index]),
            Self::Applies(node, index) => json!(["applies", node, index]),
            Self::Asks(node, term, last) => json!(["asks", node, term, [last.term, last.index]]),
            Self::Votes(node, term, candidate) => json!(["votes", node, term, candidate]),
            Self::Acknowledges(node, term, index) => json!(["acknowledges", node, term, index]),
            Self::Follows(node, term, round) => json!(["follows", node, term, round]),
            Self::Starts(node, hard, log) => {
                json!(["starts", node, hard.term, hard.vote, shape(log)])
            }
            Self::Reads(node, term, id, round) => json!(["reads", node, term, read(id), round]),
            Self::Serves(id, index) => json!(["serves", read(id), index]),
        }
    }
}

/// Last entry of the snapshot, first index of each later term, last index.
fn shape(log: &LogShape) -> Value {
    let runs: Vec<_> = log.runs().iter().map(|run| json!([run.term, run.first])).collect();
    json!([[log.base().term, log.base().index], runs, log.last()])
}

/// What a step of the core shows.
pub fn of_step(before: &State, event: &Event, after: &State, out: &mut Vec<Observation>) {
    let (node, term) = (after.id, after.hard.term);
    let Some(leader) = after.as_leader() else {
        if let Event::Receive { message: Message::AppendEntries { term: of, round, .. }, .. } =
            event
            && *of == term
            && *round > Round(0)
        {
            out.push(Observation::Follows(node, term, *round));
        }
        return;
    };
    let led = before.as_leader().is_some() && before.hard.term == term;
    if !led || before.log.last_id() != after.log.last_id() {
        out.push(Observation::Leads(node, term, after.log.clone()));
    }
    let asked = match event {
        Event::Read { id } => Some(*id),
        Event::Receive { message: Message::ReadIndex { id, .. }, .. } => Some(*id),
        _ => None,
    };
    if let Some(id) = asked {
        // A group of one has answered it already.
        let waiting = leader.reads.iter().find(|read| read.id == id);
        let round = waiting.map_or(leader.round, |read| read.round);
        out.push(Observation::Reads(node, term, id, round));
    }
    if after.commit > before.commit {
        out.push(Observation::Commits(node, term, after.commit));
    }
}

/// What a message shows that leaves.
pub fn of_message(from: NodeId, to: NodeId, message: &Message) -> Option<Observation> {
    match message {
        Message::RequestVote { term, last } => Some(Observation::Asks(from, *term, *last)),
        Message::RequestVoteResponse { term, granted: true } => {
            Some(Observation::Votes(from, *term, to))
        }
        Message::AppendEntriesResponse { term, result: Ok(matched), .. } if matched.0 > 0 => {
            Some(Observation::Acknowledges(from, *term, *matched))
        }
        Message::ReadIndexResponse { id, index: Some(index), .. } => {
            Some(Observation::Serves(*id, *index))
        }
        Message::PreVote { .. }
        | Message::PreVoteResponse { .. }
        | Message::RequestVoteResponse { granted: false, .. }
        | Message::AppendEntries { .. }
        | Message::AppendEntriesResponse { .. }
        | Message::ReadIndex { .. }
        | Message::ReadIndexResponse { index: None, .. }
        | Message::Recovery { .. }
        | Message::RecoveryResponse { .. }
        | Message::TimeoutNow { .. } => None,
    }
}
