//! Raises, words and clears the alarms of a group whose members' states differ.

use crate::{
    context::Context,
    corruption::{PAGE, outvoted, repair, way_back},
    raft::rounds::Finding,
    timers::Millis,
};
use roadstead_api::types::Alarm;
use roadstead_spec::{GroupId, Index, NodeId, corruption::Verdict, raft::Config};
use roadstead_store::{GroupRecord, Protocol};
use std::collections::BTreeMap;

/// By the member that they are about, each with the time at which it was raised.
#[derive(Default)]
pub(super) struct Alarms(BTreeMap<NodeId, (Millis, Alarm)>);

impl Alarms {
    pub(super) fn list(&self, now: Millis) -> impl Iterator<Item = Alarm> {
        self.0.values().map(move |(since, alarm)| {
            let mut alarm = alarm.clone();
            alarm.seconds = now.since(*since) as f64 / 1000.0;
            alarm
        })
    }

    /// A round of a Raft group has ended.
    pub(super) fn follow(&mut self, ctx: &Context, record: &GroupRecord, finding: &Finding) {
        let Finding { at, digests, verdict } = finding;
        let own = ctx.options.node;
        match verdict {
            Verdict::Quorum { .. } => {
                for &member in digests.keys() {
                    if !finding.outvotes(member) {
                        self.clear(member);
                    } else if member != own {
                        let reason = format!(
                            "the state of node {member} in group {} differs from that of a quorum \
                             after entry {at}, so that member stops; {}",
                            record.group,
                            way_back(record.group, record.protocol)
                        );
                        self.raise(ctx.now, record.group, (member, true), reason);
                    }
                }
            }
            Verdict::Split => {
                let others = digests.iter().filter(|(_, it)| Some(*it) != digests.get(&own));
                self.set_split(ctx, record, *at, &Vec::from_iter(others.map(|(id, _)| *id)));
            }
            Verdict::TooFew => {}
        }
    }

    /// This member's state differs from those of `others`, and no quorum says who is right. Without
    /// others the alarm goes.
    pub(super) fn set_split(
        &mut self,
        ctx: &Context,
        record: &GroupRecord,
        at: Index,
        others: &[NodeId],
    ) {
        if others.is_empty() {
            return self.clear(ctx.options.node);
        }
        let group = record.group;
        let others = Vec::from_iter(others.iter().map(NodeId::to_string)).join(", ");
        let advice = match record.protocol {
            Protocol::Raft => format!(
                "start any members that are down; if all are running, choose the member whose \
                 data to keep, make it the leader (`roadstead group lead {group} --to NODE`), and \
                 on the others, one at a time, stop the node, {}",
                repair(group)
            ),
            Protocol::Pbft => format!(
                "choose the member whose data to keep, save its data (`roadstead backup save FILE \
                 --group {group} --consistency stale --endpoints ADDRESS`), and restore it into a \
                 new group (`roadstead backup restore FILE --group {group} --to NEW_ID`)"
            ),
        };
        let reason = format!(
            "the state of this member of group {group} differs from that of node {others} after \
             entry {at}; no quorum agrees on one state, so all members keep serving; {advice} \
             ({PAGE})"
        );
        self.raise(ctx.now, group, (ctx.options.node, false), reason);
    }

    /// This member is outvoted. It hears no more of the others, so alarms about them go.
    pub(super) fn set_stopped(&mut self, ctx: &Context, record: &GroupRecord, at: Index) {
        let own = ctx.options.node;
        self.0.retain(|member, _| *member == own);
        self.raise(ctx.now, record.group, (own, true), outvoted(record.group, record.protocol, at));
    }

    /// Alarms about nodes that are no members any more go, and so does that of the last member.
    pub(super) fn keep_members(&mut self, config: &Config) {
        let is_over =
            |member: &&NodeId| config.part(**member).is_none() || config.members().len() < 2;
        while let Some(&gone) = self.0.keys().find(is_over) {
            self.clear(gone);
        }
    }

    fn raise(
        &mut self,
        now: Millis,
        group: GroupId,
        (member, outvoted): (NodeId, bool),
        reason: String,
    ) {
        let before = self.0.get(&member).filter(|(_, alarm)| alarm.outvoted == outvoted);
        if before.is_none() {
            tracing::error!(%group, %member, "alarm {}: {reason}", Alarm::CORRUPT);
        }
        let since = before.map_or(now, |(since, _)| *since);
        let mut alarm = Alarm::new(Alarm::CORRUPT, member.0);
        (alarm.group, alarm.outvoted, alarm.reason) = (Some(group.get()), outvoted, reason);
        self.0.insert(member, (since, alarm));
    }

    fn clear(&mut self, member: NodeId) {
        if let Some((_, Alarm { kind, group, .. })) = self.0.remove(&member) {
            tracing::info!(group, %member, "alarm {kind} cleared");
        }
    }
}
