//! The applier's snapshot jobs: read a snapshot for sending, stage a received one, install it.

use crate::{
    SWEEPS_PER_GROUP_MAX,
    chunk::{Chunk, encode_executed},
    data,
    external::Image,
    failure::Failure,
    host::Applier,
    ids::{GroupKey, StateEpoch, TransferId},
    job::{JobName, Outcome},
    sending::Source,
    staging::{Stage, Staging, Step},
    sync::Waiter,
    transfer_error::{Gone, ReadError, Refusal},
};
use roadstead_base::settings::CHUNK_BYTES_MAX;
use roadstead_spec::{EntryId, NodeId};
use std::time::Duration;

/// How long an applier without threads waits for a database to write a chunk.
const STREAM_WAIT: Duration = Duration::from_secs(10);

impl Applier {
    /// Of this image of the group's database, or else of the state database.
    pub(super) fn open_view(
        &mut self,
        key: GroupKey,
        transfer: TransferId,
        to: NodeId,
        chunk_bytes: usize,
        image: Option<Image>,
    ) {
        let (keys, at, executed) = match self.running(key, JobName::Snapshot(transfer)) {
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
        self.answer(key, outcome);
    }

    pub(super) fn snapshot_read(&mut self, key: GroupKey, transfer: TransferId, sequence: u64) {
        let is_away = self.background.away.get(&key.local).is_some_and(|away| away.key == key);
        if !is_away && let Err(failed) = self.running(key, JobName::Snapshot(transfer)) {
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
                    self.answer(key, Outcome::Failed { reason, of: JobName::Snapshot(transfer) });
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
        self.answer(key, outcome);
    }

    pub(super) fn snapshot_close(&mut self, key: GroupKey, transfer: TransferId) {
        self.views.close((key.local, transfer));
        self.answer(key, Outcome::SnapshotGone { transfer, why: Gone::Closed });
    }

    pub(super) fn stage_begin(&mut self, key: GroupKey, transfer: TransferId, at: EntryId) {
        let pending = self.sweeper.pending(key.local);
        let group = match self.running(key, JobName::Stage(transfer)) {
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
                    self.sweep_epoch(key, abandoned.epoch);
                }
                Outcome::StageWants { transfer, sequence: 0 }
            }
        };
        self.answer(key, outcome);
    }

    pub(super) fn stage_chunk(&mut self, key: GroupKey, transfer: TransferId, chunk: &Chunk) {
        if let Err(failed) = self.running(key, JobName::Stage(transfer)) {
            return self.done.push(failed);
        }
        let group = self.groups.get_mut(&key.local);
        if group.as_ref().is_some_and(|group| group.has_database()) {
            self.engine.flush_early();
        }
        let Some(staging) = group
            .and_then(|group| group.staging.as_mut())
            .filter(|staging| staging.transfer == transfer)
        else {
            return self.answer(key, Outcome::StageRefused { transfer, why: Refusal::Unknown });
        };
        match staging.take(key, chunk, &mut self.buffers.overlay, &mut self.batch) {
            Ok(Step::Wants(sequence)) => {
                self.answer(key, Outcome::StageWants { transfer, sequence })
            }
            Ok(Step::Ready) => {
                let (at, epoch) = (staging.at, staging.epoch);
                self.answer(key, Outcome::Staged { transfer, at, epoch });
            }
            Ok(Step::AwaitSync) => self.syncs.wait(Waiter::Staged(key, transfer, staging.epoch)),
            Err(why) => {
                self.throw_away(key, transfer);
                self.answer(key, Outcome::StageRefused { transfer, why });
            }
        }
    }

    pub(super) fn stage_abort(&mut self, key: GroupKey, transfer: TransferId) {
        self.throw_away(key, transfer);
        self.answer(key, Outcome::StageRefused { transfer, why: Refusal::Aborted });
    }

    /// What a sync means for the reception that waited for it, unless that was thrown away
    /// meanwhile.
    pub(super) fn staged(
        &mut self,
        key: GroupKey,
        transfer: TransferId,
        epoch: StateEpoch,
    ) -> Outcome {
        let group = self.groups.get_mut(&key.local).filter(|group| group.key == key);
        match group.and_then(|group| group.staging.as_mut()) {
            Some(staging) if staging.epoch == epoch => {
                staging.stage = Stage::Ready;
                Outcome::Staged { transfer, at: staging.at, epoch }
            }
            _ => Outcome::StageRefused { transfer, why: Refusal::Aborted },
        }
    }

    fn throw_away(&mut self, key: GroupKey, transfer: TransferId) {
        let Some(group) = self.groups.get_mut(&key.local).filter(|group| group.key == key) else {
            return;
        };
        if let Some(staging) = group.staging.take_if(|staging| staging.transfer == transfer) {
            self.sweep_epoch(key, staging.epoch);
        }
    }

    /// Nothing is written under this epoch any more. (What this turn still holds is committed
    /// before the sweeper looks.)
    pub(super) fn sweep_epoch(&mut self, key: GroupKey, epoch: StateEpoch) {
        self.sweeper.add(key.local, data::epochs(key.local, epoch.0, epoch.0), None);
    }
}
