//! Applies entries to one replica, without consensus and without threads.

use super::Error;
use crate::{GroupError, Services, options::founding};
use bytes::Bytes;
use roadstead_applier::{Applier, Done, GroupKey, Job, Outcome, StateEpoch, Work};
use roadstead_base::state_machine::Genesis;
use roadstead_env::engine::Engine;
use roadstead_spec::{EntryId, Incarnation, Index};
use roadstead_store::{Entry, GroupRecord};
use std::{sync::Arc, time::Duration};

pub(super) struct Replay {
    applier: Applier,
    pub(super) record: GroupRecord,
    pub(super) applied: EntryId,
}

pub(super) fn first_incarnation(cluster: u128, record: &GroupRecord) -> Incarnation {
    founding(cluster, (record.group, record.generation), &record.members, &record.genesis)
}

/// `kv` without its index, which takes memory for each key. It can apply only a restore.
pub(super) fn without_index() -> Services {
    Services::none().with(roadstead_services::DEFAULT, || Box::<roadstead_kv::Loader>::default())
}

impl Replay {
    pub(super) fn open(
        state: Arc<dyn Engine>,
        services: &Services,
        cluster: u128,
        record: GroupRecord,
        epoch: StateEpoch,
        log_base: Index,
    ) -> Result<Self, Error> {
        let (group, service) = (record.group, &record.service);

        let mut machine = services.make(service).ok_or_else(|| services.unknown(group, service))?;
        let incarnation = first_incarnation(cluster, &record);
        let genesis = machine.genesis(&Genesis { incarnation, text: &record.genesis });
        genesis.map_err(|why| GroupError::Genesis { group, why })?;
        let mut replay = Self { applier: Applier::new(state), record, applied: EntryId::default() };
        replay.run(Work::Open { machine, epoch, log_base }).map(|_| replay)
    }

    /// Applies the next entries, and returns the response to the last one.
    pub(super) fn apply(&mut self, entries: Vec<Entry>) -> Result<Bytes, Error> {
        let first = self.applied.index.next();
        let answers_from = Some(self.applied.index.plus(entries.len() as u64));
        self.run(Work::Apply { first, entries, answers_from })
    }

    /// Without threads, one turn completes a single job. The clock stands still, so no lease expires.
    fn run(&mut self, work: Work) -> Result<Bytes, Error> {
        let GroupRecord { group, local, incarnation, .. } = self.record;
        let failed = |reason| Err(GroupError::Failed { group, reason }.into());
        let mut jobs = vec![Job::Group(GroupKey { local, incarnation }, work)];
        for done in self.applier.turn(Duration::ZERO, &mut jobs).map_err(Error::disk)? {
            let Done::Group(_, outcome) = done else { continue };
            let (applied, mut responses) = match outcome {
                Outcome::Opened { applied } => (applied, Vec::new()),
                Outcome::Applied { through, answers, .. } => (through, answers),
                Outcome::Failed { reason, .. } => return failed(reason.to_string()),
                Outcome::Corrupt { at } => {
                    return failed(format!(
                        "the replica's data differs from that of a quorum of members after log \
                         entry {at}"
                    ));
                }
                _ => continue,
            };
            self.applied = applied;
            return Ok(responses.pop().and_then(|it| it.1.ok()).unwrap_or_default());
        }
        failed("the group's state machine did not respond".to_owned())
    }
}
