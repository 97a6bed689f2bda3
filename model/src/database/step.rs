//! What each action does to the member's stores and memory.

use super::{
    Action, COMMAND_AFTER_OPEN, COMPACTED, COMPACTED_CLOSED, Data, Database, Decisions,
    EARLY_CONTENT, Entry, Image, LOST, Memory, PIECES_LEFT, REPLACED, RESUMED_CLOSED, State, Step,
    Store,
};
use crate::Seen;
use roadstead_spec::{
    Index,
    database::{Found, Resume},
    invariants::Broken,
};

impl<T: Copy + PartialEq> Store<T> {
    fn now(&self) -> T {
        self.0[self.0.len() - 1]
    }

    /// A commit that changes nothing is left out, or restarts would make states without end.
    fn commit(&mut self, value: T) {
        if value != self.now() {
            self.0.push(value);
        }
    }

    fn sync(&mut self) {
        self.0 = vec![self.now()];
    }
}

impl Database {
    /// Applies the next entry. While the group is closed, the content stands for the pieces.
    fn next(&self, Data { mut records, mut content }: Data) -> Data {
        let entry = self.log[records.applied as usize];
        records.applied += 1;
        match (entry, records.is_closed) {
            (Entry::Command, false) => {
                (records.is_used, content) = (true, content * 10 + records.applied);
            }
            (Entry::Begin, _) if !records.is_used => (records.is_closed, content) = (true, 0),
            (Entry::Piece, true) => content = content * 10 + records.applied,
            (Entry::Open, true) => (records.is_closed, records.is_used) = (false, true),
            _ => {}
        }
        Data { records, content }
    }

    /// What a member without crashes has at this entry.
    fn data_at(&self, index: u64) -> Data {
        (0..index).fold(Data::default(), |data, _| self.next(data))
    }
}

impl State {
    pub(super) fn take(
        &mut self,
        model: &Database,
        action: Action,
        seen: &mut Seen,
    ) -> Result<(), Broken> {
        let Memory { records, synced, .. } = self.memory;
        match action {
            Action::Append => self.last += 1,
            Action::Apply(through) => self.apply(model, through, seen)?,
            Action::Continue => {
                let step = self.memory.steps.remove(0);
                self.perform(&model.decisions, step, seen)?;
            }
            Action::SyncDatabase => self.perform(&model.decisions, Step::Sync, seen)?,
            Action::SyncHost => {
                self.host.sync();
                let Memory { checkpoint, staged, .. } = &mut self.memory;
                checkpoint.iter_mut().chain(staged).for_each(|(_, is_synced)| *is_synced = true);
            }
            Action::Capture => {
                let at = (model.decisions.durable)(records.is_closed, records.applied, synced);
                self.memory.checkpoint = (at > self.base).then_some((at, false));
            }
            Action::Compact => {
                let (at, _) = self.memory.checkpoint.take().expect("a checkpoint was captured");
                seen.note_if(COMPACTED, at > self.base);
                let database = self.database.now().records.applied;
                seen.note_if(COMPACTED_CLOSED, at > self.base.max(database));
                self.base = self.base.max(at);
            }
            Action::Stage(at) => {
                let Data { records, content } = model.data_at(at);
                self.write(1 - self.epoch, Image { records, pieces: Some(content) });
                self.memory.staged = Some((at, false));
                self.snapshots -= 1;
            }
            Action::Install { keeps_tail } => {
                let (at, _) = self.memory.staged.take().expect("a snapshot was staged");
                self.last = if keeps_tail { self.last.max(at) } else { at };
                (self.epoch, self.base) = (1 - self.epoch, at);
                self.memory.steps = vec![Step::Load];
            }
            Action::Kill => self.restart(),
            Action::PowerCut { host, database } => {
                seen.note_if(LOST, database + 1 < self.database.0.len());
                self.host = Store(vec![self.host.0[host]]);
                self.database = Store(vec![self.database.0[database]]);
                self.restart();
            }
        }
        Ok(())
    }

    fn restart(&mut self) {
        self.memory = Memory { steps: vec![Step::Load], ..Memory::default() };
    }

