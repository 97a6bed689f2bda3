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
    Shard,
    context::Context,
    corruption::{READ_RATE, outvoted},
    raft::rounds::{Participant, Rounds},
    slot::{Phase, Running, Slot},
    timers::Millis,
};
use alarms::Alarms;
use roadstead_applier::{GroupKey, SliceDigest};
use roadstead_base::api_types::Alarm;
use roadstead_spec::{
    Index, NodeId,
    wire::{ExtendedHeader, WireError, body::Comparison},
};
use roadstead_store::prefix::Local;
use std::collections::{BTreeMap, VecDeque};

/// The comparisons of a node's groups.
#[derive(Default)]
pub(super) struct Comparisons {
    groups: BTreeMap<GroupKey, Compared>,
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

impl Shard {
    /// The alarms of states that differ.
    pub fn corruptions(&self) -> Vec<Alarm> {
        let mut all = Vec::new();
        for (key, compared) in &self.comparisons.groups {
            let known = all.len();
            all.extend(compared.alarms.list(self.ctx.now));
            if all.len() > known && self.slot_at(key.local).is_none_or(has_gone) {
                all.truncate(known);
            }
        }
        all
    }

    /// Once per tick, with the groups that have got it.
    pub(super) fn compare(&mut self, awake: &[Local]) {
        if self.ctx.now >= self.comparisons.next_look {
            self.comparisons.next_look = self.ctx.now.plus(self.ctx.election_ms());
            self.look_at_comparisons(awake);
        }
        if self.ctx.now >= self.comparisons.rests_until
            && let Some(key) = self.comparisons.due.pop_front()
        {
            self.comparisons.groups.entry(key).and_modify(|compared| compared.is_queued = false);
            self.with_rounds(key.local, Rounds::begin);
        }
    }

    /// The group has gone.
    pub(super) fn forget_comparisons(&mut self, key: GroupKey) {
        self.comparisons.groups.remove(&key);
    }

    fn look_at_comparisons(&mut self, awake: &[Local]) {
        let visited = self.visit_sleepers();
        let awake = awake.iter().map(|local| local.0 as usize);
        let places = Vec::from_iter(awake.filter(|place| !visited.contains(place)));
        for place in places.into_iter().chain(visited) {
            if let Some(slot) = self.slot_at(Local(place as u32)).filter(|slot| has_gone(slot)) {
                self.forget_comparisons(slot.key);
            }
            self.with_rounds(Local(place as u32), Rounds::look);
            if let Some(Some(slot)) = self.slots.get(place)
                && let Phase::Running(Running::Pbft(replica)) = &slot.phase
                && let Some((at, others)) = replica.contradicted_by()
            {
                let compared = self.comparisons.groups.entry(slot.key).or_default();
                compared.alarms.set_split(&self.ctx, &slot.record, at, &others);
            }
        }
    }

    pub(super) fn comparison_frame(
        &mut self,
        from: NodeId,
        header: &ExtendedHeader,
        body: &[u8],
        local: Local,
    ) -> Result<(), WireError> {
        let (_, message) = Comparison::decode(header, body)?;
        self.with_rounds(local, |rounds, own, ctx| rounds.hear(own, ctx, from, message));
        Ok(())
    }

    /// The applier has read a slice.
    pub(super) fn digested(&mut self, key: GroupKey, round: u64, digest: Option<SliceDigest>) {
        let rest = digest.as_ref().map_or(0, |digest| digest.cost / READ_RATE);
        self.comparisons.rests_until = self.comparisons.rests_until.max(self.ctx.now).plus(rest);
        self.with_rounds(key.local, |rounds, own, ctx| rounds.digested(own, ctx, round, digest));
    }

    /// The applier says that a group's data is marked as corrupt: just now, or before this start.
    pub(super) fn marked_corrupt(&mut self, key: GroupKey, at: Index) {
        let slot = self.slots.get_mut(key.local.0 as usize).and_then(Option::as_mut);
        let Some(slot) = slot.filter(|slot| slot.key == key && !has_gone(slot)) else { return };
        if !matches!(slot.phase, Phase::Failed(_)) {
            slot.fail(&mut self.ctx, outvoted(slot.record.group, slot.record.protocol, at));
        }
        let compared = self.comparisons.groups.entry(key).or_default();
        compared.alarms.set_stopped(&self.ctx, &slot.record, at);
    }

    /// Lets a running Raft group act on its rounds, and carries out what follows.
    fn with_rounds(
        &mut self,
        local: Local,
        act: impl FnOnce(&mut Rounds, &mut Participant<'_>, &mut Context),
    ) {
        let Some(Some(slot)) = self.slots.get_mut(local.0 as usize) else { return };
        let Phase::Running(Running::Raft(replica)) = &mut slot.phase else { return };
        if replica.membership.is_removed() {
            return;
        }
        let compared = self.comparisons.groups.entry(slot.key).or_default();
        act(&mut compared.rounds, &mut replica.participant(), &mut self.ctx);
        compared.alarms.keep_members(replica.core.config());
        for finding in compared.rounds.take_findings() {
            compared.alarms.follow(&self.ctx, &slot.record, &finding);
        }
        if !compared.is_queued && compared.rounds.is_due(&replica.participant(), &self.ctx) {
            compared.is_queued = true;
            self.comparisons.due.push_back(slot.key);
        }
        if replica.broken.is_some() {
            self.with(local, |_, _| ()); // stops it
        }
    }
}

fn has_gone(slot: &Slot) -> bool {
    slot.is_removed() || matches!(slot.phase, Phase::Removing)
}
