//! Applies a run of entries in one transaction: picks the commands to execute, collects answers.

use crate::{
    executed::{Executed, changed_records},
    external::machine::stopped,
    failure::Failure,
    machine::Fenced,
    place::Place,
    transaction::Transaction,
};
use bytes::Bytes;
use roadstead_base::{
    answer::{Answer, Withheld, charge},
    flow::Account,
    nuraft::{Action, Step},
    restore::{self, Message},
    state_machine::Command,
};
use roadstead_spec::{
    EntryId, Index, NodeId,
    wire::body::{Bundle, Numbered, Receipt, Resolution},
};
use roadstead_store::entry::{Entry, EntryKind};

/// Kept between runs, so that a run allocates little.
#[derive(Default)]
pub(super) struct Scratch {
    /// Commands that go to the machine in one call.
    commands: Vec<Command>,
    answers: Vec<Bytes>,
    /// Answers that somebody waits for, ascending.
    pub(super) awaited: Vec<(Index, Answer)>,
    /// Commands that are left of a bundle that was executed before.
    passed_over: u32,
    /// Who has signed the last bundle.
    signer: Option<NodeId>,
}

/// One transaction of one group.
pub(super) struct Run<'a> {
    pub(super) machine: &'a mut Fenced,
    pub(super) executed: &'a mut Executed,
    pub(super) transaction: Transaction<'a>,
    pub(super) scratch: &'a mut Scratch,
    pub(super) account: &'a Account,
    /// The last entry before the transaction, and the last one in it so far.
    pub(super) applied: EntryId,
    pub(super) last: EntryId,
}

impl Run<'_> {
    /// Begins a job, which consists of whole bundles if there are bundles.
    pub(super) fn begin(&mut self, got: Index) -> Result<(), Failure> {
        (self.scratch.passed_over, self.scratch.signer) = (0, None);
        let expected = self.last.index.next();
        match got.cmp(&expected) {
            std::cmp::Ordering::Equal => Ok(()),
            std::cmp::Ordering::Greater => Err(Failure::Gap { expected, got }),
            std::cmp::Ordering::Less => Err(Failure::Repeat { expected, got }),
        }
    }

    /// Takes the next entries of the job.
    pub(super) fn take(
        &mut self,
        entries: impl IntoIterator<Item = Entry>,
        answers_from: Option<Index>,
    ) -> Result<(), Failure> {
        for Entry { term, kind, payload } in entries {
            let previous = self.last;
            self.last = EntryId { term, index: self.last.index.next() };
            let awaited = answers_from.is_some_and(|from| from <= self.last.index);
            let passed_over = &mut self.scratch.passed_over;
            match kind {
                EntryKind::Config if Resolution::from_payload(&payload).is_some() => {
                    self.executed.forget_members();
                }
                EntryKind::Noop | EntryKind::Config | EntryKind::Batch | EntryKind::Checkpoint => {}
                EntryKind::Bundle => {
                    let bundle = Bundle::from_payload(&payload).map_err(Failure::unreadable)?;
                    *passed_over = if self.executed.admits(&bundle) { 0 } else { bundle.count };
                    self.scratch.signer = Some(bundle.by);
                }
                EntryKind::Command | EntryKind::Numbered if *passed_over > 0 => *passed_over -= 1,
                EntryKind::Command if restore::is_message(&payload) => {
                    self.flush()?;
                    self.commit_before_snapshot(&payload, previous)?;
                    let answer = self.restore(&payload)?;
                    self.answer(awaited, Ok(answer));
                }
                // A piece has its effect once without a number, too. No client may begin a restore.
                EntryKind::Numbered
                    if let Ok(Numbered { command, .. }) = Numbered::from_bytes(&payload)
                        && restore::is_message(command) =>
                {
                    let command = if restore::is_begin(command) { &[] } else { command };
                    let answer = self.restore(command)?;
                    self.answer(awaited, Ok(Receipt::Answer(self.last, &answer).to_bytes().into()));
                }
                EntryKind::Command if let Some(closure) = self.executed.restore.closure() => {
                    let state = &mut self.transaction;
                    let answer = self.machine.apply_while_closed(&payload, state, self.applied)?;
                    self.answer(awaited, answer.ok_or_else(|| closure.refusal()));
                }
                EntryKind::Numbered if let Some(closure) = self.executed.restore.closure() => {
                    self.answer(awaited, Err(closure.refusal()));
                }
                EntryKind::Command => {
                    self.scratch.commands.push(Command { id: self.last, payload, awaited })
                }
                EntryKind::Numbered => self.numbered(&payload, awaited)?,
            }
        }
        Ok(())
    }

    /// A NuRaft snapshot may begin in the batch of earlier commands. They are committed with their
    /// records first, or a crash during its restore would have them applied a second time.
    fn commit_before_snapshot(&mut self, message: &[u8], through: EntryId) -> Result<(), Failure> {
        let is_snapshot = || {
            matches!(
                Message::decode(message),
                Some(Message::NuRaft(Step { action: Action::Piece(..) | Action::Install(_), .. }))
            )
        };
        if !self.machine.as_database().is_some_and(|it| it.is_in_transaction) || !is_snapshot() {
            return Ok(());
        }
        self.executed.change_all();
        let records = changed_records(self.executed, through);
        self.machine.database("commit", self.applied, |it| {
            // The end of the batch still has to delete the image of an earlier snapshot.
            let has_restored = it.has_restored;
            it.commit(records, through).map_err(stopped)?;
            it.has_restored = has_restored;
            Ok(())
        })
    }

    fn answer(&mut self, is_awaited: bool, answer: Answer) {
        self.scratch.awaited.extend(is_awaited.then_some((self.last.index, answer)));
    }

    fn restore(&mut self, message: &[u8]) -> Result<Bytes, Failure> {
        self.flush()?;
        let (entry, by) = (self.last, self.scratch.signer);
        let mut place = Place { machine: self.machine, state: &mut self.transaction, entry, by };
        self.executed.restore_mut().command(message, &mut place)
    }

    /// Applies the commands that were gathered.
    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        let Scratch { commands, answers, awaited, .. } = self.scratch;
        if !commands.is_empty() {
            self.machine.limit_answers(self.account.available(), self.applied)?;
            self.machine.apply(commands, &mut self.transaction, answers, self.applied)?;
            let mut omitted = self.machine.take_omitted(self.applied)?.into_iter().peekable();
            for (command, answer) in commands.drain(..).zip(answers.drain(..)) {
                let index = command.id.index;
                let omitted = omitted.next_if(|it| it.0 == index);
                if command.awaited {
                    let omitted = omitted.map(|it| Err(Withheld::TooLarge(it.1)));
                    awaited.push((index, omitted.unwrap_or_else(|| charge(self.account, answer))));
                }
            }
        }
        Ok(())
    }

    /// Every member needs this answer, and its size decides what the table forgets before the next
    /// command is checked. So the machine gets the command alone.
    fn numbered(&mut self, payload: &Bytes, is_awaited: bool) -> Result<(), Failure> {
        self.flush()?;
        let (id, Scratch { answers, awaited, .. }) = (self.last, &mut *self.scratch);
        let execute = |payload| {
            let command = Command { id, payload, awaited: true };
            self.machine.apply(&[command], &mut self.transaction, answers, self.applied)?;
            Ok(answers.pop().unwrap_or_default())
        };
        let answer = |receipt: Receipt<'_>| {
            let answer = is_awaited.then(|| charge(self.account, receipt.to_bytes().into()));
            awaited.extend(answer.map(|it| (id.index, it)));
        };
        self.executed.once(id, payload, execute, answer)
    }
}
