//! A node's TLS: its current credentials, and the handshakes of accepted and dialled connections.

use super::{
    certificate::{check_allowed, is_valid_for, proof_of},
    credentials::Credentials,
    error::TlsError,
    expiry::Expiry,
    handshake::{self, Steps, shake},
    options::{Demands, Policy, Protection, Role, TlsOptions, node_name},
    proof::Proof,
    reload,
    revocation::Revocations,
    session::reason_of,
    tenant::{Selectors, Tenancy, TenantCertificate},
};
use crate::port::Cipher;
use parking_lot::Mutex;
use roadstead_base::{close::CloseReason, settings::HostPort};
use roadstead_env::{rt::tcp::Socket, worker::Repeating};
use roadstead_spec::NodeId;
use rustls::{ClientConnection, Connection, pki_types::ServerName};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// A node's TLS state, shared by all clones. The threads that perform handshakes and reload the
/// files exit when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct NodeTls(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    accepting: Reloaded,
    /// `None` if the node dials with the same certificate.
    dialling: Option<Reloaded>,
    revocations: Option<Revocations>,
    demands: Demands,
    domain: String,
    policy: Policy,
    steps: Steps,
    /// Of accepted connections.
    handshakes: Semaphore,
}

impl Shared {
    fn unless_revoked(
        &self,
        session: Box<Connection>,
        credentials: &Credentials,
    ) -> Result<Box<dyn Cipher>, CloseReason> {
        match &self.revocations {
            Some(revocations) => revocations.guard(session, &credentials.verifier),
            None => Ok(session),
        }
    }
}

/// Credentials that follow their files until this is dropped.
#[derive(Debug)]
struct Reloaded {
    current: Arc<Current>,
    _watched: Repeating,
}

impl Reloaded {
    fn open(options: &TlsOptions, node: NodeId, policy: &Policy) -> Result<Self, TlsError> {
        // Before the files are read: a change in between is then noticed later.
        let seen = reload::Seen::of(options);
        let current = Arc::new(Current::new(Credentials::load(options, node, policy)?));
        let watched =
            reload::watch((options.clone(), policy.clone()), node, Arc::clone(&current), seen);
        Ok(Self { current, _watched: watched.map_err(TlsError::Thread)? })
    }
}

/// The credentials that new connections get.
#[derive(Debug)]
pub(super) struct Current(Mutex<Arc<Credentials>>);

impl Current {
    pub(super) fn new(credentials: Credentials) -> Self {
        Self(Mutex::new(Arc::new(credentials)))
    }

    pub(super) fn get(&self) -> Arc<Credentials> {
        Arc::clone(&self.0.lock())
    }

    pub(super) fn set(&self, credentials: Credentials) {
        *self.0.lock() = Arc::new(credentials);
    }
}

impl NodeTls {
    /// Loads the certificate files, and starts watching them for changes.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid, or if the certificate is not for this node.
    pub fn open(options: &TlsOptions, node: NodeId) -> Result<Self, TlsError> {
        Self::open_as(options, node, &Policy::default())
    }

    /// Loads the certificates of a node whose listeners have rules of their own.
    pub fn open_as(options: &TlsOptions, node: NodeId, policy: &Policy) -> Result<Self, TlsError> {
        let dialling = policy.dialling(options).map(|it| Reloaded::open(&it, node, policy));
        let handshakes_max = options.handshakes_max.clamp(1, Semaphore::MAX_PERMITS / 2);
        Ok(Self(Arc::new(Shared {
            accepting: Reloaded::open(options, node, policy)?,
            dialling: dialling.transpose()?,
            revocations: policy.crl.as_deref().map(Revocations::watch).transpose()?,
            demands: options.demands,
            domain: options.domain.clone(),
            policy: policy.clone(),
            steps: Steps::start(handshakes_max).map_err(TlsError::Thread)?,
            handshakes: Semaphore::new(handshakes_max),
        })))
    }

