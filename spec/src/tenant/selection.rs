//! Which tenant a request is for.

use super::{Denial, TenantName};

/// The tenant that a client certificate and the hosts of a request name, if they name one. The
/// hosts are the TLS server name and the HTTP authority, without ports. Every host below `domain`
/// names a tenant, so a mistyped name cannot reach the default group.
///
/// # Errors
/// If a name is invalid, or two sources name different tenants.
pub fn select<'a>(
    certified: Option<&'a str>,
    hosts: impl IntoIterator<Item = &'a str>,
    domain: Option<&str>,
) -> Result<Option<TenantName>, Denial> {
    let mut selected = None;
    for name in hosts.into_iter().filter_map(|host| subdomain(host, domain?)).chain(certified) {
        let name: TenantName = name.to_ascii_lowercase().parse().or(Err(Denial::InvalidName))?;
        if selected.is_some_and(|other| other != name) {
            return Err(Denial::Mismatch);
        }
        selected = Some(name);
    }
    Ok(selected)
}

fn subdomain<'a>(host: &'a str, domain: &str) -> Option<&'a str> {
    let host = host.trim_end_matches('.');
    let (head, tail) = host.split_at_checked(host.len().checked_sub(domain.len())?)?;
    head.strip_suffix('.').filter(|_| tail.eq_ignore_ascii_case(domain))
}
