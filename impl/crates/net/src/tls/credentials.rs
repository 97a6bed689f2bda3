//! Loads a node's certificate, key and trusted authority into rustls configurations.

use super::{
    certificate::{Named, malformed, read_chain, read_key},
    constraints::Purpose,
    ecdsa::{self, P521Key},
    error::TlsError,
    expiry::Expiry,
    options::{Policy, Role, TlsOptions},
    pinned::ClientVerifier,
    session::{cause, names},
    tenant::Tenancy,
    verifier::{ServerTrust, Verifier, readable},
};
use roadstead_spec::NodeId;
use rustls::{
    CertificateError, ClientConfig, NamedGroup, ServerConfig, SupportedProtocolVersion,
    client::Resumption,
    crypto::{
        CryptoProvider,
        ring::{self, kx_group},
    },
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime},
    server::NoServerSessionStorage,
    sign::{CertifiedKey, SigningKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};
use x509_cert::der::DateTime;

/// The protocols that an HTTP client may choose: HTTP/2 first, since gRPC needs it.
const HTTP: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// A server of rustls chooses P-384 whenever a client supports it, as most do. That costs both ends
/// milliseconds, and a round trip for the key share. So a client that prefers these gets no other.
const FAST_GROUPS: [NamedGroup; 2] = [NamedGroup::X25519, NamedGroup::secp256r1];

/// One state of a node's files.
#[derive(Debug)]
pub(super) struct Credentials {
    /// For connections that are accepted, by whether the client prefers one of the [`FAST_GROUPS`].
    servers: BTreeMap<(Tenancy, bool), Arc<ServerConfig>>,
    /// For connections to peers.
    pub(super) client: Arc<ClientConfig>,
    pub(super) leaf: CertificateDer<'static>,
    pub(super) intermediates: Vec<CertificateDer<'static>>,
    pub(super) verifier: Arc<Verifier>,
    /// When the certificate or one of its CAs expires, since 1970.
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
        let mut verifier = if asks { Verifier::load(&options.ca)? } else { Verifier::empty() };
        // On a node's single port the need depends on the request, which is not known yet.
        verifier.requires_certificate = asks && policy.role != Role::Node;
        verifier.servers = server_trust(policy.role);
        let verifier = Arc::new(verifier);
        let (leaf, intermediates) = chain
            .split_first()
            .ok_or_else(|| malformed("cert", &options.cert, "no certificate"))?;
        let own = Named::by(leaf).map_err(|why| malformed("cert", &options.cert, why))?;
        if policy.role == Role::Node {
            check_name(options, node, &own)?;
            check_chain(&verifier, leaf, intermediates, own.not_after).map_err(|why| {
                let why = format!("other nodes will reject this certificate: {}", cause(&why));
                malformed("cert", &options.cert, why)
            })?;
        }
        let expiry = Expiry::of(&chain, verifier.roots());
        let not_after = expiry.own.min(expiry.authority.unwrap_or(Duration::MAX));
        let valid_until = DateTime::from_unix_duration(not_after).map(|it| it.to_string());
        let shown = (chain.clone(), key);
        let identity = certified(&shown, &options.key)?;
        let mut servers = BTreeMap::new();
        for tenancy in [Tenancy::Impossible, Tenancy::Possible, Tenancy::Present] {
            for is_fast in [false, true] {
                let clients = ClientVerifier::new(Arc::clone(&verifier), tenancy);
                let config = server(options, policy, clients, Arc::clone(&identity), is_fast)?;
                servers.insert((tenancy, is_fast), Arc::new(config));
            }
        }
        Ok(Self {
            servers,
            client: Arc::new(client(Arc::clone(&verifier), &[&TLS13], Some(shown), &options.key)?),
            leaf: leaf.clone(),
            intermediates: intermediates.to_vec(),
            verifier,
            not_after,
            valid_until: valid_until.unwrap_or_default(),
            expiry,
        })
    }

    /// The configuration for a client that offers these key exchange groups, its favourite first.
    pub(super) fn server(&self, tenancy: Tenancy, offered: &[NamedGroup]) -> Arc<ServerConfig> {
        let mut before_p384 = offered.iter().take_while(|it| **it != NamedGroup::secp384r1);
        Arc::clone(&self.servers[&(tenancy, before_p384.any(|it| FAST_GROUPS.contains(it)))])
    }
}

