//! Group commit: writes the submissions of all groups to the log database, with one batch and one
//! sync per round.

use super::{
    entry,
    entry::EntryKind,
    log::{Buffers, GroupLog},
    log_error::Misuse,
    meta,
    prefix::Local,
    registry::{Boots, Change, FIRST_EPOCH, GroupRecord},
    stats::StorageStats,
    storage::{RoundProbe, StorageError},
    submission::{Append, Completion, Submission, Write},
    witness::Mark,
};
use roadstead_base::watermarks::SharedWatermarks;
use roadstead_env::{
    Instant,
    engine::{Batch, Durability, Engine},
};
use roadstead_spec::{
    EntryId, GroupId, Incarnation, Index,
    history::History,
    raft::{Config, Configs, HardState},
    watermark::Watermark,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A group as the storage machine sees it.
#[derive(Debug)]
pub(crate) struct Group {
    id: GroupId,
    pub(crate) incarnation: Incarnation,
    pub(crate) hard: HardState,
    pub(crate) state_epoch: u64,
    pub(crate) log: GroupLog,
    configs: Configs,
    history: History,
    dirty: Dirty,
}

/// Logs which group a fatal error is about, because the error has only its local number.
fn failed_in(group: GroupId, local: Local, error: StorageError) -> StorageError {
    tracing::error!(%group, %local, "failed to write the group's log");
    error
}

/// What of a group the round changed, besides its entries.
#[derive(Clone, Copy, Debug, Default)]
struct Dirty {
    /// Already in the list of this round's groups.
    listed: bool,
    hard: bool,
    snapshot_meta: bool,
}

/// What a committed round comes to.
#[derive(Debug)]
pub(crate) struct Committed {
    /// In the order of the submissions.
    pub(crate) completions: Vec<Completion>,
    /// What the witness is to remember.
    pub(crate) mark: Mark,
    /// Whether the round carried a term or a vote.
    pub(crate) urgent: bool,
}

/// The writer of the log database.
#[derive(Debug)]
pub(crate) struct Rounds {
    engine: Arc<dyn Engine>,
    /// Boxed, since the nodes of a tree that grows in order stay half empty.
    groups: BTreeMap<Local, Box<Group>>,
    mark: Mark,
    /// Groups of this round, in the order in which they were met.
    listed: Vec<Local>,
    buffers: Buffers,
    /// Groups whose compacted items wait to be deleted.
    leftovers: BTreeSet<Local>,
    /// Logs of removed groups, deleted some items per round.
    removed: Vec<GroupLog>,
    /// Fingerprints of groups whose log does not verify: they can be removed, nothing else.
    failed: BTreeMap<Local, u64>,
    /// Which groups the folder may have forgotten, see [`Change::Forgot`].
    boots: Boots,
    stats: Arc<StorageStats>,
    pub(crate) watermarks: SharedWatermarks,
    pub(crate) probe: Option<Arc<dyn RoundProbe>>,
}

impl Group {
    #[expect(clippy::too_many_arguments, reason = "one for each field, all of different types")]
    pub(crate) fn new(
        id: GroupId,
        incarnation: Incarnation,
        hard: HardState,
        state_epoch: u64,
        log: GroupLog,
        configs: Configs,
        history: History,
    ) -> Self {
        Self { id, incarnation, hard, state_epoch, log, configs, history, dirty: Dirty::default() }
    }
}

impl Rounds {
    /// `removed` are logs whose group is gone and whose items are not.
    pub(crate) fn new(
        engine: Arc<dyn Engine>,
        groups: BTreeMap<Local, Box<Group>>,
        failed: BTreeMap<Local, u64>,
        removed: Vec<GroupLog>,
        mark: Mark,
        boots: Boots,
    ) -> Self {
        let leftovers = groups
            .iter()
            .filter(|(_, group)| group.log.has_leftovers())
            .map(|(local, _)| *local)
            .collect();
        Self {
            engine,
            groups,
            mark,
            listed: Vec::new(),
            buffers: Buffers::default(),
            leftovers,
            removed,
            failed,
            boots,
            stats: Arc::default(),
            probe: None,
            watermarks: SharedWatermarks::default(),
        }
    }

    pub(crate) fn stats(&self) -> &Arc<StorageStats> {
        &self.stats
    }

    /// Whether items of compacted or removed logs wait for a round that deletes them.
    pub(crate) fn has_leftovers(&self) -> bool {
        !self.leftovers.is_empty() || !self.removed.is_empty()
    }

    /// Makes all submissions durable together. After an error nothing may be written any more.
    pub(crate) fn commit(
        &mut self,
        submissions: &mut Vec<Submission>,
    ) -> Result<Committed, StorageError> {
        self.probe.iter().for_each(|it| it.before_round(submissions));
        // Usually an item per submission, the mark and the watermarks.
        let mut batch = Batch { changes: Vec::with_capacity(submissions.len() + 2) };
        let mut completions = Vec::with_capacity(submissions.len());
        let mut urgent = false;
        for submission in submissions.drain(..) {
            let completion = submission.completion();
            urgent |= submission.carries_hard_state();
            if self.take(submission, &mut batch)? {
                completions.push(completion);
            }
        }
        self.gather(&mut batch)?;
        self.mark.batch += 1;
        if !completions.is_empty() {
            self.watermarks
                .lock()
                .advance(Watermark { boot: self.mark.boot, batch: self.mark.batch });
        }
        let watermarks = self.watermarks.lock().unsaved().cloned();
        if let Some(record) = &watermarks {
            meta::put_watermarks(&mut batch, record)?;
        }
        meta::put_mark(&mut batch, self.mark)?;
        let begin = Instant::now();
        self.engine.commit(batch, Durability::Synced)?;
        self.stats.synced(begin.elapsed());
        self.watermarks.lock().saved(watermarks);
        StorageStats::add(&self.stats.submissions, completions.len() as u64);
        self.probe.iter().for_each(|it| it.after_round(&mut completions));
        Ok(Committed { completions, mark: self.mark, urgent })
    }

    /// Takes one submission into the round; false if its group's incarnation has ended.
    fn take(&mut self, submission: Submission, batch: &mut Batch) -> Result<bool, StorageError> {
        let Submission { local, incarnation, ticket, write } = submission;
        if let Write::Registry(change) = write {
            self.change_registry(change, batch)?;
            return Ok(true);
        }
        let Some(group) =
            self.groups.get_mut(&local).filter(|group| group.incarnation == incarnation)
        else {
            // What the event loop had under way when the group was removed.
            return Ok(false);
        };
        if !group.dirty.listed {
            group.dirty.listed = true;
            self.listed.push(local);
        }
        let before = group.hard;
        let id = group.id;
        let misuse = |why| failed_in(id, local, StorageError::Misuse { local, ticket, why });
        match write {
            Write::Persist { hard, truncate_from, append } => {
                group.follow_configs(truncate_from, append.as_ref());
                group.follow_history(truncate_from, append.as_ref());
                truncate_from.map_or(Ok(()), |from| group.log.truncate(from)).map_err(misuse)?;
                if let Some(Append { first, mut entries }) = append {
                    entry::detach(&mut entries);
                    group.log.append(first, &mut entries).map_err(misuse)?;
                    self.buffers.lists.put(entries);
                }
                group.set_hard(hard);
            }
            Write::Install { hard, at, keep_suffix, configs, history, state_epoch } => {
                if state_epoch <= group.state_epoch {
                    return Err(misuse(Misuse::Epoch {
                        epoch: state_epoch,
                        current: group.state_epoch,
                    }));
                }
                group.log.install(at, keep_suffix).map_err(misuse)?;
                if !keep_suffix {
                    (group.configs, group.history) = (configs, history);
                }
                group.state_epoch = state_epoch;
                group.dirty.snapshot_meta = true;
                group.set_hard(Some(hard));
            }
            Write::Compact { through } => {
                group.log.compact(through).map_err(misuse)?;
                group.dirty.snapshot_meta = true;
            }
            Write::Keep { record, since } => {
                meta::put_kept(batch, local, &meta::Kept { record, since })?;
            }
            Write::KeepMembers(members) => meta::put_members(batch, local, &members)?,
            Write::Registry(_) => {}
        }
        self.mark.digest = self.mark.digest.wrapping_add(fingerprint_change(
            local,
            incarnation,
            before,
            group.hard,
        ));
        Ok(true)
    }

    fn change_registry(&mut self, change: Change, batch: &mut Batch) -> Result<(), StorageError> {
        meta::put_change(batch, &change)?;
        let new = HardState::default();
        match change {
            Change::Create(record) if self.boots.may_have_held(record.protocol) => {
                self.begin(&record, new.forgotten(), batch)?
            }
            Change::Create(record) | Change::Begin(record) => self.begin(&record, new, batch)?,
            Change::Join { record, hard } | Change::JoinEpoch { record, hard, .. } => {
                self.begin(&record, hard, batch)?
            }
            Change::NewLife { old, record: GroupRecord { local, incarnation, .. } } => {
                if let Some(group) = self.groups.get_mut(&local) {
                    let [was, is] =
                        [old, incarnation].map(|it| meta::fingerprint(local, it, group.hard));
                    self.mark.digest = self.mark.digest.wrapping_sub(was).wrapping_add(is);
                    group.incarnation = incarnation;
                }
            }
            Change::Reset { old, record } => {
                self.end(old);
                self.begin(&record, new.forgotten(), batch)?;
            }
            Change::Remove { local, .. } => self.end(local),
            Change::Forgot { lives: boots, spared } => {
                // A fence of Raft groups alone begins no start, and leaves the evidence for PBFT's.
                if boots.boot > self.boots.boot {
                    self.watermarks.lock().fence(boots.boot);
                }
                self.boots = boots;
                (self.mark.boot, self.mark.start) = (boots.boot, boots.start);
                for (local, group) in self.groups.iter_mut().filter(|it| !spared.contains(it.0)) {
                    let hard = group.hard.forgotten();
                    let change = fingerprint_change(*local, group.incarnation, group.hard, hard);
                    self.mark.digest = self.mark.digest.wrapping_add(change);
                    group.hard = hard;
                    meta::put_hard(batch, *local, hard)?;
                }
            }
            Change::Peer { .. }
            | Change::Seat { .. }
            | Change::HasCatalog
            | Change::Addresses(_)
            | Change::Erased(_)
            | Change::ApprovePurge { .. } => {}
        }
        Ok(())
    }

    /// A new group.
    fn begin(
        &mut self,
        record: &GroupRecord,
        hard: HardState,
        batch: &mut Batch,
    ) -> Result<(), StorageError> {
        // Written although nothing happened yet: at recovery a missing record is a loss, never
        // "nothing yet".
        meta::put_hard(batch, record.local, hard)?;
        let log = GroupLog::new(record.local, EntryId::default());
        let (configs, history) = (Configs::NONE, History::default());
        let group =
            Group::new(record.group, record.incarnation, hard, FIRST_EPOCH, log, configs, history);
        self.mark.digest = self.mark.digest.wrapping_add(meta::fingerprint(
            record.local,
            record.incarnation,
            hard,
        ));
        self.groups.insert(record.local, Box::new(group));
        Ok(())
    }

    /// A group goes; its items follow some per round.
    fn end(&mut self, local: Local) {
        if let Some(group) = self.groups.remove(&local) {
            self.mark.digest = self.mark.digest.wrapping_sub(meta::fingerprint(
                local,
                group.incarnation,
                group.hard,
            ));
            self.removed.push(group.log);
        } else if let Some(fingerprint) = self.failed.remove(&local) {
            // Its items are found without an owner at the next start, and deleted then.
            self.mark.digest = self.mark.digest.wrapping_sub(fingerprint);
        }
    }

    /// Puts what the round's groups come to into the batch.
    fn gather(&mut self, batch: &mut Batch) -> Result<(), StorageError> {
        let waiting = std::mem::take(&mut self.leftovers);
        let mut listed = std::mem::take(&mut self.listed);
        for local in listed.drain(..).chain(waiting) {
            let Some(group) = self.groups.get_mut(&local) else { continue };
            let dirty = std::mem::take(&mut group.dirty);
            let flushed = group.log.flush(&*self.engine, batch, &mut self.buffers);
            let flushed = flushed.map_err(|error| failed_in(group.id, local, error.into()))?;
            StorageStats::add(&self.stats.items, flushed.items);
            StorageStats::add(&self.stats.entries, flushed.entries);
            StorageStats::add(&self.stats.bytes, flushed.bytes);
            if dirty.hard {
                meta::put_hard(batch, local, group.hard)?;
            }
            if dirty.snapshot_meta {
                let (base, state_epoch) = (group.log.base(), group.state_epoch);
                group.configs.compact_to(base.index);
                let (configs, history) = (group.configs.clone(), group.history.clone());
                let snapshot = meta::SnapshotMeta { base, state_epoch, configs, history };
                meta::put_snapshot(batch, local, &snapshot)?;
            }
            if group.log.has_leftovers() {
                self.leftovers.insert(local);
            }
        }
        self.listed = listed;
        self.removed.retain_mut(|log| !log.delete_some(batch, &mut self.buffers));
        Ok(())
    }
}

/// What a new term or vote adds to the digest.
fn fingerprint_change(
    local: Local,
    incarnation: Incarnation,
    before: HardState,
    after: HardState,
) -> u64 {
    if before == after {
        return 0;
    }
    meta::fingerprint(local, incarnation, after).wrapping_sub(meta::fingerprint(
        local,
        incarnation,
        before,
    ))
}

impl Group {
    /// Configurations come and go in the same batch as their entries.
    fn follow_configs(&mut self, truncate_from: Option<Index>, append: Option<&Append>) {
        if let Some(from) = truncate_from.filter(|_| !self.configs.is_empty()) {
            self.configs.truncate_from(from);
            self.dirty.snapshot_meta = true;
        }
        let entries = append.into_iter().flat_map(|it| (it.first.0..).map(Index).zip(&it.entries));
        let appended: Configs = entries
            .filter(|(_, entry)| entry.kind == EntryKind::Config)
            .filter_map(|(index, entry)| Some((index, Config::from_payload(&entry.payload)?)))
            .collect();
        self.dirty.snapshot_meta |= !appended.is_empty();
        self.configs.append(&appended);
    }

    /// So do openings.
    fn follow_history(&mut self, truncate_from: Option<Index>, append: Option<&Append>) {
        if let Some(from) = truncate_from {
            self.history.truncate_from(from);
            self.dirty.snapshot_meta = true;
        }
        for opening in append.into_iter().flat_map(|it| entry::openings(it.first, &it.entries)) {
            self.history.push(opening);
            self.dirty.snapshot_meta = true;
        }
    }

    fn set_hard(&mut self, hard: Option<HardState>) {
        if let Some(hard) = hard {
            self.dirty.hard |= hard != self.hard;
            self.hard = hard;
        }
    }
}
