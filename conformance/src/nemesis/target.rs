//! A node as clients and operators reach it: with mutual TLS, or in plaintext.

use super::Certificates;
use roadstead_net::tls::ClientTls;
use std::net::SocketAddr;

/// A node's address, and what its callers present.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target {
    pub(super) address: SocketAddr,
    pub(super) certificates: Option<&'static Certificates>,
}

impl Target {
    /// What a client of a group presents, or else the operator. `None` in plaintext.
    pub(super) fn tls(self, group: Option<i32>) -> Option<ClientTls> {
        self.certificates.map(|it| it.of(group).clone())
    }
}
