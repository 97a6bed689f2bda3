//! Loads a node's certificate, key and trusted authority into rustls configurations.

use super::{
    certificate::{Named, malformed, read_authorities, read_chain, read_key},
    ecdsa::{self, P521Key},
    error::TlsError,
    expiry::Expiry,
    options::{Policy, Role, TlsOptions},
    session::{KEYS, cause, names},
    verifier::{ClientVerifier, readable},
};
use roadstead_spec::NodeId;
use rustls::{
    CertificateError, ClientConfig, Error, RootCertStore, ServerConfig,
    client::{Resumption, WebPkiServerVerifier, danger::ServerCertVerifier},
    crypto::{
        CryptoProvider,
        ring::{self, kx_group},
    },
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime},
    server::{
        NoServerSessionStorage, VerifierBuilderError, WebPkiClientVerifier,
        danger::ClientCertVerifier,
    },
    sign::{CertifiedKey, SigningKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use std::{path::Path, sync::Arc, time::Duration};

/// The protocols that an HTTP client may choose: HTTP/2 first, since gRPC needs it.
const HTTP: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// One state of a node's files.
#[derive(Debug)]
pub(super) struct Credentials {
    /// For connections that are accepted.
    pub(super) server: Arc<ServerConfig>,
    /// For connections to peers.
    pub(super) client: Arc<ClientConfig>,
    /// End of the certificate's validity, since 1970.
    pub(super) not_after: Duration,
    /// The same for a person.
    pub(super) valid_until: String,
    pub(super) expiry: Expiry,
}

impl Credentials {
    /// Reads the files and checks that they belong to each other and to this node.
    pub(super) fn load(
        options: &TlsOptions,
        node: NodeId,
        policy: &Policy,
    ) -> Result<Self, TlsError> {
        let chain = read_chain("cert", &options.cert)?;
        let key = read_key(&options.key)?;
        let asks = policy.role == Role::Node || !options.ca.as_os_str().is_empty();
        let authorities =
            if asks { read_authorities(&options.ca)? } else { RootCertStore::empty() };
        let own =
            chain.first().ok_or_else(|| malformed("cert", &options.cert, "no certificate"))?;
        let own = Named::by(own).map_err(|why| malformed("cert", &options.cert, why))?;
        let verifier = if asks {
            verifier(options, &authorities)?
        } else {
            WebPkiClientVerifier::no_client_auth()
        };
        if policy.role == Role::Node {
            check_name(options, node, &own)?;
            verify(options, node, &authorities, &chain, own.not_after, &*verifier)?;
        }
        let expiry = Expiry::of(&chain, &read_chain("ca", &options.ca).unwrap_or_default());
        let shown = (chain, key);
        Ok(Self {
            server: Arc::new(server(options, policy, verifier, &shown)?),
            client: Arc::new(client(authorities, Some(shown), &options.key)?),
            not_after: own.not_after,
            valid_until: own.valid_until,
            expiry,
        })
    }
}

/// Peers would refuse a certificate that does not name this node: better to say so here.
fn check_name(options: &TlsOptions, node: NodeId, named: &Named) -> Result<(), TlsError> {
    if named.nodes(&options.domain).contains(&node) {
        return Ok(());
    }
    Err(TlsError::OtherNode {
        file: options.cert.clone(),
        expected: options.node_name(node),
        found: names(&named.names),
    })
}

/// A certificate is asked for and not demanded: what a connection needs depends on what it carries,
/// which is known later.
fn verifier(
    options: &TlsOptions,
    authorities: &RootCertStore,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let authorities = Arc::new(authorities.clone());
    let usual = WebPkiClientVerifier::builder_with_provider(Arc::clone(&authorities), provider())
        .allow_unauthenticated()
        .build()
        .map_err(|error| malformed("ca", &options.ca, error.to_string()))?;
    let algorithms = provider().signature_verification_algorithms;
    Ok(Arc::new(ClientVerifier { usual, authorities, algorithms }))
}

/// Checks that other nodes will accept this certificate: when they dial they take it for a
/// server's, when they are dialled for a client's. `at`: a time in which it is valid. That it has
/// expired stops no start, since the node may still serve.
fn verify(
    options: &TlsOptions,
    node: NodeId,
    authorities: &RootCertStore,
    chain: &[CertificateDer<'_>],
    at: Duration,
    verifier: &dyn ClientCertVerifier,
) -> Result<(), TlsError> {
    let refused = |why: String| {
        malformed("cert", &options.cert, format!("other nodes will refuse it: {why}"))
    };
    let unfit = |error: VerifierBuilderError| malformed("ca", &options.ca, error.to_string());
    let authorities = Arc::new(authorities.clone());
    let of_servers = WebPkiServerVerifier::builder_with_provider(authorities, provider())
        .build()
        .map_err(unfit)?;
    let name = ServerName::try_from(options.node_name(node))
        .map_err(|error| refused(error.to_string()))?;
    let (own, between) = chain.split_first().ok_or_else(|| refused("it is empty".to_owned()))?;
    let at = UnixTime::since_unix_epoch(at);
    let dialled = of_servers.verify_server_cert(own, between, &name, &[], at).map(drop);
    match dialled.and_then(|()| verifier.verify_client_cert(own, between, at).map(drop)) {
        Ok(())
        | Err(Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. },
        )) => Ok(()),
        Err(Error::InvalidCertificate(why)) => Err(refused(cause(&why))),
        Err(error) => Err(refused(error.to_string())),
    }
}

