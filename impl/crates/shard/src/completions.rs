//! Hands what the disk, the applier and the log reader have finished to the group that asked for
//! it, if that incarnation is still here.

use crate::{
    checkpoints::Checkpoint,
    comparisons::Comparisons,
    context::Context,
    groups::Groups,
    io::{Lifecycle, LogRead, ReplyTo},
    log_budget::LogBudget,
    queries::Asked,
    signing::check::Checked,
    slot::{Phase, Running},
};
use roadstead_applier::{Done, GroupKey, JobName, Outcome, QueryId};
use roadstead_base::{outcome, response::Rejection};
use roadstead_spec::{GroupId, outbox::Ticket};
use roadstead_store::{LogError, entry::Entry, submission::Completion};

/// See the [module](self).
pub(crate) struct CompletionHandler<'a> {
    pub(crate) ctx: &'a mut Context,
    pub(crate) groups: &'a mut Groups,
    pub(crate) checkpoint: &'a mut Checkpoint,
    pub(crate) log_budget: &'a mut LogBudget,
    pub(crate) comparisons: &'a mut Comparisons,
}

impl CompletionHandler<'_> {
    pub(crate) fn durable(&mut self, Completion { local, incarnation, ticket, .. }: Completion) {
        self.ctx.disk.on_completion(self.ctx.now, &self.ctx.options, local, ticket);
        if ticket != Ticket::NONE.0 && self.groups.is_current(local, incarnation) {
            self.groups.with(self.ctx, local, |replica, ctx| replica.durable(ctx, Ticket(ticket)));
        }
    }

    pub(crate) fn done(&mut self, done: Done) {
        match done {
            Done::Checkpoint { durable } => {
                self.checkpoint.on_done(self.ctx, self.groups, self.log_budget, durable)
            }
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
            Done::Group(key, Outcome::Corrupt { at }) => {
                self.comparisons.marked_corrupt(self.ctx, self.groups, key, at)
            }
            Done::Group(key, Outcome::Digested { round, digest, error }) => {
                if let Some(error) = error
                    && let Some(slot) = self.groups.slot_at(key.local)
                {
                    let (group, local) = (slot.record.group, key.local);
                    let text =
                        "failed to read a replica's data for the corruption check; check the disk";
                    roadstead_base::group_warn!(%group, %local, %error, "{text}");
                }
                self.comparisons.digested(self.ctx, self.groups, key, round, digest)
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
        if !self.groups.is_current(key.local, key.incarnation) {
            return;
        }
        if let Some(slot) = self.groups.slot_mut(key.local) {
            slot.done(self.ctx, outcome);
        }
        self.groups.with(self.ctx, key.local, |replica, ctx| replica.pump_apply(ctx));
    }

    fn destroyed(&mut self, key: GroupKey) {
        if let Some(place) = self.groups.slots.get_mut(key.local.0 as usize)
            && let Some(slot) = place.take_if(|slot| matches!(slot.phase, Phase::Removing))
        {
            let (group, local) = (slot.record.group, key.local);
            roadstead_base::group_info!(%group, %local, "deleted the data of a removed group");
        }
        self.comparisons.forget(key);
        self.ctx.out.lifecycle.push(Lifecycle::Destroyed(key));
    }

    pub(crate) fn log_read(&mut self, read: &LogRead, entries: Result<Vec<Entry>, LogError>) {
        if !self.groups.is_current(read.key.local, read.key.incarnation) {
            return;
        }
        let local = read.key.local;
        match entries {
            Ok(entries) => self
                .groups
                .with(self.ctx, local, |replica, ctx| replica.log_read(ctx, read, entries)),
            Err(error) => {
                if let Some(slot) = self.groups.slot_mut(local) {
                    slot.fail(self.ctx, error.to_string());
                }
            }
        }
    }

    /// A frame's way goes on, after another thread has checked its signatures.
    pub(crate) fn checked(&mut self, checked: Checked) {
        self.ctx.checks.returned(&checked.check);
        self.groups.with_running(self.ctx, checked.check.key.local, |running, ctx| {
            if let Running::Pbft(replica) = running {
                replica.on_checked(ctx, checked);
            }
        });
    }

    fn answered(&mut self, key: GroupKey, id: QueryId, outcome: outcome::Outcome) {
        let Some(Asked { reply, since, .. }) = self.ctx.requests.queries.remove(id) else { return };
        let slot = self.groups.slot_mut(key.local);
        let group = slot.as_ref().map_or(GroupId::DEFAULT, |slot| slot.record.group);
        let is_own = matches!(reply, ReplyTo::Local(token) if self.ctx.requests.own_requests.contains(&token));
        if let Some(running) = slot.and_then(|slot| slot.running()).filter(|_| !is_own) {
            running.member_mut().intake().read.record(self.ctx.now, self.ctx.lasted(since));
        }
        self.ctx.reports.counters.queries += 1;
        self.ctx.reports.latencies.reads.record(self.ctx.lasted(since));
        self.ctx.reply(group, reply, outcome);
    }
}
