//! The model of PBFT's changes of members, on production's [`Rules`].
//!
//! An epoch has three correct members, and a liar whose signature is there whenever it helps, also
//! after the end. All that was signed can reach anybody at any time. Agreement is one step, in
//! which two correct members accept and lock an entry; the PBFT model has the votes and views.
//!
//! The founders are A, B and C. D replaces A, and then A replaces B. A rival change replaces only
//! the liar, and the liar wants a group of liars.

mod bounds;
mod check;
mod decisions;
mod mutants;
mod state;

pub use bounds::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step};
use bounds::Bounds;
use check::{Reach, require};
use decisions::Decisions;
use roadstead_spec::{
    Index,
    invariants::Broken,
    pbft::{
        Position,
        epoch::{self, Rules},
    },
};
use serde::{Deserialize, Serialize};
use state::{Entry, Members, NODES, Nodes, Replica, State, index};

struct Epochs {
    bounds: Bounds,
    host: Host,
    rules: Decisions,
}

/// What the rules need from the runtime.
#[derive(Clone, Copy, Debug)]
struct Host {
    /// It stores that a change is committed before it calls the change durable.
    records_commit: bool,
    /// After a restart it finds the change in its log.
    recovers_change: bool,
}

const HOST: Host = Host { records_commit: true, recovers_change: true };

/// What happens at a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Event {
    Approve,
    Withdraw,
    Release,
    Join { epoch: usize },
    Accept(Members),
    Order { with: usize, next: Option<Members> },
    NewView,
    Learn,
    Install { from: usize },
    Sync,
    Adopt,
    Delete,
    Restart,
}

impl Epochs {
    const fn new<R: Rules>(bounds: Bounds, host: Host) -> Self {
        Self { bounds, host, rules: Decisions::of::<R>() }
    }

    fn counts(&self, own: usize, signed_in: usize) -> bool {
        (self.rules.counts)(own as u64, epoch::first(signed_in as u64, Position::default()).view)
    }

    fn votes(&self, state: &State, node: usize) -> bool {
        state.replicas[node].as_ref().is_some_and(|it| {
            let has_seat = state.members(it.epoch).correct().has(node);
            (self.rules.votes)(has_seat, index(it.committed), index(state.bases[it.epoch]))
        })
    }

    /// Who has approved or released a change. `first`: who has, if that is searched step by step.
    fn backers(&self, epoch: usize, next: Members, first: Nodes) -> Nodes {
        match next {
            Members::Liars => Nodes::default(),
            _ if self.bounds.operators && epoch == 0 && next == Members::planned(0) => first,
            _ => Nodes::all(|_| true),
        }
    }

    /// The changes that a primary may propose.
    fn changes(&self, epoch: usize) -> impl Iterator<Item = Members> {
        let rival = (self.bounds.rival && epoch == 0).then_some(Members::Rival);
        let is_within = epoch < self.bounds.changes;
        [Members::planned(epoch), Members::Liars]
            .into_iter()
            .chain(rival)
            .filter(move |_| is_within)
    }

    fn invitations(&self, state: &State, node: usize, offer: &mut impl FnMut(Event, bool)) {
        for epoch in 0..state.bases.len() {
            let members = state.members(epoch);
            let is_wanted = self.changes(epoch).any(|next| {
                let approved = self.backers(epoch, next, state.approved);
                next.correct().has(node) && (self.rules.is_approved)(members.roster(), approved)
            });
            let is_invited = is_wanted || members.correct().has(node);
            let joins = (self.rules.joins)(state.left[node] as u64, epoch as u64);
            offer(Event::Join { epoch }, is_invited && joins);
        }
    }

    fn approvals(&self, state: &State, node: usize, offer: &mut impl FnMut(Event, bool)) {
        let (members, next) = (Members::Founders.roster(), Members::planned(0).roster());
        let (approves, ready) = (state.approves.has(node), state.nodes(|_| true));
        offer(Event::Approve, !state.approved.has(node));
        offer(Event::Withdraw, approves);
        offer(
            Event::Release,
            !state.released.has(node)
                && (self.rules.is_approved)(members, state.approved)
                && (self.rules.releases)(approves, members, next, ready),
        );
    }

