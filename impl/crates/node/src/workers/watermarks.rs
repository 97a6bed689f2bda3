//! Stores [watermarks](roadstead_spec::watermark) that no write takes to the disk.

use super::Workers;
use roadstead_base::watermarks::SharedWatermarks;
use roadstead_shard::Millis;
use roadstead_store::Submission;
use std::sync::atomic::Ordering;

/// How long the disk must be idle first, so that a stream of writes gets no additional sync.
const IDLE_MS: u64 = 100;

pub(crate) struct Saver {
    watermarks: SharedWatermarks,
    /// The count of storage rounds at the last turn.
    rounds: u64,
    pub(crate) due: Millis,
}

impl Saver {
    pub(crate) const fn new(watermarks: SharedWatermarks) -> Self {
        Self { watermarks, rounds: 0, due: Millis::NEVER }
    }

    fn has_unsaved(&self) -> bool {
        self.watermarks.lock().unsaved().is_some()
    }
}

impl Workers {
    /// After each turn.
    pub(crate) fn save_watermarks_if_idle(&mut self, now: Millis) {
        let (saver, durability) = (&mut self.watermarks, &self.durability);
        let rounds = durability.stats().rounds.load(Ordering::Relaxed);
        let has_synced = std::mem::replace(&mut saver.rounds, rounds) != rounds;
        if has_synced || saver.due == Millis::NEVER {
            saver.due = if saver.has_unsaved() { now.plus(IDLE_MS) } else { Millis::NEVER };
        } else if saver.due <= now {
            saver.due = now.plus(IDLE_MS);
            if durability.is_idle() {
                self.save_watermarks();
            }
        }
    }

    /// Without delay: a peer has connected or gone, or the node stops.
    pub(crate) fn save_watermarks(&mut self) {
        if self.watermarks.has_unsaved() {
            self.make_durable(&mut vec![Submission::of_nobody()]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{run, stepped};
    use roadstead_spec::{NodeId, watermark::Watermark};

    #[test]
    fn watermarks_get_a_sync_of_their_own_only_on_an_idle_disk() {
        run(async {
            let (mut node, peer) = (stepped(&[]).await, NodeId(2));
            let (watermarks, stats) = (
                node.workers.watermarks.watermarks.clone(),
                node.workers.durability.stats().clone(),
            );
            watermarks.lock().connect(peer);
            for round in 1..=5 {
                node.workers.submit_change(roadstead_store::Change::Addresses(Default::default()));
                watermarks.lock().receive(peer, Watermark::start_of(round));
                node.workers.save_watermarks_if_idle(Millis(round * IDLE_MS));
                assert_eq!(stats.rounds.load(Ordering::Relaxed), round);
            }
            let reported = watermarks.lock().report(peer);
            (6..10).for_each(|step| node.workers.save_watermarks_if_idle(Millis(step * IDLE_MS)));
            assert_eq!(stats.rounds.load(Ordering::Relaxed), 6);
            assert!(!node.workers.watermarks.has_unsaved());
            assert_eq!(watermarks.lock().report(peer), reported, "the peer would sync in turn");
        });
    }
}
