//! The boundary between a tenant's services and the node: requests leave with their caller, and
//! errors return without the details that are meant for operators.

use crate::{
    asked::Asked,
    error,
    shared::{Answered, Shared, query},
};
use bytes::Bytes;
use roadstead_kv::tenant::envelop;
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, wire::body::Consistency};
use tonic::Status;

impl Shared {
    /// [`Shared::ask`] for a tenant. Any other group would reject the envelope.
    pub(crate) async fn ask_tenant(
        &self,
        asked: &Asked,
        group: GroupId,
        operation: Operation,
    ) -> Result<Answered, Status> {
        let answered = match operation {
            Operation::Query { bytes, consistency } => {
                let (bytes, is_stale) =
                    (self.with_caller(bytes), consistency == Consistency::Stale);
                match self.send(asked, group, query(bytes.clone(), is_stale)).await {
                    // A replica that lags may not know a new certificate yet.
                    Err(why) if is_stale && error::is_denial(&why) => {
                        self.send(asked, group, query(bytes, false)).await
                    }
                    answered => answered,
                }
            }
            Operation::Write(command) => {
                self.send(asked, group, Operation::Write(self.with_caller(command))).await
            }
            Operation::Numbered(_) => Err(error::not_for_tenants()),
        };
        answered.map_err(error::redact)
    }

    /// Puts an encoded request of a tenant's client into its envelope.
    pub(crate) fn with_caller(&self, request: Bytes) -> Bytes {
        match self.tenancy.as_ref().and_then(|it| it.caller.as_ref()) {
            Some(caller) => envelop(caller, &request),
            None => request,
        }
    }

    /// An error about a group or a node, as this client may see it.
    pub(crate) fn redact(&self, status: Status) -> Status {
        if self.is_tenant() { error::redact(status) } else { status }
    }
}
