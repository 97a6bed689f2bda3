//! TLS for clients: the trusted authority, the client's own certificate, and the handshake.

use super::{
    certificate::{Named, check_allowed, read_chain, read_key},
    credentials,
    error::TlsError,
    handshake::shake,
    options::{Policy, Role, TlsOptions},
    revocation::{Chain, Revoked},
    session::reason_of,
    tenant::TenantCertificate,
    verifier::{ServerTrust, Verifier},
};
use crate::port::Cipher;
use roadstead_base::{close::CloseReason, settings::HostPort};
use roadstead_env::rt::tcp::Socket;
use rustls::{ClientConfig, ClientConnection, pki_types::ServerName};
use std::{path::Path, sync::Arc};

/// A client's TLS configuration: trusted CAs and an optional client certificate. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ClientTls {
    pub(super) config: Arc<ClientConfig>,
    user: Option<Arc<str>>,
    is_tenant: bool,
    peer_checks: Option<Arc<PeerChecks>>,
}

/// What a node requires of a peer's certificate beyond a valid chain.
#[derive(Debug)]
struct PeerChecks {
    policy: Policy,
    revoked: Option<Revoked>,
    verifier: Arc<Verifier>,
}

impl ClientTls {
    /// Loads a configuration that trusts a node if its certificate is signed by a CA in the file
    /// `ca` and is valid for the address connected to. `identity` is the client's certificate and
    /// private key. All are PEM files, read once.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid.
    pub fn load(ca: &Path, identity: Option<(&Path, &Path)>) -> Result<Self, TlsError> {
        let mut verifier = Verifier::load(ca)?;
        verifier.servers = ServerTrust::Pinned;
        Self::with(Arc::new(verifier), ca, identity)
    }

    /// For the requests that a node sends to its peers before it starts.
    pub fn of_node(options: &TlsOptions, policy: &Policy) -> Result<Self, TlsError> {
        let TlsOptions { cert, key, ca, .. } =
            policy.dialling(options).unwrap_or_else(|| options.clone());
        let mut verifier = match policy.role {
            Role::UnverifiedPeer => Verifier::empty(),
            _ => Verifier::load(&ca)?,
        };
        verifier.servers = credentials::server_trust(policy.role);
        let verifier = Arc::new(verifier);
        let client = Self::with(Arc::clone(&verifier), &ca, Some((&cert, &key)))?;
        let revoked = policy.crl.as_deref().map(Revoked::load).transpose()?;
        let checks = PeerChecks { policy: policy.clone(), revoked, verifier };
        Ok(Self { peer_checks: Some(Arc::new(checks)), ..client })
    }

    fn with(
        verifier: Arc<Verifier>,
        ca: &Path,
        identity: Option<(&Path, &Path)>,
    ) -> Result<Self, TlsError> {
        let shown = identity
            .map(|(cert, key)| Ok::<_, TlsError>((read_chain("cert", cert)?, read_key(key)?)))
            .transpose()?;
        let key_file = identity.map_or(ca, |(_, key)| key);
        let user =
            shown.as_ref().and_then(|(chain, _)| Named::by(chain.first()?).ok()?.common_name);
        let leaf = shown.as_ref().and_then(|(chain, _)| chain.first());
        let is_tenant = matches!(leaf.map(TenantCertificate::from_der), Some(Ok(Some(_))));
        let config =
            Arc::new(credentials::client(verifier, rustls::ALL_VERSIONS, shown, key_file)?);
        Ok(Self {
            config,
            user: user.filter(|name| !name.is_empty()).map(Arc::from),
            is_tenant,
            peer_checks: None,
        })
    }

    /// The user that the client's own certificate names.
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    /// The handshake of a connection to `HOST:PORT` that will carry this application protocol
    /// (ALPN); `None`: frames of ours. The caller sets the deadline.
    #[doc(hidden)]
    pub async fn connect(
        &self,
        address: &str,
        protocol: Option<&[u8]>,
        tcp: &dyn Socket,
    ) -> Result<Box<dyn Cipher>, CloseReason> {
        // The node would close the connection, and has no frame in which to say why.
        if self.is_tenant && protocol.is_none() {
            return Err(CloseReason::Tenant);
        }
        let host = address.parse::<HostPort>().map_or_else(|_| address.to_owned(), |it| it.host);
        let name = ServerName::try_from(host)
            .map_err(|error| CloseReason::TlsFailed(format!("{address}: {error}")))?;
        let protocols = protocol.map(<[u8]>::to_vec).into_iter().collect();
        let session = ClientConnection::new_with_alpn(Arc::clone(&self.config), name, protocols)
            .map_err(|error| reason_of(&error))?;
        let session = shake(session, tcp, None).await?;
        if let (Some(checks), Some(chain @ [leaf, ..])) =
            (&self.peer_checks, session.peer_certificates())
        {
            check_allowed(leaf, &checks.policy)?;
            if let Some(revoked) = &checks.revoked {
                revoked.check(&Chain::new(chain, &checks.verifier)?)?;
            }
        }
        Ok(session)
    }
}
