//! Reads tenant certificates, and lets them through the handshake without a chain. They are pinned:
//! the tenant's group checks the fingerprint on every request.

use super::{
    certificate::Named,
    constraints::{self, Purpose},
    tenant::{Tenancy, TenantCertificate},
    verifier::{Verifier, has_short_key, other, readable},
};
use roadstead_spec::tenant::{InvalidName, TenantName};
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
    client::danger::HandshakeSignatureValid,
    crypto::{verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, UnixTime, pem::PemObject},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use sha2::{Digest, Sha256};
use std::{io, sync::Arc};
use x509_cert::{
    TbsCertificate,
    der::Encode,
    ext::pkix::{SubjectAltName, name::GeneralName},
    name::Name,
};

/// Followed by the tenant's name.
pub(super) const URI_PREFIX: &str = "roadstead://tenant/";
/// The Common Name of the issuer of the certificates that `roadstead tenant` makes.
pub(super) const ISSUER: &str = "Roadstead tenants";

/// Why a certificate cannot be used for a tenant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum InvalidTenantCertificate {
    #[error("no readable certificate in PEM format ({0}); check it with `openssl x509 -in FILE`")]
    Malformed(String),
    #[error(
        "the certificate must name a tenant; reissue it with the subject alternative name \
         URI:{URI_PREFIX}NAME"
    )]
    NotOneTenant,
    #[error("the certificate's URI is invalid: {0}")]
    Name(#[from] InvalidName),
    #[error("the certificate's Common Name is empty or not UTF-8; reissue it with a user's name")]
    User,
    #[error("the certificate is not for clients; reissue it with extendedKeyUsage=clientAuth")]
    Usage,
    #[error("the certificate's RSA key has fewer than 2,048 bits; reissue it with a longer key")]
    ShortKey,
}

impl TenantCertificate {
    /// Parses the first certificate of a PEM file. Expired certificates are accepted.
    ///
    /// # Errors
    /// Fails if the certificate names no tenant, or is not suitable for client
    /// authentication.
    pub fn from_pem(pem: &[u8]) -> Result<Self, InvalidTenantCertificate> {
        let text = roadstead_base::input::text(pem);
        let certificate =
            CertificateDer::from_pem_slice(text.as_ref().map_or(pem, String::as_bytes));
        Self::from_der(&certificate.map_err(malformed)?)?
            .ok_or(InvalidTenantCertificate::NotOneTenant)
    }

    /// `None` if the certificate is not meant for a tenant.
    pub(super) fn from_der(
        certificate: &CertificateDer<'_>,
    ) -> Result<Option<Self>, InvalidTenantCertificate> {
        use InvalidTenantCertificate as Invalid;
        let fields = constraints::parse(certificate).map_err(malformed)?;
        let mut tenants = Vec::<TenantName>::new();
        for uri in own_uris(&fields) {
            tenants.push(uri.strip_prefix(URI_PREFIX).ok_or(Invalid::NotOneTenant)?.parse()?);
        }
        let Some(tenant) = tenants.first().cloned() else { return Ok(None) };
        tenants.sort();
        tenants.dedup();
        webpki::EndEntityCert::try_from(&readable(certificate)).map_err(malformed)?;
        if !constraints::allows(&fields, Purpose::Client) {
            return Err(Invalid::Usage);
        }
        if has_short_key(certificate) {
            return Err(Invalid::ShortKey);
        }
        let named = Named::by(certificate).map_err(malformed)?;
        let user = match named.common_name.filter(|it| !it.is_empty()) {
            Some(user) => user,
            // A name that cannot be read must not become root.
            None if named.has_common_name => return Err(Invalid::User),
            None => "root".to_owned(),
        };
        let fingerprint = <[u8; 32]>::from(Sha256::digest(certificate)).into();
        Ok(Some(Self { tenant, tenants, user, not_after: named.not_after, fingerprint }))
    }
}

fn malformed(why: impl std::fmt::Display) -> InvalidTenantCertificate {
    InvalidTenantCertificate::Malformed(format!("{why}"))
}

/// Any URI of our scheme counts, so that a typo cannot produce an operator's certificate.
pub(super) fn is_for_tenant(certificate: &TbsCertificate) -> bool {
    !own_uris(certificate).is_empty()
}

fn own_uris(certificate: &TbsCertificate) -> Vec<String> {
    let names = certificate.filter::<SubjectAltName>().flatten().flat_map(|(_, names)| names.0);
    let uris = names.filter_map(|name| match name {
        GeneralName::UniformResourceIdentifier(uri) => Some(uri.to_string()),
        _ => None,
    });
    uris.filter(|uri| uri.trim_start().to_ascii_lowercase().starts_with("roadstead:")).collect()
}

/// Verifies the certificates of accepted connections.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    chains: Arc<Verifier>,
    tenancy: Tenancy,
    hints: Vec<DistinguishedName>,
}

impl ClientVerifier {
    /// Go and Java silently withhold a certificate whose issuer is not among the hints. A tenant
    /// would then be an anonymous client of the default group. So [`ISSUER`] is always hinted, and
    /// a cluster with tenants, whose issuers it does not know, sends no hints, which allows any.
    pub(super) fn new(chains: Arc<Verifier>, tenancy: Tenancy) -> Self {
        let mut hints = Vec::new();
        if tenancy != Tenancy::Present {
            let issuer = format!("CN={ISSUER}").parse().and_then(|it: Name| it.to_der());
            hints.extend(chains.subjects().into_iter().chain(issuer.map(DistinguishedName::from)));
        }
        Self { chains, tenancy, hints }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn offer_client_auth(&self) -> bool {
        !self.chains.roots().is_empty() || self.tenancy == Tenancy::Present
    }

    fn client_auth_mandatory(&self) -> bool {
        self.chains.requires_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match constraints::parse(leaf).ok().filter(is_for_tenant) {
            // It was requested only in case it is a tenant's, and proves nothing.
            None if self.chains.roots().is_empty() => {}
            None => self.chains.verify(leaf, intermediates, Purpose::Client, now)?,
            Some(_) if self.tenancy == Tenancy::Impossible => {
                let why = "the certificate belongs to a tenant, but this address serves no tenants";
                return Err(other(io::Error::other(why)).into());
            }
            Some(fields) => {
                TenantCertificate::from_der(leaf).map_err(other)?;
                constraints::check_validity(&fields, now)?;
            }
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, &readable(certificate), signature, &self.chains.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, &readable(certificate), signature, &self.chains.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.algorithms.supported_schemes()
    }
}

#[cfg(all(test, feature = "authority"))]
mod tests {
    use super::*;
    use crate::tls::authority;

    /// Go compares the encoded names.
    #[test]
    fn no_client_withholds_an_issued_certificate() {
        let issued = authority::tenant(&"acme".parse().unwrap(), "root", 1).unwrap();
        let issued = CertificateDer::from_pem_slice(issued.cert.as_bytes()).unwrap();
        let issuer = constraints::parse(&issued).unwrap().issuer.to_der().unwrap();
        let hints = |tenancy| ClientVerifier::new(Arc::new(Verifier::empty()), tenancy).hints;
        for tenancy in [Tenancy::Impossible, Tenancy::Possible] {
            assert!(hints(tenancy).iter().any(|it| it.as_ref() == issuer));
        }
        assert!(hints(Tenancy::Present).is_empty());
    }
}
