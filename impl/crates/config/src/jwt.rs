//! `[jwt]`: the keys that sign and verify users' tokens.

use crate::schema::keys_of;
use roadstead_base::{
    input,
    settings::{
        error::{ConfigError, Problem},
        section::Section,
    },
};
use roadstead_kv::jwt::{ALGORITHMS, Jwt, JwtError};
use std::time::Duration;

/// As etcd's.
const TTL_SECONDS: u64 = 300;
/// Thirty days.
const TTL_SECONDS_MAX: u64 = 30 * 24 * 3600;

/// `None` without the table.
pub(super) fn read(top: &Section<'_>) -> Result<Option<Jwt>, ConfigError> {
    let jwt = top.table("jwt", &keys_of("jwt"))?;
    if !jwt.is_there() {
        return Ok(None);
    }
    let pem = |key| {
        let Some(file) = jwt.path(key, "the path of a PEM file")? else { return Ok(None) };
        input::read_text(&file).map(|text| Some(text.into_bytes())).map_err(|error| {
            let why = format!("{} cannot be read: {error}", file.display());
            jwt.refuse(key, Problem::Key { why })
        })
    };
    let algorithm = jwt.required("algorithm", "\"ES256\"", jwt.string("algorithm", ALGORITHMS)?)?;
    let public = jwt.required("public_key", "\"jwt.pub\"", pem("public_key")?)?;
    let ttl = jwt.integer("ttl_seconds", 1, TTL_SECONDS_MAX)?.unwrap_or(TTL_SECONDS);
    let keys =
        Jwt::new(algorithm, &public, pem("private_key")?.as_deref(), Duration::from_secs(ttl));
    keys.map(Some).map_err(|error| {
        let key = match error {
            JwtError::Algorithm | JwtError::NotBuilt => "algorithm",
            JwtError::PublicKey => "public_key",
            JwtError::PrivateKey | JwtError::NoPair => "private_key",
        };
        jwt.refuse(key, Problem::Key { why: error.to_string() })
    })
}
