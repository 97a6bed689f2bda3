//! Stand-ins for TLS in a build without the cargo feature `tls`: uninhabited types, so that no
//! other module needs to know about the feature.

use super::{Demands, Expiry, Policy, Proof, Selectors, Tenancy, TlsError, TlsOptions};
use crate::port::Cipher;
use roadstead_base::close::CloseReason;
use roadstead_env::rt::tcp::Socket;
use roadstead_spec::NodeId;
use std::{convert::Infallible, path::Path};

/// A placeholder for a node's TLS state in builds without TLS.
#[derive(Clone, Debug)]
pub struct NodeTls(Infallible);

impl NodeTls {
    /// Fails, because this build has no TLS support.
    ///
    /// # Errors
    /// Always [`TlsError::NotBuilt`].
    pub const fn open(_: &TlsOptions, _: NodeId) -> Result<Self, TlsError> {
        Err(TlsError::NotBuilt)
    }

    /// Fails like [`Self::open`].
    pub const fn open_as(_: &TlsOptions, _: NodeId, _: &Policy) -> Result<Self, TlsError> {
        Err(TlsError::NotBuilt)
    }

    /// Unreachable in this build.
    pub const fn expiry(&self) -> Expiry {
        match self.0 {}
    }

    pub(crate) const fn demands(&self) -> Demands {
        match self.0 {}
    }

    pub(crate) async fn accept(
        &self,
        _: &dyn Socket,
        _: Tenancy,
        _: impl FnOnce() -> Vec<(NodeId, String)>,
    ) -> Result<(Box<dyn Cipher>, Proof, Selectors), CloseReason> {
        match self.0 {}
    }

    pub(crate) async fn connect(
        &self,
        _: NodeId,
        _: &str,
        _: &dyn Socket,
    ) -> Result<Box<dyn Cipher>, CloseReason> {
        match self.0 {}
    }
}

/// A placeholder for a client's TLS configuration in builds without TLS.
#[derive(Clone, Debug)]
pub struct ClientTls(Infallible);

impl ClientTls {
    /// Fails, because this build has no TLS support.
    ///
    /// # Errors
    /// Always [`TlsError::NotBuilt`].
    pub const fn load(_: &Path, _: Option<(&Path, &Path)>) -> Result<Self, TlsError> {
        Err(TlsError::NotBuilt)
    }

    /// Fails like [`Self::load`].
    pub const fn of_node(_: &TlsOptions, _: &Policy) -> Result<Self, TlsError> {
        Err(TlsError::NotBuilt)
    }

    /// Unreachable in this build.
    pub const fn user(&self) -> Option<&str> {
        match self.0 {}
    }

    #[doc(hidden)]
    pub async fn connect(
        &self,
        _: &str,
        _: Option<&[u8]>,
        _: &dyn Socket,
    ) -> Result<Box<dyn Cipher>, CloseReason> {
        match self.0 {}
    }
}
