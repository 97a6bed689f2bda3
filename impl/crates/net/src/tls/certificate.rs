//! Reads certificates from PEM files, and extracts the names in them.

use super::{
    error::TlsError,
    options::{Policy, Protection, node_of},
    proof::{ClientName, Proof},
};
use roadstead_base::{close::CloseReason, input};
use roadstead_env::fs;
use roadstead_spec::NodeId;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject};
use std::{io, path::Path, time::Duration};
use x509_cert::{
    Certificate,
    der::{Decode, Tag, Tagged, asn1::ObjectIdentifier},
    ext::pkix::{SubjectAltName, name::GeneralName},
};

/// `id-at-commonName`, RFC 5280 appendix A.1.
const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");

fn read(key: &'static str, file: &Path) -> Result<Vec<u8>, TlsError> {
    match input::read_text(file) {
        Ok(text) => Ok(text.into_bytes()),
        // A comment before the first block may have any encoding.
        Err(error) if error.kind() == io::ErrorKind::InvalidData => fs::read(file),
        Err(error) => Err(error),
    }
    .map_err(|source| TlsError::Unreadable { key, file: file.to_owned(), source })
}

pub(super) fn malformed(key: &'static str, file: &Path, why: impl Into<String>) -> TlsError {
    TlsError::Malformed { key, file: file.to_owned(), why: why.into() }
}

/// All certificates of a file, at least one.
pub(super) fn read_chain(
    key: &'static str,
    file: &Path,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(key, file)?).collect();
    let chain = chain.map_err(|error| malformed(key, file, format!("not valid PEM: {error}")))?;
    if chain.is_empty() {
        return Err(malformed(key, file, "the file contains no certificate in PEM format"));
    }
    Ok(chain)
}

/// The first private key of a file.
pub(super) fn read_key(file: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(&read("key", file)?).map_err(|error| {
        malformed("key", file, format!("the file contains no private key in PEM format: {error}"))
    })
}

/// Whom a certificate names, and until when.
#[derive(Debug)]
pub(super) struct Named {
    /// Its DNS names.
    pub(super) names: Vec<String>,
    /// Its last Common Name.
    pub(super) common_name: Option<String>,
    /// It has one, though perhaps in an unsupported encoding.
    pub(super) has_common_name: bool,
    /// End of its validity, since 1970.
    pub(super) not_after: Duration,
}

impl Named {
    pub(super) fn by(certificate: &CertificateDer<'_>) -> Result<Self, String> {
        let read = Certificate::from_der(certificate).map_err(|error| error.to_string())?;
        let read = read.tbs_certificate;
        let alternative = read.get::<SubjectAltName>().map_err(|error| error.to_string())?;
        let names = alternative.map(|(_, names)| names.0).unwrap_or_default();
        let dns = |name| match name {
            GeneralName::DnsName(name) => Some(name.to_string()),
            _ => None,
        };
        let mut attributes = read.subject.0.iter().flat_map(|set| set.0.iter());
        let common = attributes.rfind(|attribute| attribute.oid == COMMON_NAME);
        // Encodings that agree with UTF-8; nobody writes others any more.
        let text = |value: &x509_cert::attr::AttributeValue| match value.tag() {
            Tag::Utf8String | Tag::PrintableString | Tag::Ia5String => {
                String::from_utf8(value.value().to_vec()).ok()
            }
            _ => None,
        };
        Ok(Self {
            names: names.into_iter().filter_map(dns).collect(),
            has_common_name: common.is_some(),
            common_name: common.and_then(|attribute| text(&attribute.value)),
            not_after: read.validity.not_after.to_unix_duration(),
        })
    }

    pub(super) fn nodes(&self, domain: &str) -> Vec<NodeId> {
        self.names.iter().filter_map(|name| node_of(name, domain)).collect()
    }
}

impl super::TlsOptions {
    /// The node that `cert` names in any domain, if that is exactly one.
    pub fn certified_node(&self) -> Result<Option<NodeId>, TlsError> {
        let named = Named::by(&read_chain("cert", &self.cert)?[0]);
        let named = named.map_err(|why| malformed("cert", &self.cert, why))?;
        let mut nodes = named.nodes(&self.domain);
        if nodes.is_empty() {
            nodes.extend(named.names.iter().filter_map(|it| node_of(it, it.split_once('.')?.1)));
        }
        Ok(nodes.first().copied().filter(|first| nodes.iter().all(|it| it == first)))
    }
}

/// Whether a server with this certificate would be taken for that name or IP address.
pub(super) fn is_valid_for(certificate: &CertificateDer<'_>, host: &str) -> bool {
    let read =
        webpki::EndEntityCert::try_from(certificate).ok().zip(ServerName::try_from(host).ok());
    read.is_some_and(|(read, name)| read.verify_is_valid_for_subject_name(&name).is_ok())
}

/// Checks a certificate against the Common Names and hosts that `policy` allows.
pub(super) fn check_allowed(
    certificate: &CertificateDer<'_>,
    policy: &Policy,
) -> Result<(), CloseReason> {
    let Policy { common_names, hosts, .. } = policy;
    let named = Named::by(certificate).map_err(CloseReason::InvalidCertificate)?;
    let name = named.common_name.unwrap_or_default();
    let has_name = common_names.is_empty() || common_names.contains(&name);
    if has_name && (hosts.is_empty() || hosts.iter().any(|it| is_valid_for(certificate, it))) {
        return Ok(());
    }
    let expected = [&common_names[..], hosts].concat().join(" or ");
    Err(CloseReason::OtherCertificate { expected, found: format!("{name:?}") })
}

/// What the other end has proven with this chain, which was verified.
pub(super) fn proof_of(
    chain: Option<&[CertificateDer<'_>]>,
    domain: &str,
) -> Result<Proof, CloseReason> {
    let Some(certificate) = chain.and_then(<[_]>::first) else {
        return Ok(Proof { protection: Protection::Tls, ..Proof::default() });
    };
    let named = Named::by(certificate).map_err(CloseReason::InvalidCertificate)?;
    Ok(Proof {
        protection: Protection::Certificate,
        nodes: named.nodes(domain),
        client: named.common_name.filter(|name| !name.is_empty()).map(|n| ClientName(n.into())),
    })
}
