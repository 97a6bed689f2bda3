//! Which tenant a request is for.

use super::{Denial, TenantName};
use alloc::string::String;
use core::{fmt, str::FromStr};

/// Leaves room for the longest tenant name in a DNS name of 253 bytes.
const DOMAIN_BYTES_MAX: usize = 253 - 64;

/// The parent domain of tenant host names. With `db.example`, the server name `acme.db.example`
/// selects the tenant `acme`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
#[serde(try_from = "String")]
pub struct Domain(String);

/// The error for a string that is not a valid [`Domain`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the tenants' domain must be {}", Domain::ALLOWED)]
#[non_exhaustive]
pub struct InvalidDomain;

impl Domain {
    /// Describes the valid values, for error messages.
    pub const ALLOWED: &'static str =
        "a DNS name of up to 189 characters, such as \"db.example\", without a wildcard or port";

    /// Returns the domain in lowercase, without a trailing dot.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the labels that precede this domain in `host`, or `None` if `host` is not a
    /// subdomain of it.
    pub fn subdomain<'a>(&self, host: &'a str) -> Option<&'a str> {
        let host = host.trim_end_matches('.');
        let (head, tail) = host.split_at_checked(host.len().checked_sub(self.0.len())?)?;
        head.strip_suffix('.').filter(|_| tail.eq_ignore_ascii_case(&self.0))
    }
}

impl FromStr for Domain {
    type Err = InvalidDomain;

    fn from_str(text: &str) -> Result<Self, InvalidDomain> {
        let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
        // IP addresses would be below a domain that ends in a number.
        let is_numeric = |label: &str| label.bytes().all(|it| it.is_ascii_digit());
        let is_valid = name.len() <= DOMAIN_BYTES_MAX
            && name.split('.').all(|label| label.parse::<TenantName>().is_ok())
            && !name.rsplit('.').next().is_some_and(is_numeric);
        is_valid.then_some(Self(name)).ok_or(InvalidDomain)
    }
}

impl TryFrom<String> for Domain {
    type Error = InvalidDomain;

    fn try_from(text: String) -> Result<Self, InvalidDomain> {
        text.parse()
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// Whose certificate a client has presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Certified<'a> {
    /// It has presented none.
    Nobody,
    /// That of a node, an operator or a user of the default group.
    Cluster,
    /// One that names these tenants.
    Tenants(&'a [TenantName]),
}

/// The tenant that a client certificate and the hosts of a request name, if they name one.
/// `subdomains` are [those](Domain::subdomain) of the TLS server name and the HTTP authority. Each
/// names a tenant, so a mistyped name cannot reach the default group.
///
/// # Errors
/// If a name is invalid, two sources disagree, or no host chooses among a certificate's tenants.
pub fn select<'a>(
    certified: Certified<'_>,
    subdomains: impl IntoIterator<Item = &'a str>,
) -> Result<Option<TenantName>, Denial> {
    let mut selected: Option<TenantName> = None;
    for name in subdomains {
        let is_named = |it: &TenantName| it.as_str().eq_ignore_ascii_case(name);
        selected = Some(match (selected, certified) {
            (Some(known), _) if is_named(&known) => known,
            (None, Certified::Nobody) => {
                name.to_ascii_lowercase().parse().or(Err(Denial::InvalidName))?
            }
            (None, Certified::Tenants(names)) => {
                names.iter().find(|it| is_named(it)).ok_or(Denial::Mismatch)?.clone()
            }
            (Some(_), _) | (None, Certified::Cluster) => return Err(Denial::Mismatch),
        });
    }
    match (selected, certified) {
        (None, Certified::Tenants([only])) => Ok(Some(only.clone())),
        // A default would take the keys of a client whose host name is mistyped.
        (None, Certified::Tenants(_)) => Err(Denial::Ambiguous),
        (selected, _) => Ok(selected),
    }
}
