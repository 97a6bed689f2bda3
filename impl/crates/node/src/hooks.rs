//! What the event loop needs from the controller, backups and tenants.

use crate::rpc::Method;
use roadstead_shard::ReplyTo;
use roadstead_spec::{GroupId, cluster::health::TenantFacts, tenant::TenantId};

/// The loop calls these in its turn, so none may block. None is on the path of a client's request.
pub(crate) trait Hooks: Send {
    /// The condition of a replica has changed. `leads`: it is a catalog's, and is the leader.
    fn lead_catalog(&mut self, group: GroupId, leads: bool);

    /// Begins to serve a peer's call in a task. False if the call is malformed, or is for the loop.
    fn serve(&self, method: Method, to: ReplyTo, arguments: &[u8]) -> bool;

    /// Adds a tenant's load on this node, and how far it is archived.
    fn describe_tenant(&self, group: GroupId, tenant: TenantId, facts: &mut TenantFacts);
}
