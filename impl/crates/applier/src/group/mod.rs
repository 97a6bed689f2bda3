//! The applier's state for one group: its state machine, last applied entry and queued entries.

mod calls;
pub(super) mod query;
mod slices;

pub(super) use self::{
    calls::{Call, Called},
    query::{Query, is_expired},
};
use crate::{
    data,
    executed::Executed,
    external::Pulse,
    failure::Failure,
    ids::{GroupKey, StateEpoch},
    job::{Done, JobName, Outcome},
    machine::Fenced,
    overlay::Overlay,
    run::{Run, Scratch},
    staging::Staging,
    transaction::{Keys, Transaction, View},
};
use bytes::Bytes;
use roadstead_base::{
    answer::{Answer, Withheld},
    flow::Account,
    restore,
    state_machine::StateMachine,
};
use roadstead_env::engine::{Batch, Read};
use roadstead_spec::{EntryId, Index, trace::Content};
use roadstead_store::{entry::Entry, pool::Pool, prefix};
use std::{collections::VecDeque, sync::Arc, time::Duration};

/// A group that was opened.
pub(super) struct Group {
    pub(super) key: GroupKey,
    pub(super) epoch: StateEpoch,
    /// The highest epoch that may have keys: a reception takes the next one.
    pub(super) epoch_max: StateEpoch,
    /// Whether keys lay under lower epochs when the group was opened.
    pub(super) has_older_epochs: bool,
    /// Last entry that the data includes; committed, except within [`Group::apply`].
    pub(super) applied: EntryId,
    /// `applied` when a checkpoint last reported it.
    pub(super) reported: EntryId,
    /// What had closed it at the last report.
    reported_closure: Option<restore::Closure>,
    pub(super) machine: Machine,
    /// After which entry the data was found to differ from that of a quorum.
    pub(super) corrupt_at: Option<Index>,
    pub(super) staging: Option<Staging>,
    pub(super) executed: Executed,
    /// What its machine says of itself.
    pub(super) is_slow: bool,
    /// Of a slow machine: they go with it to another thread.
    pub(super) queries: VecDeque<Query>,
    /// Of a machine with a database of its own: how its calls are watched, and their time limit.
    pub(super) pulse: Option<(Arc<Pulse>, Duration)>,
    /// What that database is to do next, on another thread.
    pub(super) call: Option<Box<Call>>,
    /// What large answers to its writes are charged to.
    account: Account,
    keys: Keys,
    queued: VecDeque<Queued>,
    /// Of all that is queued, see [`cost`].
    queued_cost: usize,
    /// Jobs that have left the queue and are applied in part.
    begun: Option<Box<slices::Begun>>,
}

/// Whether a group's machine may be called.
pub(super) enum Machine {
    Running(Fenced),
    Failed(Failure),
}

/// A [`super::Work::Apply`] that waits for its turn.
struct Queued {
    first: Index,
    entries: Vec<Entry>,
    answers_from: Option<Index>,
    cost: usize,
    /// What it brings, if the run is recorded.
    content: Content,
}

/// What applying takes, in bytes: a small command costs about as much as writing this many.
const COMMAND_COST: usize = 1 << 10;

fn cost(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.payload.len() + COMMAND_COST).sum()
}

/// Buffers of one apply, used again by the next: of any group.
#[derive(Default)]
pub(super) struct Buffers {
    pub(super) overlay: Overlay,
    /// Whether the run is recorded: then each apply says what it applied.
    pub(super) traced: bool,
    scratch: Scratch,
    encoder: data::Encoder,
    taken: Taken,
    entries: Pool<Entry>,
    answers: Pool<(Index, Answer)>,
}

/// Jobs that are committed together.
#[derive(Default)]
struct Taken {
    jobs: Vec<Queued>,
    /// The last entry of each job that the machine is done with.
    ends: Vec<EntryId>,
}

impl Group {
    /// Reads what is applied and lets the machine build what it keeps in memory. A failure lives in
    /// the group.
    pub(super) fn open(
        key: GroupKey,
        epoch: StateEpoch,
        machine: Box<dyn StateMachine>,
        log_base: Index,
        read: &dyn Read,
        account: Account,
    ) -> Self {
        let mut machine = Fenced::new(machine);
        let pulse = machine.as_database().map(|it| (Arc::clone(&it.pulse), it.timeout));
        let is_slow = machine.is_slow();
        let mut group =
            Self { pulse, is_slow, ..Self::new(key, epoch, Machine::Running(machine), account) };
        if let Err(failure) = group.try_open(log_base, read) {
            group.fail(failure);
        }
        group
    }

