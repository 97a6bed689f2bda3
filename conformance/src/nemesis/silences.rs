//! Times in which no renewal of a lease was acknowledged for its whole time to live. etcd's clients
//! give a lease up then, whether or not it lives.
//!
//! A group without a quorum cannot help that. The faults of one node must not cause it.

use super::{
    Span,
    fault::{CRAWL_MAX, Fault},
    renewals::TTL,
};
use std::{collections::BTreeSet, time::Duration};

/// For so long after its fault, a node may still start, recover or catch up.
const RECOVERY: Duration = Duration::from_secs(10);
/// Time to dial again, and for an election.
const RECONNECTION: Duration = Duration::from_secs(3);
/// The resolution of [`checked_percent`].
const STEP: Duration = Duration::from_millis(100);

/// Its ends count from the beginning of the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    pub(super) group: i32,
    pub(super) from: Duration,
    pub(super) to: Duration,
}

impl Silence {
    pub(super) fn is_excused(&self, faults: &[Span]) -> bool {
        is_excused(faults, self.from, self.to)
    }
}

/// Whether more was wrong in this time than one node.
fn is_excused(faults: &[Span], from: Duration, to: Duration) -> bool {
    let mut impaired = BTreeSet::new();
    for span in faults.iter().filter(|span| span.from < to) {
        // `None` stands for all nodes.
        let (node, aftermath) = match &span.fault {
            Fault::Clock(..) | Fault::Regroup => continue,
            Fault::SlowDisk(node, _)
            | Fault::CrawlingDisk(node, _)
            | Fault::StalledDisk(node)
            | Fault::FullDisk { node, .. } => (Some(node), CRAWL_MAX),
            Fault::Kill(node)
            | Fault::Stop(node)
            | Fault::OldCopy(node)
            | Fault::Wipe(node)
            | Fault::Replace(node) => (Some(node), RECOVERY),
            Fault::Pause(node) | Fault::OneWay { from: node, .. } => (Some(node), RECONNECTION),
            Fault::Partition(side) => (side.first().filter(|_| side.len() == 1), RECONNECTION),
            Fault::Ring
            | Fault::Delay(_)
            | Fault::Reset
            | Fault::Silent
            | Fault::Names
            | Fault::Lead => (None, RECONNECTION),
            Fault::AllDisksSlow(_) => (None, CRAWL_MAX),
            // Their requests and copies outlast them.
            Fault::Large | Fault::SlowLinks(_) | Fault::LogGrowth | Fault::Members(_) => {
                (None, RECOVERY)
            }
        };
        impaired.extend((span.to + aftermath > from).then_some(node));
    }
    impaired.len() > 1 || impaired.contains(&None)
}

/// The percentage of a run in which a silence could have begun without an excuse.
pub(super) fn checked_percent(faults: &[Span], lasted: Duration) -> u64 {
    let starts = (0..).map(|step| STEP * step).take_while(|from| *from + TTL <= lasted);
    let checked = starts.clone().filter(|from| !is_excused(faults, *from, *from + TTL));
    (100 * checked.count() / starts.count().max(1)) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_faulty_node_is_no_excuse() {
        let at = Duration::from_secs;
        let span = |fault, from, to| Span { fault, from: at(from), to: at(to) };
        let silence = Silence { group: 1, from: at(30), to: at(34) };
        for (other, expected) in [
            (span(Fault::StalledDisk(1), 20, 28), false),
            (span(Fault::StalledDisk(2), 10, 20), false),
            (span(Fault::StalledDisk(2), 20, 28), true),
            (span(Fault::Kill(2), 10, 15), false),
            (span(Fault::Kill(2), 20, 25), true),
            (span(Fault::Kill(2), 35, 40), false),
            (span(Fault::Kill(1), 20, 25), false),
            (span(Fault::Clock(2, 9), 20, 35), false),
            (span(Fault::Ring, 20, 25), false),
            (span(Fault::Ring, 20, 28), true),
        ] {
            let faults = [span(Fault::StalledDisk(1), 29, 40), other];
            assert_eq!(silence.is_excused(&faults), expected, "{faults:?}");
        }
        assert_eq!(checked_percent(&[span(Fault::Kill(1), 0, 7)], at(23)), 100);
        assert_eq!(checked_percent(&[span(Fault::Ring, 0, 7)], at(23)), 50);
    }
}
