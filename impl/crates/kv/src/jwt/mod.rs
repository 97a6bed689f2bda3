//! Tokens of etcd's users as JSON Web Tokens (RFC 7519), with etcd's claims.
//!
//! The node that a client talks to checks signature and time, since no command looks at a clock.
//! The state machine checks the rest: the user, its password and its permissions
//! (`docs/design/services.md`).

#[cfg_attr(not(feature = "jwt"), path = "absent.rs")]
mod keys;
#[cfg(feature = "jwt")]
mod method;

pub use self::keys::Jwt;
use crate::Asker;

/// Why tokens cannot be checked or signed with some keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JwtError {
    /// No such algorithm.
    #[error("the algorithm is none of {ALGORITHMS}")]
    Algorithm,
    /// The public key does not fit the algorithm.
    #[error(
        "this is no public key for the algorithm; `openssl pkey -in PRIVATE -pubout` makes one"
    )]
    PublicKey,
    /// The private key does not fit the algorithm.
    #[error(
        "this is no private key for the algorithm (RSA needs 2048 bits or more); `openssl pkey -in \
         FILE` converts other formats to PKCS #8"
    )]
    PrivateKey,
    /// What the one signs, the other refuses.
    #[error(
        "it does not belong to the public key; `openssl pkey -in FILE -pubout` prints the one that \
         does"
    )]
    NoPair,
    /// This build has no JWT.
    #[error("this program was built without the cargo feature `etcd`")]
    NotBuilt,
}

/// The algorithms of [`Jwt::new`]. None has a shared secret: who can check a token cannot make one.
pub const ALGORITHMS: &str = "RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512, EdDSA";

/// Who asks with a token. Where JWT is on, no other token counts: those never expire.
pub fn asker(jwt: Option<&Jwt>, token: &str) -> Asker {
    // As HTTP clients write it. Source: etcd's `AuthInfoFromCtx`.
    let token = token.strip_prefix("Bearer ").unwrap_or(token);
    match jwt {
        None => Asker::Token(token.to_owned()),
        // The state machine refuses an empty token, unless users are off.
        Some(jwt) => jwt.check(token).unwrap_or(Asker::Token(String::new())),
    }
}
