//! Verifies certificate chains, for accepted and dialled connections alike. webpki builds the path,
//! and [`constraints`] adds the checks on its CAs that webpki omits.
//!
//! A client's certificate may be of X.509 version 1 or marked `CA:true`, as with Go and so with
//! etcd. `openssl` makes such certificates by default. [`ServerTrust`] says when a server's may be.
//!
//! webpki refuses both for their form alone. So it is shown a [`StandIn`] of the usual form, and
//! still checks chain, validity, purpose, name constraints and critical extensions itself.

use super::{
    certificate::{malformed, read_chain},
    constraints::{self, Purpose, check_issuer, check_validity},
    credentials::provider,
    error::TlsError,
    pinned::is_for_tenant,
    revocation::CertificateId,
};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
    SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    pki_types::{
        AlgorithmIdentifier, CertificateDer, InvalidSignature, ServerName,
        SignatureVerificationAlgorithm, UnixTime,
    },
    server::ParsedCertificate,
};
use std::{cell::Cell, io, path::Path, ptr, sync::Arc};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};
use x509_cert::{
    Certificate, Version,
    der::{
        Decode, Encode, Reader, SliceReader,
        asn1::{AnyRef, ObjectIdentifier},
        oid::AssociatedOid,
    },
    ext::pkix::BasicConstraints,
};

/// `rsaEncryption`, RFC 3279 §2.3.1.
const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
/// The encoding of a key of RSA has more bytes than this if the key is long enough for ring.
const RSA_BYTES_MIN: usize = 2048 / 8;

/// Which certificates a dialled server may present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerTrust {
    /// Only those without `CA:true`.
    EndEntity,
    /// Also one with `CA:true` that is itself in the CA file.
    Pinned,
    /// Any with a valid chain, as in Go.
    AnyChain,
    /// Any at all.
    Unverified,
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Verifier {
    /// The certificates of the CA file, in the order of `anchors`.
    roots: Vec<CertificateDer<'static>>,
    anchors: RootCertStore,
    /// The same as revocation lists refer to them.
    pub(super) root_ids: Arc<[CertificateId]>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    /// Whether a client without a certificate fails the handshake.
    pub(super) requires_certificate: bool,
    pub(super) servers: ServerTrust,
}

impl Verifier {
    /// Trusts no CA, and requests no certificate from clients.
    pub(super) fn empty() -> Self {
        Self {
            roots: Vec::new(),
            anchors: RootCertStore::empty(),
            root_ids: Arc::default(),
            algorithms: provider().signature_verification_algorithms,
            requires_certificate: false,
            servers: ServerTrust::EndEntity,
        }
    }

    /// An invalid root is not an error here: bundles keep expired ones. Its chains fail.
    pub(super) fn load(file: &Path) -> Result<Self, TlsError> {
        let (roots, mut anchors) = (read_chain("ca", file)?, RootCertStore::empty());
        for root in &roots {
            anchors.add(root.clone()).map_err(|error| malformed("ca", file, error.to_string()))?;
        }
        let root_ids = roots.iter().filter_map(|it| CertificateId::of(it).ok()).collect();
        Ok(Self { roots, root_ids, anchors, ..Self::empty() })
    }

    pub(super) fn roots(&self) -> &[CertificateDer<'static>] {
        &self.roots
    }

    pub(super) fn subjects(&self) -> Vec<DistinguishedName> {
        self.anchors.subjects()
    }

    pub(super) fn has_valid_root(&self, now: UnixTime) -> bool {
        let mut roots = self.roots.iter().filter_map(|it| constraints::parse(it).ok());
        roots.any(|it| check_validity(&it, now).is_ok())
    }

