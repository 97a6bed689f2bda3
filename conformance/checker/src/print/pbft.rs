//! The records of PBFT groups. A position is printed as `index#digest`.

use roadstead_spec::{
    pbft::{
        Effect, Event, Hard, Message, Position,
        epoch::{Roster, Seat, Stage},
    },
    raft::Gate,
    trace::{EpochFact, PbftFact},
    wire::body::Ballot,
};

pub(super) fn fact(fact: &PbftFact) -> String {
    match fact {
        PbftFact::Recovered { state, applied, .. } => {
            let (hard, last) = (hard(&state.hard), position(&state.log.last()));
            format!("recovers {hard}, log through {last}, applied {}", applied.index)
        }
        PbftFact::Stepped { event, effects, .. } => {
            format!("on {} -> [{}]", self::event(event), self::effects(effects))
        }
        PbftFact::Durable(through) => format!("write {through} is durable"),
        PbftFact::Signed(signed) => format!("signs {}", message(signed)),
        PbftFact::Applied(content) => format!("applies {}", super::content(content)),
        PbftFact::Installed(at) => format!("installs snapshot {at}"),
        PbftFact::Began { epoch, base, .. } => {
            format!("begins epoch {epoch} at {}", position(base))
        }
        PbftFact::Epoch { fact, .. } => epoch_fact(fact),
    }
}

pub(crate) fn epoch_fact(fact: &EpochFact) -> String {
    match fact {
        EpochFact::Entered { epoch: number, base, members, own, .. } => {
            format!("enters {} as {}", epoch(*number, base, members), seats(&[*own]))
        }
        EpochFact::Saving { ticket, approved } => {
            let approved = approved.as_ref().map_or("no change".to_owned(), |it| seats(it.seats()));
            format!("membership write {ticket}: the operator approves {approved}")
        }
        EpochFact::Saved(through) => format!("membership write {through} is durable"),
        EpochFact::Signed(_, signed) => format!("signs {}", ballot(signed)),
        EpochFact::Received { from, ballots } => {
            let ballots: Vec<_> = ballots.iter().map(|(_, it)| ballot(it)).collect();
            format!("receives the ballots [{}] from node {from}", ballots.join("; "))
        }
        EpochFact::Ordered { at, ballot: it, signers } => {
            format!("appends {} at {}, signed by {}", ballot(it), position(at), seats(signers))
        }
        EpochFact::Certified { ballot: it, signers } => {
            format!("accepts the certificate {}, signed by {}", ballot(it), seats(signers))
        }
        _ => format!("{fact:?}"),
    }
}

pub(crate) fn epoch(number: u64, base: &Position, members: &Roster) -> String {
    format!("epoch {number} (base {}, members {})", position(base), seats(members.seats()))
}

pub(crate) fn ballot(Ballot { stage, next }: &Ballot) -> String {
    match stage {
        Stage::End(at) => format!("End({}, members {})", position(at), seats(next.seats())),
        _ => format!("{stage:?}(members {})", seats(next.seats())),
    }
}

/// Each as `node/key`, with the first two bytes of the key.
fn seats(seats: &[Seat]) -> String {
    let seat = |Seat { node, key }: &Seat| format!("{node}/{:02x}{:02x}", key[0], key[1]);
    seats.iter().map(seat).collect::<Vec<_>>().join(" ")
}

fn position(at: &Position) -> String {
    format!("{}#{:?}", at.index, at.digest)
}

fn hard(Hard { view, entered, lock }: &Hard) -> String {
    let pending = if *entered { "" } else { " (not entered)" };
    format!("view {view}{pending}, prepared {} in view {}", position(&lock.at), lock.view)
}

pub(crate) fn message(message: &Message) -> String {
    match message {
        Message::PrePrepare { view, prev, end } => {
            format!("PrePrepare(view {view}, after {} through {})", position(prev), position(end))
        }
        Message::Prepare { view, at } => format!("Prepare(view {view}, {})", position(at)),
        Message::Commit { view, at } => format!("Commit(view {view}, {})", position(at)),
        Message::Complaint { view } => format!("Complaint(view {view})"),
        Message::ViewChange { view, lock } => format!(
            "ViewChange(view {view}, prepared {} in view {})",
            position(&lock.at),
            lock.view
        ),
        Message::NewView { view, changes } => {
            let nodes: Vec<_> = changes.iter().map(|change| change.by.to_string()).collect();
            format!("NewView(view {view}, view changes of nodes {})", nodes.join(", "))
        }
    }
}

pub(crate) fn event(event: &Event) -> String {
    match event {
        Event::Receive { from, message } => format!("{} from node {from}", self::message(message)),
        Event::Propose { end } => format!("Propose({})", position(end)),
        Event::Fetched { end, fork } => format!("Fetched({}, fork {fork})", position(end)),
        Event::Learned { end, made, fork } => {
            format!("Learned({}, view {made}, fork {fork})", position(end))
        }
        Event::Restored { at, made } => format!("Restored({}, view {made})", position(at)),
        Event::Impatient => "ViewChangeTimeout".to_owned(),
    }
}

pub(crate) fn effects(effects: &[Effect]) -> String {
    effects.iter().map(effect).collect::<Vec<_>>().join("; ")
}

fn effect(effect: &Effect) -> String {
    match effect {
        Effect::Persist { hard, truncate_from, append } => {
            let parts = [
                truncate_from.map(|from| format!("truncate from {from}")),
                append.map(|it| format!("append {} to {}", it.after.next(), position(&it.end))),
                hard.as_ref().map(self::hard),
            ];
            format!("Persist({})", parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
        }
        Effect::Restore { at } => format!("Restore({})", position(at)),
        Effect::Broadcast { message, gate } => {
            let gate = if *gate == Gate::AfterPersist { " once durable" } else { "" };
            format!("Broadcast({}{gate})", self::message(message))
        }
        Effect::Fetch { wanted } => format!("Fetch({})", position(wanted)),
        Effect::Apply { through } => format!("Apply({through})"),
        Effect::Refuse { primary } => format!("Refuse(primary {primary})"),
        Effect::Halt { invariant } => format!("Halt({invariant:?})"),
    }
}
