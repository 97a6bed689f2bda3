//! Reads what a node may use of its machine: threads, memory and bandwidth.

use super::Extras;
use roadstead_base::{
    memory,
    settings::{ConfigError, Limits, Problem, section::Section},
};
use std::num::NonZero;

const THREADS_MAX: u64 = 1_024;
const BYTES_MAX: u64 = 1 << 40;
const COPY_BYTES_MIN: u64 = 1 << 20;

/// Those keys at the top of the file. All other extras have their defaults.
pub(super) fn read(
    top: &Section<'_>,
    limits: &Limits,
    peers: usize,
) -> Result<Extras, ConfigError> {
    let threads = top.integer("threads", 0, THREADS_MAX)?.map(|threads| threads as usize);
    let memory_bytes = read_memory(top, limits, peers)?;
    let copy_bytes_per_second =
        top.integer("copy_bytes_per_second", COPY_BYTES_MIN, BYTES_MAX)?.and_then(NonZero::new);
    Ok(Extras { threads, memory_bytes, copy_bytes_per_second, ..Extras::default() })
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
