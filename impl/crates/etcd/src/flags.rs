//! What only etcd's flags ask for: the names and client URLs of members, and compaction by the
//! number of revisions.

use super::{Etcd, asked::Asked};
use axum::{Json, extract::State};
use roadstead_base::input;
use roadstead_config::EtcdConfig;
use roadstead_kv::{CompactRequest, NodeRequest, Published, Request};
use roadstead_rt::time::{Instant, sleep};
use roadstead_spec::GroupId;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tonic::Status;

const PUBLISH_INTERVAL: Duration = Duration::from_millis(100);
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// Source: etcd's `v3compactor/revision.go`.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(300);

/// Starts the tasks. They end with the node.
pub(super) fn start(etcd: &Etcd, config: &EtcdConfig) {
    let EtcdConfig { member, history_revisions, .. } = config.clone();
    let (Some(member), Ok(group)) = (member, etcd.0.default_group()) else { return };
    let shared = Arc::downgrade(&etcd.0);
    roadstead_rt::spawn(async move {
        let (mut is_published, mut compacted) = (false, Instant::now());
        while let Some(etcd) = shared.upgrade().map(Etcd) {
            // What fails is repeated.
            is_published = is_published || etcd.publish(group, &member).await.is_ok();
            if let Some(kept) = history_revisions
                && compacted.elapsed() >= COMPACTION_INTERVAL
                && etcd.0.status(group).await.is_ok_and(|status| etcd.leads(&status))
                && etcd.keep_revisions(group, kept).await.is_ok()
            {
                compacted = Instant::now();
            }
            drop(etcd);
            sleep(if is_published { ROUND_INTERVAL } else { PUBLISH_INTERVAL }).await;
        }
    });
}

/// `GET /v1/client-addresses`: where nodes serve clients, if that is not where they serve peers.
pub(super) async fn client_addresses(State(etcd): State<Etcd>) -> Json<BTreeMap<u32, String>> {
    let mut published = BTreeMap::new();
    if let (Some(_), Ok(group)) = (&etcd.0.published, etcd.0.default_group()) {
        published = etcd.published(group).await.unwrap_or_default();
    }
    let first = |(node, it): (u32, Published)| {
        Some((node, input::url(it.client_urls.first()?).0.to_owned()))
    };
    Json(published.into_iter().filter_map(first).collect())
}

impl Etcd {
    /// What members have published, as this one knows it.
    pub(super) async fn published(
        &self,
        group: GroupId,
    ) -> Result<BTreeMap<u32, Published>, Status> {
        self.0.node_query(&Asked::by_this_node(), group, &NodeRequest::Members, true).await
    }

    /// The same with this node's current entry; `None` unless it was started with etcd's flags.
    pub(super) async fn all_published(&self) -> Result<Option<BTreeMap<u32, Published>>, Status> {
        let Some(own) = &self.0.published else { return Ok(None) };
        let mut all = self.published(self.0.default_group()?).await.unwrap_or_default();
        all.insert(self.0.member_id as u32, own.clone());
        Ok(Some(all))
    }

    async fn publish(&self, group: GroupId, published: &Published) -> Result<(), Status> {
        let node = self.0.member_id as u32;
        let request = NodeRequest::Publish { node, published: published.clone() };
        self.0.node_write(&Asked::by_this_node(), group, &request).await
    }

    async fn keep_revisions(&self, group: GroupId, kept: i64) -> Result<(), Status> {
        let asked = &Asked::by_this_node();
        let revision = self.0.revision(asked, group, true).await?.0.saturating_sub(kept);
        if revision > 0 {
            // It is refused if somebody has compacted as far.
            self.0.write(asked, group, &Request::Compact(CompactRequest { revision })).await?;
        }
        Ok(())
    }
}
