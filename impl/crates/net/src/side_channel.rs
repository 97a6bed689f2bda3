//! A client connection to a peer's port, for what its release does not answer over the peer link.

use crate::{
    port::{Address, CloseReason, Stream},
    tls::{NodeTls, Protection},
};
use roadstead_spec::NodeId;
use std::time::Duration;

/// Connects with the same credentials and checks as the peer link. `limit` bounds each TCP
/// connect; the caller sets the overall deadline.
pub async fn connect(
    peer: NodeId,
    address: &str,
    tls: Option<&NodeTls>,
    limit: Duration,
) -> Option<Stream> {
    let mut target = Address::new(address);
    let tcp = target.dial(limit).await.ok()?;
    let Some(tls) = tls else { return Some(tcp.into()) };
    match tls.connect(peer, address, &*tcp).await {
        Ok(cipher) => Some(Stream::from(tcp).encrypted(cipher)),
        Err(CloseReason::TlsRefused) if tls.demands().peers == Protection::Plain => {
            target.dial(limit).await.ok().map(Stream::from)
        }
        Err(_) => None,
    }
}
