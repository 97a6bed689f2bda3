//! What both protocols share when members [compare](crate::comparisons) their states: how often
//! they do, and what an operator reads if one differs.

use crate::options::ShardOptions;
use roadstead_spec::{GroupId, Index};
use roadstead_store::Protocol;

pub(crate) const PAGE: &str = "docs/operate/alarms.md";
/// Election timeouts between two passes over a state that changes.
const PASS_EVERY: u64 = 60;
/// Bytes per millisecond that a node reads for comparisons, on average: about 2 MB per second, a
/// hundredth of a core.
pub(crate) const READ_RATE: u64 = 2 << 10;

/// Milliseconds between two comparisons of a whole state of so many bytes.
pub(crate) fn pause(options: &ShardOptions, state_bytes: u64) -> u64 {
    (PASS_EVERY * options.election_ms()).max(state_bytes / READ_RATE)
}

/// Why a member has stopped, and how it comes back.
pub(crate) fn outvoted(group: GroupId, protocol: Protocol, at: Index) -> String {
    format!(
        "the state of this member of group {group} differs from that of a quorum after entry \
         {at}: its data is damaged, or its state machine is not deterministic; this member no \
         longer serves or votes, and the others keep running; {}",
        way_back(group, protocol)
    )
}

pub(crate) fn way_back(group: GroupId, protocol: Protocol) -> String {
    match protocol {
        Protocol::Raft => {
            format!("to rebuild the replica, stop its node, {} ({PAGE})", repair(group))
        }
        Protocol::Pbft => format!(
            "to rebuild the replica, stop its node, {}; then run `roadstead node rekey NODE` \
             ({PAGE})",
            repair(group)
        ),
    }
}

pub(crate) fn repair(group: GroupId) -> String {
    format!("run `roadstead repair DATA --group {group} --yes`, and start the node")
}
