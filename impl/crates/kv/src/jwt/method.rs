//! The signing methods of JWTs, with keys in the formats that etcd reads. Source: etcd's
//! `server/auth/options.go`.

use super::JwtError;
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, crypto};
use p521::ecdsa::{
    Signature, SigningKey, VerifyingKey,
    signature::{Signer, Verifier},
};
use pkcs8::{AlgorithmIdentifierRef, ObjectIdentifier, PrivateKeyInfo};
use ring::{
    rand::SystemRandom,
    signature::{
        ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair,
        EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair, RsaKeyPair,
    },
};
use x509_cert::{
    Certificate,
    der::{
        Decode, Encode,
        asn1::UintRef,
        oid::db::{
            rfc5912::{ID_EC_PUBLIC_KEY, RSA_ENCRYPTION, SECP_256_R_1, SECP_384_R_1},
            rfc8410::ID_ED_25519,
        },
    },
    spki::SubjectPublicKeyInfoOwned,
};

/// An algorithm with its keys. Without a private key, it only verifies.
pub(super) enum Method {
    Common(Algorithm, DecodingKey, Option<EncodingKey>),
    /// jsonwebtoken lacks this curve.
    Es512(Box<VerifyingKey>, Option<Box<SigningKey>>),
}

/// A private key, and the encoding of its public key.
type Pair = (EncodingKey, Vec<u8>);
type ReadPair = fn(&[u8]) -> Option<Pair>;
type ReadPublic = fn(&[u8]) -> DecodingKey;

impl Method {
    /// A missing public key is derived from the private one. For HMAC, `private` is the secret.
    pub(super) fn new(
        name: &str,
        public: Option<&[u8]>,
        private: Option<&[u8]>,
    ) -> Result<Self, JwtError> {
        use Algorithm::{ES256, ES384, EdDSA, HS256, HS384, HS512};
        if name == "ES512" {
            return Self::es512(public, private);
        }
        let algorithm = name.parse().map_err(|_| JwtError::Algorithm)?;
        let (kind, decoding, pair): (_, ReadPublic, ReadPair) = match algorithm {
            HS256 | HS384 | HS512 => {
                let secret = private.filter(|it| !it.is_empty()).ok_or(JwtError::PrivateKey)?;
                let private = Some(EncodingKey::from_secret(secret));
                return Ok(Self::Common(algorithm, DecodingKey::from_secret(secret), private));
            }
            ES256 => (ID_EC_PUBLIC_KEY, DecodingKey::from_ec_der, |der| {
                ecdsa_pair(der, SECP_256_R_1, &ECDSA_P256_SHA256_FIXED_SIGNING)
            }),
            ES384 => (ID_EC_PUBLIC_KEY, DecodingKey::from_ec_der, |der| {
                ecdsa_pair(der, SECP_384_R_1, &ECDSA_P384_SHA384_FIXED_SIGNING)
            }),
            EdDSA => (ID_ED_25519, DecodingKey::from_ed_der, ed25519_pair),
            _ => (RSA_ENCRYPTION, DecodingKey::from_rsa_der, rsa_pair),
        };
        let public = read(public, JwtError::PublicKey, |der| public_key(der, kind))?;
        let (private, derived) = read(private, JwtError::PrivateKey, pair)?.unzip();
        let public = public.or(derived).ok_or(JwtError::PublicKey)?;
        Ok(Self::Common(algorithm, decoding(&public), private))
    }

    fn es512(public: Option<&[u8]>, private: Option<&[u8]>) -> Result<Self, JwtError> {
        let public = read(public, JwtError::PublicKey, |der| {
            VerifyingKey::from_sec1_bytes(&public_key(der, ID_EC_PUBLIC_KEY)?).ok()
        })?;
        let private = read(private, JwtError::PrivateKey, |der| {
            let secret = p521::SecretKey::from_sec1_der(without_pkcs8(der)).ok()?;
            SigningKey::from_bytes(&secret.to_bytes()).ok()
        })?;
        let public = public.or_else(|| private.as_ref().map(VerifyingKey::from));
        Ok(Self::Es512(Box::new(public.ok_or(JwtError::PublicKey)?), private.map(Box::new)))
    }

    /// The signature in base64url.
    pub(super) fn sign(&self, message: &[u8]) -> Option<String> {
        match self {
            Self::Common(algorithm, _, key) => {
                crypto::sign(message, key.as_ref()?, *algorithm).ok()
            }
            Self::Es512(_, key) => {
                let signature: Signature = key.as_ref()?.try_sign(message).ok()?;
                Some(BASE64.encode(signature.to_bytes()))
            }
        }
    }

    pub(super) fn verifies(&self, message: &[u8], signature: &str) -> bool {
        match self {
            Self::Common(algorithm, key, _) => {
                crypto::verify(signature, message, key, *algorithm).unwrap_or(false)
            }
            Self::Es512(key, _) => {
                let bytes = BASE64.decode(signature).unwrap_or_default();
                Signature::from_slice(&bytes).is_ok_and(|it| key.verify(message, &it).is_ok())
            }
        }
    }
}

/// Parses the first PEM block of a file, after the parameters that `openssl ecparam` puts first.
fn read<T>(
    file: Option<&[u8]>,
    error: JwtError,
    parse: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<Option<T>, JwtError> {
    let Some(file) = file else { return Ok(None) };
    let blocks = pem::parse_many(file).unwrap_or_default();
    let block = blocks.iter().find(|it| it.tag() != "EC PARAMETERS");
    block.and_then(|it| parse(it.contents())).map(Some).ok_or(error)
}

/// Accepts a certificate, a `SubjectPublicKeyInfo`, and for RSA also PKCS #1.
fn public_key(der: &[u8], kind: ObjectIdentifier) -> Option<Vec<u8>> {
    if kind == RSA_ENCRYPTION && <[UintRef<'_>; 2]>::from_der(der).is_ok() {
        return Some(der.to_vec());
    }
    let info = match Certificate::from_der(der) {
        Ok(certificate) => certificate.tbs_certificate.subject_public_key_info,
        Err(_) => SubjectPublicKeyInfoOwned::from_der(der).ok()?,
    };
    (info.algorithm.oid == kind).then(|| info.subject_public_key.raw_bytes().to_vec())
}

/// The key as PKCS #1 or SEC 1.
fn without_pkcs8(der: &[u8]) -> &[u8] {
    PrivateKeyInfo::from_der(der).map_or(der, |it| it.private_key)
}

fn rsa_pair(der: &[u8]) -> Option<Pair> {
    let der = without_pkcs8(der);
    let pair = RsaKeyPair::from_der(der).ok()?;
    Some((EncodingKey::from_rsa_der(der), pair.public_key().as_ref().to_vec()))
}

fn ecdsa_pair(
    der: &[u8],
    curve: ObjectIdentifier,
    signing: &'static EcdsaSigningAlgorithm,
) -> Option<Pair> {
    // ring reads only PKCS #8.
    let algorithm =
        AlgorithmIdentifierRef { oid: ID_EC_PUBLIC_KEY, parameters: Some((&curve).into()) };
    let der = PrivateKeyInfo::new(algorithm, without_pkcs8(der)).to_der().ok()?;
    let pair = EcdsaKeyPair::from_pkcs8(signing, &der, &SystemRandom::new()).ok()?;
    Some((EncodingKey::from_ec_der(&der), pair.public_key().as_ref().to_vec()))
}

fn ed25519_pair(der: &[u8]) -> Option<Pair> {
    let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(der).ok()?;
    Some((EncodingKey::from_ed_der(der), pair.public_key().as_ref().to_vec()))
}
