//! Verifies the certificates of clients. Beyond what rustls takes, those of X.509 version 1 and
//! those marked `CA:true` are accepted, as by Go and so by etcd. `openssl` makes them by default.
//!
//! webpki refuses both for their form alone. So it is shown a [`StandIn`] of the usual form, and
//! still checks chain, validity, purpose, name constraints and critical extensions itself.

use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
    SignatureScheme,
    client::danger::HandshakeSignatureValid,
    crypto::WebPkiSupportedAlgorithms,
    pki_types::{
        AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
        UnixTime,
    },
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use std::{io, sync::Arc};
use webpki::{EndEntityCert, KeyUsage};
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

/// See the [module](self).
#[derive(Debug)]
pub(super) struct ClientVerifier {
    /// rustls' own, for the same authorities and algorithms.
    pub(super) usual: Arc<dyn ClientCertVerifier>,
    pub(super) authorities: Arc<RootCertStore>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.usual.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.usual.root_hint_subjects()
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // ring would only say that the signature of the handshake is wrong.
        if has_short_key(certificate) {
            return Err(other(io::Error::other("its RSA key has fewer than 2,048 bits")).into());
        }
        let Some(stand_in) = StandIn::of(certificate) else {
            return self.usual.verify_client_cert(certificate, intermediates, now);
        };
        let algorithms = self.algorithms.all.iter().map(|usual| AsSigned(*usual, &stand_in));
        let algorithms = Vec::from_iter(algorithms);
        let algorithms =
            Vec::from_iter(algorithms.iter().map(|it| it as &dyn SignatureVerificationAlgorithm));
        let (roots, usage) = (&self.authorities.roots, KeyUsage::client_auth());
        EndEntityCert::try_from(&stand_in.certificate)
            .map_err(refusal)?
            .verify_for_usage(&algorithms, roots, intermediates, now, usage, None, None)
            .map_err(refusal)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, &readable(certificate), signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, &readable(certificate), signature)
    }
}

/// The certificate in a form from which rustls can read its key.
pub(super) fn readable(certificate: &CertificateDer<'_>) -> CertificateDer<'static> {
    StandIn::of(certificate).map_or_else(|| certificate.clone().into_owned(), |it| it.certificate)
}

fn has_short_key(certificate: &[u8]) -> bool {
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
struct AsSigned<'a>(&'static dyn SignatureVerificationAlgorithm, &'a StandIn<'a>);

impl SignatureVerificationAlgorithm for AsSigned<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let Self(algorithm, StandIn { shown, signed, .. }) = self;
        let message = if message == shown { *signed } else { message };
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

fn other(error: impl std::error::Error + Send + Sync + 'static) -> CertificateError {
    CertificateError::Other(OtherError(Arc::new(error)))
}
