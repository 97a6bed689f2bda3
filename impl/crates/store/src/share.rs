//! Chooses the submissions of the next round. Each group has a quota of large submissions per
//! round, so that the votes and small writes of other groups wait for one short sync only.

use super::{
    registry::Change,
    submission::{Submission, Write},
};
use roadstead_base::flow::Quota;
use roadstead_spec::wire::Lane;
use std::collections::BTreeSet;

/// Most bytes of large submissions that one group writes in a round; a larger one goes alone.
pub(crate) const GROUP_ROUND_BYTES_MAX: usize = 4 << 20;

/// Moves what the next round writes from `waiting` to `round`, in order, and returns its weight.
/// Small submissions go at once, unless an earlier one of their group stays: the steps of a group
/// keep their order. [`Change::Forgot`] is a step of all groups: an earlier term or vote that came
/// behind it would undo it.
pub(super) fn take(waiting: &mut Vec<Submission>, round: &mut Vec<Submission>) -> usize {
    let (mut large, mut deferred, mut taken) = (Quota::default(), BTreeSet::new(), 0);
    round.extend(waiting.extract_if(.., |submission| {
        let (local, weight) = (submission.local, submission.weight());
        let is_large = Lane::of_bytes(weight) == Lane::Bulk;
        let is_of_all = matches!(submission.write, Write::Registry(Change::Forgot { .. }));
        let overtakes = if is_of_all { !deferred.is_empty() } else { deferred.contains(&local) };
        let used = large.usage(local);
        let fits = !is_large || used.items == 0 || used.bytes + weight <= GROUP_ROUND_BYTES_MAX;
        if overtakes || !fits {
            deferred.insert(local);
            return false;
        }
        if is_large {
            large.charge(local, weight);
        }
        taken += weight;
        true
    }));
    taken
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Entry, EntryKind,
        prefix::Local,
        submission::{Append, Write},
    };
    use bytes::Bytes;
    use proptest::prelude::*;
    use roadstead_spec::{Incarnation, Index, Term};

    fn submission(local: u32, ticket: u64, bytes: usize) -> Submission {
        let entry =
            Entry { term: Term(1), kind: EntryKind::Command, payload: Bytes::from(vec![0; bytes]) };
        let append = Some(Append { first: Index(ticket), entries: vec![entry] });
        let write = Write::Persist { hard: None, truncate_from: None, append };
        Submission { local: Local(local), incarnation: Incarnation(1), ticket, write }
    }

    fn tickets(round: &[Submission], local: u32) -> Vec<u64> {
        round
            .iter()
            .filter(|submission| submission.local == Local(local))
            .map(|submission| submission.ticket)
            .collect()
    }

    #[test]
    fn a_flood_of_one_group_delays_no_other() {
        let mut waiting: Vec<_> = (1..=64).map(|ticket| submission(1, ticket, 1 << 20)).collect();
        waiting.push(submission(1, 65, 10));
        waiting.push(submission(2, 1, 10));
        waiting.push(submission(3, 1, 8 << 20));
        let mut round = Vec::new();
        take(&mut waiting, &mut round);
        assert_eq!(tickets(&round, 1), [1, 2, 3], "a megabyte and its overhead each");
        assert_eq!(
            (tickets(&round, 2), tickets(&round, 3)),
            (vec![1], vec![1]),
            "the largest entry passes alone"
        );
    }

    #[test]
    fn a_fence_overtakes_no_step_of_any_group() {
        let fence = Write::Registry(crate::Registry::default().plan_fence());
        let mut waiting: Vec<_> = (1..=2).map(|ticket| submission(1, ticket, 3 << 20)).collect();
        waiting.push(Submission { write: fence, ..submission(Local::NODE.0, 3, 0) });
        let rounds = [(); 2].map(|()| {
            let mut round = Vec::new();
            take(&mut waiting, &mut round);
            Vec::from_iter(round.iter().map(|submission| submission.ticket))
        });
        assert_eq!(rounds, [vec![1], vec![2, 3]]);
    }

    proptest! {
        /// Every round takes something, nothing is lost, and the steps of each group keep their
        /// order.
        #[test]
        fn everything_goes_in_order(
            items in proptest::collection::vec((0_u32..4, 0_usize..5), 1..60),
        ) {
            let sizes = [10, 70 << 10, 1 << 20, 3 << 20, 5 << 20];
            let mut waiting: Vec<_> = items
                .iter()
                .zip(1..)
                .map(|((local, size), ticket)| submission(*local, ticket, sizes[*size]))
                .collect();
            let (submitted, mut written, mut weight) = (waiting.clone(), Vec::new(), 0);
            while !waiting.is_empty() {
                let mut round = Vec::new();
                weight += take(&mut waiting, &mut round);
                prop_assert!(!round.is_empty());
                written.append(&mut round);
            }
            prop_assert_eq!(weight, submitted.iter().map(Submission::weight).sum::<usize>());
            for local in 0..4 {
                prop_assert_eq!(tickets(&written, local), tickets(&submitted, local));
            }
        }
    }
}
