//! Keeps one member's clock, or its lie, from deciding what depends on time. Paper §4.6.
//!
//! A time must not be far ahead of the clocks of those who prepare it. An expiry needs f + 1
//! members whose own timers have run out. Backups say so in *confirmations*: bundles with the
//! number 0, which the primary puts into the same batch, and which no state machine executes.

use super::{batcher::BundleId, core::Core};
use crate::{
    context::Context,
    signing::batch::{bundle, bundles, bytes_of, check_bundle, header, pack},
    timers::Millis,
};
use bytes::Bytes;
use roadstead_base::state_machine::{Expiry, Timed};
use roadstead_spec::{
    NodeId,
    lease::RETRY_MS,
    pbft::time::{self, Duty},
    wire::{
        Lane,
        body::{Numbered, PbftBody},
    },
};
use roadstead_store::{EntryKind, entry::Entry};
use std::collections::{BTreeMap, BTreeSet};

const CONFIRMATION: BundleId = (0, 0);
/// Confirmations that a primary keeps of each member, and the bytes of one.
const CONFIRMATIONS_MAX: usize = 64;
const CONFIRMATION_BYTES_MAX: usize = 32 << 10;

pub(super) fn command(entry: &Entry) -> &[u8] {
    match entry.kind {
        EntryKind::Numbered => Numbered::from_bytes(&entry.payload).map_or(&[], |it| it.command),
        _ => &entry.payload,
    }
}

pub(super) fn is_confirmation(bundle: &[Entry]) -> bool {
    bundle.first().and_then(header).is_some_and(|it| (it.boot, it.number) == CONFIRMATION)
}

/// The group's time, in seconds since 1970.
pub(super) fn of_quorum(ctx: &Context, core: &Core) -> Option<u64> {
    let members = || core.params.members().iter();
    ctx.quorum_time(core.group, members(), |has| {
        members().filter(|it| has(*it)).count() >= core.quorum()
    })
}

/// Whether a command sets no time, or a plausible one. A correct clock has reached the quorum's
/// time, so a member whose own clock is behind goes by that.
pub(super) fn is_plausible(ctx: &Context, core: &Core, duty: Duty, command: &[u8]) -> bool {
    core.timed.and_then(|it| (it.time)(command)).is_none_or(|proposed| {
        let own = ctx.clock_of(core.state.id).map(|ms| ms / 1_000);
        let now = own.max(of_quorum(ctx, core)).unwrap_or_default();
        time::is_plausible(duty, proposed.saturating_sub(now))
    })
}

/// Whether this member relays, orders or prepares these bundles, whose signatures are checked.
pub(super) fn accepts(ctx: &Context, core: &Core, duty: Duty, entries: &[Entry]) -> bool {
    let Some(timed) = core.timed else { return true };
    let (mut signers, mut executed) = (BTreeMap::<Expiry, BTreeSet<NodeId>>::new(), Vec::new());
    for (header, commands) in bundles(entries) {
        let is_executed = (header.boot, header.number) != CONFIRMATION;
        for command in commands.iter().map(command) {
            if is_executed && !is_plausible(ctx, core, duty, command) {
                let (group, member) = (core.group, header.by);
                roadstead_base::group_warn!(%group, %member,
                    "a member proposed a timestamp that is too far ahead; check the clocks of \
                     that member and of this node");
                return false;
            }
            for expiry in (timed.expiries)(command) {
                signers.entry(expiry).or_default().insert(header.by);
                executed.extend(is_executed.then_some(expiry));
            }
        }
    }
    let members = core.params.members().len();
    executed.iter().all(|it| time::has_expired(members, signers[it].len()))
}

#[derive(Debug)]
struct Confirmation {
    by: NodeId,
    since: Millis,
    expiries: BTreeSet<Expiry>,
    bundle: Vec<Entry>,
}

/// What has run out at a primary, and at its backups. State machines repeat both.
#[derive(Debug, Default)]
pub(super) struct Expiries {
    own: Vec<(Millis, Vec<Expiry>)>,
    confirmations: Vec<Confirmation>,
}

impl Expiries {
    /// This member's state machine proposes a command. Returns it if it is no expiry.
    pub(super) fn take(&mut self, ctx: &mut Context, core: &Core, command: Bytes) -> Option<Bytes> {
        let expiries = core.timed.map_or_else(Vec::new, |it| (it.expiries)(&command));
        if expiries.is_empty() {
            return Some(command);
        } else if core.leads() {
            self.own.push((ctx.now, expiries));
        } else if core.votes() {
            let commands = [(EntryKind::Command, command)];
            let packed = pack(&bundle(&core.signer, core.state.id, CONFIRMATION, commands));
            core.send(
                &mut ctx.net,
                core.primary(),
                Lane::of_bytes(packed.len()),
                &PbftBody::Requests(&packed),
            );
        }
        None
    }

    pub(super) fn on_confirmation(&mut self, now: Millis, core: &Core, bundle: Vec<Entry>) {
        if let (Some(timed), [_, entry]) = (core.timed, &bundle[..])
            && core.leads()
            && bytes_of(&bundle) <= CONFIRMATION_BYTES_MAX
            && let Some(header) = check_bundle(&core.signer, &bundle)
            && header.by != core.state.id
        {
            let (by, expiries) =
                (header.by, (timed.expiries)(command(entry)).into_iter().collect());
            self.confirmations.retain(|it| it.bundle != bundle);
            self.confirmations.push(Confirmation { by, since: now, expiries, bundle });
            super::votes::enforce_quota(&mut self.confirmations, CONFIRMATIONS_MAX, |it| {
                it.by == by
            });
        }
    }

    /// The state machine has given everything more time.
    pub(super) fn on_outage(&mut self) {
        self.own.clear();
    }

    /// The next command for what is confirmed, and the confirmations that must go with it.
    pub(super) fn poll(&mut self, now: Millis, core: &Core) -> Option<(Bytes, Vec<Entry>)> {
        self.own.retain(|(since, it)| !it.is_empty() && now.since(*since) < RETRY_MS);
        self.confirmations.retain(|it| now.since(it.since) < 2 * RETRY_MS);
        let Timed { expire, .. } = core.timed.filter(|_| !self.own.is_empty())?;
        let members = core.params.members().len();
        self.own.iter_mut().find_map(|(_, own)| {
            let mut used = BTreeSet::new();
            let is_confirmed = |expiry: &mut Expiry| {
                let all = self.confirmations.iter().enumerate();
                let all = all.filter(|(_, it)| it.expiries.contains(expiry));
                let places: BTreeMap<_, _> = all.map(|(place, it)| (it.by, place)).collect();
                let has_expired = time::has_expired(members, 1 + places.len());
                used.extend(
                    places.into_values().take(core.weak_quorum() - 1).filter(|_| has_expired),
                );
                has_expired
            };
            let confirmed = Vec::from_iter(own.extract_if(.., is_confirmed));
            let bundles = used.into_iter().flat_map(|it| self.confirmations[it].bundle.clone());
            (!confirmed.is_empty()).then(|| (expire(confirmed), bundles.collect()))
        })
    }
}