    fn proposals(&self, state: &State, node: usize, offer: &mut impl FnMut(Event, bool)) {
        let accepting = |node: usize| {
            let replica = state.replicas[node].as_ref();
            replica.filter(|it| self.votes(state, node) && (self.rules.extends)(it.change()))
        };
        let Some(own) = accepting(node) else { return };
        let members = state.members(own.epoch);
        let valid = self.changes(own.epoch).filter(|next| {
            let released = self.backers(own.epoch, *next, state.released);
            (self.rules.is_valid)(members.roster(), released)
        });
        let commands = own.log.iter().filter(|entry| entry.next.is_none()).count();
        for next in valid.map(Some).chain((commands < self.bounds.commands).then_some(None)) {
            if let Some(next) = next {
                offer(Event::Accept(next), state.strays < self.bounds.strays);
            }
            for with in node + 1..NODES {
                let fits = |it: &Replica| it.log == own.log && self.counts(own.epoch, it.epoch);
                offer(Event::Order { with, next }, accepting(with).is_some_and(fits));
            }
        }
    }

    fn events(&self, state: &State, node: usize, offer: &mut impl FnMut(Event, bool)) {
        let Some(own) = &state.replicas[node] else { return self.invitations(state, node, offer) };
        let members = state.members(own.epoch);
        let has_seat = members.correct().has(node);
        if self.bounds.operators && own.epoch == 0 && has_seat {
            self.approvals(state, node, offer);
        }
        self.proposals(state, node, offer);
        offer(Event::NewView, self.votes(state, node) && own.log.len() > own.fixed());
        // An epoch also vouches for the entries of earlier ones.
        let is_vouched = |entry: &Entry| self.counts(own.epoch, entry.epoch.max(own.epoch));
        offer(Event::Learn, state.history.get(own.committed).is_some_and(is_vouched));
        for (from, source) in state.replicas.iter().enumerate() {
            let is_ahead = source.as_ref().is_some_and(|it| {
                self.counts(own.epoch, it.epoch) && self.executed(it) > own.committed
            });
            offer(Event::Install { from }, is_ahead && state.installs < self.bounds.installs);
        }
        offer(Event::Sync, own.change().is_some() && self.durable(own) < index(own.committed));
        offer(Event::Adopt, own.epoch + 1 < state.bases.len());
        let begun = state.begun[own.epoch];
        offer(
            Event::Delete,
            !has_seat && (self.rules.deletes)(members.roster(), begun, own.change()),
        );
        offer(Event::Restart, state.restarts < self.bounds.restarts);
    }

    fn executed(&self, replica: &Replica) -> usize {
        (self.rules.executes)(index(replica.committed), replica.change()).0 as usize
    }

    fn durable(&self, it: &Replica) -> Index {
        index(if self.host.records_commit { it.recorded } else { it.committed.min(it.written) })
    }

    fn accept(state: &mut State, node: usize, next: Option<Members>) -> Result<(), Broken> {
        check::voter(state, node)?;
        let own = state.replica(node);
        own.log.push(Entry { epoch: own.epoch, next });
        own.written = own.log.len();
        Ok(())
    }

    fn take(&self, state: &mut State, node: usize, event: Event) -> Result<(), Broken> {
        match event {
            Event::Approve => {
                state.approves.insert(node);
                state.approved.insert(node);
            }
            Event::Withdraw => state.approves.remove(node),
            Event::Release => {
                require(state.approves.has(node), "I-E1", "its operator does not approve")?;
                state.released.insert(node);
            }
            Event::Join { epoch } => {
                if !state.members(epoch).correct().has(node) {
                    self.check_approval(state, epoch, Members::planned(epoch))?;
                }
                state.replicas[node] = Some(Replica::default());
                state.enter(node, epoch);
            }
            Event::Accept(next) => {
                state.strays += 1;
                Self::accept(state, node, Some(next))?;
            }
            Event::Order { with, next } => {
                for voter in [node, with] {
                    Self::accept(state, voter, next)?;
                    let own = state.replica(voter);
                    own.locked = own.log.len();
                }
                let log = state.replica(node).log.clone();
                check::commit(state, &log)?;
                if log.len() > state.history.len() {
                    state.history = log;
                }
            }
            Event::NewView => {
                let own = state.replica(node);
                own.cut(own.fixed());
            }
            Event::Learn => {
                let at = state.replica(node).committed;
                let entry = state.history[at];
                state.replica(node).learn(entry);
            }
            Event::Install { from } => {
                state.installs += 1;
                let at = self.executed(state.replica(from));
                let log = state.history[..at].to_vec();
                state.replica(node).install(&log);
            }
            Event::Sync => {
                let own = state.replica(node);
                own.written = own.log.len();
                if self.host.records_commit {
                    own.recorded = own.committed;
                }
            }
            Event::Adopt => {
                let epoch = state.replica(node).epoch + 1;
                state.enter(node, epoch);
            }
            Event::Delete => {
                state.left[node] = state.replica(node).epoch;
                state.replicas[node] = None;
            }
            Event::Restart => {
                state.restarts += 1;
                let own = state.replica(node);
                own.cut(own.written);
                own.committed = own.recorded;
                if !self.host.recovers_change {
                    own.hidden = own.log.len();
                }
            }
        }
        Ok(())
    }

