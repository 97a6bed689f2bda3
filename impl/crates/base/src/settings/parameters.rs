//! Timers and limits: every number that an operator may tune, with its unit, default and allowed
//! range in one place.
//!
//! The table is the struct: a parameter that is not in the table cannot exist, and tests check the
//! documentation against the table.

use std::time::Duration;

use crate::settings::CHUNK_BYTES_MAX;
use roadstead_spec::wire::{ENTRY_BYTES_MAX, FRAME_BYTES_MAX};

use serde::Deserialize;

use super::{Invalid, Number, Problem};

/// Describes a numeric configuration setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// The TOML table that contains the setting: `timers` or `limits`.
    pub section: &'static str,
    /// The setting's key. If the setting has a unit, the key ends with it.
    pub key: &'static str,
    /// The default value.
    pub default: u64,
    /// The default value with `profile = "fast"`.
    pub fast: u64,
    /// The minimum allowed value.
    pub min: u64,
    /// The maximum allowed value.
    pub max: u64,
    /// The description, taken from the field's documentation.
    pub about: &'static str,
}

/// How a number of the file becomes a field and back.
trait Value: Copy {
    fn from_number(number: u64) -> Self;
    fn to_number(self) -> u64;
}

/// Keys of durations end in `_ms`.
impl Value for Duration {
    fn from_number(number: u64) -> Self {
        Self::from_millis(number)
    }
    fn to_number(self) -> u64 {
        u64::try_from(self.as_millis()).unwrap_or(u64::MAX)
    }
}

/// Sizes and counts of things in memory. The ranges below fit a 32-bit address space except where a
/// machine of that size has no use for them.
impl Value for usize {
    fn from_number(number: u64) -> Self {
        Self::try_from(number).unwrap_or(Self::MAX)
    }
    fn to_number(self) -> u64 {
        self as u64
    }
}

/// Distances in the log.
impl Value for u64 {
    fn from_number(number: u64) -> Self {
        number
    }
    fn to_number(self) -> u64 {
        self
    }
}

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

macro_rules! parameters {
    ($(#[$doc:meta])* $name:ident in $section:literal as $table:ident $(with $more:ident: $of:ident)? {
        $(
            $(#[doc = $about:literal])+
            $field:ident: $ty:ty = $key:literal,
                $default:expr, fast $fast:expr, $min:expr => $max:expr;
        )+
    }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub struct $name {
            $( $(#[doc = $about])+ pub $field: $ty, )+
        }

        /// The keys that a configuration file sets.
        #[derive(Clone, Copy, Debug, Default, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct $table {
            $( $more: Option<$of>, )?
            $( #[serde(rename = $key)] $field: Number<{ $min }, { $max }>, )+
        }

        impl $name {
            /// Every parameter of this table, in the order of the fields.
            pub const PARAMETERS: &'static [Parameter] = &[$(Parameter {
                section: $section,
                key: $key,
                default: $default,
                fast: $fast,
                min: $min,
                max: $max,
                about: concat!($($about),+),
            }),+];

            fn of_defaults(choose: impl Fn(&Parameter) -> u64) -> Self {
                let mut parameters = Self::PARAMETERS.iter().map(choose);
                Self { $( $field: Value::from_number(parameters.next().unwrap_or($default)), )+ }
            }

            fn overridden(self, table: &$table) -> Self {
                Self { $( $field: table.$field.0.map_or(self.$field, Value::from_number), )+ }
            }

            fn check_ranges(&self) -> Result<(), Invalid> {
                $( check_range($section, $key, Value::to_number(self.$field), $min, $max)?; )+
                Ok(())
            }
        }
    };
}

