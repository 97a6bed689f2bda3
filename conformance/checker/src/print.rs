//! Records in a line each, for people.

pub(crate) mod pbft;

use roadstead_spec::{
    EntryId, Index,
    outbox::{Ticket, Write},
    raft::{Append, Effect, Event, Gate, HardState, Message, Role, Slice},
    trace::{Content, Dispatched, Fact, Linked, Record, What, Written},
    wire::Version,
};

/// Text from a file, with everything escaped that could control a terminal or begin a line.
pub(crate) fn escaped(text: &str) -> String {
    let mut shown = String::new();
    for it in text.chars() {
        match it {
            '"' | '\'' | '\\' => shown.push(it),
            _ => shown.extend(it.escape_debug()),
        }
    }
    shown
}

/// A whole record.
pub fn record(record: &Record) -> String {
    let what = match &record.what {
        What::Booted { .. } => "starts".to_owned(),
        What::Ended => "shuts down".to_owned(),
        What::Group { group, fact, .. } => format!("group {group}: {}", self::fact(fact)),
        What::Pbft { group, fact, .. } => format!("group {group}: {}", pbft::fact(fact)),
        What::Dispatched(step) => dispatched(step),
        What::Linked(Linked { peer, boot, dialled, version }) => format!(
            "{} node {peer}{}, {} header",
            if *dialled { "connects to" } else { "accepts" },
            boot.map_or_else(String::new, |boot| format!(" (boot {boot})")),
            if *version == Version::Extended { "extended" } else { "legacy" }
        ),
    };
    format!("{} node {} {what}", record.sequence, record.node)
}

/// A record of a dump: a state is where the group stands then, and need not be its start.
pub fn kept(record: &Record) -> String {
    match &record.what {
        What::Group { group, fact: Fact::Recovered { state, .. }, .. } => {
            let role = match state.role {
                Role::Follower { .. } => "a follower",
                Role::PreCandidate { .. } => "a pre-candidate",
                Role::Candidate { .. } => "a candidate",
                Role::Leader(_) => "the leader",
                Role::Recovering(_) => "a member that lost data",
            };
            let (hard, log) = (hard(&state.hard), &state.log);
            let (base, last) = (id(log.base()), id(log.last_id()));
            let (commit, applied) = (state.commit, state.applied);
            format!(
                "{} node {} group {group}: is {role} in {hard}, log {base} to {last}, commit \
                 {commit}, applied {applied}",
                record.sequence, record.node
            )
        }
        _ => self::record(record),
    }
}

fn dispatched(step: &Dispatched) -> String {
    match step {
        Dispatched::Register { group, incarnation, refused: None } => {
            format!("registers group {group} ({incarnation})")
        }
        Dispatched::Register { group, incarnation, refused: Some(why) } => {
            format!("does not register group {group} ({incarnation}): {why}")
        }
        Dispatched::Remove { group, incarnation } => {
            format!("removes group {group} ({incarnation})")
        }
        Dispatched::Leave { group, incarnation } => format!("leaves group {group} ({incarnation})"),
        Dispatched::Refuse { from, group, incarnation, why } => {
            format!("refuses a frame of node {from} for group {group} ({incarnation}): {why}")
        }
    }
}

