//! Messages and state in the notation of the Raft paper's figure 2.

use roadstead_spec::{
    EntryId, Index, NodeId,
    raft::{Config, HardState, LogShape, Message, Part, Role, Round, Run},
};

pub(crate) const fn role(role: &Role) -> &'static str {
    match role {
        Role::Follower { .. } => "follower",
        Role::PreCandidate { .. } => "pre-candidate",
        Role::Candidate { .. } => "candidate",
        Role::Leader(_) => "leader",
        Role::Recovering(_) => "recovering",
    }
}

pub(crate) fn vote(vote: Option<NodeId>) -> String {
    vote.map_or_else(|| "votedFor=null".to_owned(), |id| format!("votedFor=S{id}"))
}

pub(crate) fn hard(hard: HardState) -> String {
    format!("currentTerm={}, {}", hard.term, vote(hard.vote))
}

pub(super) fn log(log: &LogShape) -> String {
    let entries = entries(log.runs(), log.last());
    if log.base() == EntryId::default() {
        format!("log={entries}")
    } else {
        format!("log=snapshot({})+{entries}", log.base())
    }
}

/// An entry is `index@term`, and several of one term are `first..last@term`.
fn entries(runs: &[Run], last: Index) -> String {
    let mut parts = Vec::new();
    for (at, Run { first, term }) in runs.iter().enumerate() {
        let end = runs.get(at + 1).map_or(last, |next| next.first.prev());
        let start = if *first == end { String::new() } else { format!("{first}..") };
        parts.push(format!("{start}{end}@{term}"));
    }
    format!("[{}]", parts.join(" "))
}

pub(super) fn servers(ids: &[NodeId]) -> String {
    format!("{{{}}}", Vec::from_iter(ids.iter().map(|id| format!("S{id}"))).join(" "))
}

/// `C`, or `C_old,new` during joint consensus (§6).
pub(super) fn config(config: &Config) -> String {
    let (mut old, mut new, mut learners) = (Vec::new(), Vec::new(), Vec::new());
    for (id, part) in config.iter() {
        match part {
            Part::Voter | Part::Sinking(_) => {
                old.push(id);
                new.push(id);
            }
            Part::Outgoing(_) => old.push(id),
            Part::Incoming => new.push(id),
            Part::Learner | Part::Rising => learners.push(id),
        }
    }
    let voters = if old == new {
        format!("C={}", servers(&new))
    } else {
        format!("C_old,new={},{}", servers(&old), servers(&new))
    };
    if learners.is_empty() { voters } else { format!("{voters}, learners={}", servers(&learners)) }
}

pub(crate) fn message(message: &Message) -> String {
    let last_log = |last: &EntryId| position("lastLog", *last);
    match message {
        Message::PreVote { term, last } => format!("PreVote(term={term}, {})", last_log(last)),
        Message::PreVoteResponse { term, granted } => {
            format!("PreVote reply(term={term}, voteGranted={granted})")
        }
        Message::RequestVote { term, last } => {
            format!("RequestVote(term={term}, {})", last_log(last))
        }
        Message::RequestVoteResponse { term, granted } => {
            format!("RequestVote reply(term={term}, voteGranted={granted})")
        }
        Message::AppendEntries { term, slice, commit, round: Round(round) } => format!(
            "AppendEntries(term={term}, {}, entries={}{}{})",
            position("prevLog", slice.prev),
            entries(&slice.runs, slice.last),
            unless_zero("leaderCommit", commit.0),
            unless_zero("round", *round),
        ),
        Message::AppendEntriesResponse { term, result, round: Round(round) } => {
            let result = match result {
                Ok(index) => format!("success=true, matchIndex={index}"),
                Err(behind) => {
                    format!("success=false{}", unless_zero("lastLogIndex", behind.last.0))
                }
            };
            format!("AppendEntries reply(term={term}, {result}{})", unless_zero("round", *round))
        }
        Message::ReadIndex { term, id } => format!("ReadIndex(term={term}, id={})", id.number),
        Message::ReadIndexResponse { term, id, index } => {
            let result = index.map_or("success=false".to_owned(), |it| format!("readIndex={it}"));
            format!("ReadIndex reply(term={term}, id={}, {result})", id.number)
        }
        Message::Recovery { nonce } => format!("Recovery(nonce={nonce})"),
        Message::RecoveryResponse { nonce, term, last, .. } => {
            format!("Recovery reply(nonce={nonce}, term={term}, {})", last_log(last))
        }
        Message::TimeoutNow { term, last } => {
            format!("TimeoutNow(term={term}, {})", last_log(last))
        }
    }
}

/// A pair of arguments such as `prevLogIndex` and `prevLogTerm`.
pub(super) fn position(name: &str, entry: EntryId) -> String {
    format!("{name}Index={}{}", entry.index, unless_zero(&format!("{name}Term"), entry.term.0))
}

fn unless_zero(name: &str, value: u64) -> String {
    if value == 0 { String::new() } else { format!(", {name}={value}") }
}
