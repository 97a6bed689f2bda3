//! A node as clients and operators reach it: with mutual TLS, or in plaintext.

use super::Certificates;
use roadstead_net::port::Stream;
use std::{io, net::SocketAddr};
use tokio::net::TcpStream;

/// A node's address, and what its callers present.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target {
    pub(super) address: SocketAddr,
    pub(super) certificates: Option<&'static Certificates>,
}

impl Target {
    /// Connects for this application protocol (ALPN), as a client of a group or as the operator.
    pub(super) async fn connect(self, protocol: &[u8], group: Option<i32>) -> io::Result<Stream> {
        let tcp = TcpStream::connect(self.address).await?;
        tcp.set_nodelay(true)?;
        let Some(certificates) = self.certificates else { return Ok(tcp.into()) };
        let address = self.address.to_string();
        let cipher = certificates.of(group).connect(&address, Some(protocol), &tcp).await;
        Ok(Stream::from(tcp).encrypted(cipher.map_err(|why| io::Error::other(why.to_string()))?))
    }
}
