//! `[jwt]`: the keys that sign and verify users' tokens.

use crate::{
    schema,
    values::{required, secret, unusable},
};
use roadstead_base::settings::Invalid;
use roadstead_kv::jwt::{Jwt, JwtError};
use std::{path::Path, time::Duration};

/// As etcd's.
const TTL_SECONDS: u64 = 300;

pub(super) fn read(jwt: &schema::Jwt, folder: &Path) -> Result<Jwt, Invalid> {
    let algorithm = required("jwt.algorithm", "\"ES256\"", jwt.algorithm.as_ref())?;
    let public = secret("jwt.public_key", &jwt.public_key, folder)?;
    let public = required("jwt.public_key", "\"jwt.pub\"", public)?;
    let private = secret("jwt.private_key", &jwt.private_key, folder)?.map(String::into_bytes);
    let ttl = Duration::from_secs(jwt.ttl_seconds.0.unwrap_or(TTL_SECONDS));
    Jwt::new(algorithm, public.as_bytes(), private.as_deref(), ttl).map_err(|error| {
        let key = match error {
            JwtError::Algorithm | JwtError::NotBuilt => "jwt.algorithm",
            JwtError::PublicKey => "jwt.public_key",
            JwtError::PrivateKey | JwtError::NoPair => "jwt.private_key",
        };
        unusable(key, error)
    })
}
