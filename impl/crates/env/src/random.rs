//! Random numbers.

use super::{clock, simulator};
use rand::{TryRng, rngs::SysRng};
use std::io;

/// Fills the buffer with bytes that are fit for secrets.
pub fn fill(bytes: &mut [u8]) -> io::Result<()> {
    match simulator() {
        Some(simulator) => simulator.fill_random(bytes),
        None => SysRng.try_fill_bytes(bytes).map_err(io::Error::other)?,
    }
    Ok(())
}

/// A number that is fit for secrets.
pub fn number() -> io::Result<u64> {
    let mut bytes = [0; 8];
    fill(&mut bytes).map(|()| u64::from_le_bytes(bytes))
}

/// A seed for jitter and nonces. It need not be secret, so it falls back to the clock.
pub fn seed() -> u64 {
    let clock = |_| clock::unix_time().as_nanos() as u64 ^ u64::from(std::process::id());
    number().unwrap_or_else(clock)
}