parameters! {
    /// Timeouts and intervals.
    Timers in "timers" as TimersTable with profile: Profile {
        /// Interval between a leader's heartbeats, shared by all groups on the node.
        heartbeat: Duration = "heartbeat_ms", 100, fast 50, 5 => 60_000;
        /// Time without leader contact before a follower starts an election; randomized between one
        /// and two times this value.
        election_timeout: Duration = "election_timeout_ms", 1_000, fast 300, 50 => 600_000;
        /// If an fsync takes this long, the disk is considered stalled and leaders on this node
        /// step down.
        disk_stall: Duration = "disk_stall_ms", 5_000, fast 2_000, 500 => 600_000;
        /// How long a node keeps its replica after removal from a group, in case it is added again.
        removed_keep: Duration = "removed_keep_ms", 60_000, fast 1_000, 100 => 86_400_000;
        /// Timeout for client requests that have no deadline of their own.
        request_timeout: Duration = "request_timeout_ms", 5_000, fast 5_000, 50 => 600_000;
        /// Timeout for connecting to a peer.
        connect_timeout: Duration = "connect_timeout_ms", 1_000, fast 500, 10 => 60_000;
        /// Timeout for protocol detection and the handshake on a new connection.
        handshake_timeout: Duration = "handshake_timeout_ms", 3_000, fast 1_000, 10 => 60_000;
        /// A connection is closed if a partly received frame or request makes no progress for this
        /// long.
        read_timeout: Duration = "read_timeout_ms", 10_000, fast 5_000, 50 => 600_000;
        /// Time without traffic before an HTTP/2 client is pinged.
        keepalive_interval: Duration = "keepalive_interval_ms",
            10_000, fast 5_000, 50 => 86_400_000;
        /// How long a pinged client may neither send nor read before it is disconnected.
        keepalive_timeout: Duration = "keepalive_timeout_ms", 20_000, fast 5_000, 50 => 86_400_000;
        /// Initial backoff before reconnecting to a peer; doubles after each failure, with jitter.
        reconnect_min: Duration = "reconnect_min_ms", 50, fast 20, 1 => 60_000;
        /// Maximum backoff before reconnecting to a peer.
        reconnect_max: Duration = "reconnect_max_ms", 2_000, fast 500, 1 => 600_000;
        /// Maximum time before applied state is fsynced; after a crash, newer entries are replayed
        /// from the log.
        state_sync: Duration = "state_sync_ms", 5_000, fast 5_000, 100 => 600_000;
        /// How long a node waits for in-flight work during shutdown.
        shutdown: Duration = "shutdown_ms", 5_000, fast 5_000, 0 => 600_000;
    }
}

parameters! {
    /// Size and concurrency limits. A request that finds a queue full is rejected with a retryable
    /// error, so memory use stays bounded.
    Limits in "limits" as LimitsTable {
        /// Maximum size of a client's command. Followers accept the leader's entries regardless of
        /// this limit.
        max_entry_bytes: usize = "max_entry_bytes",
            8 * MIB, fast 8 * MIB, KIB => ENTRY_BYTES_MAX as u64;
        /// Maximum size of an outgoing frame, unless it carries a single larger entry.
        max_frame_bytes: usize = "max_frame_bytes",
            256 * KIB, fast 256 * KIB, 4 * KIB => FRAME_BYTES_MAX as u64;
        /// Maximum unacknowledged append messages per follower and group.
        inflight_messages: usize = "inflight_messages", 128, fast 128, 1 => 4_096;
        /// Maximum unacknowledged entries per follower and group.
        inflight_entries: usize = "inflight_entries", 16_384, fast 16_384, 1 => 1_048_576;
        /// Maximum entries per append message.
        entries_per_message: usize = "entries_per_message", 1_024, fast 1_024, 1 => 65_536;
        /// Maximum pending writes per group; further writes are rejected as busy.
        group_writes: usize = "group_writes", 16_384, fast 16_384, 1 => 1_048_576;
        /// Maximum bytes of pending writes per group. The same limit applies separately to pending
        /// queries.
        group_write_bytes: usize = "group_write_bytes",
            64 * MIB, fast 64 * MIB, 64 * KIB => 4 * GIB;
        /// Maximum pending reads per group; further reads are rejected as busy.
        group_reads: usize = "group_reads", 16_384, fast 16_384, 1 => 1_048_576;
        /// Maximum bulk data queued for one peer; the rest stays in the log. Heartbeats bypass this
        /// queue.
        peer_queue_bytes: usize = "peer_queue_bytes", 32 * MIB, fast 32 * MIB, 128 * KIB => 4 * GIB;
        /// Budget for committed but unapplied entries across all groups; a group that uses more
        /// than remains free rejects writes.
        apply_queue_bytes: usize = "apply_queue_bytes", 128 * MIB, fast 128 * MIB, MIB => 16 * GIB;
        /// Memory for recent entries of all logs, for followers that are slightly behind; older
        /// entries are read from disk.
        log_cache_bytes: usize = "log_cache_bytes", 64 * MIB, fast 64 * MIB, MIB => 64 * GIB;
        /// Applied entries after which a group takes a snapshot and compacts its log.
        snapshot_entries: u64 = "snapshot_entries", 100_000, fast 100_000, 100 => 1_000_000_000;
        /// Maximum log size that a group retains after compaction. Twice this size triggers
        /// compaction, regardless of the entry count.
        snapshot_bytes: u64 = "snapshot_bytes", 64 * MIB, fast 64 * MIB, MIB => 1_024 * GIB;
        /// Entries retained before the snapshot, so that a briefly absent follower can catch up
        /// from the log.
        snapshot_keep_entries: u64 = "snapshot_keep_entries",
            10_000, fast 10_000, 0 => 1_000_000_000;
        /// Size of a snapshot chunk, capped at 256 KiB. A larger item gets its own chunk.
        snapshot_chunk_bytes: usize = "snapshot_chunk_bytes",
            128 * KIB, fast 128 * KIB, 4 * KIB => 8 * MIB;
        /// Initial window of all catch-up traffic to one peer. It grows with the link's rate, up to
        /// `peer_queue_bytes`.
        snapshot_window_bytes: usize = "snapshot_window_bytes",
            MIB, fast MIB, 16 * KIB => 256 * MIB;
        /// Maximum open connections, if the open file limit allows; further ones are closed.
        max_connections: usize = "max_connections", 65_536, fast 65_536, 16 => 1_000_000;
        /// Maximum pending requests per client connection; at the limit, the node stops reading
        /// from it.
        connection_requests: usize = "connection_requests", 4_096, fast 4_096, 1 => 1_048_576;
        /// Largest body of a request to the admin API.
        http_body_bytes: usize = "http_body_bytes", MIB, fast MIB, KIB => 64 * MIB;
        /// Maximum number of groups on this node.
        max_groups: usize = "max_groups", 100_000, fast 100_000, 1 => 1_000_000;
    }
}

