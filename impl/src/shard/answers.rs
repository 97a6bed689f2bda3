//! A leader's answers to forwarded writes: by which lane.
//!
//! A small write may have a large answer, and a follower forwards thousands at once. Nobody
//! acknowledges an answer, so what a group sends by the control lane is counted per period.

use super::{response::Response, timers::Millis};
use roadstead_spec::{GroupId, NodeId, wire::Lane};
use std::collections::BTreeMap;

/// A group sends what counts as small in this time: a tenth of a link of 100 Mbit/s.
const PERIOD_MS: u64 = 50;
/// An answer of so many bytes is hardly longer than its write was, and is not counted.
const SHORT_BYTES_MAX: usize = 256;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// When the period began; `None` before the first answer.
    since: Option<Millis>,
    /// What has gone by the control lane in this period.
    control_bytes: BTreeMap<(NodeId, GroupId), usize>,
}

impl Answers {
    /// What is sent for this outcome, and by which lane. `is_behind`: the bulk lane to that node
    /// has no more room than is kept for entries.
    pub(crate) fn send(
        &mut self,
        now: Millis,
        to: (NodeId, GroupId),
        response: Response,
        is_behind: bool,
    ) -> (Response, Lane) {
        let bytes = response.answer_bytes();
        match self.lane_for(now, to, bytes) {
            Lane::Bulk if is_behind => {
                let why = format!(
                    "the write is committed, but its answer has {bytes} bytes, and the connection \
                     from the leader is behind"
                );
                (Response::Unknown { why }, Lane::Control)
            }
            lane => (response, lane),
        }
    }

    fn lane_for(&mut self, now: Millis, to: (NodeId, GroupId), bytes: usize) -> Lane {
        if bytes <= SHORT_BYTES_MAX {
            return Lane::Control;
        }
        if self.since.is_none_or(|since| now.since(since) >= PERIOD_MS) {
            self.since = Some(now);
            self.control_bytes.clear();
        }
        let sent = self.control_bytes.entry(to).or_default();
        let lane = Lane::of_bytes(*sent + bytes);
        if lane == Lane::Control {
            *sent += bytes;
        }
        lane
    }
}
