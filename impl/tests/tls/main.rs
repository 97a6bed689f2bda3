//! TLS on the shared port: who is let in with which certificate, between ports, and with a cluster
//! behind it.

#[cfg(all(feature = "etcd", feature = "evm", feature = "graphql"))]
mod access;
mod certificates;
mod cluster;
mod handshakes;
mod http;
mod identity;
mod refusals;
#[path = "../../crates/net/tests/port/support.rs"]
mod support;

use roadstead::{
    NodeId,
    tls::{ClientTls, Demands, TlsOptions},
};
use roadstead_net::{
    port::PortOptions,
    tls::{
        NodeTls,
        authority::{Authority, Signed, files},
    },
};
use std::{fs, path::PathBuf, time::Duration};
use tempfile::TempDir;

/// An authority and a folder for what it signs.
struct Certificates {
    folder: TempDir,
    authority: Authority,
}

/// How tests dial nodes.
const HOST: &str = "127.0.0.1";

impl Certificates {
    fn new() -> Self {
        let made = Self { folder: TempDir::new().unwrap(), authority: Authority::new().unwrap() };
        fs::write(made.ca(), made.authority.own().cert).unwrap();
        made
    }

    fn ca(&self) -> PathBuf {
        files(self.folder.path(), "ca").0
    }

    /// Writes a certificate and its key; returns the files.
    fn write(&self, name: &str, signed: &Signed) -> (PathBuf, PathBuf) {
        let (cert, key) = files(self.folder.path(), name);
        fs::write(&cert, &signed.cert).unwrap();
        fs::write(&key, &signed.key).unwrap();
        (cert, key)
    }

    /// Strict options with a certificate for this node that is valid for so many days.
    fn options_until(&self, node: u32, days: i32) -> TlsOptions {
        let signed = self.authority.node(NodeId(node), &[HOST.to_owned()], days).unwrap();
        let (cert, key) = self.write(&format!("node-{node}"), &signed);
        TlsOptions {
            look_every: Duration::from_millis(10),
            ..TlsOptions::new(cert, key, self.ca())
        }
    }

    fn options(&self, node: u32) -> TlsOptions {
        self.options_until(node, 1)
    }

    /// The TLS of a node that asks for this much.
    fn node(&self, node: u32, demands: Demands) -> NodeTls {
        NodeTls::open(&TlsOptions { demands, ..self.options(node) }, NodeId(node)).unwrap()
    }

    /// A client with this Common Name.
    fn client(&self, name: &str, days: i32) -> ClientTls {
        let (cert, key) = self.write(name, &self.authority.client(name, days).unwrap());
        ClientTls::load(&self.ca(), Some((&cert, &key))).unwrap()
    }

    /// A client without a certificate.
    fn nobody(&self) -> ClientTls {
        ClientTls::load(&self.ca(), None).unwrap()
    }
}

/// Options of a port with TLS.
fn secured(node: u32, tls: NodeTls) -> PortOptions {
    PortOptions { tls: Some(tls), ..support::options(node) }
}