    /// Checks everything but a server's name.
    pub(super) fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        if constraints::parse(leaf).is_ok_and(|it| is_for_tenant(&it)) {
            return Err(other(io::Error::other(
                "the certificate names a tenant, so it cannot identify a node",
            )));
        }
        // ring would only say that the signature of the handshake is wrong.
        if has_short_key(leaf) {
            return Err(other(io::Error::other(
                "the certificate's RSA key has fewer than 2,048 bits",
            )));
        }
        let server_may_be_ca = match self.servers {
            ServerTrust::EndEntity => false,
            ServerTrust::Pinned => self.roots.iter().any(|root| root == leaf),
            ServerTrust::AnyChain | ServerTrust::Unverified => true,
        };
        let (usage, stand_in) = match purpose {
            Purpose::Client => (KeyUsage::client_auth(), StandIn::of(leaf)),
            Purpose::Server if server_may_be_ca => (KeyUsage::server_auth(), StandIn::of(leaf)),
            Purpose::Server => (KeyUsage::server_auth(), None),
        };
        let algorithms = self.algorithms.all.iter().map(|it| AsSigned(*it, stand_in.as_ref()));
        let algorithms = Vec::from_iter(algorithms);
        let algorithms =
            Vec::from_iter(algorithms.iter().map(|it| it as &dyn SignatureVerificationAlgorithm));
        // After a rejected path webpki tries the others, such as one to a renewed root. Its error
        // type cannot carry our reason.
        let rejection = Cell::new(None);
        let check_path = |path: &VerifiedPath<'_>| {
            self.check_path(leaf, path, purpose, now).map_err(|error| {
                rejection.set(rejection.take().or(Some(error)));
                webpki::Error::UnknownIssuer
            })
        };
        let anchors = &self.anchors.roots;
        EndEntityCert::try_from(stand_in.as_ref().map_or(leaf, |it| &it.certificate))
            .map_err(refusal)?
            .verify_for_usage(
                &algorithms,
                anchors,
                intermediates,
                now,
                usage,
                None,
                Some(&check_path),
            )
            .map_err(|error| rejection.take().unwrap_or_else(|| refusal(error)))?;
        Ok(())
    }

    fn check_path(
        &self,
        leaf: &CertificateDer<'_>,
        path: &VerifiedPath<'_>,
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        // By address, since a root and its renewal are equal as anchors.
        let index = self.anchors.roots.iter().position(|it| ptr::eq(it, path.anchor()));
        let root = &self.roots[index.ok_or(CertificateError::UnknownIssuer)?];
        // A self-signed certificate in the CA file stands for itself, and need not be a CA.
        if root == leaf {
            return Ok(());
        }
        for (depth, intermediate) in path.intermediate_certificates().enumerate() {
            check_issuer(&intermediate.der(), depth, purpose, now)?;
        }
        check_issuer(root, path.intermediate_certificates().count(), purpose, now)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.servers != ServerTrust::Unverified {
            self.verify(leaf, intermediates, Purpose::Server, now)?;
            verify_server_name(&ParsedCertificate::try_from(leaf)?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// The certificate in a form from which rustls can read its key.
pub(super) fn readable(certificate: &CertificateDer<'_>) -> CertificateDer<'static> {
    StandIn::of(certificate).map_or_else(|| certificate.clone().into_owned(), |it| it.certificate)
}

pub(super) fn has_short_key(certificate: &[u8]) -> bool {
    Certificate::from_der(certificate).is_ok_and(|read| {
        let key = read.tbs_certificate.subject_public_key_info;
        key.algorithm.oid == RSA && key.subject_public_key.raw_bytes().len() < RSA_BYTES_MIN
    })
}

/// A certificate as version 3 and without basic constraints, and the same in all else.
#[derive(Debug)]
struct StandIn<'a> {
    certificate: CertificateDer<'static>,
    /// Its part that a signature would be of.
    shown: Vec<u8>,
    /// That part of the original, as it came: the signature must be of this.
    signed: &'a [u8],
}

impl<'a> StandIn<'a> {
    /// `None` if the certificate needs none, or cannot be read.
    fn of(original: &'a [u8]) -> Option<Self> {
        let mut read = Certificate::from_der(original).ok()?;
        let fields = &mut read.tbs_certificate;
        match (fields.version, fields.get::<BasicConstraints>().ok()?, &mut fields.extensions) {
            (Version::V1, _, None) => fields.version = Version::V3,
            (Version::V3, Some((_, BasicConstraints { ca: true, .. })), Some(extensions)) => {
                extensions.retain(|extension| extension.extn_id != BasicConstraints::OID);
            }
            _ => return None,
        }
        let mut parts = SliceReader::new(AnyRef::from_der(original).ok()?.value()).ok()?;
        Some(Self {
            shown: fields.to_der().ok()?,
            signed: parts.tlv_bytes().ok()?,
            certificate: read.to_der().ok()?.into(),
        })
    }
}

/// An algorithm that checks the signature of a stand-in against its original. The stand-in is no
/// authority, so it can be nowhere else in a chain than at its end.
#[derive(Debug)]
struct AsSigned<'a>(&'static dyn SignatureVerificationAlgorithm, Option<&'a StandIn<'a>>);

impl SignatureVerificationAlgorithm for AsSigned<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let Self(algorithm, stand_in) = self;
        let message = stand_in.filter(|it| it.shown == message).map_or(message, |it| it.signed);
        algorithm.verify_signature(public_key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }
}

/// In rustls' terms, which decide the alert and the line in the log.
fn refusal(error: webpki::Error) -> CertificateError {
    use webpki::Error as Why;
    match error {
        Why::CertExpired { time, not_after } => {
            CertificateError::ExpiredContext { time, not_after }
        }
        Why::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }
        }
        Why::InvalidCertValidity => CertificateError::Expired,
        Why::BadDer | Why::BadDerTime | Why::TrailingData(_) => CertificateError::BadEncoding,
        Why::UnknownIssuer => CertificateError::UnknownIssuer,
        Why::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        Why::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        Why::UnsupportedSignatureAlgorithmContext(it) => {
            CertificateError::UnsupportedSignatureAlgorithmContext {
                signature_algorithm_id: it.signature_algorithm_id,
                supported_algorithms: it.supported_algorithms,
            }
        }
        Why::UnsupportedSignatureAlgorithmForPublicKeyContext(it) => {
            CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext {
                signature_algorithm_id: it.signature_algorithm_id,
                public_key_algorithm_id: it.public_key_algorithm_id,
            }
        }
        error => other(error),
    }
}

pub(super) fn other(error: impl std::error::Error + Send + Sync + 'static) -> CertificateError {
    CertificateError::Other(OtherError(Arc::new(error)))
}
