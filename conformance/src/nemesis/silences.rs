//! Times in which no renewal of a lease was acknowledged for its whole time to live. etcd's clients
//! give a lease up then, whether or not it lives.
//!
//! A group without a quorum cannot help that. One sick disk must not cause it.

use super::{
    Span,
    fault::{CRAWL_MAX, Fault},
};
use std::{collections::BTreeSet, time::Duration};

/// For so long after another fault, nodes may still start, dial or catch up.
const AFTERMATH: Duration = Duration::from_secs(10);

/// Its ends count from the beginning of the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    pub(super) group: i32,
    pub(super) from: Duration,
    pub(super) to: Duration,
}

impl Silence {
    /// Whether more was wrong than the disk of one node.
    pub(super) fn is_excused(&self, faults: &[Span]) -> bool {
        let mut sick = BTreeSet::new();
        for span in faults.iter().filter(|span| span.from < self.to) {
            match span.fault {
                Fault::SlowDisk(node, _)
                | Fault::CrawlingDisk(node, _)
                | Fault::StalledDisk(node)
                | Fault::FullDisk { node, .. } => {
                    sick.extend((span.to + CRAWL_MAX > self.from).then_some(node));
                }
                _ if span.to + AFTERMATH > self.from => return true,
                _ => {}
            }
        }
        sick.len() > 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_sick_disk_is_no_excuse() {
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
        ] {
            let faults = [span(Fault::StalledDisk(1), 29, 40), other];
            assert_eq!(silence.is_excused(&faults), expected, "{faults:?}");
        }
    }
}