    pub(super) fn new(
        key: GroupKey,
        epoch: StateEpoch,
        machine: Machine,
        account: Account,
    ) -> Self {
        Self {
            key,
            epoch,
            epoch_max: epoch,
            has_older_epochs: false,
            applied: EntryId::default(),
            reported: EntryId::default(),
            reported_closure: None,
            is_slow: false,
            pulse: None,
            call: None,
            queries: VecDeque::new(),
            machine,
            corrupt_at: None,
            staging: None,
            executed: Executed::default(),
            account,
            keys: Keys::new(prefix::state_data(key.local, epoch.0)),
            queued: VecDeque::new(),
            queued_cost: 0,
            begun: None,
        }
    }

    /// Whether a machine with a database of its own runs.
    pub(super) fn has_database(&self) -> bool {
        self.pulse.is_some() && self.failure().is_none()
    }

    /// Whether its data is in that database. During a restore it is not.
    pub(super) fn is_in_database(&self) -> bool {
        self.has_database() && !self.executed.restore.is_closed()
    }

    /// The last entry that is durable once the state database is synced.
    pub(super) fn durable(&mut self) -> EntryId {
        if self.pulse.is_none() {
            return self.applied;
        }
        let Machine::Running(machine) = &mut self.machine else { return self.reported };
        let synced = machine.as_database().map_or(self.reported, |it| it.synced);
        roadstead_spec::database::durable(self.executed.restore.is_closed(), self.applied, synced)
    }

    fn try_open(&mut self, log_base: Index, read: &dyn Read) -> Result<(), Failure> {
        let local = self.key.local;
        if let Some((lowest, highest)) =
            data::epochs_in_use(read, local).map_err(Failure::unreadable)?
        {
            self.has_older_epochs = lowest < self.epoch.0;
            self.epoch_max = self.epoch_max.max(StateEpoch(highest));
        }
        self.applied = data::applied(read, local, self.epoch)?;
        if let Some(at) =
            data::marked_corrupt(read, local, self.epoch).map_err(Failure::unreadable)?
        {
            return Err(self.corrupt(at));
        }
        if self.has_database() {
            return Ok(()); // a call does the rest
        }
        if self.applied.index < log_base {
            return Err(Failure::StateLost { applied: self.applied, log_base });
        }
        self.open_data(read)
    }

    /// The machine of a closed group gets the data when that is whole.
    fn open_data(&mut self, read: &dyn Read) -> Result<(), Failure> {
        self.executed = Executed::read(read, self.key.local, self.epoch)?;
        let restore = &self.executed.restore;
        match &mut self.machine {
            Machine::Running(machine) if !restore.is_closed() => {
                machine.open(restore.origin.as_ref(), &View::new(read, &self.keys), self.applied)
            }
            Machine::Running(_) | Machine::Failed(_) => Ok(()),
        }
    }

    /// Uses the data of another epoch from now on; the machine rebuilds what it keeps in memory.
    pub(super) fn install(&mut self, epoch: StateEpoch, at: EntryId, read: &dyn Read) {
        self.epoch = epoch;
        self.applied = at;
        self.staging = None;
        self.keys = Keys::new(prefix::state_data(self.key.local, epoch.0));
        if !self.has_database()
            && let Err(failure) = self.open_data(read)
        {
            self.fail(failure);
        }
    }

    pub(super) fn failure(&self) -> Option<&Failure> {
        match &self.machine {
            Machine::Running(_) => None,
            Machine::Failed(failure) => Some(failure),
        }
    }

    /// What tells the shard that a restore has closed or opened the group since the last report.
    pub(super) fn report_closure(&mut self) -> Option<Done> {
        let closure = self.executed.restore.closure();
        (std::mem::replace(&mut self.reported_closure, closure) != closure)
            .then_some(Done::Group(self.key, Outcome::Closure(closure)))
    }

    /// Notes that the data is marked as corrupt; what the group is to fail with.
    pub(super) fn corrupt(&mut self, at: Index) -> Failure {
        self.corrupt_at = Some(at);
        Failure::Unreadable(format!(
            "this replica's data differs from that of a quorum after entry {at}"
        ))
    }

