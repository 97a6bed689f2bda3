//! Surveys: a node says how it and its members are, to its own handlers and to its peers. So any
//! node can show the whole cluster.

use crate::{
    local_node::LocalNode,
    rpc::{Method, NoReport, PAGES_MAX},
};
use roadstead_api::{
    health::Diagnostics,
    overview::{Election, EventRow},
    types::TransferStatus,
};
use roadstead_env::clock::unix_time;
use roadstead_shard::Summary;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::health::{Resources, TenantFacts},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a node says of itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NodeReport {
    /// Of the program.
    pub version: String,
    /// Of its configuration.
    pub zone: Option<String>,
    /// Since it began.
    pub uptime_seconds: f64,
    /// The peers that it is connected with.
    pub connected: Vec<u32>,
    /// Size of the data folder's disk.
    pub disk_bytes: u64,
    /// Of it, free.
    pub disk_free_bytes: u64,
    /// With fewer free bytes writes are refused.
    pub reserve_bytes: u64,
    /// p50 and p99 of the syncs of the last 30 to 60 seconds.
    pub sync_seconds: [f64; 2],
    /// When the first of its certificates ends, and the first of their authorities, in Unix time.
    pub certificates_end: [Option<u64>; 2],
    /// Those that last.
    pub alarms: Vec<AlarmReport>,
    /// The newest first.
    pub events: Vec<EventRow>,
}

/// An [`Alarm`](roadstead_api::types::Alarm) in the compact encoding between nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AlarmReport {
    /// What it is.
    pub kind: String,
    /// The node that it is about.
    pub node: u32,
    /// The group that it is about.
    pub group: Option<i32>,
    /// In words, with what to do.
    pub reason: String,
}

/// What a node says of one member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberReport {
    /// Its numbers.
    pub summary: Summary,
    /// What it replicates.
    pub service: String,
    /// Why it takes no writes just now, and what to do.
    pub unavailable: Option<String>,
}

/// Some tenants, and the group at which the next page starts.
pub(crate) type TenantsPage = (BTreeMap<GroupId, TenantFacts>, Option<GroupId>);

impl NodeReport {
    /// Its disk and certificates, as of now.
    pub fn resources(&self) -> Resources {
        let (mut it, now) = (Resources::default(), unix_time().as_secs() as i64);
        (it.free_bytes, it.reserve_bytes) = (self.disk_free_bytes, self.reserve_bytes);
        it.sync_ms = (self.sync_seconds[1] * 1e3) as u64;
        it.expiry_seconds = self.certificates_end.map(|end| Some(i64::try_from(end?).ok()? - now));
        it
    }
}

/// Asks nodes how they are. Each method takes the peer that is asked; `None` is this node.
#[derive(Clone, Copy, Debug)]
pub struct Surveys<'a>(pub(crate) &'a LocalNode);

impl Surveys<'_> {
    /// Asks for nothing, to measure the round trip.
    pub async fn ping(self, peer: NodeId) -> Result<(), NoReport> {
        self.0.call(Some(peer), Method::Ping).await
    }

    /// How a node is.
    pub async fn node_report(self, peer: Option<NodeId>) -> Result<NodeReport, NoReport> {
        self.0.call(peer, Method::Node).await
    }

    /// What it sends to replicas that are catching up.
    pub async fn transfers(self, peer: Option<NodeId>) -> Vec<TransferStatus> {
        self.0.call(peer, Method::Transfers).await.unwrap_or_default()
    }

    /// How its member of a group is, if it has one.
    pub async fn member_report(
        self,
        peer: Option<NodeId>,
        group: GroupId,
    ) -> Result<Option<MemberReport>, NoReport> {
        self.0.call(peer, Method::Group(group.get())).await
    }

    /// The last leaders that its member of a group has seen. Nodes of 0.4 report none.
    pub async fn elections(self, peer: Option<NodeId>, group: GroupId) -> Vec<Election> {
        self.0.call(peer, Method::Elections(group.get())).await.unwrap_or_default()
    }

    /// All its members, ascending. Each page takes a turn of its own.
    pub async fn summaries(self, peer: Option<NodeId>) -> Result<Vec<Summary>, NoReport> {
        let (mut all, mut from) = (Vec::new(), 0);
        for _ in 0..PAGES_MAX {
            let (page, next): (Vec<Summary>, _) =
                self.0.call(peer, Method::Groups { from }).await?;
            all.extend(page);
            match next {
                Some(next) if next > from => from = next,
                Some(_) => break,
                None => return Ok(all),
            }
        }
        Err(NoReport::Unanswered)
    }

    /// The tenants that have a replica or clients on a peer, or on this node.
    pub async fn tenant_facts(
        self,
        peer: Option<NodeId>,
    ) -> Result<BTreeMap<GroupId, TenantFacts>, NoReport> {
        let (mut all, mut next) = (BTreeMap::new(), self.0.catalog.has_tenants().then_some(0));
        for _ in 0..PAGES_MAX {
            let Some(from) = next else { return Ok(all) };
            let json: String = self.0.call(peer, Method::Tenants { from }).await?;
            let (page, rest): TenantsPage =
                serde_json::from_str(&json).or(Err(NoReport::Unanswered))?;
            all.extend(page);
            next = rest.map(GroupId::get).filter(|it| *it > from);
        }
        Err(NoReport::Unanswered)
    }

    /// The part of its diagnostics that the node's event loop reports.
    pub(crate) async fn bare_diagnostics(self, peer: Option<NodeId>) -> Option<Diagnostics> {
        let json: String =
            self.0.call(peer, Method::Diagnostics { lists_kv_groups: false }).await.ok()?;
        serde_json::from_str(&json).ok()
    }
}
