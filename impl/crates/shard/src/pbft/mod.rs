//! A member of a PBFT group: the runtime around [`roadstead_spec::pbft`].
//!
//! It does what the core cannot: it signs what leaves and checks who signed what comes (`votes`),
//! keeps the entries whose digests the core compares (`chain`), bundles what this node's clients
//! ask for (`requests`), makes batches of everybody's bundles while it leads (`lead`), fetches
//! what it lacks (`catch_up`, `state`), compacts its log behind checkpoints (`checkpoints`), and
//! loses its patience with a primary that does not serve (`patience`).
//!
//! **Architecture Invariant:** the core hears nothing that was not signed by whom it names. What is
//! unsigned (questions, signs of life) changes nothing but what is sent to whom.

pub mod batch;
mod catch_up;
pub mod chain;
mod checkpoints;
mod clients;
mod evidence;
mod hear;
mod lead;
mod member;
mod patience;
mod record;
mod requests;
pub mod seal;
mod send;
mod state;
mod step;
#[cfg(test)]
mod tests;
mod votes;

use super::{
    context::Context, intake::Intake, progress::Progress, slot::Opening, tail::Tail, timers::Millis,
};
use bytes::Bytes;
use catch_up::CatchUp;
use chain::Chain;
use checkpoints::Checkpoints;
use lead::Gathered;
use patience::Patience;
use record::Record;
use requests::Requests;
use roadstead_applier::{GroupKey, StateEpoch};
use roadstead_spec::{
    EntryId, GroupId, Index, NodeId, Term,
    outbox::{Outbox, Ticket},
    pbft::{self, Certificate, Hard, Limits, Log, Message, Params, Position, State},
    raft::{Effect, HardState},
    trace::PbftFact,
    wire::body::{Proposal, Signed, Standing},
};
use roadstead_store::{GroupRecord, Kept, LogSize, Recovered};
use seal::Seal;
use state::States;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use votes::Votes;

/// Batches that may be open. All members must agree on it: more are not taken.
const OPEN_BATCHES_MAX: u16 = 8;

/// What another member said last.
#[derive(Clone, Copy, Debug, Default)]
struct Peer {
    standing: Standing,
    heard: Millis,
}

/// A running PBFT group.
pub(crate) struct Replica {
    group: GroupId,
    key: GroupKey,
    intake: Intake,
    params: Params,
    state: State,
    outbox: Outbox<Message>,
    seal: Seal,
    chain: Chain,
    tail: Tail,
    size: LogSize,
    apply: Progress,
    /// Where the state machine's data lies.
    epoch: StateEpoch,
    /// First entry that the log still has.
    first: Index,
    /// The state machine's data is durable through here.
    durable: EntryId,
    checkpoints: Checkpoints,
    states: States,
    /// As it was last given to the disk.
    record: Record,
    /// Term and vote as they were last given to the disk.
    hard: Option<HardState>,
    /// The lock of each write that the outbox has not let out yet, if it is a new one.
    locks: VecDeque<Option<Certificate>>,
    votes: Votes,
    /// What this member said to all, itself included, and has not heard yet.
    told: VecDeque<Signed>,
    /// What it said last, to be said again if nothing moves.
    said: Vec<Signed>,
    /// Entries of the last proposal, packed.
    proposal: (Position, Bytes),
    /// The write with which the view was entered, and the end of what was proposed in it.
    entered_by: Ticket,
    proposed: Index,
    /// The last ones that were taken from a primary.
    proposals: VecDeque<Proposal>,
    /// Proposals through here went by the lane for bulk data.
    bulk_through: Index,
    /// The newest bundle of each member that the log has.
    in_log: BTreeMap<NodeId, (u64, u64)>,
    requests: Requests,
    gathered: Gathered,
    peers: BTreeMap<NodeId, Peer>,
    catch_up: CatchUp,
    patience: Patience,
    waits_for_disk: Option<Millis>,
    broken: Option<String>,
    absent_at: BTreeSet<NodeId>,
}

