//! Finds the addresses of all nodes through the endpoints.

use super::{admin::Admin, endpoints::Endpoints, failure::Failure};
use futures_util::future::join_all;
use roadstead_api::types::{ErrorCode, NodeStatus};
use roadstead_base::settings::HostPort;
use std::collections::BTreeMap;

/// Where each node of the cluster is reached: the endpoints themselves, and the peers that they
/// name.
pub async fn addresses(
    admin: &Admin,
    options: &Endpoints,
) -> Result<BTreeMap<u32, HostPort>, Failure> {
    let (mut endpoints, mut own, mut reasons) = (options.nodes(), Vec::new(), Vec::new());
    // The other endpoints know the address of a hung one.
    if !endpoints.iter().all(|it| admin.is_hung(it)) {
        endpoints.retain(|it| !admin.is_hung(it));
    }
    let answers =
        join_all(endpoints.iter().map(|it| admin.get::<NodeStatus>(it, "/v1/status"))).await;
    for (endpoint, answer) in endpoints.iter().zip(&answers) {
        match answer {
            Ok(status) => own.push((endpoint, status)),
            Err(error) => reasons.push(error.to_string()),
        }
    }
    if own.is_empty() {
        let mut errors = answers.into_iter().filter_map(Result::err);
        let refusal = errors.find(|it| it.code() == Some(ErrorCode::Forbidden));
        return Err(refusal.map_or_else(|| options.nobody(&reasons), Failure::from));
    }
    let mut all = others(admin, &own).await;
    all.extend(own.into_iter().map(|(endpoint, status)| (status.node, endpoint.clone())));
    Ok(all)
}

/// The addresses of the further nodes that these name.
pub async fn others(admin: &Admin, known: &[(&HostPort, &NodeStatus)]) -> BTreeMap<u32, HostPort> {
    let peers = known.iter().flat_map(|(_, status)| &status.peers);
    let further = peers.filter(|peer| known.iter().all(|(_, status)| status.node != peer.id));
    let mut named: BTreeMap<u32, HostPort> =
        further.filter_map(|peer| Some((peer.id, peer.addr.parse().ok()?))).collect();
    let Some((endpoint, _)) = known.first().filter(|_| !named.is_empty()) else { return named };
    // Under etcd's flags the addresses of peers serve no command. Without etcd's API, a node
    // lacks the route.
    let apart = admin.get::<BTreeMap<u32, String>>(endpoint, "/v1/client-addresses").await;
    for (node, address) in apart.unwrap_or_default() {
        if let (Some(known), Ok(address)) = (named.get_mut(&node), address.parse()) {
            *known = address;
        }
    }
    named
}

/// The members' addresses, or which of them nobody knows.
pub fn pick(
    nodes: &BTreeMap<u32, HostPort>,
    members: &[u32],
) -> Result<Vec<(u32, HostPort)>, Failure> {
    let known: Vec<String> = nodes.keys().map(ToString::to_string).collect();
    let pick = |&member: &u32| match nodes.get(&member) {
        Some(address) => Ok((member, address.clone())),
        None => Err(Failure::Usage(format!(
            "node {member} is unknown to the cluster; it has nodes {}",
            known.join(", ")
        ))),
    };
    members.iter().map(pick).collect()
}

#[cfg(test)]
mod tests {
    use super::{BTreeMap, pick};

    #[test]
    fn an_unknown_member_is_named_with_those_that_are_known() {
        let nodes = BTreeMap::from([(1, "a:1".parse().unwrap()), (2, "b:1".parse().unwrap())]);
        assert_eq!(pick(&nodes, &[2]).map(|picked| picked.len()).ok(), Some(1));
        let refusal = format!("{:?}", pick(&nodes, &[1, 4]).unwrap_err());
        assert!(
            refusal.contains("node 4 is unknown to the cluster; it has nodes 1, 2"),
            "{refusal}"
        );
    }
}
