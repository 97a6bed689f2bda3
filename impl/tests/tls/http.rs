//! HTTP inside TLS: which protocol is chosen, what a certificate tells the handler, and who may ask
//! for what.

use crate::{
    Certificates, secured,
    support::{Node, run},
};
use roadstead::{
    GroupId, GroupOptions, Launcher, NodeId, NodeOptions,
    tls::{Demands, Protection, TlsOptions},
};
use roadstead_net::tls::authority::Signed;
use roadstead_tools::free_address;
use rustls::{
    ClientConfig, ClientConnection, ConfigBuilder, HandshakeKind, RootCertStore, StreamOwned,
    client::WantsClientCert,
    crypto::{
        CryptoProvider, SupportedKxGroup,
        ring::{
            self,
            kx_group::{SECP256R1, SECP384R1, X25519},
        },
    },
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};
use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    sync::Arc,
};

/// A client that is not ours, with a certificate of this Common Name or none.
pub(crate) fn config(
    certificates: &Certificates,
    name: Option<&str>,
    protocols: &[&str],
) -> ClientConfig {
    let signed = name.map(|name| certificates.authority.client(name, 1).unwrap());
    config_showing(certificates, signed, protocols)
}

/// The same with any certificate.
pub(crate) fn config_showing(
    certificates: &Certificates,
    signed: Option<Signed>,
    protocols: &[&str],
) -> ClientConfig {
    let config = offering(certificates, &[X25519, SECP256R1, SECP384R1]);
    let mut config = match signed {
        None => config.with_no_client_auth(),
        Some(signed) => {
            let chain = vec![CertificateDer::from_pem_slice(signed.cert.as_bytes()).unwrap()];
            let key = PrivateKeyDer::from_pem_slice(signed.key.as_bytes()).unwrap();
            config.with_client_auth_cert(chain, key).unwrap()
        }
    };
    config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    config
}

fn offering(
    certificates: &Certificates,
    groups: &[&'static dyn SupportedKxGroup],
) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(certificates.ca()).unwrap()).unwrap();
    #[expect(deprecated, reason = "as in the node")]
    let provider = CryptoProvider { kx_groups: groups.to_vec(), ..ring::default_provider() };
    ClientConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
}

fn connect(address: SocketAddr, config: ClientConfig) -> StreamOwned<ClientConnection, TcpStream> {
    let name = ServerName::try_from(address.ip().to_string()).unwrap();
    let session = ClientConnection::new(Arc::new(config), name).unwrap();
    StreamOwned::new(session, TcpStream::connect(address).unwrap())
}

