//! Admits a node to the cluster. One that is known already needs no quorum of the catalog.

use super::{
    audit::{Caller, DryRun},
    error::ApiError,
};
use axum::{
    Extension, Json,
    extract::{State, rejection::JsonRejection},
};
use roadstead_api::types::ErrorCode;
use roadstead_base::settings::{ClusterId, HostPort};
use roadstead_config::join::{Admission, JoinRequest, Step, listen_address, shared_settings};
use roadstead_net::joining;
use roadstead_node::{Handle, NodeOptions};
use roadstead_spec::{
    NodeId,
    cluster::{NodeState, Request},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

/// What this node's configuration contributes to every admission.
#[derive(Debug)]
pub struct Template {
    admission: Admission,
    advertised: Option<HostPort>,
}

impl Template {
    /// For the node with this configuration.
    pub fn new(options: &NodeOptions) -> Self {
        let mut etcd = options.etcd.clone();
        etcd.default_group = options.default_group();

        let (mut it, keys) = (Admission::default(), options.keys.iter().flat_map(|it| &it.nodes));
        it.cluster = ClusterId(options.cluster).to_string();
        it.keys = keys.map(|(id, key)| (*id, key.to_string())).collect();
        it.founders.clone_from(&options.catalog.founders);
        let (domain, tls) = (options.tenant_domain.as_ref(), options.tls.as_ref());
        it.settings = shared_settings(&etcd, &options.timers, &options.catalog, domain, tls);
        (it.has_token, it.has_jwt) = (options.admin_token.is_some(), etcd.jwt.is_some());
        Self { admission: it, advertised: options.advertised.clone() }
    }
}

pub(super) async fn join(
    State(handle): State<Handle>,
    Extension(caller): Extension<Caller>,
    Extension(template): Extension<Arc<Template>>,
    request: Result<Json<JoinRequest>, JsonRejection>,
) -> Result<(Option<Extension<DryRun>>, Json<Admission>), ApiError> {
    let Json(request) = request.map_err(|it| bad(it.body_text()))?;
    let mut admission = template.admission.clone();
    if let Some(other) = request.cluster.as_ref().filter(|it| **it != admission.cluster) {
        let own = &admission.cluster;
        let error =
            format!("the joining node belongs to another cluster, {other}; this cluster is {own}");
        return Err(ApiError::new(ErrorCode::AlreadyRegistered, error).with_hint(
            "join through a node of the same cluster, or use an empty data directory and omit the \
             `cluster` setting",
        ));
    }
    let nodes = Nodes::of(&handle, &template).await.ok_or_else(ApiError::ending)?;
    let node = nodes.id_for(&request)?;
    admission.is_known = nodes.addresses.contains_key(&node);
    if request.step != Step::Describe {
        nodes.check_unused(node, &request.address)?;
        if !admission.is_known {
            handle.internal().cluster().require_catalog().await?;
        }
        nodes.check_reachable(&request).await?;
    }
    admission.has_catalog = handle.has_catalog();
    let records = request.step == Step::Commit && !admission.is_known;
    if records {
        let address = request.address.clone();
        handle.change_cluster(&caller, Request::AddNode { node, address }).await?;
    }
    admission.store = nodes.stores.get(&node).map(|it| format!("{it:032x}"));
    (admission.node, admission.address, admission.peers) = (node, request.address, nodes.addresses);
    admission.peers.remove(&node);
    admission.keys.remove(&node);
    Ok(((!records).then_some(Extension(DryRun)), Json(admission)))
}

fn bad(error: String) -> ApiError {
    ApiError::new(ErrorCode::BadRequest, error)
}

/// The nodes, as this one knows them.
struct Nodes {
    own: NodeId,
    addresses: BTreeMap<NodeId, String>,
    removed: BTreeSet<NodeId>,
    stores: BTreeMap<NodeId, u128>,
    highest: Option<NodeId>,
}

impl Nodes {
    async fn of(handle: &Handle, template: &Template) -> Option<Self> {
        let (status, remembered) = (handle.status().await?, handle.internal().remembered().await?);
        let listed =
            handle.internal().with_catalog(|it| it.intent.nodes().clone()).unwrap_or_default();
        let own = NodeId(status.node);
        let advertised = template.advertised.as_ref().map(HostPort::to_string);

        // Later sources are more recent.
        let mut addresses = BTreeMap::from([(own, advertised.unwrap_or_default())]);
        let recorded = listed.iter().map(|(id, it)| (*id, it.address.clone()));
        addresses.extend(recorded.filter(|it| !it.1.is_empty()));
        addresses.extend(status.peers.into_iter().map(|it| (NodeId(it.id), it.addr)));
        addresses.extend(remembered.own_address.map(|it| (own, it)));
        addresses.retain(|id, _| listed.get(id).is_none_or(|it| it.state != NodeState::Removed));

        let ever = || listed.keys().chain(remembered.stores.keys()).copied();
        let removed = ever().filter(|it| !addresses.contains_key(it)).collect();
        let highest = ever().chain(addresses.keys().copied()).chain(remembered.highest).max();
        Some(Self { own, addresses, removed, stores: remembered.stores, highest })
    }

    fn at(&self, address: &str) -> Option<NodeId> {
        self.addresses.iter().find(|it| it.1.eq_ignore_ascii_case(address)).map(|it| *it.0)
    }

    fn id_for(&self, JoinRequest { node, address, .. }: &JoinRequest) -> Result<NodeId, ApiError> {
        let next = NodeId(self.highest.map_or(1, |it| it.0.saturating_add(1)));
        let node = node.or_else(|| self.at(address)).unwrap_or(next);
        if !node.is_valid() {
            Err(bad(format!("{node} is not a node id"))
                .with_hint("set --id to an integer from 1 to 2147483647"))
        } else if self.removed.contains(&node) {
            let hint = format!(
                "join with a new id and an empty data directory, or readmit it with `roadstead \
                 node address {node} {address}`"
            );
            let error = format!("node {node} was removed from the cluster");
            Err(ApiError::new(ErrorCode::Removed, error).with_hint(&hint))
        } else {
            Ok(node)
        }
    }

    fn check_unused(&self, node: NodeId, address: &str) -> Result<(), ApiError> {
        let (error, hint) = match (self.addresses.get(&node), self.at(address)) {
            _ if node == self.own => (
                format!("node id {node} is in use by the node that received the join request"),
                "choose another id".to_owned(),
            ),
            (Some(known), _) if !known.eq_ignore_ascii_case(address) => (
                format!("node id {node} is in use, at {known}"),
                format!(
                    "choose another id; or if node {node} has moved, run `roadstead node address \
                     {node} {address}` first"
                ),
            ),
            (None, Some(other)) => (
                format!("the address {address} is in use by node {other}"),
                format!("choose another address; or if that node lost its disk, pass --id {other}"),
            ),
            _ => return Ok(()),
        };
        Err(ApiError::new(ErrorCode::AlreadyRegistered, error).with_hint(&hint))
    }

    /// This also shows that an earlier process of the node no longer runs at that address.
    async fn check_reachable(&self, request: &JoinRequest) -> Result<(), ApiError> {
        let hint = "set --advertise to an address at which all nodes can reach the joining node, \
                    and check its --listen and the firewall";
        let text = &request.address;
        let address: HostPort = text.parse().map_err(|why| bad(format!("{text:?}: {why}")))?;
        let is_local = |it: &HostPort| listen_address(it).ip().is_loopback();
        let mut others = self.addresses.values().filter_map(|it| it.parse::<HostPort>().ok());
        if address.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
            || (self.at(text).is_none() && is_local(&address) && others.any(|it| !is_local(&it)))
        {
            return Err(bad(format!(
                "other machines cannot connect to the advertised address {address}"
            ))
            .with_hint(hint));
        }
        let why = match joining::probe(address.to_string()).await {
            Ok(nonce) if nonce == Some(request.nonce) => return Ok(()),
            Ok(_) => "the address is in use by another process".to_owned(),
            Err(error) => error.to_string(),
        };
        // A name may not resolve to the new machine yet.
        let error = format!("the joining node cannot be reached at {address}: {why}");
        Err(ApiError::new(ErrorCode::Unavailable, error).with_hint(hint))
    }
}