impl Replica {
    /// The member as its disk has it. Its state machine has applied entries through `applied`.
    pub(crate) fn begin(
        ctx: &mut Context,
        record: &GroupRecord,
        key: GroupKey,
        opening: Opening,
        applied: EntryId,
    ) -> Result<Self, String> {
        let Opening { recovered, size, classifier, epoch } = opening;
        let Recovered { hard, base, runs, last, kept, .. } = recovered;
        let node = ctx.options.node;
        let keys = ctx.options.keys.as_ref().ok_or(
            "this node has no key, and a pbft group needs one: run `roadstead keys new n1.key`, \
             and write `key = \"n1.key\"` into the configuration",
        )?;
        if hard != HardState::new(hard.term, hard.vote) {
            return Err(FORGOTTEN.to_owned());
        }
        let limits = Limits { open_batches_max: OPEN_BATCHES_MAX };
        let params = Params::new(&record.members, limits).map_err(|error| error.to_string())?;
        let seal = Seal::new(keys, node, record)?;
        let Kept { record: kept_record, since, entries } = kept;
        let own =
            kept_record.map_or_else(|| Ok(Record::default()), |it| Record::from_bytes(&it))?;
        let begins = own.begins(since);
        let begins =
            begins.ok_or("the log and the record of its digests do not fit: it lost data")?;
        let made =
            runs.iter().rev().find(|run| run.first <= since).map_or(base.term, |run| run.term);
        let mut chain = Chain::behind(begins, made);
        let mut tail = Tail::behind(since);
        let mut in_log = BTreeMap::new();
        for (entry, index) in entries.iter().zip(since.next().0..) {
            chain.push(entry);
            tail.push(Index(index), entry.clone());
            lead::note(&mut in_log, entry);
        }
        ctx.tail_bytes += tail.bytes();
        let committed = chain.at(applied.index.max(since)).filter(|_| chain.last().index == last);
        let committed =
            committed.ok_or("the log ends before what its state machine has applied")?;
        let last = chain.last();
        chain.commit(committed.index);
        let state = recover(node, hard, own.lock, (committed, chain.committed_view()), last)?;
        let patience = Patience::begin(ctx.now, state.hard.view);
        let mut replica = Self {
            group: record.group,
            key,
            intake: Intake::new(record.group, key, classifier),
            params,
            state,
            outbox: Outbox::new(applied.index),
            seal,
            chain,
            tail,
            size,
            apply: Progress::from(applied),
            epoch,
            first: base.index.next(),
            durable: base,
            checkpoints: Checkpoints::default(),
            states: States::default(),
            record: own,
            hard: Some(hard),
            locks: VecDeque::new(),
            votes: Votes::default(),
            told: VecDeque::new(),
            said: Vec::new(),
            proposal: Default::default(),
            entered_by: Ticket::NONE.next(),
            proposed: Index(0),
            proposals: VecDeque::new(),
            bulk_through: Index(0),
            in_log,
            requests: Requests::default(),
            gathered: Gathered::default(),
            peers: BTreeMap::new(),
            catch_up: CatchUp::default(),
            patience,
            waits_for_disk: None,
            broken: None,
            absent_at: BTreeSet::new(),
        };
        replica.note(ctx, || PbftFact::Recovered {
            params: Box::new(replica.params.clone()),
            state: Box::new(replica.state.clone()),
            applied,
        });
        // What was committed before the restart need not be agreed on again.
        replica.accept(ctx, vec![Effect::Apply { through: committed.index }], &step::NOTHING);
        replica.leave_again(ctx);
        Ok(replica)
    }

    /// Records what happened, if the run is recorded.
    fn note(&self, ctx: &mut Context, fact: impl FnOnce() -> PbftFact) {
        ctx.records.pbft(self.group, self.key.incarnation, fact);
    }

    /// Who leads the view.
    fn primary(&self) -> NodeId {
        <pbft::Paper as pbft::Rules>::primary(&self.params, self.state.hard.view)
    }

    /// Whether this node leads, and serves.
    fn leads(&self) -> bool {
        self.state.hard.entered && self.primary() == self.state.id
    }

    /// How many members are a quorum, and how many include one that does not lie.
    fn quorums(&self) -> (usize, usize) {
        let members = self.params.members().len();
        (
            <pbft::Paper as pbft::Rules>::quorum(members),
            <pbft::Paper as pbft::Rules>::weak_quorum(members),
        )
    }

    /// The other members.
    fn others(&self) -> Vec<NodeId> {
        self.params.members().iter().filter(|member| *member != self.state.id).collect()
    }

    /// Where this member stands.
    fn standing(&self) -> Standing {
        let Hard { view, entered, .. } = self.state.hard;
        let (committed, last) = (self.state.log.committed().index, self.state.log.last().index);
        let wants_checkpoint = self.is_state_wanted() || self.checkpoints.overdue.is_some();
        Standing { view, entered, committed, last, first: self.first, wants_checkpoint }
    }

    /// Stops the group; the shard sees it when the turn is over.
    fn halt(&mut self, reason: impl Into<String>) {
        self.broken.get_or_insert(reason.into());
    }
}

/// A member that forgot what it signed may sign something else: it would count as one that lies.
const FORGOTTEN: &str = "this node's data folder is an older copy of itself, or replaces a lost \
                         one: a member of a pbft group that forgot what it signed must not sign \
                         again, and the others go on without it. To have all members again, make a \
                         new group (raise `generation` on all members) and copy the data";

/// Term and vote, as the store has them for every protocol: the view, and the primary with whom
/// this member entered it. A new group begins in view 1, which nobody needs to write down.
fn stored(hard: Hard, primary: NodeId) -> HardState {
    HardState::new(hard.view, hard.entered.then_some(primary))
}

fn recover(
    node: NodeId,
    stored: HardState,
    lock: Certificate,
    (committed, made): (Position, Term),
    last: Position,
) -> Result<State, String> {
    if stored.term == Term(0) && last == Position::default() {
        return Ok(pbft::found(node));
    }
    let hard = match stored.term {
        Term(0) => Hard { lock, ..Hard::FIRST },
        view => Hard { view, entered: stored.vote.is_some(), lock },
    };
    let ends = if last == committed { Vec::new() } else { vec![last] };
    pbft::recover(node, hard, Log::new(committed, ends), made).map_err(|error| error.to_string())
}
