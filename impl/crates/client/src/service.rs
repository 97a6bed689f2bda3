//! Typed requests to any service.

use super::{Consistency, GroupClient, Outcome, Rejected, Unknown, VerifyingClient};
use roadstead_base::call::Call;
use roadstead_spec::GroupId;
use serde::de::DeserializeOwned;

/// A client for a group's service, with or without response verification.
#[derive(Clone, Debug)]
pub enum ServiceClient {
    /// Trusts the node that responds.
    OneNode(GroupClient),
    /// Accepts only responses that enough members have signed. Reads go through the log regardless
    /// of the requested consistency, and have the same limits as writes.
    Verified(VerifyingClient),
}

/// The error of a service call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallFailure<E> {
    /// The request was rejected and had no effect.
    #[error(transparent)]
    Rejected(#[from] Rejected),
    /// The outcome is unknown: a write may have been applied.
    #[error(transparent)]
    Unknown(#[from] Unknown),
    /// The service refused the request; nothing has changed.
    #[error(transparent)]
    Refused(E),
    /// The response does not match this service or this request. A write may still have been
    /// committed.
    #[error(
        "cannot decode the response of group {0}: the group runs another service (see `roadstead \
         group list`), its leader is a NuRaft server, or the client and the node run different \
         releases; a write may still have been committed"
    )]
    OtherService(GroupId),
}

impl ServiceClient {
    /// Returns the group id.
    pub fn group(&self) -> GroupId {
        match self {
            Self::OneNode(group) => group.id(),
            Self::Verified(group) => group.id(),
        }
    }

    /// Executes a call. Reads are linearizable.
    pub async fn call<T: DeserializeOwned, E: DeserializeOwned>(
        &self,
        call: Call<T, E>,
    ) -> Result<T, CallFailure<E>> {
        self.call_with(call, Consistency::Linearizable).await
    }

    /// Like [`Self::call`], but reads use the given consistency.
    pub async fn call_with<T: DeserializeOwned, E: DeserializeOwned>(
        &self,
        call: Call<T, E>,
        consistency: Consistency,
    ) -> Result<T, CallFailure<E>> {
        let written = |outcome| match outcome {
            Outcome::Committed { answer, .. } => Ok(answer),
            Outcome::Rejected { reason } => Err(CallFailure::Rejected(reason)),
            Outcome::Unknown { why } => Err(CallFailure::Unknown(why)),
        };
        let answer = match self {
            Self::OneNode(group) if call.writes => written(group.write(&call.bytes).await)?,
            Self::OneNode(group) => group.query(&call.bytes, consistency).await?.bytes,
            Self::Verified(group) => written(group.write(&call.bytes).await)?,
        };
        let result = call.read(&answer).ok_or_else(|| CallFailure::OtherService(self.group()))?;
        result.map_err(CallFailure::Refused)
    }
}
