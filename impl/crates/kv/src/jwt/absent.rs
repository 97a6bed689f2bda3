//! Stands in for JWT support in builds without the feature `etcd`.

use super::JwtError;
use crate::users::Asker;
use roadstead_spec::{GroupId, tenant::TenantId};
use std::time::Duration;

/// The keys that sign and verify JWTs. Not supported in this build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Jwt {}

impl Jwt {
    /// # Errors
    /// Always [`JwtError::NotBuilt`].
    pub const fn new(_: &str, _: &[u8], _: Option<&[u8]>, _: Duration) -> Result<Self, JwtError> {
        Err(JwtError::NotBuilt)
    }

    /// Unreachable in this build.
    #[must_use]
    pub const fn for_tenant(&self, _: TenantId) -> Self {
        match *self {}
    }

    /// Unreachable in this build.
    #[must_use]
    pub const fn for_group(&self, _: Option<GroupId>, _: Option<GroupId>) -> Self {
        match *self {}
    }

    /// Unreachable in this build.
    pub fn sign(&self, _: String, _: u64) -> Option<String> {
        match *self {}
    }

    pub(super) const fn check(&self, _: &str) -> Option<Asker> {
        match *self {}
    }
}
