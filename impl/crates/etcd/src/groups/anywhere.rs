//! Requests about users and leases, which reach the default group on any node.

use super::{Answered, Groups, encode, query};
use crate::asked::Asked;
use roadstead_kv::{NodeRequest, Request};
use roadstead_node::router::Scope;
use roadstead_shard::Operation;
use roadstead_spec::GroupId;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tonic::Status;

/// How long a request waits for a group that it can do without.
pub(crate) const SHORT_WAIT: Duration = Duration::from_millis(500);
/// How long an operator's call waits for a quorum before it falls back to the local replica.
pub(crate) const QUORUM_WAIT: Duration = Duration::from_secs(1);

impl Groups {
    /// Replicates a request in a group, wherever it is.
    pub(crate) async fn write_anywhere(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &Request,
    ) -> Result<Answered, Status> {
        self.ask(&self.anywhere(asked, group), group, Operation::Write(encode(asked, request)))
            .await
    }

    /// Asks a group, wherever it is.
    pub(crate) async fn query_anywhere(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &Request,
        serializable: bool,
    ) -> Result<Answered, Status> {
        self.query(&self.anywhere(asked, group), group, request, serializable).await
    }

    /// A command that only nodes may give, to a group anywhere.
    pub(crate) async fn node_write<T: DeserializeOwned>(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &NodeRequest,
    ) -> Result<T, Status> {
        let write = Operation::Write(request.encode());
        self.ask(&self.anywhere(asked, group).by_node(), group, write).await?.decode()
    }

    /// The same for a query.
    pub(crate) async fn node_query<T: DeserializeOwned>(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &NodeRequest,
        serializable: bool,
    ) -> Result<T, Status> {
        let query = query(request.encode(), serializable);
        self.ask(&self.anywhere(asked, group).by_node(), group, query).await?.decode()
    }

    fn anywhere(&self, asked: &Asked, group: GroupId) -> Asked {
        let scope =
            if self.policy.default_group == Some(group) { Scope::Relay } else { asked.scope };
        Asked { scope, ..asked.clone() }
    }
}
