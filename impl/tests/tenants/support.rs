//! Node processes with TLS, a catalog and a tenant domain, and clients for them.

use hyper::Uri;
use hyper_util::rt::TokioIo;
use roadstead::tls::ClientTls;
use roadstead_harness::cluster::{Cluster, DEADLINE, free_endpoint};
use roadstead_net::{
    port::Stream,
    tls::authority::{self, Plan},
};
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient};
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};
use serde_json::Value;
use std::{
    fs,
    io::{self, Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    task::{Context, Poll},
};
use tonic::{
    codegen::{BoxFuture, Service, StdError},
    transport::Channel,
};

pub(crate) use roadstead_harness::{catalog::DOMAIN, cluster::until};

/// A running cluster whose default group is 1. With four nodes or more, that group runs PBFT.
pub(crate) struct Fixture {
    /// The processes. They reject the plaintext requests of the harness.
    pub(crate) cluster: Cluster,
}

impl Fixture {
    pub(crate) fn start(nodes: usize) -> Self {
        Self::with(nodes, "")
    }

    /// Appends `extra` to each configuration, whose last table is `[tls]`.
    pub(crate) fn with(nodes: usize, extra: &str) -> Self {
        Self::prepared(nodes, extra, |_| {})
    }

    /// The same, and `prepare` runs before the nodes start.
    pub(crate) fn prepared(nodes: usize, extra: &str, prepare: impl FnOnce(&mut Cluster)) -> Self {
        let endpoints = Vec::from_iter((0..nodes).map(|_| free_endpoint()));
        let cluster = Cluster::placed(&endpoints, &[], "", |_, _, address| address.to_owned());
        let mut fixture = Self { cluster: cluster.steady() };
        prepare(&mut fixture.cluster);
        let mut hosts = Vec::from_iter(endpoints.iter().map(|it| host_of(it).to_owned()));
        hosts.push(format!("*.{DOMAIN}"));
        let plan = Plan { nodes: nodes as u32, hosts, client: "client".to_owned(), days: 365 };
        authority::init(&fixture.path("tls"), &plan).unwrap();
        let members = Vec::from_iter(1..=nodes);
        let protocol = if nodes > 3 { "pbft" } else { "raft" };
        for node in &mut fixture.cluster.nodes {
            let (id, common) = (node.id, fs::read_to_string(node.config()).unwrap());
            let config = format!(
                "{common}\n\
                 [[group]]\nid = 1\nmembers = {members:?}\nconsensus_protocol = \"{protocol}\"\n\
                 [etcd]\ndefault_group = 1\n\
                 [tls]\nca = \"../tls/ca.pem\"\ncert = \"../tls/node-{id}.pem\"\n\
                 key = \"../tls/node-{id}-key.pem\"\n{extra}\n"
            );
            fs::write(node.config(), config).unwrap();
            node.start();
        }
        (1..=nodes as u32).for_each(|node| fixture.wait_until_ready(node));
        fixture
    }

    /// Waits until a node serves clients, and has a copy of the catalog.
    pub(crate) fn wait_until_ready(&self, node: u32) {
        let operator = self.operator();
        for path in ["/readyz", "/v1/catalog", "/v1/catalog/progress"] {
            until(path, || {
                operator.try_http(node, "GET", path, "", "").ok().filter(|it| it.0 == 200)
            });
        }
    }

    /// A path in the directory in which commands run.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.cluster.nodes[0].folder.with_file_name(name)
    }

    /// `roadstead` with these words, as an operator.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
        command.current_dir(self.path("")).args(line.split_whitespace()).envs([
            ("ROADSTEAD_ENDPOINTS", self.cluster.endpoints().join(",").as_str()),
            ("ROADSTEAD_CACERT", "tls/ca.pem"),
            ("ROADSTEAD_CERT", "tls/client.pem"),
            ("ROADSTEAD_KEY", "tls/client-key.pem"),
        ]);
        command
    }

    /// Runs a command that must succeed, and returns its stdout.
    #[track_caller]
    pub(crate) fn does(&self, line: &str) -> String {
        let output = self.command(line).output().unwrap();
        let stdout = String::from_utf8(output.stdout).unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{line}: {stdout}{stderr}");
        stdout
    }

    /// The same with `--json`.
    #[track_caller]
    pub(crate) fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.does(&format!("{line} --json"))).unwrap()
    }

    /// Runs a command that must fail with `why` in its error.
    #[track_caller]
    pub(crate) fn refuses(&self, line: &str, why: &str) {
        let output = self.command(line).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && stderr.contains(why), "{line}: {stderr}");
    }

    /// Creates a tenant, with its credentials in the directory `name`, and returns its root.
    #[track_caller]
    pub(crate) fn create(&self, name: &str, options: &str) -> Client {
        self.does(&format!("tenant create {name} --out {name} {options}"));
        self.client(name)
    }

    /// A client with `client.pem` and `client-key.pem` of a directory.
    pub(crate) fn client(&self, dir: &str) -> Client {
        Client { identity: Some(authority::files(&self.path(dir), "client")), ..self.anonymous() }
    }

    /// A client with a certificate of the cluster's CA.
    pub(crate) fn operator(&self) -> Client {
        self.client("tls")
    }

    /// A client without a certificate.
    pub(crate) fn anonymous(&self) -> Client {
        let (endpoints, ca) = (self.cluster.endpoints(), self.path("tls/ca.pem"));
        Client { endpoints, ca, identity: None, server_name: None, authority: None }
    }
}