    /// Of the certificates that new connections get.
    pub fn expiry(&self) -> Expiry {
        let accepting = self.0.accepting.current.get().expiry;
        let dialling = self.0.dialling.as_ref().map(|it| it.current.get().expiry);
        dialling.filter(|it| it.own < accepting.own).unwrap_or(accepting)
    }

    /// What is asked of whom.
    pub(crate) fn demands(&self) -> Demands {
        self.0.demands
    }

    /// The handshake of an accepted connection, and what the other end has proven by it. The caller
    /// sets the deadline. `peers` lists the peers with their addresses.
    pub(crate) async fn accept(
        &self,
        tcp: &dyn Socket,
        tenancy: Tenancy,
        peers: impl FnOnce() -> Vec<(NodeId, String)>,
    ) -> Result<(Box<dyn Cipher>, Proof, Selectors), CloseReason> {
        let shared = &*self.0;
        let _slot = shared.handshakes.try_acquire().map_err(|_| CloseReason::TooManyHandshakes)?;
        let credentials = shared.accepting.current.get();
        let tenancy = match shared.policy.role {
            Role::Node | Role::Server { .. } => tenancy,
            Role::Peer | Role::UnverifiedPeer => Tenancy::Impossible,
        };
        let session = handshake::accept(tcp, &shared.steps, &credentials, tenancy).await?;
        let mut proof = proof_of(session.peer_certificates(), &shared.domain)?;
        let mut selectors = Selectors::default();
        if let Connection::Server(server) = &*session {
            selectors.server_name = server.server_name().map(str::to_owned);
        }
        let Some(shown) = session.peer_certificates().and_then(<[_]>::first) else {
            return Ok((session, proof, selectors));
        };
        check_allowed(shown, &shared.policy)?;
        selectors.certificate = TenantCertificate::from_der(shown)
            .map_err(|why| CloseReason::InvalidCertificate(why.to_string()))?;
        let has_chain = selectors.certificate.is_none() && !credentials.verifier.roots().is_empty();
        match shared.policy.role {
            // No CA vouches for its names.
            _ if !has_chain => proof = proof_of(None, &shared.domain)?,
            Role::Node => {}
            Role::UnverifiedPeer => proof = proof_of(None, &shared.domain)?,
            Role::Peer => {
                let named = peers()
                    .into_iter()
                    .filter(|(_, address)| is_valid_for(shown, &host_of(address)));
                proof.nodes = named.map(|(node, _)| node).collect();
            }
            Role::Server { names_users } => {
                proof.nodes.clear();
                proof.client.take_if(|_| !names_users);
            }
        }
        Ok((shared.unless_revoked(session, &credentials)?, proof, selectors))
    }

    /// The handshake of a connection to a peer, whose certificate must name it.
    pub(crate) async fn connect(
        &self,
        peer: NodeId,
        address: &str,
        tcp: &dyn Socket,
    ) -> Result<Box<dyn Cipher>, CloseReason> {
        let shared = &*self.0;
        let is_by_host = matches!(shared.policy.role, Role::Peer | Role::UnverifiedPeer);
        let name = if is_by_host { host_of(address) } else { node_name(peer, &shared.domain) };
        let name = ServerName::try_from(name)
            .map_err(|error| CloseReason::TlsFailed(error.to_string()))?;
        let credentials = shared.dialling.as_ref().unwrap_or(&shared.accepting).current.get();
        let session = ClientConnection::new(Arc::clone(&credentials.client), name)
            .map_err(|error| reason_of(&error))?;
        let session = shake(session, tcp, Some(&shared.steps)).await?;
        if let Some([leaf, ..]) = session.peer_certificates() {
            check_allowed(leaf, &shared.policy)?;
        }
        // The handshake accepts a wildcard, too, which would be the certificate of all nodes.
        if !is_by_host {
            proof_of(session.peer_certificates(), &shared.domain)?
                .may_be(peer, Protection::Certificate)?;
        }
        shared.unless_revoked(session, &credentials)
    }
}

fn host_of(address: &str) -> String {
    address.parse::<HostPort>().map_or_else(|_| address.to_owned(), |it| it.host)
}