    /// Stops the group: the machine goes, the data stays as it was committed.
    pub(super) fn fail(&mut self, failure: Failure) {
        let old = std::mem::replace(&mut self.machine, Machine::Failed(failure));
        if let Machine::Running(machine) = old {
            machine.discard();
        }
        self.staging = None;
    }

    pub(super) fn close(self) {
        if let Machine::Running(machine) = self.machine {
            machine.discard();
        }
    }

    pub(super) fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Keeps entries for [`Group::apply`]; says whether they are the first.
    pub(super) fn queue(
        &mut self,
        first: Index,
        entries: Vec<Entry>,
        answers_from: Option<Index>,
    ) -> bool {
        let cost = cost(&entries);
        self.queued_cost += cost;
        // Most groups never have two jobs here, and a queue would begin with room for four.
        self.queued.reserve_exact(usize::from(self.queued.is_empty()));
        self.queued.push_back(Queued {
            first,
            entries,
            answers_from,
            cost,
            content: Content::default(),
        });
        self.queued.len() == 1
    }

    /// Whether something waits to be applied.
    pub(super) fn is_busy(&self) -> bool {
        !self.queued.is_empty() || self.begun.is_some()
    }

    /// What [`Group::apply`] has left to do, in bytes.
    pub(super) fn queued_cost(&self) -> usize {
        self.queued_cost
    }

    /// The last entry that is applied or queued.
    pub(super) fn queued_through(&self) -> Index {
        let last = self.queued.back().or_else(|| self.begun.as_ref()?.taken.jobs.last());
        last.map_or(self.applied.index, |job| {
            Index((job.first.0 + job.entries.len() as u64).saturating_sub(1))
        })
    }

    /// Takes jobs of this cost together, and at least one.
    fn take_queued(&mut self, cost_max: usize, traced: bool, taken: &mut Taken) {
        let mut cost = 0;
        while let Some(mut job) =
            self.queued.pop_front_if(|job| cost == 0 || cost + job.cost <= cost_max)
        {
            cost += job.cost;
            if traced {
                job.content = roadstead_store::entry::content(job.first, &job.entries);
            }
            taken.jobs.push(job);
        }
        self.queued_cost -= cost;
    }

    /// Applies what is queued, up to about this cost, and puts data and applied entry into the
    /// batch, all or nothing.
    pub(super) fn apply(
        &mut self,
        cost_max: usize,
        read: &dyn Read,
        buffers: &mut Buffers,
        batch: &mut Batch,
        done: &mut Vec<Done>,
    ) {
        let mut taken = std::mem::take(&mut buffers.taken);
        self.take_queued(cost_max, buffers.traced, &mut taken);
        let result = self.try_apply(&mut taken, read, buffers);
        let result = result.and_then(|()| self.commit(&taken.ends, read, buffers, batch));
        self.finish(&mut taken, result, buffers, done);
        buffers.taken = taken;
    }

    /// Puts what these jobs wrote into the batch, or commits it in the group's database.
    fn commit(
        &mut self,
        ends: &[EntryId],
        read: &dyn Read,
        buffers: &mut Buffers,
        batch: &mut Batch,
    ) -> Result<(), Failure> {
        let through = ends.last().copied().unwrap_or(self.applied);
        if self.is_in_database() {
            buffers.overlay.clear();
            self.commit_database(through, read, batch)?;
        } else {
            if self.has_database() {
                self.executed.change_all();
            }
            buffers.overlay.drain_into(&mut batch.changes);
            self.executed.put(&mut buffers.encoder, batch, self.key.local, self.epoch);
            if through != self.applied {
                buffers.encoder.put_applied(batch, self.key.local, self.epoch, through);
            }
        }
        self.applied = through;
        Ok(())
    }

    /// Answers jobs that the machine is done with, and leaves `taken` empty.
    fn finish(
        &mut self,
        taken: &mut Taken,
        result: Result<(), Failure>,
        buffers: &mut Buffers,
        done: &mut Vec<Done>,
    ) {
        match result {
            Ok(()) => {
                let mut awaited = buffers.scratch.awaited.drain(..).peekable();
                for (job, through) in taken.jobs.drain(..).zip(taken.ends.drain(..)) {
                    let Queued { entries, content, answers_from, .. } = job;
                    buffers.entries.put(entries);
                    let mut answers =
                        answers_from.map_or_else(Vec::new, |_| buffers.answers.take());
                    answers.extend(std::iter::from_fn(|| {
                        awaited.next_if(|(index, _)| *index <= through.index)
                    }));
                    done.push(Done::Group(
                        self.key,
                        Outcome::Applied { through, answers, content },
                    ));
                }
            }
            Err(failure) => {
                buffers.overlay.clear();
                buffers.scratch = Scratch::default();
                self.fail(failure.clone());
                self.take_queued(usize::MAX, false, taken);
                let jobs = std::mem::take(taken).jobs;
                done.extend(jobs.iter().map(|_| self.failed(failure.clone(), JobName::Apply)));
            }
        }
    }