/// How to connect. Each call opens a new connection, to the node with the given id.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub(crate) endpoints: Vec<String>,
    pub(crate) ca: PathBuf,
    /// The files of a certificate and its key.
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
    /// The TLS server name. The default is the node's IP address.
    pub(crate) server_name: Option<String>,
    /// The HTTP authority. The default is the server name.
    pub(crate) authority: Option<String>,
}

impl Client {
    /// The same client with a tenant's server name.
    pub(crate) fn named(&self, tenant: &str) -> Self {
        Self { server_name: Some(format!("{tenant}.{DOMAIN}")), ..self.clone() }
    }

    /// Its TLS settings, which the native client also takes.
    pub(crate) fn tls(&self) -> ClientTls {
        ClientTls::load(&self.ca, self.files()).unwrap()
    }

    /// A gRPC connection, which the first call opens.
    pub(crate) fn channel(&self, node: u32) -> Channel {
        let (endpoint, server_name, authority) = self.names(node);
        let dialer = Dialer { endpoint, server_name, tls: self.tls() };
        let channel = Channel::from_shared(format!("http://{authority}")).unwrap();
        channel.timeout(DEADLINE).connect_with_connector_lazy(dialer)
    }

    pub(crate) fn kv(&self, node: u32) -> KvClient<Channel> {
        KvClient::new(self.channel(node))
    }

    /// The status and body of the response to an HTTP request.
    #[track_caller]
    pub(crate) fn http(&self, node: u32, method: &str, path: &str, body: &str) -> (u16, String) {
        self.try_http(node, method, path, "", body).unwrap()
    }

    /// The JSON of a `GET` that must succeed.
    #[track_caller]
    pub(crate) fn json(&self, node: u32, path: &str) -> Value {
        let (status, body) = self.http(node, "GET", path, "");
        assert_eq!(status, 200, "{path}: {body}");
        serde_json::from_str(&body).unwrap()
    }

    /// [`Self::http`] with more header lines, each ending in CRLF.
    pub(crate) fn try_http(
        &self,
        node: u32,
        method: &str,
        path: &str,
        headers: &str,
        body: &str,
    ) -> io::Result<(u16, String)> {
        let (endpoint, server_name, authority) = self.names(node);
        let tcp = TcpStream::connect(endpoint)?;
        tcp.set_read_timeout(Some(DEADLINE))?;
        let server_name = ServerName::try_from(server_name).unwrap();
        let session = ClientConnection::new(Arc::new(self.config()), server_name).unwrap();
        let mut stream = StreamOwned::new(session, tcp);
        // HTTP/1.0 has no chunked responses.
        let request = format!(
            "{method} {path} HTTP/1.0\r\nhost: {authority}\r\ncontent-type: application/json\r\n\
             {headers}content-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes())?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response)?;
        let response = String::from_utf8_lossy(&response);
        let (head, body) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok((head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned()))
    }

    fn files(&self) -> Option<(&Path, &Path)> {
        self.identity.as_ref().map(|(cert, key)| (&**cert, &**key))
    }

    /// The endpoint, the server name and the authority.
    fn names(&self, node: u32) -> (String, String, String) {
        let endpoint = &self.endpoints[node as usize - 1];
        let server_name = self.server_name.as_deref().unwrap_or_else(|| host_of(endpoint));
        let authority = self.authority.as_deref().unwrap_or(server_name);
        (endpoint.clone(), server_name.to_owned(), authority.to_owned())
    }

    fn config(&self) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(&self.ca).unwrap()).unwrap();
        #[expect(deprecated, reason = "as in the node")]
        let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap();
        let config = config.with_root_certificates(roots);
        let Some((cert, key)) = self.files() else { return config.with_no_client_auth() };
        let chain = CertificateDer::pem_file_iter(cert).unwrap().map(Result::unwrap).collect();
        config.with_client_auth_cert(chain, PrivateKeyDer::from_pem_file(key).unwrap()).unwrap()
    }
}

/// Connects to one endpoint, whatever the URI says.
#[derive(Clone)]
struct Dialer {
    endpoint: String,
    server_name: String,
    tls: ClientTls,
}

impl Service<Uri> for Dialer {
    type Response = TokioIo<Stream>;
    type Error = StdError;
    type Future = BoxFuture<Self::Response, StdError>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let Self { endpoint, server_name, tls } = self.clone();
        Box::pin(async move {
            let tcp = tokio::net::TcpStream::connect(endpoint).await?;
            tcp.set_nodelay(true)?;
            let cipher = tls.connect(&server_name, Some(b"h2"), &tcp).await?;
            Ok(TokioIo::new(Stream::from(tcp).encrypted(cipher)))
        })
    }
}

fn host_of(endpoint: &str) -> &str {
    endpoint.rsplit_once(':').unwrap().0
}

pub(crate) fn put(key: &str, value: &str) -> pb::PutRequest {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    pb::PutRequest { key, value, ..Default::default() }
}

pub(crate) fn get(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_owned().into(), ..Default::default() }
}
