//! The Ed25519 keys with which nodes sign their messages in PBFT groups.
//!
//! A stolen key counts as one Byzantine member. Verification is strict, so that all members accept
//! the same signatures.

#[doc(inline)]
pub use {
    roadstead_base::keys::{KeyError, Keyring, NotPublicKey, PublicKey, SecretKey, Verify},
    roadstead_spec::wire::body::Signature,
};
