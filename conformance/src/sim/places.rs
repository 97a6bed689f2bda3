//! Every answer belongs to its request. A history of values may be linearizable although an answer
//! names another index, term or revision; these checks are about those.

use roadstead_spec::EntryId;
use std::collections::{BTreeMap, BTreeSet};

/// Where an answer says that its request has happened.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placed {
    pub(super) key: u64,
    /// The moments of the call and of the answer. A stale read counts as called at the beginning.
    pub(super) call: u64,
    pub(super) answer: u64,
    /// The entry of a write; the last one that a read has seen.
    pub(super) at: EntryId,
    pub(super) is_write: bool,
    /// The store's revision afterwards.
    pub(super) revision: i64,
    /// The value that it has put.
    pub(super) put: Option<u64>,
    /// The value that it has found, with the revision of its put.
    pub(super) found: Option<(u64, i64)>,
}

/// Checks the answers of one group, given in the order in which they came.
pub(super) fn check(answers: &[Placed]) -> Result<(), String> {
    follow_real_time(answers)?;
    form_one_log(answers)?;
    agree_on_revisions(answers)?;
    find_the_last_put(answers)
}

/// A request lies after everything that was answered before its call.
fn follow_real_time(answers: &[Placed]) -> Result<(), String> {
    let mut furthest: Vec<&Placed> = Vec::new();
    for one in answers {
        let before = &furthest[..furthest.partition_point(|other| other.answer < one.call)];
        if let Some(other) = before.last()
            && one.at.index.0 < other.at.index.0 + u64::from(one.is_write)
        {
            return Err(format!(
                "{one:?} was called after {other:?} returned, but is not ordered after it"
            ));
        }
        if furthest.last().is_none_or(|other| other.at.index < one.at.index) {
            furthest.push(one);
        }
    }
    Ok(())
}

/// An index has one write, one term and one revision. An entry makes at most one revision.
fn form_one_log(answers: &[Placed]) -> Result<(), String> {
    let mut log = answers.to_vec();
    log.sort_by_key(|one| (one.at.index, !one.is_write));
    for (one, next) in log.iter().zip(log.iter().skip(1)) {
        let entries = (next.at.index.0 - one.at.index.0) as i64;
        let revisions = i64::from(next.put.is_some())..=entries;
        let follows = if entries == 0 {
            !next.is_write && one.at == next.at
        } else {
            one.at.term <= next.at.term
        };
        if !follows || !revisions.contains(&(next.revision - one.revision)) {
            return Err(format!("no log has both {one:?} and {next:?}"));
        }
    }
    Ok(())
}

/// A value is found with the revision that was returned to its writer.
fn agree_on_revisions(answers: &[Placed]) -> Result<(), String> {
    let mut known = BTreeMap::new();
    for one in answers {
        for (value, revision) in
            one.put.map(|value| (value, one.revision)).into_iter().chain(one.found)
        {
            let first = *known.entry(value).or_insert(revision);
            if first != revision {
                return Err(format!("value {value} has revision {first}, but not in {one:?}"));
            }
        }
    }
    Ok(())
}

/// What a request finds is neither from behind its place, nor older than a put before it.
fn find_the_last_put(answers: &[Placed]) -> Result<(), String> {
    let puts = answers.iter().filter(|one| one.put.is_some());
    let puts: BTreeSet<_> = puts.map(|one| (one.key, one.revision)).collect();
    for one in answers {
        let Some((_, found)) = one.found else { continue };
        let seen = one.revision - i64::from(one.put.is_some());
        let last = puts.range((one.key, i64::MIN)..=(one.key, seen)).next_back();
        if found > seen || last.is_some_and(|(_, last)| found < *last) {
            return Err(format!("{one:?} did not see its key's value at revision {seen}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_spec::{Index, Term};

    /// Two puts and a read, one after the other.
    fn right() -> [Placed; 3] {
        let put = |n: u64| Placed {
            key: 1,
            call: 10 * n,
            answer: 10 * n + 1,
            at: EntryId { term: Term(2), index: Index(n) },
            is_write: true,
            revision: n as i64,
            put: Some(n),
            found: None,
        };
        let found = Some((6, 6));
        [
            put(5),
            put(6),
            Placed { call: 70, answer: 71, is_write: false, put: None, found, ..put(6) },
        ]
    }

    #[test]
    fn an_answer_with_another_place_is_noticed() {
        assert_eq!(check(&right()), Ok(()));
        let mistakes: [fn(&mut [Placed; 3]); 8] = [
            |it| it[0].at.index = Index(6),
            |it| it[0].at.term = Term(3),
            |it| it[0].revision = 6,
            |it| it[2].revision = 7,
            |it| (it[2].at, it[2].revision) = (it[0].at, 5),
            |it| it[2].found = Some((5, 6)),
            |it| it[2].found = Some((5, 5)),
            |it| it[2].found = Some((7, 7)),
        ];
        for mistake in mistakes {
            let mut answers = right();
            mistake(&mut answers);
            assert!(check(&answers).is_err(), "{answers:#?}");
        }
    }
}