fn fact(fact: &Fact) -> String {
    match fact {
        Fact::Recovered { state, .. } => format!(
            "recovers {}, log {} to {}, applied {}",
            hard(&state.hard),
            id(state.log.base()),
            id(state.log.last_id()),
            state.applied
        ),
        Fact::Stepped { event, effects, .. } => {
            format!("on {} -> [{}]", self::event(event), self::effects(effects))
        }
        Fact::Issued {
            ticket,
            write: Written::Persist { hard: None, truncate_from: None },
            content,
        } => format!("starts write {ticket}: {}", self::content(content)),
        Fact::Issued { ticket, write, content } => {
            format!("starts write {ticket}: {}, {}", written(write), self::content(content))
        }
        Fact::Compacted { through } => format!("compacts the log through {through}"),
        Fact::Durable { through } => format!("write {through} is durable"),
        Fact::Sent { to, message, after, .. } => {
            format!("sends {} to node {to}{}", self::message(message), gate(*after))
        }
        Fact::Dropped { to, message, after } => {
            format!("drops {} to node {to}{}", self::message(message), gate(*after))
        }
        Fact::Received { from, message, .. } => {
            format!("receives {} from node {from}", self::message(message))
        }
        Fact::Applied { content } => format!("applies {}", self::content(content)),
        Fact::Installed { at } => format!("installs snapshot {}", id(*at)),
    }
}

/// The write that a message waited for, if any.
pub(crate) fn gate(after: Ticket) -> String {
    if after == Ticket::NONE { String::new() } else { format!(" after write {after}") }
}

fn id(id: EntryId) -> String {
    format!("{}@{}", id.index, id.term)
}

fn hard(hard: &HardState) -> String {
    format!(
        "term {}, voted for {}",
        hard.term,
        hard.vote.map_or("nobody".to_owned(), |vote| vote.to_string())
    )
}

/// Entries by id.
pub fn content(content: &Content) -> String {
    let ids: Vec<_> = (content.first.0..)
        .zip(&content.entries)
        .map(|(index, (term, _))| id(EntryId { term: *term, index: Index(index) }))
        .collect();
    match &ids[..] {
        [] => "no entries".to_owned(),
        [one] => format!("entry {one}"),
        [first, .., last] => format!("entries {first} to {last}"),
    }
}

fn slice(slice: &Slice) -> String {
    if slice.is_empty() {
        format!("no entries after {}", id(slice.prev))
    } else {
        format!("entries after {} through {}", id(slice.prev), id(slice.last_id()))
    }
}

/// A message with what matters in it.
pub fn message(message: &Message) -> String {
    match message {
        Message::PreVote { term, last } => format!("PreVote(term {term}, last {})", id(*last)),
        Message::PreVoteResponse { term, granted } => {
            format!("PreVoteResponse(term {term}, granted {granted})")
        }
        Message::RequestVote { term, last } => {
            format!("RequestVote(term {term}, last {})", id(*last))
        }
        Message::RequestVoteResponse { term, granted } => {
            format!("RequestVoteResponse(term {term}, granted {granted})")
        }
        Message::AppendEntries { term, slice, commit, round } => {
            format!(
                "AppendEntries(term {term}, {}, commit {commit}, round {})",
                self::slice(slice),
                round.0
            )
        }
        Message::AppendEntriesResponse { term, result: Ok(matched), round } => {
            format!("AppendEntriesResponse(term {term}, matched {matched}, round {})", round.0)
        }
        Message::AppendEntriesResponse { term, result: Err(behind), round } => {
            format!(
                "AppendEntriesResponse(term {term}, rejected, last index {}, round {})",
                behind.last, round.0
            )
        }
        Message::Recovery { nonce } => format!("Recovery({nonce:x})"),
        Message::RecoveryResponse { nonce, term, last, .. } => {
            format!("RecoveryResponse({nonce:x}, term {term}, last {})", id(*last))
        }
        Message::TimeoutNow { term, last } => {
            format!("TimeoutNow(term {term}, last {})", id(*last))
        }
        Message::ReadIndex { term, id } => {
            format!("ReadIndex(term {term}, read {} of node {})", id.number, id.node)
        }
        Message::ReadIndexResponse { term, id, index } => {
            let index = index.map_or("none".to_owned(), |index| index.to_string());
            format!(
                "ReadIndexResponse(term {term}, read {} of node {}, index {index})",
                id.number, id.node
            )
        }
    }
}

