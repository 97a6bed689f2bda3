//! Finds the id of a cluster that was restored offline, whose files still name the old one.

use super::RESTART_TIMEOUT;
use futures_util::future::join_all;
use roadstead_api::types::{ErrorCode, NodeStatus};
use roadstead_command::{admin::Admin, block_on, failure::Failure};
use roadstead_config::{ClusterId, HeaderPolicy, NodeConfig, Sources};
use roadstead_env::random;
use roadstead_net::tls::ClientTls;
use roadstead_store::{format::read_identity, offline::check_finished};
use std::collections::BTreeSet;

/// Sets `cluster` to the id in a restored data directory. A node with an empty directory takes it
/// from its peers, so that it recovers from them and does not found the old cluster again.
pub fn follow_restore(sources: &mut Sources) -> Result<(), Failure> {
    // The rest of the start reports an invalid configuration, and an unreadable identity.
    let Ok(config) = sources.load(None) else { return Ok(()) };
    check_finished(&config.data).map_err(|error| Failure::logged(1, &error))?;
    let found = match read_identity(&config.data) {
        _ if config.join.as_ref().is_some_and(|it| it.cluster.is_none()) => None,
        Ok(Some(identity)) => Some(ClusterId(identity.cluster)),
        Ok(None) if config.header != HeaderPolicy::Legacy => ask_peers(&config),
        _ => None,
    };
    if let Some(id) = found.filter(|it| *it != config.cluster && it.matches(config.cluster)) {
        tracing::info!("the cluster was restored from a backup, and now has the id {id}");
        sources.set("--config", "cluster", &id.to_string());
    }
    Ok(())
}

/// The store id under which a founder with an empty directory recovers in a restored cluster. It
/// must not vote as a new one: a majority of such nodes would elect a leader without the data.
pub fn missed_restore(config: &NodeConfig) -> Option<u128> {
    let is_founder = !config.groups.is_empty() || config.catalog.founders.contains(&config.node);
    let is_empty = matches!(read_identity(&config.data), Ok(None));
    (config.cluster.is_restored() && is_founder && is_empty).then(|| {
        tracing::warn!(
            "the data directory is empty, so this node recovers from its restored peers"
        );
        config.store.unwrap_or_else(random_store)
    })
}

pub(crate) fn random_store() -> u128 {
    u128::from(random::seed()) << 64 | u128::from(random::seed())
}

/// The id that most responding peers have.
fn ask_peers(config: &NodeConfig) -> Option<ClusterId> {
    let seeds = config.join.iter().flat_map(|it| &it.seeds);
    let peers = BTreeSet::from_iter(config.peers.values().chain(seeds));
    let tls = config.tls.as_ref().map(|it| ClientTls::of_node(it, &config.listeners.policy));
    let tls = tls.transpose().ok()?;
    let bearer = config.admin_token.as_ref().map(|it| format!("Bearer {}", it.expose()));
    let responses = block_on(async {
        let admin = Admin::with(RESTART_TIMEOUT, bearer.as_deref(), tls)?;
        Ok(join_all(peers.iter().map(|it| admin.get::<NodeStatus>(it, "/v1/status"))).await)
    })
    .ok()?;
    let mut errors = responses.iter().filter_map(|it| it.as_ref().err());
    if errors.any(|it| it.code() == Some(ErrorCode::Forbidden)) {
        tracing::warn!(
            "a peer denied the request to check whether the cluster was restored from a backup; \
             give all nodes the same `[admin] token`, or enable TLS"
        );
    }
    let ids = responses.into_iter().flatten().filter_map(|it| ClusterId::parse(&it.cluster));
    let ids = Vec::from_iter(ids.filter(|it| it.matches(config.cluster)));
    ids.iter()
        .copied()
        .max_by_key(|id| (ids.iter().filter(|it| *it == id).count(), id.is_restored()))
}
