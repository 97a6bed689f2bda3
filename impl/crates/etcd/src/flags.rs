//! What only etcd's flags ask for: the names and client URLs of members, and compaction by the
//! number of revisions.

use super::{asked::Asked, groups::Groups};
use roadstead_base::input;
use roadstead_config::EtcdConfig;
use roadstead_env::rt::time::{Instant, sleep};
use roadstead_kv::{CompactRequest, NodeRequest, Published, Request};
use roadstead_spec::GroupId;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tonic::Status;

const PUBLISH_INTERVAL: Duration = Duration::from_millis(100);
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// Source: etcd's `v3compactor/revision.go`.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(300);

/// Starts the tasks. They end with the node.
pub(super) fn start(groups: &Arc<Groups>, config: &EtcdConfig) {
    let EtcdConfig { member, history_revisions, .. } = config.clone();
    let (Some(member), Ok(group)) = (member, groups.default_group()) else { return };
    let shared = Arc::downgrade(groups);
    roadstead_env::rt::spawn(async move {
        let (mut is_published, mut compacted) = (false, Instant::now());
        while let Some(groups) = shared.upgrade() {
            // What fails is repeated.
            is_published = is_published || publish(&groups, group, &member).await.is_ok();
            if let Some(kept) = history_revisions
                && compacted.elapsed() >= COMPACTION_INTERVAL
                && groups.replicas().status(group).await.is_ok_and(|status| groups.leads(&status))
                && keep_revisions(&groups, group, kept).await.is_ok()
            {
                compacted = Instant::now();
            }
            drop(groups);
            sleep(if is_published { ROUND_INTERVAL } else { PUBLISH_INTERVAL }).await;
        }
    });
}

async fn publish(groups: &Groups, group: GroupId, published: &Published) -> Result<(), Status> {
    let node = groups.member_id() as u32;
    let request = NodeRequest::Publish { node, published: published.clone() };
    groups.node_write(&Asked::by_this_node(), group, &request).await
}

async fn keep_revisions(groups: &Groups, group: GroupId, kept: i64) -> Result<(), Status> {
    let asked = &Asked::by_this_node();
    let revision = groups.revision(asked, group, true).await?.0.saturating_sub(kept);
    if revision > 0 {
        // It is refused if somebody has compacted as far.
        groups.write(asked, group, &Request::Compact(CompactRequest { revision })).await?;
    }
    Ok(())
}

/// The names and client URLs that members have published in the node's default group.
#[derive(Debug)]
pub(super) struct Directory {
    node: Arc<Groups>,
    /// `None` unless this node was started with etcd's flags.
    own: Option<Published>,
}

impl Directory {
    pub(super) fn new(node: &Arc<Groups>, config: &EtcdConfig) -> Self {
        Self { node: Arc::clone(node), own: config.member.clone() }
    }

    /// All entries, with this node's current one; `None` unless it was started with etcd's flags.
    pub(super) async fn all(&self) -> Result<Option<BTreeMap<u32, Published>>, Status> {
        let Some(own) = &self.own else { return Ok(None) };
        let mut all = self.stored(self.node.default_group()?).await;
        all.insert(self.node.member_id() as u32, own.clone());
        Ok(Some(all))
    }

    /// Where nodes serve clients, if that is not where they serve peers.
    pub(super) async fn client_addresses(&self) -> BTreeMap<u32, String> {
        let (Some(_), Ok(group)) = (&self.own, self.node.default_group()) else {
            return BTreeMap::new();
        };
        let first = |(node, it): (u32, Published)| {
            Some((node, input::url(it.client_urls.first()?).0.to_owned()))
        };
        self.stored(group).await.into_iter().filter_map(first).collect()
    }

    /// What members have published, as this one knows it.
    async fn stored(&self, group: GroupId) -> BTreeMap<u32, Published> {
        let asked = &Asked::by_this_node();
        self.node.node_query(asked, group, &NodeRequest::Members, true).await.unwrap_or_default()
    }
}
