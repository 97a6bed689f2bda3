//! Who may ask for what over HTTP: what a connection must have proven for each interface, and who
//! may change something.

use super::error::ApiError;
use crate::{
    api::types::ErrorCode,
    config::Token,
    tls::{Demands, Protection},
};
use axum::http::{HeaderMap, header};
use std::net::SocketAddr;

/// Where a request comes from, and how its connection is protected.
#[derive(Clone, Copy, Debug)]
pub(super) struct Remote {
    pub(super) address: SocketAddr,
    pub(super) protection: Protection,
}

/// The rules of the admin API.
pub(super) struct Access {
    token: Option<Token>,
    demanded: Protection,
}

impl Access {
    pub(super) fn new(token: Option<Token>, demands: Demands) -> Self {
        Self { token, demanded: demands.admin }
    }

    /// Lets a request pass whose connection is protected as the configuration asks.
    pub(super) fn admit(&self, remote: Remote) -> Result<(), ApiError> {
        protected(remote.protection, self.demanded, "admin")
    }

    /// Lets a changing request pass, or says what is missing. A web page that a browser on this
    /// machine shows is not this machine's operator, though it may use his certificate: what names
    /// a foreign origin needs the token.
    pub(super) fn check(&self, remote: Remote, headers: &HeaderMap) -> Result<(), ApiError> {
        let foreign = headers.contains_key(header::ORIGIN);
        // With TLS nobody is trusted for being near.
        let near =
            self.demanded == Protection::Plain && remote.address.ip().to_canonical().is_loopback();
        let proven = remote.protection == Protection::Certificate;
        let bearer = headers
            .get(header::AUTHORIZATION)
            .and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        let known = match (&self.token, bearer) {
            (Some(token), Some(given)) => token.matches(given),
            _ => false,
        };
        if (near || proven) && !foreign || known {
            return Ok(());
        }
        let (rule, hint) = if self.demanded == Protection::Plain {
            (
                "requests that change something are taken from this machine only, or with the \
                 token",
                "send `Authorization: Bearer TOKEN` with the token of [admin] in the node's \
                 configuration, or run the command on the node",
            )
        } else {
            (
                "requests that change something need a client certificate, or the token",
                "show a certificate that an authority of `[tls] ca` signed (--cert and --key), or \
                 send `Authorization: Bearer TOKEN` with the token of [admin]",
            )
        };
        Err(ApiError::new(ErrorCode::Forbidden, rule).with_hint(hint))
    }
}

/// Whether a connection is protected as `[tls]` asks under this key.
pub(super) fn protected(
    given: Protection,
    demanded: Protection,
    key: &str,
) -> Result<(), ApiError> {
    if given >= demanded {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::Forbidden, lacking(given, key)))
}

/// What a connection lacks.
pub(super) fn lacking(given: Protection, key: &str) -> String {
    match given {
        Protection::Plain => format!("`[tls] {key}` of this node asks for TLS; use https://"),
        Protection::Tls | Protection::Certificate => format!(
            "`[tls] {key}` of this node asks for a client certificate; show one that an authority \
             of `ca` signed"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    const TOKEN: &str = "0123456789abcdef";

    /// Goal: with TLS nothing changes without a proven identity; without it nothing is different
    /// from before. Method: all combinations of where a request comes from and what it shows.
    #[test]
    fn who_may_change_something() {
        let access = |admin| Access::new(Token::parse(TOKEN), Demands { admin, ..Demands::STRICT });
        let header = |name, value: &str| {
            HeaderMap::from_iter([(name, HeaderValue::from_str(value).unwrap())])
        };
        let nothing = HeaderMap::new();
        let page = header(header::ORIGIN, "https://example.com");
        let token = header(header::AUTHORIZATION, &format!("Bearer {TOKEN}"));
        let wrong = header(header::AUTHORIZATION, "Bearer 0123456789abcdeF");
        use Protection::{Certificate, Plain, Tls};
        for (demanded, from, protection, headers, welcome) in [
            (Plain, "127.0.0.1:9", Plain, &nothing, true),
            (Plain, "127.0.0.1:9", Plain, &page, false),
            (Plain, "10.0.0.1:9", Plain, &nothing, false),
            (Plain, "10.0.0.1:9", Plain, &token, true),
            (Plain, "10.0.0.1:9", Certificate, &nothing, true),
            (Tls, "127.0.0.1:9", Tls, &nothing, false),
            (Tls, "127.0.0.1:9", Tls, &token, true),
            (Tls, "127.0.0.1:9", Tls, &wrong, false),
            (Tls, "10.0.0.1:9", Certificate, &nothing, true),
            (Tls, "10.0.0.1:9", Certificate, &page, false),
        ] {
            let remote = Remote { address: from.parse().unwrap(), protection };
            let answer = access(demanded).check(remote, headers);
            assert_eq!(answer.is_ok(), welcome, "{demanded:?} {remote:?} {headers:?}");
        }
    }
}
