//! Typed requests to any service.

use super::{Consistency, GroupClient, Outcome, Rejected, Unknown, VerifyingClient};
use roadstead_base::call::Call;
use roadstead_spec::GroupId;
use serde::de::DeserializeOwned;

/// A group, and whom its client believes.
#[derive(Clone, Debug)]
pub enum ServiceClient {
    /// The node that answers.
    OneNode(GroupClient),
    /// Only what enough members have signed. Reads then go through the log, whatever consistency
    /// they ask for, and have the limits of commands.
    Verified(VerifyingClient),
}

/// Why a call has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallFailure<E> {
    /// It has not happened.
    #[error(transparent)]
    Rejected(#[from] Rejected),
    /// A change may have happened.
    #[error(transparent)]
    Unknown(#[from] Unknown),
    /// The service refused the request; nothing has changed.
    #[error(transparent)]
    Refused(E),
    /// The answer is none of this service's, or one to another request. A write may be committed
    /// all the same.
    #[error(
        "the answer of group {0} cannot be read: the group has another service (see `roadstead \
         group list`), a NuRaft server leads it, or client and node are not of one release; a write \
         may be committed all the same"
    )]
    OtherService(GroupId),
}

impl ServiceClient {
    /// The group's number.
    pub fn group(&self) -> GroupId {
        match self {
            Self::OneNode(group) => group.id(),
            Self::Verified(group) => group.id(),
        }
    }

    /// Carries a call out. Reads are linearizable.
    pub async fn call<T: DeserializeOwned, E: DeserializeOwned>(
        &self,
        call: Call<T, E>,
    ) -> Result<T, CallFailure<E>> {
        self.call_with(call, Consistency::Linearizable).await
    }

    /// The same, with this consistency if it is a read.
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
