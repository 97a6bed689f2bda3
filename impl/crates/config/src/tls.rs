//! `[tls]`: certificates, and who must use TLS.

use crate::schema::keys_of;
use roadstead_base::settings::{
    error::{ConfigError, Problem},
    section::Section,
};
use roadstead_net::tls::{Demands, Protection, TlsOptions};
use std::path::PathBuf;

const DEMANDS: &str = "\"plain\", \"tls\" or \"certificate\"";
const DEMANDS_ON_PEERS: &str = "\"plain\" (while migrating a cluster to TLS) or \"certificate\"";
const DOMAINS: &str = "a domain of lower-case letters, digits, dots and hyphens";

/// `None` without the table. Whether its files are there is seen at the start.
pub(super) fn read(top: &Section<'_>) -> Result<Option<TlsOptions>, ConfigError> {
    let tls = top.table("tls", &keys_of("tls"))?;
    if !tls.is_there() {
        return Ok(None);
    }
    let file = |key: &str| {
        let path = tls.path(key, "the path of a PEM file")?;
        tls.required(key, format!("\"tls/{key}.pem\""), path)
    };
    let mut options = TlsOptions::new(file("cert")?, file("key")?, file("ca")?);
    if let Some(domain) = tls.parsed("domain", DOMAINS, domain)? {
        options.domain = domain;
    }
    let strict = Demands::STRICT;
    let demand = |key, default| {
        Ok::<_, ConfigError>(tls.parsed(key, DEMANDS, protection)?.unwrap_or(default))
    };
    options.demands = Demands {
        clients: demand("clients", strict.clients)?,
        peers: demand("peers", strict.peers)?,
        admin: demand("admin", strict.admin)?,
    };
    if options.demands.peers == Protection::Tls {
        let (value, allowed) = ("\"tls\"".to_owned(), DEMANDS_ON_PEERS.to_owned());
        return Err(tls.refuse("peers", Problem::OutOfRange { value, allowed }));
    }
    Ok(Some(options))
}

pub(super) fn read_crl(top: &Section<'_>) -> Result<Option<PathBuf>, ConfigError> {
    top.table("tls", &keys_of("tls"))?.path("crl", "the path of a PEM or DER file")
}

fn protection(word: &str) -> Option<Protection> {
    [Protection::Plain, Protection::Tls, Protection::Certificate]
        .into_iter()
        .find(|protection| protection.name() == word)
}

fn domain(text: &str) -> Option<String> {
    let label = |label: &str| {
        let plain = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        (1..=63).contains(&label.len())
            && label.bytes().all(plain)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    (text.len() <= 200 && text.split('.').all(label)).then(|| text.to_owned())
}
