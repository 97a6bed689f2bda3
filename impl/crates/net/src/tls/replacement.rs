//! Decides whether reloaded credentials may replace those in use.
//!
//! A node cannot know everything that others require: with etcd's flags, its own CA need not be in
//! its CA file. So the credentials in use are the reference, and the new ones must pass every check
//! that those pass.

use super::{
    certificate::{check_allowed, is_valid_for},
    constraints::{self, Purpose, check_issuer, check_validity, parse},
    credentials::Credentials,
    options::{Policy, Role},
    session::cause,
};
use rustls::{CertificateError, pki_types::UnixTime};

/// Returns why `new` must not replace `old` at this time.
pub(super) fn check(
    old: &Credentials,
    new: &Credentials,
    policy: &Policy,
    now: UnixTime,
) -> Result<(), String> {
    let validity = |it: &Credentials| check_validity(&parse(&it.leaf)?, now);
    let is_same_chain = old.leaf == new.leaf && old.intermediates == new.intermediates;
    if !is_same_chain {
        validity(new).map_err(|error| cause(&error))?;
    }
    if validity(old).is_err() {
        return Ok(());
    }
    let no_worse = |check: &dyn Fn(&Credentials) -> Result<(), String>| {
        if check(old).is_ok() { check(new) } else { Ok(()) }
    };
    no_worse(&|it| {
        let why = || "no certificate in the CA file is valid now".to_owned();
        it.verifier.has_valid_root(now).then_some(()).ok_or_else(why)
    })?;
    let purposes: &[Purpose] = match policy.role {
        // This CA file is for clients. Removing a CA from it must not wait for our own certificate.
        Role::Server { .. } if is_same_chain => return Ok(()),
        Role::Server { .. } => &[Purpose::Server],
        Role::UnverifiedPeer => return Ok(()),
        Role::Node | Role::Peer => &[Purpose::Server, Purpose::Client],
    };
    for &purpose in purposes {
        let verify =
            |it: &Credentials| it.verifier.verify(&it.leaf, &it.intermediates, purpose, now);
        no_worse(&|it| verify(it).map_err(|error| cause(&error)))?;
        if verify(new).is_err() {
            no_worse(&|it| check_without_root(it, purpose, now).map_err(|error| cause(&error)))?;
        }
    }
    for host in &policy.advertised_hosts {
        let why = || format!("the certificate does not name the advertised host {host}");
        no_worse(&|it| is_valid_for(&it.leaf, host).then_some(()).ok_or_else(why))?;
    }
    if policy.role == Role::Peer {
        let why = |_| "--peer-cert-allowed-* does not allow the certificate".to_owned();
        no_worse(&|it| check_allowed(&it.leaf, policy).map_err(why))?;
    }
    Ok(())
}

fn check_without_root(
    credentials: &Credentials,
    purpose: Purpose,
    now: UnixTime,
) -> Result<(), CertificateError> {
    if !constraints::allows(&parse(&credentials.leaf)?, purpose) {
        return Err(CertificateError::InvalidPurpose);
    }
    let mut issuers = credentials.intermediates.iter().enumerate();
    issuers.try_for_each(|(depth, issuer)| check_issuer(issuer, depth, purpose, now))
}
