//! `[tls]`: certificates, and who must use TLS.

use crate::{
    schema::{DEMANDS, DOMAINS, Tls},
    values::{not_allowed, path, required, word},
};
use roadstead_base::settings::Invalid;
use roadstead_net::tls::{Demands, Protection, TlsOptions};
use std::path::Path;

const DEMANDS_ON_PEERS: &str = "\"plain\" (while migrating a cluster to TLS) or \"certificate\"";

/// Whether its files are there is seen at the start.
pub(super) fn read(tls: &Tls, folder: &Path) -> Result<TlsOptions, Invalid> {
    let file = |name, text| {
        let key = format!("tls.{name}");
        required(&key, format!("\"tls/{name}.pem\""), path(&key, text, folder)?)
    };
    let mut options =
        TlsOptions::new(file("cert", &tls.cert)?, file("key", &tls.key)?, file("ca", &tls.ca)?);
    options.domain = word("tls.domain", &tls.domain, DOMAINS, domain)?.unwrap_or(options.domain);
    let (strict, demand) = (Demands::STRICT, |key, text| word(key, text, DEMANDS, protection));
    options.demands = Demands {
        clients: demand("tls.clients", &tls.clients)?.unwrap_or(strict.clients),
        peers: demand("tls.peers", &tls.peers)?.unwrap_or(strict.peers),
        admin: demand("tls.admin", &tls.admin)?.unwrap_or(strict.admin),
    };
    if options.demands.peers == Protection::Tls {
        return Err(not_allowed("tls.peers", "\"tls\"", DEMANDS_ON_PEERS));
    }
    Ok(options)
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
