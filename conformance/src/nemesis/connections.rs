//! How a client of etcd's API reaches a group: a header names a plain one, and a connection's
//! certificate a tenant. Without TLS its host name does.

use super::{
    target::Target,
    tenants::{self, DOMAIN},
};
use hyper_util::rt::TokioIo;
use roadstead_net::port::Stream;
use std::{
    collections::BTreeMap,
    io,
    task::{Context, Poll},
    time::Duration,
};
use tonic::{
    Request,
    codegen::{BoxFuture, Service},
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
        let of_tenant = |&group: &i32| {
            let host = format!("{}.{DOMAIN}", tenants::name(group)?);
            let endpoint = match target.certificates {
                Some(_) => endpoint.clone(),
                None => endpoint.clone().origin(uri(host)),
            };
            Some((group, endpoint.connect_with_connector_lazy(Dialer(target, Some(group)))))
        };
        Self {
            shared: endpoint.connect_with_connector_lazy(Dialer(target, None)),
            tenants: groups.iter().filter_map(of_tenant).collect(),
        }
    }

    pub(super) fn of(&self, group: i32) -> Channel {
        self.tenants.get(&group).unwrap_or(&self.shared).clone()
    }
}

/// Connects as a client of this group.
struct Dialer(Target, Option<i32>);

impl Service<Uri> for Dialer {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let connecting = self.0.connect(b"h2", self.1);
        Box::pin(async move { connecting.await.map(TokioIo::new) })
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