    /// Nodes sign an end as soon as they may, and a certificate exists as soon as its signatures
    /// do. Nobody has to use either, so waiting would add no behaviour.
    fn certify(&self, state: &mut State) -> Result<(), Broken> {
        for (node, own) in state.replicas.iter().enumerate() {
            if let Some(own) = own
                && let Some(change) = own.change()
                && (self.rules.signs_end)(self.durable(own), change)
            {
                state.ends.entry(own.log[..change.0 as usize].to_vec()).or_default().insert(node);
            }
        }
        let forged = vec![Entry { epoch: state.bases.len() - 1, next: Some(Members::Liars) }];
        for (log, signers) in
            std::mem::take(&mut state.ends).into_iter().chain([(forged, Nodes::default())])
        {
            let Some(&Entry { epoch, next: Some(next) }) = log.last() else { continue };
            let is_known = state.bases.get(epoch + 1).is_some_and(|at| state.history[..*at] == log);
            if is_known {
                continue;
            }
            if (self.rules.is_certified)(state.members(epoch).roster(), next.roster(), signers) {
                self.check_approval(state, epoch, next)?;
                let is_right = state.history == log && state.bases.len() == epoch + 1;
                require(is_right, "I-E2", "a certificate is not for the last committed entry")?;
                state.bases.push(log.len());
                state.begun.push(Nodes::default());
            } else if signers != Nodes::default() {
                state.ends.insert(log, signers);
            }
        }
        Ok(())
    }

    fn check_approval(&self, state: &State, epoch: usize, next: Members) -> Result<(), Broken> {
        let approved = self.backers(epoch, next, state.approved);
        require(state.members(epoch).has_two_of(approved), "I-E1", "no quorum has approved")
    }
}

impl Model for Epochs {
    type State = State;
    type Action = (usize, Event);

    const KINDS: &'static [&'static str] = &["operate", "order", "catch up", "hand over", "fault"];
    const INVARIANTS: &'static [Invariant] = check::INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = check::SOMETIMES;

    fn initial(&self) -> State {
        State::founded()
    }

    fn actions(&self, state: &State, out: &mut Vec<Self::Action>) {
        for node in 0..NODES {
            self.events(state, node, &mut |event, can| out.extend(can.then_some((node, event))));
        }
    }

    fn kind(&self, (_, event): Self::Action) -> usize {
        match event {
            Event::Approve | Event::Release | Event::Join { .. } => 0,
            Event::Order { .. } | Event::NewView => 1,
            Event::Learn | Event::Install { .. } => 2,
            Event::Sync | Event::Adopt | Event::Delete => 3,
            Event::Withdraw | Event::Accept(_) | Event::Restart => 4,
        }
    }

    fn step(
        &self,
        state: &mut State,
        (node, event): Self::Action,
        seen: &mut Seen,
    ) -> Result<Moved, Broken> {
        if let Some(reach) = Reach::of(state, node, event) {
            seen.note(reach as usize);
        }
        self.take(state, node, event)?;
        self.certify(state)?;
        check::copies(state)?;
        Ok(Moved::Yes)
    }

    fn legend(&self) -> String {
        "A, B, C and a Byzantine replica found the group; D replaces A, then A replaces B"
            .to_owned()
    }

    fn describe(&self, before: &State, (node, event): Self::Action, after: &State) -> Step {
        let name = |node: usize| char::from(b'A' + node as u8).to_string();
        let what = match event {
            Event::Approve => "approves the change".to_owned(),
            Event::Withdraw => "withdraws its approval".to_owned(),
            Event::Release => "releases the change".to_owned(),
            Event::Join { epoch } => format!("follows an invitation of epoch {epoch}"),
            Event::Accept(next) => format!("alone accepts a change to {next:?}"),
            Event::Order { with, next: None } => format!("prepares a command with {}", name(with)),
            Event::Order { with, next: Some(next) } => {
                format!("prepares a change to {next:?} with {}", name(with))
            }
            Event::NewView => "enters a view that begins with a shorter log".to_owned(),
            Event::Learn => "learns the next committed entry".to_owned(),
            Event::Install { from } => format!("installs the state of {}", name(from)),
            Event::Sync => "fsyncs, and signs the end of the epoch if it may".to_owned(),
            Event::Adopt => "stores the next certificate".to_owned(),
            Event::Delete => "deletes its replica".to_owned(),
            Event::Restart => "restarts".to_owned(),
        };
        let mut step = Step::local(&name(node), &what);
        if before.bases != after.bases {
            step.effects.push("epoch certificate complete".to_owned());
        }
        step
    }
}
