//! Connections and requests for any server of etcd's v3 API with TLS.

use roadstead::tls::ClientTls;
use roadstead_command::connector::Connector;
use roadstead_proto::etcdserverpb as pb;
use std::{path::Path, time::Duration};
use tonic::{codegen::StdError, transport::Channel};

/// Any error ends a benchmark.
pub type Outcome<T = ()> = Result<T, StdError>;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A server, and a client's certificates for it.
#[derive(Debug)]
pub struct Target {
    address: String,
    directory: String,
    tls: ClientTls,
}

impl Target {
    /// Reads `HOST:PORT=DIR`, where the directory has `ca.pem`, `client.pem` and `client-key.pem`.
    pub fn new(target: &str) -> Outcome<Self> {
        let (address, directory) = target.split_once('=').ok_or("a target is HOST:PORT=DIR")?;
        let [ca, cert, key] =
            ["ca.pem", "client.pem", "client-key.pem"].map(|it| Path::new(directory).join(it));
        let tls = ClientTls::load(&ca, Some((&cert, &key)))?;
        Ok(Self { address: address.to_owned(), directory: directory.to_owned(), tls })
    }

    /// The same target for a new client, which has no TLS session to resume.
    pub fn reload(&self) -> Outcome<Self> {
        Self::new(&format!("{}={}", self.address, self.directory))
    }

    /// The connectors add TLS themselves.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Opens a connection for gRPC.
    pub async fn connect(&self) -> Outcome<Channel> {
        let connector = Connector::http2(CONNECT_TIMEOUT, Some(self.tls.clone()));
        Ok(Channel::from_shared(self.url())?.connect_with_connector(connector).await?)
    }

    /// Opens connections for the JSON gateway.
    pub fn http1(&self) -> Connector {
        Connector::new(CONNECT_TIMEOUT, Some(self.tls.clone()))
    }
}

/// Reads one key if `end` is empty.
pub fn range(key: &str, end: &str) -> pb::RangeRequest {
    let (key, range_end) = (key.to_owned().into(), end.to_owned().into());
    pb::RangeRequest { key, range_end, ..Default::default() }
}

/// A transaction without conditions.
pub fn txn(operations: impl IntoIterator<Item = pb::request_op::Request>) -> pb::TxnRequest {
    let success = operations.into_iter().map(|it| pb::RequestOp { request: Some(it) }).collect();
    pb::TxnRequest { success, ..Default::default() }
}

/// A watch of one key.
pub fn of_key(key: &str) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest { key: key.to_owned().into(), ..Default::default() }
}
