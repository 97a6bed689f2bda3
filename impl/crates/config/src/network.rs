//! `[listen]` and `[[peer]]`: where a node listens, and how it reaches the others.

use crate::{
    schema::{File, Peer},
    values::{conflict, node_id, not_allowed, required, unusable, within, word},
};
use roadstead_base::{
    input,
    keys::PublicKey,
    settings::{HostPort, Invalid, Problem},
};
use roadstead_spec::NodeId;
use std::{collections::BTreeMap, net::SocketAddr};

/// An address without its scheme. One that promises TLS needs `[tls]`.
fn address<'a>(key: &str, text: &'a str, file: &File) -> Result<&'a str, Invalid> {
    let (address, is_https) = input::url(text);
    if is_https == Some(true) && file.tls.is_none() {
        let rule = "https:// needs a [tls] section (docs/operate/tls.md)";
        return Err(conflict(key, format!("{text:?}"), rule));
    }
    Ok(address)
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

pub(super) fn read_listen(file: &File) -> Result<SocketAddr, Invalid> {
    let (key, text) = ("listen.addr", &file.listen.addr);
    address(key, text.as_deref().unwrap_or_default(), file)?;
    let allowed = "IP:PORT, for example 0.0.0.0:7400, with a port of 1 to 65535";
    let addr = word(key, text, allowed, |text| socket_address(input::url(text).0))?;
    required(key, "\"0.0.0.0:7400\" under [listen]", addr)
}

type Keys = BTreeMap<NodeId, PublicKey>;

/// The own id may be listed, so that all nodes can share one list.
pub(super) fn read_peers(file: &File) -> Result<(BTreeMap<NodeId, HostPort>, Keys), Invalid> {
    let (mut peers, mut keys) = (BTreeMap::new(), Keys::new());
    let mut add = |peer: &Peer| {
        let id = node_id(required("id", 2, peer.id.0)?);
        let addr = required("addr", "\"10.0.0.2:7400\"", peer.addr.as_ref())?;
        let addr = address("addr", addr, file)?;
        let addr =
            addr.parse::<HostPort>().map_err(|it| not_allowed("addr", format!("{addr:?}"), it))?;
        if peers.insert(id, addr).is_some() {
            return Err(Invalid::new("id", Problem::Duplicate { value: format!("peer {id}") }));
        }
        if let Some(key) = &peer.key {
            keys.insert(id, key.trim().parse::<PublicKey>().map_err(|it| unusable("key", it))?);
        }
        Ok(())
    };
    for (place, peer) in file.peer.iter().enumerate() {
        add(peer).map_err(within("peer", place))?;
    }
    Ok((peers, keys))
}
