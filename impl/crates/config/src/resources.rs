//! Reads where a node's machine is, and what the node may use of it: threads, memory and bandwidth.

use roadstead_base::{
    memory,
    settings::{ConfigError, Limits, Problem, section::Section},
};
use std::num::NonZero;

/// The default rate at which a node sends data to new members.
pub const COPY_BYTES_PER_SECOND: NonZero<u64> = NonZero::new(16 << 20).unwrap();

const THREADS_MAX: u64 = 1_024;
const BYTES_MAX: u64 = 1 << 40;
const COPY_BYTES_MIN: u64 = 1 << 20;
/// As for a label of Kubernetes.
const ZONE_BYTES_MAX: usize = 63;

/// See the fields of [`NodeConfig`](crate::NodeConfig) with the same names.
pub(super) struct Resources {
    pub(super) threads: Option<usize>,
    pub(super) memory_bytes: Option<u64>,
    pub(super) copy_bytes_per_second: NonZero<u64>,
    pub(super) zone: Option<String>,
}

pub(super) fn read(
    top: &Section<'_>,
    limits: &Limits,
    peers: usize,
) -> Result<Resources, ConfigError> {
    let threads = top.integer("threads", 0, THREADS_MAX)?.map(|threads| threads as usize);
    let memory_bytes = read_memory(top, limits, peers)?;
    let rate = top.integer("copy_bytes_per_second", COPY_BYTES_MIN, BYTES_MAX)?;
    let copy_bytes_per_second = rate.and_then(NonZero::new).unwrap_or(COPY_BYTES_PER_SECOND);
    Ok(Resources { threads, memory_bytes, copy_bytes_per_second, zone: read_zone(top)? })
}

/// In lower case: two spellings of one zone would put two members there.
fn read_zone(top: &Section<'_>) -> Result<Option<String>, ConfigError> {
    const ALLOWED: &str = "1 to 63 ASCII letters, digits, '-', '_' or '.', such as \"eu-west-1a\"";
    let Some(zone) = top.string("zone", ALLOWED)? else { return Ok(None) };
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if (1..=ZONE_BYTES_MAX).contains(&zone.len()) && zone.bytes().all(is_plain) {
        return Ok(Some(zone.to_ascii_lowercase()));
    }
    let (value, allowed) = (format!("{zone:?}"), ALLOWED.to_owned());
    Err(top.refuse("zone", Problem::OutOfRange { value, allowed }))
}

fn read_memory(
    top: &Section<'_>,
    limits: &Limits,
    peers: usize,
) -> Result<Option<u64>, ConfigError> {
    let Some(bytes) = top.integer("memory_bytes", 0, BYTES_MAX)? else { return Ok(None) };
    let least = memory::fit(limits, peers as u64, bytes).bytes;
    if bytes < least {
        let rule = format!(
            "with these peers and [limits] it must be at least \"{}MiB\"",
            least.div_ceil(1 << 20)
        );
        return Err(
            top.refuse("memory_bytes", Problem::Conflict { value: bytes.to_string(), rule })
        );
    }
    Ok(Some(bytes))
}
