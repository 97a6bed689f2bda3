//! The client side of `/v1/catalog`.

use super::{
    admin::{Admin, AdminError},
    failure::Failure,
    ids::Ids,
};
use futures_util::future::join_all;
use roadstead_api::catalog::{Applied, Listing, Progress};
use roadstead_base::settings::HostPort;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{Group, Intent, Request},
};
use std::{cmp::Reverse, collections::BTreeMap};

/// A cluster's catalog, and the nodes through which its controller is reached.
#[derive(Debug)]
pub struct Catalog {
    admin: Admin,
    nodes: Vec<HostPort>,
    /// The group that stores it.
    pub group: GroupId,
    /// The newest copy that a node had.
    pub intent: Intent,
}

impl Catalog {
    /// Reads the settings, the nodes and these groups, which needs no quorum. `None` if no node has
    /// a catalog.
    pub async fn find(admin: &Admin, nodes: &BTreeMap<u32, HostPort>, ids: Ids) -> Option<Self> {
        let path = format!("/v1/catalog?first={}&last={}", ids.first, ids.last);
        let copies = join_all(nodes.values().map(|it| admin.get::<Listing>(it, &path))).await;
        let copies = nodes.iter().zip(copies).filter_map(|(node, copy)| Some((node, copy.ok()?)));
        let mut copies = Vec::from_iter(copies);
        let (_, newest) = copies.iter_mut().max_by_key(|(_, copy)| copy.head)?;
        let (group, intent) =
            (newest.head.lineage.group, Intent::from_iter(newest.records.drain(..)));
        // A node that is leaving is about to lose its connection to the controller.
        copies.sort_by_key(|((id, _), copy)| (intent.is_leaving(NodeId(**id)), Reverse(copy.head)));
        let nodes = copies.into_iter().map(|((_, address), _)| address.clone()).collect();
        Some(Self { admin: admin.patient(), nodes, group, intent })
    }

    /// The error of a command that needs a catalog, and finds none.
    pub fn absent() -> Failure {
        Failure::unavailable(
            "no reachable node has a catalog (cluster metadata)",
            "`roadstead status` shows the nodes that are down, and `roadstead cluster adopt --yes` creates a missing catalog",
        )
    }

    /// The user's groups that should exist.
    pub fn groups(&self) -> impl Iterator<Item = (i32, &Group)> {
        self.intent.groups().iter().filter(|it| it.1.is_listed()).map(|(id, it)| (id.get(), it))
    }

    /// Records a request, which the controller then carries out.
    pub async fn submit(&self, request: &Request) -> Result<Applied, Failure> {
        self.call(async |node| self.admin.post(node, "/v1/catalog", request).await).await
    }

    /// What the controller still has to do for a group.
    pub async fn progress(&self, id: GroupId) -> Result<Progress, Failure> {
        let path = format!("/v1/catalog/progress?first={id}&last={id}");
        self.call(async |node| self.admin.get(node, &path).await).await
    }

    /// Requests are idempotent, so one without a response is sent to the next node.
    async fn call<T>(
        &self,
        send: impl AsyncFn(&HostPort) -> Result<T, AdminError>,
    ) -> Result<T, Failure> {
        let mut failure = Self::absent();
        for node in &self.nodes {
            match send(node).await {
                Err(error) if error.code().is_none() => failure = error.into(),
                response => return Ok(response?),
            }
        }
        Err(failure)
    }
}
