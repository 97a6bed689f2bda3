//! The applier's snapshot jobs: read a snapshot for sending, and stage a received one.

use crate::{
    SWEEPS_PER_GROUP_MAX,
    background::Background,
    chunk::{Chunk, encode_executed},
    external::Image,
    failure::Failure,
    groups::Groups,
    ids::{GroupKey, StateEpoch, TransferId},
    job::{Done, JobName, Outcome},
    overlay::Overlay,
    sending::{Source, Views},
    staging::{Stage, Staging, Step},
    sweep::Sweeper,
    sync::{Syncs, Waiter},
    transfer_error::{Gone, ReadError, Refusal},
};
use roadstead_base::settings::CHUNK_BYTES_MAX;
use roadstead_env::engine::{Batch, Engine};
use roadstead_spec::{EntryId, NodeId};
use std::time::Duration;

/// How long an applier without threads waits for a database to write a chunk.
const STREAM_WAIT: Duration = Duration::from_secs(10);

/// Opens, reads and closes the views of snapshots. It changes no group.
pub(super) struct SendHandler<'a> {
    pub(super) views: &'a mut Views,
    pub(super) done: &'a mut Vec<Done>,
    pub(super) groups: &'a Groups,
    pub(super) background: &'a Background,
    pub(super) engine: &'a dyn Engine,
    pub(super) now: Duration,
}

impl SendHandler<'_> {
    /// Of this image of the group's database, or else of the state database.
    pub(super) fn open(
        &mut self,
        key: GroupKey,
        transfer: TransferId,
        to: NodeId,
        chunk_bytes: usize,
        image: Option<Image>,
    ) {
        let (keys, at, executed) = match self.groups.running(key, JobName::Snapshot(transfer)) {
            Ok(group) => (group.keys().clone(), group.applied, group.executed.to_bytes()),
            Err(failed) => return self.done.push(failed),
        };
        let head = executed.as_deref().map(encode_executed).unwrap_or_default();
        let chunk_bytes = chunk_bytes.clamp(1, CHUNK_BYTES_MAX);
        let source = || match image {
            Some(image) => Source::of_database(key, at, transfer, head, image, chunk_bytes),
            None => Ok(Source::of_store(self.engine.snapshot(), head, keys, chunk_bytes)),
        };
        let outcome = match self.views.open(self.now, (key.local, transfer), to, source) {
            Ok(()) => Outcome::SnapshotOpened { transfer, at },
            Err(why) => Outcome::SnapshotGone { transfer, why },
        };
        self.done.push(Done::Group(key, outcome));
    }

    pub(super) fn read(&mut self, key: GroupKey, transfer: TransferId, sequence: u64) {
        let is_away = self.background.away.get(&key.local).is_some_and(|away| away.key == key);
        if !is_away && let Err(failed) = self.groups.running(key, JobName::Snapshot(transfer)) {
            self.done.push(failed);
            return;
        }
        if let Some(chunk) = self.views.read(self.now, (key.local, transfer), sequence) {
            self.answer_read(key, transfer, chunk);
        }
    }

    /// Answers the reads whose chunks the databases have written since.
    pub(super) fn read_streams(&mut self) {
        // Without threads nobody comes back for them.
        let wait = if self.background.has_threads { Duration::ZERO } else { STREAM_WAIT };
        for (key, at, transfer, chunk) in self.views.read_streams(wait) {
            match chunk {
                Err(ReadError::Database(text)) => {
                    let reason = Failure::Machine { doing: "write a snapshot", applied: at, text };
                    let failed = Outcome::Failed { reason, of: JobName::Snapshot(transfer) };
                    self.done.push(Done::Group(key, failed));
                }
                chunk => self.answer_read(key, transfer, chunk),
            }
        }
    }

    fn answer_read(
        &mut self,
        key: GroupKey,
        transfer: TransferId,
        chunk: Result<Chunk, ReadError>,
    ) {
        let outcome = match chunk {
            Ok(chunk) => Outcome::SnapshotChunk { transfer, chunk },
            Err(ReadError::Gone(why)) => Outcome::SnapshotGone { transfer, why },
            Err(ReadError::Engine(error) | ReadError::Database(error)) => {
                tracing::warn!(
                    local = key.local.0,
                    %transfer,
                    %error,
                    "failed to read a snapshot for sending; check the disk"
                );
                self.views.close((key.local, transfer));
                Outcome::SnapshotGone { transfer, why: Gone::Unreadable }
            }
        };
        self.done.push(Done::Group(key, outcome));
    }

    pub(super) fn close(&mut self, key: GroupKey, transfer: TransferId) {
        self.views.close((key.local, transfer));
        self.done.push(Done::Group(key, Outcome::SnapshotGone { transfer, why: Gone::Closed }));
    }
}

