//! Checks on requests from browsers: allowed origins (CORS), and host names (DNS rebinding).

use axum::http::{HeaderMap, HeaderValue, Request, header, uri::Authority};
use roadstead_config::Browsers;
use roadstead_http::refusal::Refusal;
use roadstead_net::tls::Protection;
use std::net::IpAddr;

/// See [`super::Access::page`]. Browsers name the origin with every request that could change
/// something, and with every WebSocket.
pub(super) fn page<B>(
    allowed: &Browsers,
    protection: Protection,
    request: &Request<B>,
) -> Result<Option<HeaderValue>, Refusal> {
    let Some(origin) = request.headers().get(header::ORIGIN) else { return Ok(None) };
    let text = origin.to_str().map_err(|_| Refusal::ForeignOrigin)?;
    if allowed.origins.iter().any(|it| it.covers(text)) {
        return Ok(Some(origin.clone()));
    }
    // A proxy may end TLS before the node; nothing adds it.
    let plain = || text.strip_prefix("http://").filter(|_| protection == Protection::Plain);
    let from = text.strip_prefix("https://").or_else(plain);
    if !from.zip(host(request)).is_some_and(|(from, to)| from.eq_ignore_ascii_case(to)) {
        return Err(Refusal::ForeignOrigin);
    }
    is_for_this_node(allowed, protection, request).then_some(None).ok_or(Refusal::ForeignHost)
}

/// Whether no stranger's name server can have led the request here. With TLS the client has checked
/// the name against the node's certificate.
pub(super) fn is_for_this_node<B>(
    allowed: &Browsers,
    protection: Protection,
    request: &Request<B>,
) -> bool {
    let is_own = |authority: Authority| {
        let name = authority.host().trim_end_matches('.');
        name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || name.eq_ignore_ascii_case("localhost")
            || allowed.hosts.iter().any(|it| it.is(name))
    };
    // Browsers always name a host.
    protection > Protection::Plain || host(request).is_none_or(|it| it.parse().is_ok_and(is_own))
}

/// etcd's `--host-whitelist`, which makes no exception for IP addresses or `localhost`.
pub(super) fn names_listed_host<B>(allowed: &Browsers, request: &Request<B>) -> bool {
    let named = host(request).and_then(|it| it.parse::<Authority>().ok());
    named.is_some_and(|named| {
        allowed.hosts.iter().any(|it| it.is(named.host().trim_end_matches('.')))
    })
}

pub(super) fn host<B>(request: &Request<B>) -> Option<&str> {
    let header = || Some(request.headers().get(header::HOST)?.to_str().unwrap_or_default());
    request.uri().authority().map(Authority::as_str).or_else(header)
}

/// Every browser's user agent begins like this.
pub(super) fn is_browser(headers: &HeaderMap) -> bool {
    headers.get(header::USER_AGENT).is_some_and(|it| it.as_bytes().starts_with(b"Mozilla/"))
}

/// The console has a login form, which says when a password is wrong. A Basic challenge would open
/// the browser's own dialog in its place, which does not.
pub(crate) fn spare_dialog(request: &HeaderMap, answer: &mut HeaderMap) {
    if request.contains_key("x-requested-with")
        && let Some(challenge) = answer.get_mut(header::WWW_AUTHENTICATE)
    {
        *challenge = HeaderValue::from_static(r#"Bearer realm="Roadstead""#);
    }
}

/// Lets a page of an allowed origin read an answer; also answers its preflight request. Source: the
/// Fetch standard, "CORS protocol".
pub(crate) fn share_with(origin: HeaderValue, answer: &mut HeaderMap) {
    const HEADERS: &str = "authorization, content-type, grpc-metadata-roadstead-group";
    answer.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    answer.append(header::VARY, HeaderValue::from_static("origin"));
    for (name, value) in [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, PUT, PATCH, DELETE"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, HEADERS),
    ] {
        answer.insert(name, HeaderValue::from_static(value));
    }
}