/// The status of the answer to one request.
fn ask(address: SocketAddr, config: ClientConfig, request: &str) -> String {
    let mut stream = connect(address, config);
    let (line, body) = request.split_once('\n').unwrap_or((request, ""));
    let head = format!(
        "{line} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-type: application/json\r\n\
         content-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(head.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer.split(' ').nth(1).unwrap_or_else(|| panic!("{request}: {answer:?}")).to_owned()
}

#[test]
fn a_handshake_takes_one_round_trip_with_the_group_that_the_client_prefers() {
    run(async {
        let certificates = Certificates::new();
        let node = Node::start(secured(1, certificates.node(1, Demands::STRICT)));
        for groups in [[X25519, SECP384R1], [SECP256R1, SECP384R1], [SECP384R1, X25519]] {
            let config = offering(&certificates, &groups).with_no_client_auth();
            let StreamOwned { mut conn, mut sock } = connect(node.address(), config);
            let (done, shaken) = tokio::sync::oneshot::channel();
            std::thread::spawn(move || done.send(conn.complete_io(&mut sock).map(|_| conn)).ok());
            let conn = shaken.await.unwrap().unwrap();
            assert_eq!(conn.negotiated_key_exchange_group().unwrap().name(), groups[0].name());
            assert_eq!(conn.handshake_kind(), Some(HandshakeKind::Full));
        }
    });
}

/// Whoever serves HTTP is told who asks. Nothing of the request is read before.
#[test]
fn the_handler_learns_the_name_on_the_certificate() {
    run(async {
        let certificates = Certificates::new();
        let mut node = Node::start(secured(1, certificates.node(1, Demands::STRICT)));
        let address = node.address();
        for name in [Some("ada"), None] {
            let config = config(&certificates, name, &["h2", "http/1.1"]);
            let asking = std::thread::spawn(move || {
                let mut stream = connect(address, config);
                stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
                let mut answer = String::new();
                stream.read_to_string(&mut answer).unwrap();
                (answer, stream.conn.alpn_protocol().map(<[u8]>::to_vec))
            });
            let mut handed = node.http.recv().await.unwrap();
            assert_eq!(handed.proof.client.map(|client| client.0.to_string()).as_deref(), name);
            assert_eq!(handed.proof.protection == Protection::Certificate, name.is_some());
            let mut request = [0; 18];
            tokio::io::AsyncReadExt::read_exact(&mut handed.stream, &mut request).await.unwrap();
            assert_eq!(&request, b"GET / HTTP/1.1\r\n\r\n");
            let answer = "x".repeat(300_000);
            tokio::io::AsyncWriteExt::write_all(&mut handed.stream, answer.as_bytes())
                .await
                .unwrap();
            tokio::io::AsyncWriteExt::shutdown(&mut handed.stream).await.unwrap();
            while !asking.is_finished() {
                tokio::task::yield_now().await;
            }
            let (heard, protocol) = asking.join().unwrap();
            assert!(heard == answer, "{} bytes came", heard.len());
            assert_eq!(protocol.as_deref(), Some(&b"h2"[..]));
        }
    });
}

/// Goal: each interface asks for what is configured, and nothing changes without a proven identity.
/// Method: a node for each configuration; the status of each answer.
#[tokio::test]
async fn who_may_ask_for_what() {
    let certificates = Certificates::new();
    let snapshot = "POST /v1/groups/1/snapshot";
    let range = "POST /v3/kv/range\n{\"key\":\"eA==\"}";
    let strict = Demands::STRICT;
    let closed = Demands {
        clients: Protection::Certificate,
        admin: Protection::Certificate,
        ..Demands::STRICT
    };
    for (demands, request, without, with) in [
        (strict, "GET /v1/status", "200", "200"),
        (strict, snapshot, "403", "200"),
        (strict, range, "200", "200"),
        (closed, "GET /v1/status", "403", "200"),
        (closed, "GET /metrics", "403", "200"),
        (closed, "GET /livez", "200", "200"),
        (closed, range, "403", "200"),
    ] {
        let address = free_address();
        let group = GroupOptions::raft(GroupId::new(1).unwrap(), "kv", &[NodeId(1)]);
        let options = NodeOptions {
            tls: Some(TlsOptions { demands, ..certificates.options(1) }),
            groups: vec![group],
            ..NodeOptions::in_memory(NodeId(1), address)
        };
        let node = Launcher::bind(address, options).await.unwrap();
        let write = node.group(GroupId::new(1).unwrap()).await.unwrap().write("").await;
        println!("the group has a leader: {write:?}");
        let answers = [None, Some("ada")]
            .map(|name| ask(address, config(&certificates, name, &["http/1.1"]), request));
        assert_eq!(answers, [without, with], "{request} where {demands:?}");
    }
}

/// Goal: with users on, a certificate is as good as a password, for the user that it names.
#[tokio::test]
async fn a_certificate_names_a_user_of_the_keys() {
    let (certificates, address) = (Certificates::new(), free_address());
    let options = NodeOptions {
        tls: Some(certificates.options(1)),
        groups: vec![GroupOptions::raft(GroupId::new(1).unwrap(), "kv", &[NodeId(1)])],
        ..NodeOptions::in_memory(NodeId(1), address)
    };
    let _node = Launcher::bind(address, options).await.unwrap();
    let ask = |name: Option<&str>, request: &str| {
        ask(address, config(&certificates, name, &["http/1.1"]), request)
    };
    for request in [
        r#"user/add {"name": "root", "password": "secret"}"#,
        r#"user/add {"name": "ada", "options": {"no_password": true}}"#,
        r#"user/grant {"user": "root", "role": "root"}"#,
        "enable {}",
    ] {
        let request = format!("POST /v3/auth/{}", request.replacen(' ', "\n", 1));
        assert_eq!(ask(None, &request), "200", "{request}");
    }
    let range = "POST /v3/kv/range\n{\"key\":\"eA==\"}";
    let names = [None, Some("nobody"), Some("ada"), Some("root")];
    assert_eq!(names.map(|name| ask(name, range)), ["400", "403", "403", "200"]);
}
