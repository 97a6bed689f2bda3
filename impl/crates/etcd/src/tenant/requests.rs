//! The boundary between a tenant's services and the node: requests leave with their caller, and
//! errors return without the details that are meant for operators.

use crate::{error, shared::Shared};
use bytes::Bytes;
use roadstead_kv::tenant::envelop;
use roadstead_shard::Operation;
use roadstead_spec::tenant::Caller;
use tonic::Status;

impl Shared {
    /// The client of a tenant, which each of its requests names in an envelope. Any other group
    /// would reject that.
    pub(crate) fn caller(&self) -> Option<&Caller> {
        self.tenancy.as_ref()?.caller.as_ref()
    }

    /// Applies [`Self::with_caller`] to an operation.
    pub(crate) fn enveloped(&self, operation: Operation) -> Result<Operation, Status> {
        match operation {
            Operation::Query { bytes, consistency } => {
                Ok(Operation::Query { bytes: self.with_caller(bytes), consistency })
            }
            Operation::Write(command) => Ok(Operation::Write(self.with_caller(command))),
            Operation::Numbered(_) if self.is_tenant() => Err(error::not_for_tenants()),
            Operation::Numbered(_) => Ok(operation),
        }
    }

    /// Puts an encoded request of a tenant's client into its envelope.
    pub(crate) fn with_caller(&self, request: Bytes) -> Bytes {
        match self.caller() {
            Some(caller) => envelop(caller, &request),
            None => request,
        }
    }

    /// An error about a group or a node, as this client may see it.
    pub(crate) fn redact(&self, status: Status) -> Status {
        if self.is_tenant() { error::redact(status) } else { status }
    }
}
