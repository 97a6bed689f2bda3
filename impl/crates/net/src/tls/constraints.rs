//! The checks on CA certificates that webpki omits.
//!
//! webpki reduces a root to its name, key and name constraints, and ignores the key usage of every
//! CA. Go and OpenSSL enforce the rest of RFC 5280 §6.1.4 on roots too, and operators rely on that.
//! Where the two differ, this follows Go, which etcd uses.

use super::pinned::is_for_tenant;
use rustls::{CertificateError, OtherError, pki_types::UnixTime};
use std::sync::Arc;
use x509_cert::{
    Certificate, TbsCertificate, Version,
    der::{
        self, Decode,
        asn1::{AnyRef, ObjectIdentifier},
        oid::db::rfc5280,
    },
    ext::pkix::{ExtendedKeyUsage, KeyUsage},
};

/// Extensions that may be critical. The policy extensions do not bind a root (RFC 5280 §6.1.1),
/// and webpki rejects an intermediate on which they are critical.
const KNOWN_EXTENSIONS: [ObjectIdentifier; 10] = [
    rfc5280::ID_CE_BASIC_CONSTRAINTS,
    rfc5280::ID_CE_KEY_USAGE,
    rfc5280::ID_CE_EXT_KEY_USAGE,
    rfc5280::ID_CE_SUBJECT_ALT_NAME,
    rfc5280::ID_CE_NAME_CONSTRAINTS,
    rfc5280::ID_CE_CRL_DISTRIBUTION_POINTS,
    rfc5280::ID_CE_CERTIFICATE_POLICIES,
    rfc5280::ID_CE_POLICY_MAPPINGS,
    rfc5280::ID_CE_POLICY_CONSTRAINTS,
    rfc5280::ID_CE_INHIBIT_ANY_POLICY,
];

/// The side of a handshake that a certificate authenticates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Client,
    Server,
}

#[derive(Debug, thiserror::Error)]
enum Violation {
    #[error("is not marked `CA:true`")]
    NotCa,
    #[error("names a tenant")]
    Tenant,
    #[error("has `pathlen:{0}`, and the chain has more intermediate CAs below it")]
    PathTooLong(u64),
    #[error("lacks the key usage `keyCertSign`")]
    KeyUsage,
    #[error("has an extended key usage that excludes {0:?} Authentication")]
    Purpose(Purpose),
    #[error("has the unknown critical extension {0}")]
    UnknownExtension(ObjectIdentifier),
    #[error("has a malformed extension ({0})")]
    Malformed(#[from] der::Error),
}

#[derive(Debug, thiserror::Error)]
#[error("the issuer {subject:?} {violation}; reissue that CA's certificate, or use another CA")]
struct InvalidIssuer {
    subject: String,
    violation: Violation,
}

pub(super) fn parse(certificate: &[u8]) -> Result<TbsCertificate, CertificateError> {
    let parsed = Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Ok(parsed.tbs_certificate)
}

/// Checks a CA that has `depth` intermediate CAs between itself and the leaf.
pub(super) fn check_issuer(
    certificate: &[u8],
    depth: usize,
    purpose: Purpose,
    now: UnixTime,
) -> Result<(), CertificateError> {
    let issuer = parse(certificate)?;
    check_extensions(&issuer, depth, purpose).map_err(|violation| {
        let error = InvalidIssuer { subject: issuer.subject.to_string(), violation };
        CertificateError::Other(OtherError(Arc::new(error)))
    })?;
    check_validity(&issuer, now)
}

pub(super) fn check_validity(
    certificate: &TbsCertificate,
    time: UnixTime,
) -> Result<(), CertificateError> {
    let [not_before, not_after] = [certificate.validity.not_before, certificate.validity.not_after]
        .map(|it| UnixTime::since_unix_epoch(it.to_unix_duration()));
    if time < not_before {
        Err(CertificateError::NotValidYetContext { time, not_before })
    } else if time > not_after {
        Err(CertificateError::ExpiredContext { time, not_after })
    } else {
        Ok(())
    }
}

/// Whether the extended key usage is absent or includes `purpose`.
pub(super) fn allows(certificate: &TbsCertificate, purpose: Purpose) -> bool {
    let required = match purpose {
        Purpose::Client => rfc5280::ID_KP_CLIENT_AUTH,
        Purpose::Server => rfc5280::ID_KP_SERVER_AUTH,
    };
    match certificate.get() {
        Ok(None) => true,
        Ok(Some((_, ExtendedKeyUsage(usages)))) => {
            usages.contains(&required) || usages.contains(&rfc5280::ANY_EXTENDED_KEY_USAGE)
        }
        Err(_) => false,
    }
}

fn check_extensions(
    issuer: &TbsCertificate,
    depth: usize,
    purpose: Purpose,
) -> Result<(), Violation> {
    // `openssl req -x509` marks certificates `CA:true`, which would let a tenant issue a node's.
    if is_for_tenant(issuer) {
        return Err(Violation::Tenant);
    }
    match basic_constraints(issuer)? {
        (false, _) => return Err(Violation::NotCa),
        (_, Some(limit)) if depth as u64 > limit => return Err(Violation::PathTooLong(limit)),
        _ => {}
    }
    if issuer.get::<KeyUsage>()?.is_some_and(|(_, usage)| !usage.key_cert_sign()) {
        return Err(Violation::KeyUsage);
    }
    if !allows(issuer, purpose) {
        return Err(Violation::Purpose(purpose));
    }
    let mut extensions = issuer.extensions.iter().flatten();
    let unknown = extensions.find(|it| it.critical && !KNOWN_EXTENSIONS.contains(&it.extn_id));
    unknown.map_or(Ok(()), |it| Err(Violation::UnknownExtension(it.extn_id)))
}

/// `cA` and `pathLenConstraint`. The type in `x509_cert` rejects a path length above 255.
fn basic_constraints(issuer: &TbsCertificate) -> der::Result<(bool, Option<u64>)> {
    let mut extensions = issuer.extensions.iter().flatten();
    let Some(extension) = extensions.find(|it| it.extn_id == rfc5280::ID_CE_BASIC_CONSTRAINTS)
    else {
        // Version 1 has no extensions. webpki accepts it only for a root.
        return Ok((issuer.version == Version::V1, None));
    };
    AnyRef::from_der(extension.extn_value.as_bytes())?.sequence(|fields| {
        Ok((Option::<bool>::decode(fields)?.unwrap_or(false), Option::<u64>::decode(fields)?))
    })
}