    fn apply(&mut self, model: &Database, through: u64, seen: &mut Seen) -> Result<(), Broken> {
        let (records, stored) = (self.memory.records, self.database.now());
        let content = if records.is_closed { self.pieces()? } else { stored.content };
        let (mut data, mut backup) = (Data { records, content }, None);
        while data.records.applied < through {
            let was_closed = data.records.is_closed;
            data = model.next(data);
            if was_closed && !data.records.is_closed {
                backup = Some(data.content);
            }
        }
        self.memory.records = data.records;
        let Decisions { kept, commit, after_open, .. } = model.decisions;
        if data.records.is_closed {
            self.write(self.epoch, Image { records: data.records, pieces: Some(data.content) });
        } else if let Some(content) = backup {
            seen.note_if(COMMAND_AFTER_OPEN, content != data.content);
            let restored = Data { records: kept(stored.records), content };
            self.memory.steps.push(Step::Restore(restored));
            self.memory.steps.extend(commit(restored, data));
            self.memory.steps.extend(after_open);
        } else {
            self.memory.steps = commit(stored, data);
        }
        Ok(())
    }

    fn perform(
        &mut self,
        decisions: &Decisions,
        step: Step,
        seen: &mut Seen,
    ) -> Result<(), Broken> {
        match step {
            Step::Load => self.load(decisions, seen)?,
            Step::Restore(data) => self.database = Store(vec![data]),
            Step::Commit(data) => self.database.commit(data),
            Step::Sync => {
                self.database.sync();
                self.memory.synced = self.memory.records.applied;
            }
            Step::DeletePieces => self.write(self.epoch, Image { pieces: None, ..self.image() }),
        }
        Ok(())
    }

    fn load(&mut self, decisions: &Decisions, seen: &mut Seen) -> Result<(), Broken> {
        let (stored, image) = (self.database.now(), self.image());
        let found = Found {
            database: Index(stored.records.applied),
            image: Index(image.records.applied),
            log_base: Index(self.base),
            log_last: Index(self.last),
        };
        let (records, steps) = match (decisions.resume)(found) {
            Resume::Behind | Resume::Ahead => return Err(self.broken("I-H1")),
            Resume::Database => {
                seen.note_if(PIECES_LEFT, image.pieces.is_some());
                (stored.records, decisions.with_database.to_vec())
            }
            Resume::Image if image.records.is_closed => {
                seen.note(RESUMED_CLOSED);
                (image.records, Vec::new())
            }
            Resume::Image => {
                seen.note_if(REPLACED, stored.content != 0);
                let data = Data { records: image.records, content: self.pieces()? };
                (image.records, (decisions.with_image)(data))
            }
        };
        self.memory.records = records;
        self.memory.synced = records.applied;
        self.memory.steps = steps;
        Ok(())
    }

    /// Between batches, the member has what one without crashes would have.
    pub(super) fn check(&self, model: &Database, seen: &mut Seen) -> Result<(), Broken> {
        if !self.memory.steps.is_empty() {
            return Ok(());
        }
        let (records, stored) = (self.memory.records, self.database.now());
        let right = model.data_at(records.applied);
        if right.records.is_closed {
            let is_whole = records == right.records && self.pieces()? == right.content;
            return if is_whole { Ok(()) } else { Err(self.broken("I-H2")) };
        }
        seen.note_if(EARLY_CONTENT, !records.is_used && stored.content != right.content);
        let holds = records == right.records && (!records.is_used || stored == right);
        if holds { Ok(()) } else { Err(self.broken("I-H3")) }
    }

    fn image(&self) -> Image {
        self.host.now()[self.epoch]
    }

    fn pieces(&self) -> Result<u64, Broken> {
        self.image().pieces.ok_or_else(|| self.broken("I-H2"))
    }

    fn write(&mut self, epoch: usize, image: Image) {
        let mut images = self.host.now();
        images[epoch] = image;
        self.host.commit(images);
    }

    fn broken(&self, invariant: &'static str) -> Broken {
        Broken { invariant, values: self.describe() }
    }

    pub(super) fn describe(&self) -> String {
        let (stored, image) = (self.database.now(), self.image());
        format!(
            "log after {} through {}; database at {} (durable {}), content {}; image at {}, \
             pieces {:?}",
            self.base,
            self.last,
            stored.records.applied,
            self.database.0[0].records.applied,
            stored.content,
            image.records.applied,
            image.pieces,
        )
    }
}
