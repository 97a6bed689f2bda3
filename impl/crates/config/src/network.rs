//! `[listen]`, `[[peer]]` and `header`: where a node listens, and how it reaches the others.

use crate::{
    keys,
    schema::{NODE_MAX, keys_of, node_id},
};
use roadstead_base::{
    input,
    keys::PublicKey,
    settings::{ConfigError, HostPort, Problem, section::Section},
};
use roadstead_spec::NodeId;
use std::{collections::BTreeMap, net::SocketAddr};

/// The frame header that a node uses with its peers; clients always get the extended one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HeaderPolicy {
    /// Offer the extended header, and fall back to the legacy (NuRaft) header if the peer does not
    /// support it.
    #[default]
    Auto,
    /// Never offer or accept the extended header.
    Legacy,
    /// Reject peers that do not support the extended header.
    Extended,
}

impl HeaderPolicy {
    pub(super) const ALLOWED: &'static str = "\"auto\", \"legacy\" or \"extended\"";

    pub(super) fn parse(word: &str) -> Option<Self> {
        match word {
            "auto" => Some(Self::Auto),
            "legacy" => Some(Self::Legacy),
            "extended" => Some(Self::Extended),
            _ => None,
        }
    }
}

/// The text of `addr` without a scheme. One that promises TLS needs `[tls]`.
fn address<'s>(table: &Section<'s>, has_tls: bool) -> Result<Option<&'s str>, ConfigError> {
    let Some(text) = table.string("addr", "HOST:PORT")? else { return Ok(None) };
    let (address, is_https) = input::url(text);
    if is_https == Some(true) && !has_tls {
        let rule = "https:// needs a [tls] section (docs/operate/tls.md)".to_owned();
        return Err(table.refuse("addr", Problem::Conflict { value: format!("{text:?}"), rule }));
    }
    Ok(Some(address))
}

/// What a process can listen on: an IP address, `localhost` or no host at all, and a port.
pub fn socket_address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host {
        "" => "0.0.0.0",
        _ if host.eq_ignore_ascii_case("localhost") => "127.0.0.1",
        _ => host,
    };
    format!("{host}:{port}").parse::<SocketAddr>().ok().filter(|addr| addr.port() != 0)
}

pub(super) fn read_listen(top: &Section<'_>, has_tls: bool) -> Result<SocketAddr, ConfigError> {
    let listen = top.table("listen", &keys_of("listen"))?;
    address(&listen, has_tls)?;
    let allowed = "IP:PORT, for example 0.0.0.0:7400, with a port of 1 to 65535";
    let addr = listen.parsed("addr", allowed, |text| socket_address(input::url(text).0))?;
    listen.required("addr", "\"0.0.0.0:7400\" under [listen]", addr)
}

type Keys = BTreeMap<NodeId, PublicKey>;

/// The own id may be listed, so that all nodes can share one list.
pub(super) fn read_peers(
    top: &Section<'_>,
    has_tls: bool,
) -> Result<(BTreeMap<NodeId, HostPort>, Keys), ConfigError> {
    let mut peers = BTreeMap::new();
    let mut keys = BTreeMap::new();
    for mut peer in top.tables("peer", &keys_of("peer"))? {
        let id = peer.integer("id", 1, NODE_MAX)?;
        let id = node_id(peer.required("id", 2, id)?);
        peer.relabel(format!("peer {id}: "));
        let addr = address(&peer, has_tls)?;
        let addr = peer.required("addr", "\"10.0.0.2:7400\"", addr)?;
        let addr = addr.parse::<HostPort>().map_err(|error| {
            peer.refuse(
                "addr",
                Problem::OutOfRange { value: format!("{addr:?}"), allowed: error.to_string() },
            )
        })?;
        if peers.insert(id, addr).is_some() {
            return Err(peer.refuse("id", Problem::Duplicate { value: format!("peer {id}") }));
        }
        if let Some(key) = keys::of_peer(&peer)? {
            keys.insert(id, key);
        }
    }
    Ok((peers, keys))
}
