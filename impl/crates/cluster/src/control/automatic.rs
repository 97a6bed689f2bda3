//! Gives a server's cluster its catalog. [`adopter`] decides which node creates it.

use super::{
    ClusterHandle,
    adopt::{fill, free_id, observe},
    etcd,
    message::{failure, unavailable},
    refresh::first_copy,
};
use crate::catalog::FIRST_ID;
use roadstead_api::{
    catalog::{Head, Lineage},
    types::{ErrorBody, ErrorCode, PeerState},
};
use roadstead_env::{
    clock::unix_time,
    rt::time::{sleep, timeout},
};
use roadstead_spec::{
    cluster::{CATALOG, Hold, Intent, Observed, Request, adopter, decide, raise_version},
    version::Release,
};
use std::time::Duration;

const PAUSE_MIN: Duration = Duration::from_millis(25);
/// Between two looks at this node's own status.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Between two surveys, for which every node lists all its replicas.
const SURVEY_PAUSE_MAX: Duration = Duration::from_secs(8);
/// How long a request waits for a catalog that is about to be created, or to reach this node.
const ADOPTION_TIME: Duration = Duration::from_secs(3);

impl ClusterHandle {
    /// Has the cluster adopt a catalog as soon as it can. Needs a runtime that outlives the node.
    pub fn keep_catalog(&self) {
        let handle = self.clone();
        if handle.catalog().options.adopts {
            roadstead_env::rt::spawn(async move { tokio::join!(run(&handle), etcd::run(&handle)) });
        }
    }

    /// Waits briefly if a server's cluster has no catalog yet.
    ///
    /// # Errors
    /// Says why it has none.
    pub async fn require_catalog(&self) -> Result<(), ErrorBody> {
        if self.catalog().exists() {
            return Ok(());
        } else if !self.catalog().options.adopts {
            let hint = "placement needs one; an embedded node gets it from `roadstead cluster adopt \
                        --yes` (library: `Handle::adopt_cluster`), and a node with `header = \
                        \"legacy\"` cannot have one";
            return Err(failure(ErrorCode::NotFound, "the cluster has no catalog", Some(hint)));
        }
        let decide = async || adopter(self.catalog().node, &Box::pin(observe(self)).await.0);
        let mut decision = decide().await;
        // Nodes that have just started may still be connecting.
        if !matches!(decision, Err(Hold::Version(_) | Hold::Embedded(_))) {
            if timeout(ADOPTION_TIME, first_copy(self)).await.is_ok() {
                return Ok(());
            }
            decision = decide().await;
        }
        let why = decision.map_or_else(
            |it| it.to_string(),
            |node| format!("node {node} is creating it; try again"),
        );
        Err(unavailable(format!("the cluster has no catalog yet: {why}")))
    }
}

/// Ends when the cluster has a catalog, or the node stops.
async fn run(handle: &ClusterHandle) {
    let (mut pause, mut survey_pause) = (PAUSE_MIN, PAUSE_MIN);
    while !handle.catalog().exists()
        && let Some(status) = handle.node.status().await
    {
        let is_connected = status.peers.iter().all(|it| it.state == PeerState::Connected);
        if !is_connected || status.cluster_version <= Some(Release::PREVIOUS) {
            sleep(pause).await;
            (pause, survey_pause) = (PAUSE_MAX.min(2 * pause), PAUSE_MIN);
            continue;
        }
        let (observed, ..) = observe(handle).await;
        if adopter(handle.catalog().node, &observed) == Ok(handle.catalog().node)
            && let Err(why) = create(handle, &observed).await
        {
            tracing::info!("the catalog has not been created yet: {}", why.error);
        }
        sleep(survey_pause).await;
        survey_pause = SURVEY_PAUSE_MAX.min(2 * survey_pause);
    }
}

/// Every step can be repeated after a crash.
async fn create(handle: &ClusterHandle, observed: &Observed) -> Result<(), ErrorBody> {
    let (own, mut intent) = (handle.catalog().node, Intent::default());
    intent.extend(decide(&intent, observed, &Request::Adopt).map_err(unavailable)?);
    intent.extend(raise_version(&intent, observed));
    let (caller, change) = (format!("node {own}"), "create the catalog".to_owned());
    intent.extend([intent.next_audit(unix_time().as_secs(), caller, change)]);

    let begun = observed.groups_on(own).find_map(|group| {
        let replica = observed.replica(group, own).filter(|it| it.service == CATALOG)?;
        Some((group, replica.incarnation))
    });
    // Lineages are ordered by epoch and then by group. This one must not replace that of a cluster
    // which the node meets later, so it has the first epoch, and a lower id if the node is alone.
    let mut lineage = Lineage::default();
    lineage.epoch = 1;
    (lineage.group, lineage.incarnation) = if let Some(begun) = begun {
        begun
    } else {
        let highest = FIRST_ID.get() - if observed.nodes().len() > 1 { 1 } else { 2 };
        let group = free_id(highest, &intent, observed, Head::default());
        let created = handle.node.found_catalog(group, &[own], Some(observed.known_nodes())).await;
        let created = created.ok_or_else(|| unavailable("the node's peers have changed"))?;
        (group, created.map_err(unavailable)?)
    };
    let head = fill(handle, lineage, &Vec::from_iter(intent.records())).await?;
    handle.sync_copy(head).await.map(drop)
}
