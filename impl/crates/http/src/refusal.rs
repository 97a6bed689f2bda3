//! Errors for requests that are rejected before they reach a handler, with hints for the caller.

use crate::error::ApiError;
use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use roadstead_api::types::ErrorCode;
use roadstead_kv::AuthError;
use roadstead_net::tls::Protection;
use roadstead_spec::{access, tenant::Denial};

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
    /// The access rule denies it.
    Access(access::Denial),
    /// The same, for a caller whose name and password are not an operator's.
    WrongPassword(access::Denial),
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
    /// The same as [`Self::Access`], for a browser that can ask its user for a password.
    Challenge(access::Denial),
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        if matches!(self, Self::Challenge(_)) {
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
            Refusal::NotRoot(why) => {
                let (text, hint) = explain(access::Denial::NotRoot);
                forbidden(&format!("{text} ({why})"), hint)
            }
            Refusal::Access(why) | Refusal::Challenge(why) => {
                let code =
                    if why.is_uncertain() { ErrorCode::Unavailable } else { ErrorCode::Forbidden };
                let (text, hint) = explain(why);
                Self::new(code, text).with_hint(hint)
            }
            Refusal::WrongPassword(why) => {
                let (text, hint) = explain(why);
                forbidden(&format!("wrong operator name or password: {text}"), hint)
            }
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
            Refusal::Busy => Self::new(
                ErrorCode::Busy,
                "the node is too busy to authenticate the request; try again",
            ),
        }
    }
}

/// What is wrong, and what to do.
const fn explain(why: access::Denial) -> (&'static str, &'static str) {
    use access::Denial::*;
    const CREDENTIALS: &str = "present an operator's certificate (--cert and --key) or password \
        (--user), the admin token (--token; in a browser, as the password), or a node's certificate; \
        with one of these, `roadstead operator add COMMON_NAME --certificate` makes a client \
        certificate an operator";
    const LATER: &str = "try again later, or present the admin token (--token) or a node's \
        certificate (--cert and --key)";
    match why {
        NoCatalog => (
            "this node cannot tell who may make this request, because it cannot reach the catalog \
             (cluster metadata)",
            LATER,
        ),
        UsersUnknown => (
            "this node cannot determine whether authentication is enabled: the default group is \
             unreachable, recovering or unreadable",
            LATER,
        ),
        NotListed => ("this request requires an operator's credentials", CREDENTIALS),
        Unidentified => (
            "this request requires an operator's credentials, because it manages tenants or \
             operators, or the cluster may have tenants; the root role alone is not sufficient",
            CREDENTIALS,
        ),
        NotRoot => {
            ("authentication is enabled, and this request requires the root role", CREDENTIALS)
        }
        NoToken => (
            "this node requires an admin token, and the request's token is missing or wrong",
            CREDENTIALS,
        ),
        Anonymous => (
            "administrative changes require a client certificate or the admin token; without TLS, the \
             node also accepts them from its own machine",
            "present a certificate signed by a CA in `[tls] ca` (--cert and --key), or set a token \
             under [admin] in the node's configuration and send it (--token)",
        ),
        ReadOnly => (
            "a read-only operator may only read the status and the metrics",
            "use an administrator's credentials; `roadstead operator list` shows the roles",
        ),
        NotMember => (
            "the certificate belongs to a node that was removed from the cluster, or has not joined",
            "use an operator's credentials; `roadstead node address ID ADDRESS` readmits a node",
        ),
        Private => (
            "the group is not public, so it serves only operators",
            "a tenant must present its certificate; for other clients, an operator can run \
             `roadstead group set ID --public`",
        ),
        NotOwner => (
            "only this node's own operator can approve a PBFT change on its behalf; another node's \
             certificate or a password alone is not sufficient, because other members may have those too",
            "send this node's admin token (--token), or present this node's own certificate; if the \
             node has no admin token, present an operator's certificate, or send the request from the \
             node's machine",
        ),
    }
}
