//! The JSON of replicas that are catching up.

use serde::{Deserialize, Serialize};

/// A transfer of a snapshot or of log entries to a replica that is behind.
// Nodes also exchange it as postcard, so a new field needs a new survey question.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TransferStatus {
    /// The group.
    pub group: i32,
    /// The node that sends.
    pub from: u32,
    /// The node that receives.
    pub to: u32,
    /// The current phase: one of this type's constants, or a phase added by a later release.
    pub phase: String,
    /// Bytes of the snapshot that the receiver has acknowledged.
    pub sent_bytes: u64,
    /// Estimated size of the snapshot, if the state machine reports its size.
    pub snapshot_bytes: Option<u64>,
    /// Bytes of the log that the receiver lacks, or will lack after the snapshot.
    pub log_bytes: u64,
    /// Time since the transfer was queued.
    pub seconds: f64,
}

impl TransferStatus {
    /// The snapshot is queued behind other snapshots for the same node.
    pub const QUEUED: &'static str = "queued";
    /// The snapshot is being sent.
    pub const SNAPSHOT: &'static str = "snapshot";
    /// Log entries are being sent.
    pub const LOG: &'static str = "log";
}
