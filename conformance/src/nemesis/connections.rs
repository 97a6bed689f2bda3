//! How a client of etcd's API reaches a group: a header names a plain one, and a connection's
//! certificate a tenant. Without TLS its host name does.

use super::{
    target::Target,
    tenants::{self, DOMAIN},
};
use roadstead_command::connector::Connector;
use std::{collections::BTreeMap, time::Duration};
use tonic::{
    Request,
    metadata::MetadataValue,
    transport::{Channel, Endpoint, Uri},
};

/// Names the group of a request.
const GROUP: &str = "roadstead-group";
const CONNECT_MAX: Duration = Duration::from_secs(1);
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// A client's connections to one node: one for each tenant, and one that all other groups share.
#[derive(Clone, Debug)]
pub(super) struct Connections {
    shared: Channel,
    tenants: BTreeMap<i32, Channel>,
}

impl Connections {
    /// Each is opened at its first request.
    pub(super) fn new(target: Target, groups: &[i32]) -> Self {
        let endpoint = Endpoint::from(uri(target.address.to_string()));
        let endpoint = endpoint.connect_timeout(CONNECT_MAX).timeout(ANSWER_MAX);
        let connector = |group| Connector::http2(CONNECT_MAX, target.tls(group));
        let of_tenant = |&group: &i32| {
            let host = format!("{}.{DOMAIN}", tenants::name(group)?);
            let endpoint = match target.certificates {
                Some(_) => endpoint.clone(),
                None => endpoint.clone().origin(uri(host)),
            };
            Some((group, endpoint.connect_with_connector_lazy(connector(Some(group)))))
        };
        Self {
            shared: endpoint.connect_with_connector_lazy(connector(None)),
            tenants: groups.iter().filter_map(of_tenant).collect(),
        }
    }

    pub(super) fn of(&self, group: i32) -> Channel {
        self.tenants.get(&group).unwrap_or(&self.shared).clone()
    }
}

fn uri(authority: String) -> Uri {
    let parts = Uri::builder().scheme("http").authority(authority).path_and_query("/");
    parts.build().unwrap_or_default()
}

/// A request for the connection of this group.
pub(super) fn to<T>(group: i32, message: T) -> Request<T> {
    let mut request = Request::new(message);
    if tenants::name(group).is_none() {
        request.metadata_mut().insert(GROUP, MetadataValue::from(group));
    }
    request
}