pub(super) const fn server_trust(role: Role) -> ServerTrust {
    match role {
        Role::Node => ServerTrust::EndEntity,
        Role::Peer | Role::Server { .. } => ServerTrust::AnyChain,
        Role::UnverifiedPeer => ServerTrust::Unverified,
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

/// Checks that other nodes will accept this chain, both when they dial and when they are dialled.
/// The leaf is valid `at` that time. Dates do not stop a start, since the node may still serve.
fn check_chain(
    verifier: &Verifier,
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    at: Duration,
) -> Result<(), CertificateError> {
    use CertificateError::{Expired, ExpiredContext, NotValidYetContext};
    [Purpose::Server, Purpose::Client].into_iter().try_for_each(|purpose| {
        match verifier.verify(leaf, intermediates, purpose, UnixTime::since_unix_epoch(at)) {
            Err(Expired | ExpiredContext { .. } | NotValidYetContext { .. }) => Ok(()),
            result => result,
        }
    })
}

/// Certificates and the key of the first.
type Shown = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// The one provider of cryptography. It is named here each time, so that nobody depends on a
/// default of the process, which belongs to the program that embeds us.
#[expect(deprecated, reason = "it lacks post-quantum key exchange, and the others need cmake")]
pub(super) fn provider() -> Arc<CryptoProvider> {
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
            let why = "the private key is corrupt or of an unsupported type";
            malformed(
                "key",
                key_file,
                format!(
                    "{why}; use RSA of 2,048 to 4,096 bits, Ed25519, or ECDSA on P-256, P-384 or \
                     P-521"
                ),
            )
        })?,
    };
    let first = chain.iter().take(1).map(readable).collect();
    CertifiedKey::new(first, Arc::clone(&key)).keys_match().map_err(|error| {
        malformed(
            "key",
            key_file,
            format!("the private key does not match the certificate in `cert`: {error}"),
        )
    })?;
    Ok(Arc::new(CertifiedKey::new(chain.clone(), key).into()))
}

fn server(
    options: &TlsOptions,
    policy: &Policy,
    clients: ClientVerifier,
    identity: Arc<SingleCertAndKey>,
    is_fast: bool,
) -> Result<ServerConfig, TlsError> {
    let mut provider = Arc::unwrap_or_clone(provider());
    provider.kx_groups.retain(|it| FAST_GROUPS.contains(&it.name()) == is_fast);
    if let Some(allowed) = &policy.suites {
        // Go also takes the names of ChaCha20 without their hash.
        let is_allowed =
            |name: &str| allowed.iter().any(|it| it == name || format!("{it}_SHA256") == name);
        provider
            .cipher_suites
            .retain(|it| it.tls13().is_some() || it.suite().as_str().is_some_and(is_allowed));
    }
    let has_12 = provider.cipher_suites.iter().any(|it| it.tls13().is_none());
    let versions = [(!policy.refuses_tls13).then_some(&TLS13), has_12.then_some(&TLS12)];
    // Of TLS 1.2 rustls has only ciphers with forward secrecy and authenticated encryption. Nodes
    // dial with TLS 1.3 alone, so no link between them can be downgraded.
    let mut config = ServerConfig::builder_with_provider(provider.into())
        .with_protocol_versions(&Vec::from_iter(versions.into_iter().flatten()))
        .map_err(|_| {
            let why = "--tls-max-version disables TLS 1.3, and --cipher-suites lists no supported \
                       TLS 1.2 suite; add an ECDHE suite with GCM or ChaCha20";
            malformed("key", &options.key, why)
        })?
        .with_client_cert_verifier(Arc::new(clients))
        .with_cert_resolver(identity);
    config.alpn_protocols = HTTP.map(<[u8]>::to_vec).to_vec();
    // Each connection proves its certificate anew: a resumed one would outlive its expiry.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// What a dialled connection shows, and accepts.
pub(super) fn client(
    verifier: Arc<Verifier>,
    versions: &[&'static SupportedProtocolVersion],
    shown: Option<Shown>,
    key_file: &Path,
) -> Result<ClientConfig, TlsError> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(versions)
        .map_err(|error| malformed("key", key_file, error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut config = match shown {
        None => builder.with_no_client_auth(),
        Some(shown) => builder.with_client_cert_resolver(certified(&shown, key_file)?),
    };
    config.resumption = Resumption::disabled();
    Ok(config)
}
