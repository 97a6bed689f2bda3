//! Errors for requests that are rejected before they reach a handler, with hints for the caller.

use crate::error::ApiError;
use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use roadstead_base::api_types::ErrorCode;
use roadstead_kv::AuthError;
use roadstead_net::tls::Protection;
use roadstead_spec::tenant::Denial;

/// Why a request does not reach its handler.
#[derive(Debug)]
pub enum Refusal {
    /// The access table has no such path.
    NoPath,
    /// The path has these methods.
    OtherMethod(String),
    /// Nor this method of gRPC.
    NoGrpcMethod(String),
    /// The path names no valid group.
    Malformed(ApiError),
    /// It comes from a web page that the configuration does not allow.
    ForeignOrigin,
    /// It comes over loopback, for a name that is not this node's.
    ForeignHost,
    /// This key of `[tls]` asks for more.
    Unprotected {
        /// The key.
        key: &'static str,
        /// What the connection has.
        given: Protection,
    },
    /// Users are on, and the caller is not root.
    NotRoot(AuthError),
    /// The admin token is missing or wrong.
    NoToken,
    /// The caller shows only what another member may have, too.
    NotOwner,
    /// The caller has shown no certificate.
    NoCertificate,
    /// It comes from another machine, and proves nothing.
    NotNear,
    /// This node cannot tell whether users are on.
    UsersUnknown,
    /// Too much waits for the disk, or for the check of passwords.
    Busy,
    /// The request selects no valid tenant.
    Tenant(Denial),
    /// The access table closes this request to tenants.
    NotForTenants,
    /// A tenant's request names a group.
    GroupOfTenant,
    /// The connection belongs to a tenant that the request does not select.
    OtherTenant,
    /// The cluster has tenants, and nothing shows that the caller is not one of them.
    Stranger {
        /// It can ask its user for a password.
        is_browser: bool,
    },
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        if matches!(self, Self::Stranger { is_browser: true }) {
            let challenge = [(header::WWW_AUTHENTICATE, r#"Basic realm="Roadstead""#)];
            return (StatusCode::UNAUTHORIZED, challenge, ApiError::from(self)).into_response();
        }
        let allow = match &self {
            Self::OtherMethod(methods) => Some([(header::ALLOW, methods.clone())]),
            _ => None,
        };
        (allow, ApiError::from(self)).into_response()
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let forbidden = |why: &str, hint| Self::new(ErrorCode::Forbidden, why).with_hint(hint);
        match refusal {
            Refusal::NoGrpcMethod(path) => {
                Self::new(ErrorCode::NotFound, format!("no such method: {path}"))
            }
            Refusal::NoPath => Self::new(ErrorCode::NotFound, "no such path")
                .with_hint("paths are /ui, /v1/status, /v1/groups, /metrics, /livez and /readyz"),
            Refusal::OtherMethod(_) => {
                Self::new(ErrorCode::MethodNotAllowed, "this path does not know the method")
            }
            Refusal::Malformed(error) => error,
            Refusal::ForeignOrigin => forbidden(
                "pages of other origins are not served",
                "add the origin to `[listen] allowed_origins` in the node's configuration",
            ),
            Refusal::ForeignHost => forbidden(
                "the request names a host that this node does not know as its own",
                "use the node's IP address or localhost, or add the name to `[listen] \
                 allowed_hosts` in the node's configuration",
            ),
            Refusal::Unprotected { key, given: Protection::Plain } => Self::new(
                ErrorCode::Forbidden,
                format!("`[tls] {key}` of this node asks for TLS; use https://"),
            ),
            Refusal::Unprotected { key, .. } => Self::new(
                ErrorCode::Forbidden,
                format!(
                    "`[tls] {key}` of this node asks for a client certificate; show one that an \
                     authority of `ca` signed"
                ),
            ),
            Refusal::NotRoot(why) => forbidden(
                &format!("users are on, and this takes the role root ({why})"),
                "name such a user or an operator (--user NAME:PASSWORD, or its certificate), or show \
                 the token of [admin] (--token) or a node's certificate (--cert and --key)",
            ),
            Refusal::NoToken => forbidden(
                "this node has an admin token, and the request does not show it",
                "send `Authorization: Bearer TOKEN` with the token of [admin] (--token), or show a \
                 node's certificate (--cert and --key)",
            ),
            Refusal::NotOwner => forbidden(
                "only this node's own operator approves for it, and other members can show a \
                 node's certificate or root's password, too",
                "send this node's token of [admin] (--token), or show its own certificate; if it \
                 has no token, show a client's certificate, or ask from its machine",
            ),
            Refusal::NoCertificate => forbidden(
                "requests that change something need a client certificate, or the token",
                "show a certificate that an authority of `[tls] ca` signed (--cert and --key), or \
                 set a token under [admin] in the node's configuration and send it (--token)",
            ),
            Refusal::NotNear => forbidden(
                "requests that change something are taken from this machine only, or with the \
                 token",
                "run the command on the node, or set a token under [admin] in the node's \
                 configuration and send it (--token)",
            ),
            Refusal::UsersUnknown => Self::new(
                ErrorCode::Unavailable,
                "this node cannot tell whether users are on: their group is on nodes that do not \
                 answer, recovers here, or cannot be read",
            )
            .with_hint(
                "try again later, or show the token of [admin] (--token) or a node's certificate \
                 (--cert and --key)",
            ),
            Refusal::Tenant(why) => Self::new(ErrorCode::Forbidden, why.to_string()),
            Refusal::NotForTenants => forbidden(
                "tenants may not make this request",
                "ask the cluster's operator, who uses a node's address and no tenant certificate",
            ),
            Refusal::GroupOfTenant => {
                forbidden("tenants cannot choose a group", "leave out roadstead-group")
            }
            Refusal::OtherTenant => forbidden(
                "this connection belongs to a tenant that the request does not name",
                "open a separate connection for each host name",
            ),
            Refusal::Stranger { .. } => forbidden(
                "with tenants, this request needs credentials that no tenant can have",
                "present a certificate that `[tls] ca` signed (--cert and --key), the admin token \
                 (--token; in a browser, as the password), or the login of an operator from \
                 `roadstead operator add` (--user); without TLS, you can also use the node's \
                 loopback address. Root's password counts only together with one of these",
            ),
            Refusal::Busy => Self::new(
                ErrorCode::Busy,
                "the node is too busy to check who is calling; try again",
            ),
        }
    }
}
