//! What access control in `roadstead-server` needs from the etcd API: the password hashing thread,
//! and rejections in etcd's error format.

use super::{
    error::{self, Cause},
    gateway,
    parts::Etcd,
    passwords::{Passwords, Requester},
};
use axum::response::{IntoResponse, Response};
use roadstead_http::{error::ApiError, refusal::Refusal};
use std::sync::Arc;
use tonic::{Code, Status};

/// Checks passwords. All who use it wait as one connection, so they leave room for etcd's clients.
pub struct PasswordCheck(Arc<Passwords>, Requester);

impl PasswordCheck {
    /// `None` if too many wait. A hash that cannot be read fits no password.
    pub async fn is_right(&self, password: String, hash: String) -> Option<bool> {
        match self.0.is_right(&self.1, password, hash).await {
            Err(status) if Cause::of(&status) == Some(Cause::Overloaded) => None,
            checked => Some(checked.unwrap_or(false)),
        }
    }
}

impl Etcd {
    /// The way to the thread that hashes passwords.
    pub fn password_check(&self) -> PasswordCheck {
        PasswordCheck(Arc::clone(&self.quotas.passwords), self.quotas.passwords.account())
    }
}

/// For a client of gRPC. Clients match on etcd's texts, for example to log in again.
pub fn status(refusal: Refusal) -> Status {
    let code = match refusal {
        Refusal::NotRoot(why) => return error::of_users(why),
        Refusal::NoGrpcMethod(path) => return error::not_served(&path),
        Refusal::NoPath => return Status::not_found("Not Found"),
        Refusal::Tenant(denial) => return error::denied(denial),
        Refusal::Busy => return error::too_many_requests(),
        Refusal::Unprotected { .. } => {
            return Status::unauthenticated(ApiError::from(refusal).to_string());
        }
        Refusal::Access(why) if why.is_uncertain() => Code::Unavailable,
        _ => Code::PermissionDenied,
    };
    Status::new(code, format!("roadstead: {}", ApiError::from(refusal)))
}

/// For a client of the paths below `/v3/`.
pub fn json(refusal: Refusal) -> Response {
    match refusal {
        Refusal::Unprotected { .. } | Refusal::OtherMethod(_) => refusal.into_response(),
        _ => gateway::json_error(&status(refusal)),
    }
}