    fn failed(&self, reason: Failure, of: JobName) -> Done {
        Done::Group(self.key, Outcome::Failed { reason, of })
    }

    /// A transaction that goes on from what the buffers hold.
    fn run<'a>(
        &'a mut self,
        read: &'a dyn Read,
        buffers: &'a mut Buffers,
    ) -> Result<Run<'a>, Failure> {
        let machine = match &mut self.machine {
            Machine::Running(machine) => machine,
            Machine::Failed(failure) => return Err(failure.clone()),
        };
        Ok(Run {
            machine,
            executed: &mut self.executed,
            transaction: Transaction::new(read, &self.keys, &mut buffers.overlay),
            scratch: &mut buffers.scratch,
            account: &self.account,
            applied: self.applied,
            last: self.applied,
        })
    }

    /// Nothing is in the batch when it fails.
    fn try_apply(
        &mut self,
        taken: &mut Taken,
        read: &dyn Read,
        buffers: &mut Buffers,
    ) -> Result<(), Failure> {
        let mut run = self.run(read, buffers)?;
        for job in &mut taken.jobs {
            run.begin(job.first)?;
            run.take(job.entries.drain(..), job.answers_from)?;
            taken.ends.push(run.last);
        }
        run.flush()
    }

    /// The machine, unless the group has failed or is being restored.
    fn serving(&self) -> Option<&Fenced> {
        let Machine::Running(machine) = &self.machine else { return None };
        (!self.executed.restore.is_closed()).then_some(machine)
    }

    /// Whether the machine wants to know how time passes.
    pub(super) fn waits_for_time(&self) -> bool {
        self.serving().is_some_and(Fenced::waits_for_time)
    }

    /// Whether it wants to know that more often.
    pub(super) fn has_background_work(&self) -> bool {
        self.serving().is_some_and(Fenced::has_background_work)
    }

    /// Tells the machine how much time has passed; the commands that it has for the leader.
    pub(super) fn time_passed(
        &mut self,
        elapsed: Duration,
        new_leader: bool,
    ) -> Result<Vec<Bytes>, Failure> {
        let told = match &mut self.machine {
            Machine::Running(machine) if !self.executed.restore.is_closed() => {
                machine.time_passed(elapsed, new_leader, self.applied)
            }
            Machine::Running(_) | Machine::Failed(_) => Ok(Vec::new()),
        };
        told.inspect_err(|failure| self.fail(failure.clone()))
    }

    /// Whether the machine says that a query takes long.
    pub(super) fn takes_long(&self, query: &[u8], read: &dyn Read) -> bool {
        let machine = self.serving().filter(|_| !restore::is_message(query));
        machine.is_some_and(|machine| machine.takes_long(query, &View::new(read, &self.keys)))
    }

    /// Asks the machine, whose data must be committed.
    pub(super) fn query(
        &self,
        query: &[u8],
        bytes_max: Option<u64>,
        read: &dyn Read,
    ) -> Result<Answer, Failure> {
        let (view, record) = (View::new(read, &self.keys), &self.executed.restore);
        match &self.machine {
            Machine::Running(machine) if restore::is_message(query) => {
                record.query(query, machine, &view, self.applied).map(Ok)
            }
            Machine::Running(machine)
                if record.is_closed()
                    && let Some(it) = record.closure() =>
            {
                let answer = machine.query_while_closed(query, &view, self.applied)?;
                Ok(answer.ok_or_else(|| it.refusal()))
            }
            Machine::Running(machine)
                if let Some(size) = machine.oversized_answer(query, &view, bytes_max) =>
            {
                Ok(Err(Withheld::TooLarge(size)))
            }
            Machine::Running(machine) => machine.query(query, &view, self.applied).map(Ok),
            Machine::Failed(failure) => Err(failure.clone()),
        }
    }
}
