//! What ring lacks of ECDSA, from RustCrypto: the curve P-521, and SHA-512 on every curve.

use p521::ecdsa::signature::{self, hazmat::PrehashVerifier};
use rustls::{
    Error, SignatureAlgorithm, SignatureScheme,
    crypto::WebPkiSupportedAlgorithms,
    pki_types::{
        AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
        SubjectPublicKeyInfoDer, alg_id,
    },
    sign::{Signer, SigningKey, public_key_to_spki},
};
use sha2::{Digest, Sha256, Sha384, Sha512};
use std::{fmt, sync::OnceLock};
use x509_cert::{
    der::{self, Decode, Reader, SliceReader, asn1::AnyRef, asn1::OctetStringRef},
    spki::{AlgorithmIdentifierRef, ObjectIdentifier},
};

/// `secp521r1`, RFC 5480 §2.1.1.1.
const P521: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.35");
/// Bytes of a number of that curve.
const P521_BYTES: usize = 66;

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

static ALL: [Algorithm; 5] = [
    &Ecdsa(Curve::P521, Hash::Sha512),
    &Ecdsa(Curve::P384, Hash::Sha512),
    &Ecdsa(Curve::P256, Hash::Sha512),
    &Ecdsa(Curve::P521, Hash::Sha384),
    &Ecdsa(Curve::P521, Hash::Sha256),
];

/// The algorithms of ring, which are the same at each call, and these behind them.
pub(super) fn added_to(ring: WebPkiSupportedAlgorithms) -> WebPkiSupportedAlgorithms {
    static BOTH: OnceLock<WebPkiSupportedAlgorithms> = OnceLock::new();
    *BOTH.get_or_init(|| {
        // TLS 1.3 takes the first algorithm of a scheme. In TLS 1.2 a scheme names no curve.
        let schemes = ring.mapping.iter().copied().chain([(P521_SCHEME, &[][..])]);
        let mapping = schemes.map(|(scheme, algorithms)| {
            let ours = ALL.iter().filter(|it| Some(it.signature_alg_id()) == hash_of(scheme));
            (scheme, &*Vec::from_iter(algorithms.iter().chain(ours).copied()).leak())
        });
        let all = [ring.all, &ALL].concat().leak();
        WebPkiSupportedAlgorithms { all, mapping: Vec::from_iter(mapping).leak() }
    })
}

const P521_SCHEME: SignatureScheme = SignatureScheme::ECDSA_NISTP521_SHA512;

fn hash_of(scheme: SignatureScheme) -> Option<AlgorithmIdentifier> {
    match scheme {
        SignatureScheme::ECDSA_NISTP256_SHA256 => Some(alg_id::ECDSA_SHA256),
        SignatureScheme::ECDSA_NISTP384_SHA384 => Some(alg_id::ECDSA_SHA384),
        SignatureScheme::ECDSA_NISTP521_SHA512 => Some(alg_id::ECDSA_SHA512),
        _ => None,
    }
}

#[derive(Debug)]
enum Curve {
    P256,
    P384,
    P521,
}

#[derive(Debug)]
enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Debug)]
struct Ecdsa(Curve, Hash);

impl Ecdsa {
    fn verify(&self, key: &[u8], message: &[u8], signed: &[u8]) -> signature::Result<()> {
        let hash = match self.1 {
            Hash::Sha256 => Sha256::digest(message).to_vec(),
            Hash::Sha384 => Sha384::digest(message).to_vec(),
            Hash::Sha512 => Sha512::digest(message).to_vec(),
        };
        match self.0 {
            Curve::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(&hash, &p256::ecdsa::Signature::from_der(signed)?),
            Curve::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(&hash, &p384::ecdsa::Signature::from_der(signed)?),
            Curve::P521 => {
                // The same number. The library takes no hash as short as SHA-256 for this curve.
                let hash = [vec![0; P521_BYTES - hash.len()], hash].concat();
                p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                    .verify_prehash(&hash, &p521::ecdsa::Signature::from_der(signed)?)
            }
        }
    }
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        self.verify(public_key, message, signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self.0 {
            Curve::P256 => alg_id::ECDSA_P256,
            Curve::P384 => alg_id::ECDSA_P384,
            Curve::P521 => alg_id::ECDSA_P521,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match self.1 {
            Hash::Sha256 => alg_id::ECDSA_SHA256,
            Hash::Sha384 => alg_id::ECDSA_SHA384,
            Hash::Sha512 => alg_id::ECDSA_SHA512,
        }
    }
}

/// A private key on P-521.
#[derive(Clone)]
pub(super) struct P521Key(p521::ecdsa::SigningKey);

impl fmt::Debug for P521Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("P521Key(..)")
    }
}

impl P521Key {
    /// `None` for a key of another kind.
    pub(super) fn read(key: &PrivateKeyDer<'_>) -> Option<Self> {
        let (curve, secret) = match key {
            PrivateKeyDer::Sec1(key) => sec1(key.secret_sec1_der()).ok()?,
            PrivateKeyDer::Pkcs8(key) => pkcs8(key.secret_pkcs8_der()).ok()?,
            _ => return None,
        };
        curve.filter(|curve| *curve == P521)?;
        p521::ecdsa::SigningKey::from_slice(secret).ok().map(Self)
    }
}

/// The curve, if it is named, and the secret number.
type Secret<'a> = (Option<ObjectIdentifier>, &'a [u8]);

/// The fields of a private key behind its version.
fn fields(key: &[u8]) -> der::Result<SliceReader<'_>> {
    let mut fields = SliceReader::new(AnyRef::from_der(key)?.value())?;
    u8::decode(&mut fields)?;
    Ok(fields)
}

/// `ECPrivateKey`, RFC 5915 §3.
fn sec1(key: &[u8]) -> der::Result<Secret<'_>> {
    let mut fields = fields(key)?;
    let secret = OctetStringRef::decode(&mut fields)?.as_bytes();
    Ok((fields.context_specific(der::TagNumber::N0, der::TagMode::Explicit)?, secret))
}

/// `PrivateKeyInfo`, RFC 5208 §5.
fn pkcs8(key: &[u8]) -> der::Result<Secret<'_>> {
    let mut fields = fields(key)?;
    let curve = AlgorithmIdentifierRef::decode(&mut fields)?.parameters_oid().ok();
    Ok((curve, sec1(OctetStringRef::decode(&mut fields)?.as_bytes())?.1))
}

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&P521_SCHEME).then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let point = p521::ecdsa::VerifyingKey::from(&self.0).to_encoded_point(false);
        Some(public_key_to_spki(&alg_id::ECDSA_P521, point))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signed: p521::ecdsa::Signature = signature::Signer::try_sign(&self.0, message)
            .map_err(|error| Error::General(error.to_string()))?;
        Ok(signed.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        P521_SCHEME
    }
}
