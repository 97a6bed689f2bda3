//! States a request, and follows the catalog's controller as it carries it out, group by group.

mod approval;
mod follow;
mod preview;

pub(crate) use preview::preview;

use crate::{failure::Failure, members::Nodes};
use roadstead_command::{catalog::Catalog, ids::Ids, terminal};
use roadstead_spec::{
    GroupId,
    cluster::{Intent, Request},
    raft::NodeSet,
};
use std::io::IsTerminal;

pub(crate) fn numbers(nodes: &NodeSet) -> Vec<u32> {
    nodes.iter().map(|it| it.0).collect()
}

/// A request on its way.
pub(crate) struct Job<'a> {
    nodes: &'a Nodes,
    request: Request,
    /// What this process would decide, if the request leaves the catalog free to choose all members
    /// of a PBFT group.
    own_plan: Option<Intent>,
    /// It includes the request.
    pub(crate) catalog: Catalog,
    /// The groups whose records the request changes, ascending.
    pub(crate) groups: Vec<GroupId>,
}

impl<'a> Job<'a> {
    /// Records a request about these ids in the catalog.
    pub(crate) async fn state(
        nodes: &'a Nodes,
        ids: Ids,
        request: Request,
    ) -> Result<Self, Failure> {
        let (catalog, mut own_plan) = (nodes.require_catalog(ids).await?, None);
        if matches!(request, Request::Balance { .. }) && nodes.all().any(|it| !it.is_raft()) {
            own_plan = Some(preview(nodes, Intent::default(), &request).await?.0);
        }
        let groups = catalog.submit(&request).await?.groups;
        if std::io::stderr().is_terminal() && !groups.is_empty() {
            terminal::report(
                "the request is recorded in the catalog, and continues even if you interrupt \
                 this command",
            );
        }
        let catalog = nodes.catalog(ids).await.ok_or_else(Catalog::absent)?;
        Ok(Self { nodes, request, own_plan, catalog, groups })
    }
}
