//! Where a node's machine is, and what the node may use of it.

use crate::{
    schema::File,
    values::{conflict, not_allowed},
};
use roadstead_base::{
    memory,
    settings::{Invalid, Limits},
};
use std::num::NonZero;

/// The default rate at which a node sends data to new members.
pub const COPY_BYTES_PER_SECOND: NonZero<u64> = NonZero::new(16 << 20).unwrap();

/// As for a label of Kubernetes.
const ZONE_BYTES_MAX: usize = 63;

/// In lower case: two spellings of one zone would put two members there.
pub(super) fn read_zone(zone: &str) -> Result<String, Invalid> {
    const ALLOWED: &str = "1 to 63 ASCII letters, digits, '-', '_' or '.', such as \"eu-west-1a\"";
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if (1..=ZONE_BYTES_MAX).contains(&zone.len()) && zone.bytes().all(is_plain) {
        return Ok(zone.to_ascii_lowercase());
    }
    Err(not_allowed("zone", format!("{zone:?}"), ALLOWED))
}

pub(super) fn read_memory(
    file: &File,
    limits: &Limits,
    peers: usize,
) -> Result<Option<u64>, Invalid> {
    let Some(bytes) = file.memory_bytes.0 else { return Ok(None) };
    let least = memory::fit(limits, peers as u64, bytes).bytes;
    if bytes < least {
        let rule = format!(
            "with these peers and [limits] it must be at least \"{}MiB\"",
            least.div_ceil(1 << 20)
        );
        return Err(conflict("memory_bytes", bytes, rule));
    }
    Ok(Some(bytes))
}