/// The minimum ratio of the election timeout to the heartbeat interval, so that a single lost
/// heartbeat does not trigger an election.
pub const HEARTBEATS_PER_ELECTION_TIMEOUT: u32 = 3;

/// Bytes of a message besides its largest entry, generously.
pub(crate) const FRAME_OVERHEAD: usize = 64 * 1024;

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Profile {
    Default,
    Fast,
}

impl TimersTable {
    /// The timers of the profile, with the numbers that are set.
    pub fn check(&self) -> Result<Timers, Invalid> {
        let is_fast = matches!(self.profile, Some(Profile::Fast));
        let timers = if is_fast { Timers::fast() } else { Timers::default() }.overridden(self);
        timers.check().map(|()| timers)
    }

    /// Whether it chooses the heartbeat interval or the election timeout.
    pub fn sets_elections(&self) -> bool {
        self.profile.is_some() || self.heartbeat.0.or(self.election_timeout.0).is_some()
    }
}

impl LimitsTable {
    /// The default limits, with the numbers that are set.
    pub fn check(&self) -> Result<Limits, Invalid> {
        let limits = Limits::default().overridden(self);
        limits.check().map(|()| limits)
    }
}

impl Timers {
    /// Timers for networks and disks with latencies up to tens of milliseconds. Failover takes at
    /// most about one second.
    pub fn fast() -> Self {
        Self::of_defaults(|parameter| parameter.fast)
    }

    /// Validates the range of each timer and the constraints between timers.
    pub fn check(&self) -> Result<(), Invalid> {
        self.check_ranges()?;
        if self.election_timeout < self.heartbeat * HEARTBEATS_PER_ELECTION_TIMEOUT {
            let (heartbeat, timeout) =
                (self.heartbeat.as_millis(), self.election_timeout.as_millis());
            let rule = format!(
                "it must be at least {HEARTBEATS_PER_ELECTION_TIMEOUT} times heartbeat_ms \
                 ({heartbeat}), or one lost heartbeat triggers an election"
            );
            return conflict("timers.election_timeout_ms", timeout, rule);
        }
        if self.reconnect_max < self.reconnect_min {
            let rule = format!(
                "it must be at least reconnect_min_ms ({})",
                self.reconnect_min.as_millis()
            );
            return conflict("timers.reconnect_max_ms", self.reconnect_max.as_millis(), rule);
        }
        Ok(())
    }
}

