//! Hands what the disk, the applier and the log reader have finished to the group that asked for
//! it, if that incarnation is still here.

use super::{Lifecycle, LogRead, Rejection, Shard, slot::Phase};
use roadstead_applier::{Done, GroupKey, JobName, Outcome};
use roadstead_base::outcome;
use roadstead_spec::{Incarnation, outbox::Ticket};
use roadstead_store::{entry::Entry, prefix::Local, submission::Completion};

impl Shard {
    pub(super) fn durable(&mut self, Completion { local, incarnation, ticket, .. }: Completion) {
        self.ctx.write_completed(local, ticket);
        if ticket != Ticket::NONE.0 && self.is_current(local, incarnation) {
            self.with(local, |replica, ctx| replica.durable(ctx, Ticket(ticket)));
        }
    }

    /// Completions carry the incarnation, as frames do.
    pub(super) fn is_current(&self, local: Local, incarnation: Incarnation) -> bool {
        let slot = self.slots.get(local.0 as usize).and_then(Option::as_ref);
        slot.is_some_and(|slot| slot.key.incarnation == incarnation)
    }

    pub(super) fn done(&mut self, done: Done) {
        match done {
            Done::Checkpoint { durable } => self.checkpointed(durable),
            Done::Group(key, Outcome::Answered { id, answer, applied }) => {
                self.answered(key, id, outcome::Outcome::of_query(applied, answer));
            }
            Done::Group(key, Outcome::Behind { id, .. }) => {
                self.answered(key, id, Rejection::DeadlineExceeded.into())
            }
            Done::Group(key, Outcome::Failed { reason, of: JobName::Query(id) }) => {
                let rejection = Rejection::GroupFailed(reason.to_string());
                self.answered(key, id, rejection.into());
            }
            Done::Group(key, Outcome::Corrupt { at }) => self.marked_corrupt(key, at),
            Done::Group(key, Outcome::Digested { round, digest, error }) => {
                if let Some(error) = error
                    && let Some(Some(slot)) = self.slots.get(key.local.0 as usize)
                {
                    let (group, local) = (slot.record.group, key.local);
                    let text =
                        "failed to read a replica's data for the corruption check; check the disk";
                    roadstead_base::group_warn!(%group, %local, %error, "{text}");
                }
                self.digested(key, round, digest)
            }
            Done::Group(key, Outcome::Destroyed) => self.destroyed(key),
            Done::Group(key, outcome) => {
                if let Outcome::Applied { .. } = &outcome {
                    self.checkpoint.applied = true;
                }
                self.group_done(key, outcome);
            }
        }
    }

    fn group_done(&mut self, key: GroupKey, outcome: Outcome) {
        if !self.is_current(key.local, key.incarnation) {
            return;
        }
        if let Some(Some(slot)) = self.slots.get_mut(key.local.0 as usize) {
            slot.done(&mut self.ctx, outcome);
        }
        self.with(key.local, |replica, ctx| replica.pump_apply(ctx));
    }

    fn destroyed(&mut self, key: GroupKey) {
        if let Some(place) = self.slots.get_mut(key.local.0 as usize)
            && let Some(slot) = place.take_if(|slot| matches!(slot.phase, Phase::Removing))
        {
            let (group, local) = (slot.record.group, key.local);
            roadstead_base::group_info!(%group, %local, "deleted the data of a removed group");
        }
        self.forget_comparisons(key);
        self.ctx.out.lifecycle.push(Lifecycle::Destroyed(key));
    }

    pub(super) fn log_read(&mut self, read: &LogRead, entries: Result<Vec<Entry>, String>) {
        if !self.is_current(read.key.local, read.key.incarnation) {
            return;
        }
        let local = read.key.local;
        match entries {
            Ok(entries) => self.with(local, |replica, ctx| replica.log_read(ctx, read, entries)),
            Err(error) => {
                if let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) {
                    slot.fail(&mut self.ctx, error);
                }
            }
        }
    }
}
