//! Chooses the lane for a leader's answers to forwarded writes.
//!
//! A small write may have a large answer, and a follower forwards thousands at once. Nobody
//! acknowledges an answer, so a group's quota is reset each period instead of being released.

use super::timers::Millis;
use roadstead_base::{flow::Quota, response::Response, settings::Limits};
use roadstead_env::batch_size;
use roadstead_spec::{GroupId, NodeId, wire::Lane};

const PERIOD_MS: u64 = 400;
/// What a group may send in a period by the control lane, and into the last share of the bulk
/// lane's queue: a tenth of a link of 100 Mbit/s.
pub(super) const PERIOD_BYTES: usize = 512 << 10;
/// An answer of so many bytes is hardly longer than its write was, and is not counted.
const SHORT_BYTES_MAX: usize = 256;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct AnswerLanes {
    /// When the period began; `None` before the first answer.
    since: Option<Millis>,
    sent: Quota<((NodeId, GroupId), Lane)>,
}

impl AnswerLanes {
    /// The lane for an answer of so many bytes; `None` if there is no room for it. `room`: what the
    /// bulk lane to that node took when this turn began, in bytes.
    pub(crate) fn lane_for(
        &mut self,
        now: Millis,
        limits: &Limits,
        to: (NodeId, GroupId),
        bytes: usize,
        room: usize,
    ) -> Option<Lane> {
        if bytes <= SHORT_BYTES_MAX {
            return Some(Lane::Control);
        }
        if self.since.is_none_or(|since| now.since(since) >= PERIOD_MS) {
            *self = Self { since: Some(now), sent: Quota::default() };
        }
        let sent = |lane| self.sent.usage((to, lane)).bytes;
        if Lane::of_bytes(bytes) == Lane::Control
            && sent(Lane::Control) + bytes <= batch_size(512, PERIOD_BYTES)
        {
            self.sent.charge((to, Lane::Control), bytes);
            return Some(Lane::Control);
        }
        // The last share of the queue is kept for entries, and for groups that have sent little.
        let kept = if sent(Lane::Bulk) < batch_size(512, PERIOD_BYTES) {
            0
        } else {
            limits.group_share_of_peer_queue()
        };
        (room > kept).then(|| {
            self.sent.charge((to, Lane::Bulk), bytes);
            Lane::Bulk
        })
    }
}

/// What is sent in place of an answer for which there is no room.
pub(crate) fn left_out(bytes: usize) -> Response {
    let why = format!(
        "the write is committed, but its response ({bytes} bytes) was dropped because the \
         connection from the leader is congested"
    );
    Response::Unknown { why }
}
