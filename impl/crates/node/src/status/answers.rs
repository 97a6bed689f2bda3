//! Responds to the [calls](crate::rpc) that only read the node's state.

use super::StatusView;
use crate::{
    clock::millis,
    options::first_incarnation,
    plan::identity,
    rpc::{Method, PAGE_GROUPS, encode},
    survey::{AlarmReport, MemberReport, NodeReport},
};
use bytes::Bytes;
use roadstead_api::types::Alarm;
use roadstead_base::histogram::quantile;
use roadstead_env::batch_size;
use roadstead_net::{port::LinkState, tls::Expiry};
use roadstead_spec::{
    GroupId, Index, NodeId,
    census::Report,
    opening::{Holding, Identity, View},
};
use roadstead_store::GroupRecord;
use std::{sync::Weak, time::Duration};

impl StatusView<'_> {
    pub(crate) fn answer(&self, method: Method) -> Option<Bytes> {
        let shard = self.shard;
        match method {
            Method::Cluster | Method::Backup => None,
            Method::Ping => encode(&()),
            Method::Routes => Some(Bytes::new()),
            Method::Node => encode(&self.report()),
            Method::Diagnostics { .. } => encode(&serde_json::to_string(&self.diagnostics()).ok()?),
            Method::Tenants { from } => {
                encode(&serde_json::to_string(&self.tenants_page(GroupId::new(from)?)).ok()?)
            }
            Method::Holding(id) => encode(&self.holding(GroupId::new(id)?)),
            Method::Elections(id) => {
                encode(&self.surveyed.events.elections(GroupId::new(id)?, millis(self.started)))
            }
            Method::Transfers => encode(&shard.reports().transfers()),
            Method::Census { founder, from } => encode(&self.census_page(founder, from)),
            Method::Groups { from } => {
                let (page, next) = shard.reports().summaries(GroupId::new(from)?);
                encode(&(page, next.map(GroupId::get)))
            }
            Method::Group(id) => {
                let group = GroupId::new(id)?;
                let found = shard.reports().summary(group).zip(shard.reports().status(group));
                encode(&found.map(|(summary, status)| MemberReport {
                    summary,
                    service: status.service,
                    unavailable: status.unavailable,
                }))
            }
        }
    }

    pub(crate) fn report(&self) -> NodeReport {
        let surveyed = self.surveyed;
        let peers = self.port_status().peers.into_iter();
        let connected = peers.filter(|peer| matches!(peer.state, LinkState::Connected { .. }));
        let disk =
            self.data_dir.space.as_ref().map(|watch| (watch.disk(), watch.reserve().bytes()));
        let mut syncs = self.workers.durability.stats().syncs.counts();
        syncs.iter_mut().zip(surveyed.sync_marks[0]).for_each(|(count, before)| *count -= before);
        let first_end = |of: fn(Expiry) -> Option<Duration>| {
            let ends = surveyed.certificates.iter().filter_map(|tls| of(tls.expiry()));
            ends.min().map(|end| end.as_secs())
        };
        NodeReport {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            zone: surveyed.zone.clone(),
            uptime_seconds: self.started.elapsed().as_secs_f64(),
            connected: connected.map(|peer| peer.node.0).collect(),
            disk_bytes: disk.map_or(0, |(disk, _)| disk.total),
            disk_free_bytes: disk.map_or(0, |(disk, _)| disk.free),
            reserve_bytes: disk.map_or(0, |(_, reserve)| reserve),
            sync_seconds: [0.5, 0.99].map(|share| quantile(&syncs, share)),
            certificates_end: [first_end(|it| Some(it.own)), first_end(|it| it.authority)],
            alarms: self.alarm_reports(),
            events: surveyed.events.rows(self.options.node, millis(self.started)),
        }
    }

    fn alarm_reports(&self) -> Vec<AlarmReport> {
        let report =
            |Alarm { kind, node, group, reason, .. }| AlarmReport { kind, node, group, reason };
        self.alarms().into_iter().map(report).collect()
    }

    /// What this node has under a group id.
    pub(crate) fn holding(&self, group: GroupId) -> Holding {
        let Some(record) = self.registry.group(group) else {
            let claim = self.waiting.claims.get(&group).and_then(Weak::upgrade);
            return claim.map_or(Holding::Nothing, |it| Holding::Claim(Identity::clone(&it)));
        };
        let identity = identity(self.options, record);
        if self.shard.reports().is_held(group) {
            let claims = self.waiting.founding.claims.contains(&group);
            return if claims { Holding::Claim(identity) } else { Holding::Nothing };
        }
        let view = self.shard.reports().summary(group).map(|it| {
            let members = it.voters.into_iter().chain(it.learners).map(NodeId).collect();
            View::new(record.incarnation, Index(it.commit), members)
        });
        let is_durable = !self.waiting.added.contains_key(&group);
        let has_lost_data = self.registry.boots().may_have_held(record.protocol);
        Holding::of_replica(identity, view, is_durable, has_lost_data)
    }

    /// One page of this node's report, and the id with which the next one begins.
    pub(crate) fn census_page(&self, founder: NodeId, from: i32) -> (Report, Option<i32>) {
        let row = |record: &GroupRecord| {
            // A group that is not open here says nothing about its members.
            let is_member = self.shard.reports().summary(record.group).is_none_or(|it| {
                it.voters.contains(&founder.0) || it.learners.contains(&founder.0)
            });
            ((record.group, first_incarnation(self.options, record)), is_member)
        };
        let records = self.registry.groups().skip_while(|it| it.group.get() < from);
        let mut records = records.filter(|it| it.members.contains(&founder));
        let mut report = Report::default();
        report.peers.extend(self.options.peers.keys());
        report.groups.extend(records.by_ref().take(batch_size(1, PAGE_GROUPS)).map(row));
        (report, records.next().map(|it| it.group.get()))
    }
}