/// Writes received snapshots beside the data in use, and has abandoned ones deleted.
pub(super) struct StageHandler<'a> {
    pub(super) groups: &'a mut Groups,
    pub(super) sweeper: &'a mut Sweeper,
    pub(super) syncs: &'a mut Syncs,
    pub(super) overlay: &'a mut Overlay,
    pub(super) batch: &'a mut Batch,
    pub(super) done: &'a mut Vec<Done>,
    pub(super) engine: &'a dyn Engine,
}

impl StageHandler<'_> {
    pub(super) fn begin(&mut self, key: GroupKey, transfer: TransferId, at: EntryId) {
        let pending = self.sweeper.pending(key.local);
        let group = match self.groups.running_mut(key, JobName::Stage(transfer)) {
            Ok(group) => group,
            Err(failed) => return self.done.push(failed),
        };
        let outcome = match &group.staging {
            // Begun already: the answer was lost, or the connection broke; go on where it stopped.
            Some(same) if same.transfer == transfer && same.at == at => match same.stage {
                Stage::Receiving { next } => Outcome::StageWants { transfer, sequence: next },
                Stage::Syncing => {
                    let waiter = Waiter::Staged(key, transfer, same.epoch);
                    return self.syncs.wait(waiter);
                }
                Stage::Ready => Outcome::Staged { transfer, at, epoch: same.epoch },
            },
            Some(Staging { transfer: other, stage: Stage::Ready, .. }) => {
                Outcome::StageRefused { transfer, why: Refusal::Installing(*other) }
            }
            _ if at.index <= group.applied.index => Outcome::StageRefused {
                transfer,
                why: Refusal::Stale { at, applied: group.applied },
            },
            _ if pending > SWEEPS_PER_GROUP_MAX => {
                Outcome::StageRefused { transfer, why: Refusal::Cleaning }
            }
            _ => {
                let abandoned = group.staging.take();
                let epoch = StateEpoch(group.epoch_max.0 + 1);
                group.epoch_max = epoch;
                group.staging = Some(Staging::new(transfer, at, epoch));
                if let Some(abandoned) = abandoned {
                    self.sweeper.add_epoch(key.local, abandoned.epoch);
                }
                Outcome::StageWants { transfer, sequence: 0 }
            }
        };
        self.done.push(Done::Group(key, outcome));
    }

    pub(super) fn take_chunk(&mut self, key: GroupKey, transfer: TransferId, chunk: &Chunk) {
        let group = match self.groups.running_mut(key, JobName::Stage(transfer)) {
            Ok(group) => group,
            Err(failed) => return self.done.push(failed),
        };
        if group.has_database() {
            self.engine.flush_early();
        }
        let outcome = match group.staging.as_mut().filter(|staging| staging.transfer == transfer) {
            None => Outcome::StageRefused { transfer, why: Refusal::Unknown },
            Some(staging) => match staging.take(key, chunk, self.overlay, self.batch) {
                Ok(Step::Wants(sequence)) => Outcome::StageWants { transfer, sequence },
                Ok(Step::Ready) => {
                    Outcome::Staged { transfer, at: staging.at, epoch: staging.epoch }
                }
                Ok(Step::AwaitSync) => {
                    return self.syncs.wait(Waiter::Staged(key, transfer, staging.epoch));
                }
                Err(why) => {
                    self.throw_away(key, transfer);
                    Outcome::StageRefused { transfer, why }
                }
            },
        };
        self.done.push(Done::Group(key, outcome));
    }

    pub(super) fn abort(&mut self, key: GroupKey, transfer: TransferId) {
        self.throw_away(key, transfer);
        self.done.push(Done::Group(key, Outcome::StageRefused { transfer, why: Refusal::Aborted }));
    }

    fn throw_away(&mut self, key: GroupKey, transfer: TransferId) {
        let Some(group) = self.groups.exact_mut(key) else { return };
        if let Some(staging) = group.staging.take_if(|staging| staging.transfer == transfer) {
            self.sweeper.add_epoch(key.local, staging.epoch);
        }
    }
}
