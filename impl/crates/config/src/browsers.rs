//! `[listen] allowed_origins` and `allowed_hosts`: the browser origins that a node accepts requests
//! from, and the host names that it answers to.

use crate::{
    schema::{HOSTS, Listen, ORIGINS},
    values::not_allowed,
};
use roadstead_base::settings::Invalid;
use std::str::FromStr;

/// A web origin for CORS: `https://app.example`, `http://localhost:3000`. `*` matches any origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin(String);

/// A host name of a node, without a port: `db1.example`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostName(String);

/// The error for an invalid [`Origin`] or [`HostName`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {0}")]
pub struct BadName(&'static str);

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it))
}

impl FromStr for Origin {
    type Err = BadName;

    /// What no browser would ever send is refused.
    fn from_str(text: &str) -> Result<Self, BadName> {
        let is_origin = text.split_once("://").is_some_and(|(scheme, place)| {
            let (host, port) = match place.rsplit_once(':') {
                Some((host, port)) if !place.ends_with(']') => (host, Some(port)),
                _ => (place, None),
            };
            let address = host.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
            is_name(scheme)
                && address.map_or(is_name(host), |it| it.parse::<std::net::Ipv6Addr>().is_ok())
                && port.is_none_or(|it| it.parse::<u16>().is_ok())
                && !matches!((scheme, port), ("http", Some("80")) | ("https", Some("443")))
        });
        (is_origin || text == "*").then(|| Self(text.to_owned())).ok_or(BadName(ORIGINS))
    }
}

impl FromStr for HostName {
    type Err = BadName;

    fn from_str(text: &str) -> Result<Self, BadName> {
        if let Ok(address) = text.trim_matches(['[', ']']).parse::<std::net::Ipv6Addr>() {
            return Ok(Self(format!("[{address}]")));
        }
        let name = text.trim_end_matches('.');
        is_name(name).then(|| Self(name.to_owned())).ok_or(BadName(HOSTS))
    }
}

impl Origin {
    /// Whether this allows a request's `Origin` header.
    pub fn covers(&self, origin: &str) -> bool {
        self.0 == "*" || self.0.eq_ignore_ascii_case(origin)
    }
}

impl HostName {
    /// Whether this allows a request's host name.
    pub fn is(&self, name: &str) -> bool {
        self.0.eq_ignore_ascii_case(name)
    }
}

/// The web pages and host names that a node serves.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Browsers {
    /// The web pages that may send requests.
    pub origins: Vec<Origin>,
    /// The names under which the node is served without TLS.
    pub hosts: Vec<HostName>,
}

pub(super) fn read(listen: &Listen) -> Result<Browsers, Invalid> {
    Ok(Browsers {
        origins: list("listen.allowed_origins", &listen.allowed_origins)?,
        hosts: list("listen.allowed_hosts", &listen.allowed_hosts)?,
    })
}

fn list<T: FromStr<Err = BadName>>(key: &str, texts: &[String]) -> Result<Vec<T>, Invalid> {
    let parse = |text: &String| {
        let refusal =
            |BadName(of)| not_allowed(key, format!("{text:?}"), format!("a list of {of}"));
        text.trim().trim_end_matches('/').parse().map_err(refusal)
    };
    texts.iter().map(parse).collect()
}
