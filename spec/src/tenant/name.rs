//! Tenant names.

use alloc::string::String;
use core::{borrow::Borrow, fmt, str::FromStr};
use serde::{Deserialize, Serialize};

/// A lowercase DNS label (RFC 1123), so it is safe in host names, paths and metric labels.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct TenantName(String);

/// The error for a tenant name that is not a DNS label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a tenant name must be a DNS label: 1 to 63 lowercase letters, digits or hyphens, with no \
     hyphen at either end"
)]
#[non_exhaustive]
pub struct InvalidName;

impl TenantName {
    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for TenantName {
    type Err = InvalidName;

    fn from_str(name: &str) -> Result<Self, InvalidName> {
        let is_label = (1..=63).contains(&name.len())
            && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'))
            && !name.starts_with('-')
            && !name.ends_with('-');
        is_label.then(|| Self(name.into())).ok_or(InvalidName)
    }
}

impl TryFrom<String> for TenantName {
    type Error = InvalidName;

    fn try_from(name: String) -> Result<Self, InvalidName> {
        name.parse()
    }
}

impl Borrow<str> for TenantName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for TenantName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}
