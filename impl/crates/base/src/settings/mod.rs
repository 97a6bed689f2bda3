//! The settings that several crates read: limits, timers, names and addresses.

mod error;
mod identity;
mod number;
mod parameters;
mod s3;

pub(crate) use self::parameters::FRAME_OVERHEAD;
pub use self::{
    error::{ConfigError, Invalid, Problem},
    identity::{ClusterId, HostPort, NotHostPort, Token},
    number::Number,
    parameters::{
        HEARTBEATS_PER_ELECTION_TIMEOUT, Limits, LimitsTable, Parameter, Timers, TimersTable,
    },
    s3::{S3Credentials, S3Options},
};

/// Largest `chunk_bytes` of a transfer: a chunk travels in one frame and is read in one go between
/// two applies.
pub const CHUNK_BYTES_MAX: usize = 256 << 10;

/// The minimum number of members that can tolerate a Byzantine fault: 3f + 1 with f = 1 (Castro &
/// Liskov 1999, §2).
pub const PBFT_MEMBERS_MIN: usize = 4;