/// Certificates and the key of the first.
type Shown = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// The one provider of cryptography. It is named here each time, so that nobody depends on a
/// default of the process, which belongs to the program that embeds us.
#[expect(deprecated, reason = "it lacks post-quantum key exchange, and the others need cmake")]
fn provider() -> Arc<CryptoProvider> {
    // The quickest first: whoever dials begins with it.
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    let ring = ring::default_provider();
    let signature_verification_algorithms = ecdsa::added_to(ring.signature_verification_algorithms);
    Arc::new(CryptoProvider { kx_groups, signature_verification_algorithms, ..ring })
}

/// What shows the certificates and signs with the key, if that is the first one's.
fn certified((chain, key): &Shown, key_file: &Path) -> Result<Arc<SingleCertAndKey>, TlsError> {
    let key: Arc<dyn SigningKey> = match P521Key::read(key) {
        Some(key) => Arc::new(key),
        None => provider().key_provider.load_private_key(key.clone_key()).map_err(|_| {
            let why = "it is damaged, or of a kind that is not supported";
            malformed("key", key_file, format!("{why}; use {KEYS}, and RSA of at most 4,096 bits"))
        })?,
    };
    let first = chain.iter().take(1).map(readable).collect();
    CertifiedKey::new(first, Arc::clone(&key)).keys_match().map_err(|error| {
        malformed("key", key_file, format!("it does not fit the certificate of `cert`: {error}"))
    })?;
    Ok(Arc::new(CertifiedKey::new(chain.clone(), key).into()))
}

fn server(
    options: &TlsOptions,
    policy: &Policy,
    verifier: Arc<dyn ClientCertVerifier>,
    shown: &Shown,
) -> Result<ServerConfig, TlsError> {
    let mut provider = Arc::unwrap_or_clone(provider());
    if let Some(allowed) = &policy.suites {
        // Go also takes the names of ChaCha20 without their hash.
        let is_allowed =
            |name: &str| allowed.iter().any(|it| it == name || format!("{it}_SHA256") == name);
        provider
            .cipher_suites
            .retain(|it| it.tls13().is_some() || it.suite().as_str().is_some_and(is_allowed));
    }
    let has_12 = provider.cipher_suites.iter().any(|it| it.tls13().is_none());
    // Of TLS 1.2 rustls has only ciphers with forward secrecy and authenticated encryption. Nodes
    // dial with TLS 1.3 alone, so no link between them can be downgraded.
    let mut config = ServerConfig::builder_with_provider(provider.into())
        .with_protocol_versions(&[&TLS13, &TLS12][..1 + usize::from(has_12)])
        .map_err(|error| malformed("key", &options.key, error.to_string()))?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(certified(shown, &options.key)?);
    config.alpn_protocols = HTTP.map(<[u8]>::to_vec).to_vec();
    // Each connection proves its certificate anew: a resumed one would outlive its expiry.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// What a dialled connection shows, and accepts.
pub(super) fn client(
    authorities: RootCertStore,
    shown: Option<Shown>,
    key_file: &Path,
) -> Result<ClientConfig, TlsError> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .map_err(|error| malformed("key", key_file, error.to_string()))?
        .with_root_certificates(authorities);
    let mut config = match shown {
        None => builder.with_no_client_auth(),
        Some(shown) => builder.with_client_cert_resolver(certified(&shown, key_file)?),
    };
    config.resumption = Resumption::disabled();
    Ok(config)
}