/// An event.
pub fn event(event: &Event) -> String {
    match event {
        Event::Receive { from, message } => {
            format!("{} from node {from}", self::message(message))
        }
        Event::Recover { nonce } => format!("Recover({nonce:x})"),
        Event::Propose { count } => format!("Propose({count})"),
        Event::Read { id } => format!("Read({})", id.number),
        Event::Persisted { mark } => format!("Persisted({}@{})", mark.index, mark.term),
        Event::Applied { through } => format!("Applied({through})"),
        Event::SnapshotTaken { at, keep: u64::MAX } => format!("SnapshotTaken({})", id(*at)),
        Event::SnapshotTaken { at, keep } => format!("SnapshotTaken({}, keep {keep})", id(*at)),
        Event::SnapshotReceived { from, term, at, .. } => {
            format!("SnapshotReceived(from {from}, term {term}, {})", id(*at))
        }
        Event::SnapshotFailed { to } => format!("SnapshotFailed({to})"),
        Event::Unreachable { peer } => format!("Unreachable({peer})"),
        Event::Change { on, goal } => format!("Change(on {on}, {goal:?})"),
        Event::Advance => "Advance".to_owned(),
        Event::Transfer { to } => format!("Transfer({to})"),
        Event::ElectionTimeout
        | Event::MinimumTimeout
        | Event::HeartbeatTimeout
        | Event::DiskStalled => crate::coverage::event_kind(event).to_owned(),
    }
}

/// Effects, in order.
pub fn effects(effects: &[Effect]) -> String {
    effects.iter().map(effect).collect::<Vec<_>>().join("; ")
}

fn effect(effect: &Effect) -> String {
    match effect {
        Effect::Persist { hard, truncate_from, append, .. } => {
            format!("Persist({})", persist(*hard, *truncate_from, append.as_ref()))
        }
        Effect::InstallSnapshot { at, .. } => format!("InstallSnapshot({})", id(*at)),
        Effect::Send { to, message, gate } => {
            let gate = if *gate == Gate::AfterPersist { " once durable" } else { "" };
            format!("Send(to {to}{gate}, {})", self::message(message))
        }
        Effect::Apply { through } => format!("Apply({through})"),
        Effect::Compact { through } => format!("Compact({through})"),
        Effect::SendSnapshot { to, at } => format!("SendSnapshot(to {to}, {})", id(*at)),
        Effect::ReadReady { id, index } => format!("ReadReady({} at {index})", id.number),
        Effect::Refuse { .. } | Effect::ResetElectionTimer => {
            crate::coverage::effect_kind(effect).to_owned()
        }
        Effect::Halt { invariant } => format!("Halt({invariant:?})"),
    }
}

fn persist(
    new: Option<HardState>,
    truncate_from: Option<Index>,
    append: Option<&Append>,
) -> String {
    let truncate = truncate_from.map(|from| format!("truncate from {from}"));
    let append = append.map(|append| {
        format!(
            "append {} to {}",
            append.runs.first().map_or(append.last, |run| run.first),
            append.last
        )
    });
    let parts: Vec<_> =
        truncate.into_iter().chain(append).chain(new.map(|new| hard(&new))).collect();
    if parts.is_empty() { "nothing".to_owned() } else { parts.join(", ") }
}

/// A write as the outbox lets it out.
pub fn write(write: &Write) -> String {
    match write {
        Write::Persist { hard, truncate_from, append } => {
            persist(*hard, *truncate_from, append.as_ref())
        }
        Write::InstallSnapshot { at, keep_suffix, .. } => {
            format!("install snapshot {}, keep later entries: {keep_suffix}", id(*at))
        }
    }
}

/// A write as the disk was told.
pub fn written(written: &Written) -> String {
    match written {
        Written::Persist { hard, truncate_from } => persist(*hard, *truncate_from, None),
        Written::Install { at, keep_suffix, .. } => {
            format!("install snapshot {}, keep later entries: {keep_suffix}", id(*at))
        }
    }
}
