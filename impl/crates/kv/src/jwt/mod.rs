//! Authentication tokens as JSON Web Tokens (RFC 7519), with etcd's claims.
//!
//! The node that receives a request verifies the signature and expiry, because replicated commands
//! cannot read a clock. The state machine checks the rest: the user, its password and its
//! permissions (`docs/design/services.md`).

#[cfg_attr(not(feature = "jwt"), path = "absent.rs")]
mod keys;
#[cfg(feature = "jwt")]
mod method;

pub use self::keys::Jwt;
use crate::users::Asker;

/// An error in the JWT algorithm or keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JwtError {
    /// The algorithm is not supported.
    #[error("unsupported JWT algorithm; use one of {ALGORITHMS}")]
    Algorithm,
    /// The public key does not match the algorithm.
    #[error(
        "not a valid public key for the JWT algorithm; derive one from the private key with \
         `openssl pkey -in PRIVATE -pubout`"
    )]
    PublicKey,
    /// The private key does not match the algorithm.
    #[error(
        "not a valid private key for the JWT algorithm (RSA needs 2048 bits or more); `openssl \
         pkey -in FILE` converts other formats to PKCS #8"
    )]
    PrivateKey,
    /// The private key does not match the public key.
    #[error(
        "the private key does not match the public key; `openssl pkey -in FILE -pubout` prints \
         the matching public key"
    )]
    NoPair,
    /// This build has no JWT support.
    #[error("JWT is not supported: this program was built without the cargo feature `etcd`")]
    NotBuilt,
}

/// The algorithms that [`Jwt::new`] supports. All are asymmetric, so a verifier cannot issue
/// tokens.
pub const ALGORITHMS: &str = "RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512, EdDSA";

/// Returns the caller identity for a token. If JWT is enabled, other tokens are not accepted.
pub fn asker(jwt: Option<&Jwt>, token: &str) -> Asker {
    // As HTTP clients write it. Source: etcd's `AuthInfoFromCtx`.
    let token = token.strip_prefix("Bearer ").unwrap_or(token);
    match jwt {
        None => Asker::Token(token.to_owned()),
        // The state machine refuses an empty token, unless users are off.
        Some(jwt) => jwt.check(token).unwrap_or(Asker::Token(String::new())),
    }
}
