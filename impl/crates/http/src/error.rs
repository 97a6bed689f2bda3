//! Errors as the API reports them: what failed, on which object, why, and what to do.

use axum::{
    Json,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use roadstead_api::types::{ErrorBody, ErrorCode};
use roadstead_node::GroupError;
use roadstead_shard::{NotChanged, NotPassedOn};
use roadstead_spec::raft::Unchanged;
use roadstead_store::RegistryError;
use std::fmt;

/// An answer that is not a success.
#[derive(Debug)]
pub struct ApiError(ErrorBody);

impl ApiError {
    /// An error without advice.
    pub fn new(code: ErrorCode, error: impl Into<String>) -> Self {
        Self(ErrorBody { error: error.into(), code, hint: None })
    }

    /// Adds what to do about it.
    pub fn with_hint(mut self, hint: &str) -> Self {
        self.0.hint = Some(hint.to_owned());
        self
    }

    /// The node ends.
    pub(super) fn ending() -> Self {
        Self::new(ErrorCode::Unavailable, "the node is shutting down")
    }
}

/// With its hint.
impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.error)?;
        self.0.hint.iter().try_for_each(|hint| write!(f, "; {hint}"))
    }
}

impl From<ErrorBody> for ApiError {
    fn from(body: ErrorBody) -> Self {
        Self(body)
    }
}

impl From<GroupError> for ApiError {
    fn from(error: GroupError) -> Self {
        let code = match &error {
            GroupError::Registry { reason: RegistryError::Exists(_), .. } => {
                ErrorCode::AlreadyRegistered
            }
            GroupError::Registry { reason: RegistryError::Removed { .. }, .. } => {
                ErrorCode::Removed
            }
            GroupError::NoSuchGroup(_) => ErrorCode::NoSuchGroup,
            GroupError::Failed { .. } | GroupError::ShuttingDown => ErrorCode::Unavailable,
            GroupError::NotPassedOn { why, .. } => match why {
                NotPassedOn::TakeTurns | NotPassedOn::NoMember(_) | NotPassedOn::TooOld(_) => {
                    ErrorCode::BadRequest
                }
                NotPassedOn::NotLeader { .. }
                | NotPassedOn::Away(_)
                | NotPassedOn::Stops(_)
                | NotPassedOn::TooEarly
                | NotPassedOn::GivenUp(_) => ErrorCode::Unavailable,
            },
            GroupError::NotChanged { why, .. } => match why {
                NotChanged::Unknown => ErrorCode::OutcomeUnknown,
                NotChanged::NoLeader
                | NotChanged::NotHere
                | NotChanged::Core(Unchanged::NotNow) => ErrorCode::Unavailable,
                _ => ErrorCode::BadRequest,
            },
            GroupError::TooMany { .. } | GroupError::Busy => ErrorCode::Busy,
            GroupError::Registry { .. }
            | GroupError::Differs { .. }
            | GroupError::Service { .. }
            | GroupError::Genesis { .. }
            | GroupError::Members { .. }
            | GroupError::PeerIsLegacy { .. } => ErrorCode::BadRequest,
        };
        Self::new(code, error.to_string())
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.0.code.http_status())
            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, Json(self.0)).into_response()
    }
}