impl Default for Timers {
    fn default() -> Self {
        Self::of_defaults(|parameter| parameter.default)
    }
}

impl Limits {
    /// Bytes of bulk data with which one group has its part of the queue to a peer: four fill it.
    pub const fn group_share_of_peer_queue(&self) -> usize {
        self.peer_queue_bytes / 4
    }

    /// Validates the range of each limit and the constraints between limits.
    pub fn check(&self) -> Result<(), Invalid> {
        self.check_ranges()?;
        let largest = self.max_entry_bytes;
        let queue_min = largest.max(self.max_frame_bytes) + FRAME_OVERHEAD;
        if self.peer_queue_bytes < queue_min {
            let rule = format!("the largest entry or frame must fit: at least {queue_min}");
            return conflict("limits.peer_queue_bytes", self.peer_queue_bytes, rule);
        }
        for (key, bytes) in [
            ("limits.group_write_bytes", self.group_write_bytes),
            ("limits.apply_queue_bytes", self.apply_queue_bytes),
        ] {
            if bytes < largest {
                return conflict(
                    key,
                    bytes,
                    format!(
                        "it must be at least max_entry_bytes ({largest}), or the largest entry \
                         would not fit"
                    ),
                );
            }
        }
        if self.snapshot_window_bytes < self.snapshot_chunk_bytes {
            let rule = format!(
                "one chunk must fit: at least snapshot_chunk_bytes ({})",
                self.snapshot_chunk_bytes
            );
            return conflict("limits.snapshot_window_bytes", self.snapshot_window_bytes, rule);
        }
        Ok(())
    }

    /// The limits that a node works with, and a warning for each one that is lower than asked for.
    /// A value that a release has accepted must not keep a later one from starting.
    pub fn bounded(mut self) -> Self {
        let bound = |key: &str, value: &mut usize, max: usize, why: &str| {
            if *value > max {
                tracing::warn!(
                    "limits.{key} is {value}, but the node uses {max}: {why}; set {key} = {max} \
                     under [limits]"
                );
                *value = max;
            }
        };
        bound(
            "snapshot_window_bytes",
            &mut self.snapshot_window_bytes,
            self.peer_queue_bytes / 2,
            "with more than half of peer_queue_bytes, chunks are dropped before they are sent",
        );
        bound(
            "snapshot_chunk_bytes",
            &mut self.snapshot_chunk_bytes,
            CHUNK_BYTES_MAX.min(self.snapshot_window_bytes),
            "a snapshot chunk can be at most 256 KiB, and must fit into snapshot_window_bytes",
        );
        self
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self::of_defaults(|parameter| parameter.default)
    }
}

fn check_range(section: &str, key: &str, number: u64, min: u64, max: u64) -> Result<(), Invalid> {
    if (min..=max).contains(&number) {
        return Ok(());
    }
    let allowed = format!("a whole number, {min} to {max}");
    Err(Invalid::new(
        format!("{section}.{key}"),
        Problem::OutOfRange { value: number.to_string(), allowed },
    ))
}

fn conflict(key: &str, value: impl ToString, rule: String) -> Result<(), Invalid> {
    Err(Invalid::new(key, Problem::Conflict { value: value.to_string(), rule }))
}

#[cfg(test)]
mod tests {
    use super::Limits;

    #[test]
    fn snapshots_are_bounded_by_what_reaches_a_peer() {
        let bounded = |snapshot_chunk_bytes, snapshot_window_bytes, peer_queue_bytes| {
            let asked = Limits {
                snapshot_chunk_bytes,
                snapshot_window_bytes,
                peer_queue_bytes,
                max_entry_bytes: 1 << 10,
                max_frame_bytes: 4 << 10,
                ..Limits::default()
            };
            let used = asked.bounded();
            assert_eq!((asked.check(), used.check()), (Ok(()), Ok(())));
            (used.snapshot_chunk_bytes, used.snapshot_window_bytes)
        };
        assert_eq!(Limits::default().bounded(), Limits::default());
        assert_eq!(bounded(8 << 20, 8 << 20, 32 << 20), (256 << 10, 8 << 20));
        assert_eq!(bounded(128 << 10, 32 << 20, 32 << 20), (128 << 10, 16 << 20));
        assert_eq!(bounded(128 << 10, 1 << 20, 128 << 10), (64 << 10, 64 << 10));
    }
}
