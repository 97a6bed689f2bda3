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
    /// Authentication is enabled, and the caller is not root.
    NotRoot(AuthError),
    /// The admin token is missing or wrong.
    NoToken,
    /// The caller shows only what another member may have, too.
    NotOwner,
    /// The caller could be the node's owner, but authentication is enabled and it is not root.
    OwnerNotRoot(AuthError),
    /// The caller has shown no certificate.
    NoCertificate,
    /// It comes from another machine, and proves nothing.
    NotNear,
    /// This node cannot tell whether authentication is enabled.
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
    /// The cluster has tenants, or the request is about them or about operators, and the caller may
    /// be a tenant or an application.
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
                Self::new(ErrorCode::NotFound, format!("no such gRPC method: {path}"))
            }
            Refusal::NoPath => Self::new(ErrorCode::NotFound, "no such path").with_hint(
                "valid paths include /ui, /v1/status, /v1/groups, /metrics, /livez and /readyz",
            ),
            Refusal::OtherMethod(_) => Self::new(
                ErrorCode::MethodNotAllowed,
                "this HTTP method is not allowed for this path",
            ),
            Refusal::Malformed(error) => error,
            Refusal::ForeignOrigin => forbidden(
                "cross-origin requests from this origin are not allowed",
                "add the origin to `[listen] allowed_origins` in the node's configuration",
            ),
            Refusal::ForeignHost => forbidden(
                "the request's Host header is not an allowed host name for this node",
                "use the node's IP address or localhost, or add the name to `[listen] \
                 allowed_hosts` in the node's configuration",
            ),
            Refusal::Unprotected { key, given: Protection::Plain } => Self::new(
                ErrorCode::Forbidden,
                format!("`[tls] {key}` on this node requires TLS; use https://"),
            ),
            Refusal::Unprotected { key, .. } => Self::new(
                ErrorCode::Forbidden,
                format!(
                    "`[tls] {key}` on this node requires a client certificate; present one signed \
                     by a CA in `[tls] ca`"
                ),
            ),
            Refusal::NotRoot(why) => forbidden(
                &format!(
                    "authentication is enabled, and this request requires the root role ({why})"
                ),
                "authenticate as a user with the root role or as an operator (--user \
                 NAME:PASSWORD, or that user's certificate), or present the admin token (--token) \
                 or a node's certificate (--cert and --key); with one of these, `roadstead \
                 operator add COMMON_NAME --certificate` makes a client certificate an operator",
            ),
            Refusal::NoToken => forbidden(
                "this node requires an admin token, and the request's token is missing or wrong",
                "send `Authorization: Bearer TOKEN` with the token configured under [admin] \
                 (--token), or present a node's certificate (--cert and --key); with one of \
                 these, `roadstead operator add COMMON_NAME --certificate` makes a client \
                 certificate an operator",
            ),
            Refusal::NotOwner => forbidden(
                "only this node's own operator can approve a PBFT change on its behalf; another \
                 node's certificate or root's password alone is not sufficient, because other \
                 members may have those too",
                "send this node's admin token (--token), or present this node's own certificate; \
                 if the node has no admin token, present a client certificate, or send the \
                 request from the node's machine",
            ),
            Refusal::OwnerNotRoot(why) => forbidden(
                &format!(
                    "authentication is enabled, and approving a PBFT change requires the root \
                     role ({why}); operators in the catalog cannot approve, because any member \
                     can add one"
                ),
                "also authenticate as a user with the root role (--user NAME:PASSWORD)",
            ),
            Refusal::NoCertificate => forbidden(
                "administrative changes require a client certificate or the admin token",
                "present a certificate signed by a CA in `[tls] ca` (--cert and --key), or set a \
                 token under [admin] in the node's configuration and send it (--token)",
            ),
            Refusal::NotNear => forbidden(
                "administrative changes are accepted only from the node's own machine, or with \
                 the admin token",
                "run the command on the node, or set a token under [admin] in the node's \
                 configuration and send it (--token)",
            ),
            Refusal::UsersUnknown => Self::new(
                ErrorCode::Unavailable,
                "this node cannot determine whether authentication is enabled: the group that \
                 stores the users is unreachable, recovering or unreadable",
            )
            .with_hint(
                "try again later, or present the admin token (--token) or a node's certificate \
                 (--cert and --key)",
            ),
            Refusal::Tenant(why) => Self::new(ErrorCode::Forbidden, why.to_string()),
            Refusal::NotForTenants => forbidden(
                "tenants may not make this request",
                "ask the cluster's operator; operators must connect to a node's own address, \
                 without a tenant certificate",
            ),
            Refusal::GroupOfTenant => {
                forbidden("tenants cannot choose a group", "remove the roadstead-group header")
            }
            Refusal::OtherTenant => forbidden(
                "the request's host name does not match the tenant that this connection belongs to",
                "open a separate connection for each host name",
            ),
            Refusal::Stranger { .. } => forbidden(
                "this request requires operator credentials, because it manages tenants or \
                 operators, or the cluster may have tenants",
                "present a node's certificate or one with the common name `client` or `root` \
                 (--cert and --key), the admin token (--token; in a browser, as the password), or \
                 the credentials of an operator from `roadstead operator add`; without TLS, you \
                 can also use the node's loopback address. The root role is accepted only together \
                 with one of these. Other certificates of the cluster's CA can read the status, \
                 and become operators when one runs `roadstead operator add COMMON_NAME \
                 --certificate`",
            ),
            Refusal::Busy => Self::new(
                ErrorCode::Busy,
                "the node is too busy to authenticate the request; try again",
            ),
        }
    }
}
