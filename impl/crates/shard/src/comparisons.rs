//! Corruption detection: members compare digests of their states, to catch what nothing else does.
//!
//! ```text
//!   leader ──Ask(entry, first key)──▶ each member: digest of one slice ──Tell──▶ all members
//! ```
//!
//! That is a *round*; rounds over all keys of a state are a *pass*. Nothing enters the log. Each
//! member decides for itself ([`roadstead_spec::corruption`]), so a corrupt leader is outvoted like
//! any other. A frame that is lost costs its round.
//!
//! PBFT groups compare at their checkpoints; only their alarms are here.

mod alarms;

use crate::{
    context::Context,
    corruption::{READ_RATE, outvoted},
    groups::Groups,
    raft::rounds::{Participant, Rounds},
    slot::{Phase, Running, Slot},
    timers::Millis,
};
use alarms::Alarms;
use roadstead_api::types::Alarm;
use roadstead_applier::{GroupKey, SliceDigest};
use roadstead_spec::{Index, NodeId, wire::body::Comparison};
use roadstead_store::prefix::Local;
use std::collections::{BTreeMap, VecDeque};

/// The comparisons of a node's groups.
#[derive(Default)]
pub(crate) struct Comparisons {
    by_group: BTreeMap<GroupKey, Box<Compared>>,
    /// Groups that this node leads and whose round is due. Round robin, one per tick.
    due: VecDeque<GroupKey>,
    /// Until then this node begins no round: this keeps it to [`READ_RATE`].
    rests_until: Millis,
    next_look: Millis,
}

#[derive(Default)]
struct Compared {
    rounds: Rounds,
    alarms: Alarms,
    is_queued: bool,
}

fn has_gone(slot: &Slot) -> bool {
    slot.is_removed() || matches!(slot.phase, Phase::Removing)
}

impl Comparisons {
    pub(crate) fn alarms(&self, now: Millis, groups: &Groups) -> Vec<Alarm> {
        let mut all = Vec::new();
        for (key, compared) in &self.by_group {
            let known = all.len();
            all.extend(compared.alarms.list(now));
            if all.len() > known && groups.slot_at(key.local).is_none_or(has_gone) {
                all.truncate(known);
            }
        }
        all
    }

    /// Once per tick, with the groups that have got it.
    pub(crate) fn tick(&mut self, ctx: &mut Context, groups: &mut Groups, awake: &[Local]) {
        if ctx.now >= self.next_look {
            self.next_look = ctx.now.plus(ctx.election_ms());
            self.look(ctx, groups, awake);
        }
        if ctx.now >= self.rests_until
            && let Some(key) = self.due.pop_front()
        {
            self.by_group.entry(key).and_modify(|compared| compared.is_queued = false);
            self.with_rounds(ctx, groups, key.local, Rounds::begin);
        }
    }

    /// The group has gone.
    pub(crate) fn forget(&mut self, key: GroupKey) {
        self.by_group.remove(&key);
    }

    fn look(&mut self, ctx: &mut Context, groups: &mut Groups, awake: &[Local]) {
        let visited = groups.visit_sleepers(ctx);
        let awake = awake.iter().map(|local| local.0 as usize);
        let places = Vec::from_iter(awake.filter(|place| !visited.contains(place)));
        for place in places.into_iter().chain(visited) {
            if let Some(slot) = groups.slot_at(Local(place as u32)).filter(|slot| has_gone(slot)) {
                self.forget(slot.key);
            }
            self.with_rounds(ctx, groups, Local(place as u32), Rounds::look);
            if let Some(slot) = groups.slot_at(Local(place as u32))
                && let Phase::Running(Running::Pbft(replica)) = &slot.phase
                && let Some((at, others)) = replica.contradicted_by()
            {
                let compared = self.by_group.entry(slot.key).or_default();
                compared.alarms.set_split(ctx, &slot.record, at, &others);
            }
        }
    }

    pub(crate) fn on_message(
        &mut self,
        ctx: &mut Context,
        groups: &mut Groups,
        local: Local,
        from: NodeId,
        message: Comparison,
    ) {
        self.with_rounds(ctx, groups, local, |rounds, own, ctx| {
            rounds.hear(own, ctx, from, message)
        });
    }

    /// The applier has read a slice.
    pub(crate) fn digested(
        &mut self,
        ctx: &mut Context,
        groups: &mut Groups,
        key: GroupKey,
        round: u64,
        digest: Option<SliceDigest>,
    ) {
        let rest = digest.as_ref().map_or(0, |digest| digest.cost / READ_RATE);
        self.rests_until = self.rests_until.max(ctx.now).plus(rest);
        self.with_rounds(ctx, groups, key.local, |rounds, own, ctx| {
            rounds.digested(own, ctx, round, digest)
        });
    }

    /// The applier says that a group's data is marked as corrupt: just now, or before this start.
    pub(crate) fn marked_corrupt(
        &mut self,
        ctx: &mut Context,
        groups: &mut Groups,
        key: GroupKey,
        at: Index,
    ) {
        let slot = groups.slot_mut(key.local);
        let Some(slot) = slot.filter(|slot| slot.key == key && !has_gone(slot)) else { return };
        if !matches!(slot.phase, Phase::Failed(_)) {
            slot.fail(ctx, outvoted(slot.record.group, slot.record.protocol, at));
        }
        let compared = self.by_group.entry(key).or_default();
        compared.alarms.set_stopped(ctx, &slot.record, at);
    }

    /// Lets a running Raft group act on its rounds, and carries out what follows.
    fn with_rounds(
        &mut self,
        ctx: &mut Context,
        groups: &mut Groups,
        local: Local,
        act: impl FnOnce(&mut Rounds, &mut Participant<'_>, &mut Context),
    ) {
        let Some(slot) = groups.slot_mut(local) else { return };
        let Phase::Running(Running::Raft(replica)) = &mut slot.phase else { return };
        if replica.membership.is_removed() {
            return;
        }
        let compared = self.by_group.entry(slot.key).or_default();
        act(&mut compared.rounds, &mut replica.participant(), ctx);
        compared.alarms.keep_members(replica.core.config());
        for finding in compared.rounds.take_findings() {
            compared.alarms.follow(ctx, &slot.record, &finding);
        }
        if !compared.is_queued && compared.rounds.is_due(&replica.participant(), ctx) {
            compared.is_queued = true;
            self.due.push_back(slot.key);
        }
        if replica.broken.is_some() {
            groups.with(ctx, local, |_, _| ()); // stops it
        }
    }
}
