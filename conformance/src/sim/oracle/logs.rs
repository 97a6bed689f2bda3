//! Every log of one Raft group that any disk has ever held, as a tree of terms.
//!
//! It is built from the writes that reach the simulated disks, and is never compacted. A node that
//! lost data can lead a term twice, so term and index do not identify an entry here.

use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    history::{History, Opening},
    raft::{Config, Side},
};
use roadstead_store::{Entry, EntryKind};
use std::{collections::BTreeMap, iter::successors};

/// An entry, and the log that ends with it. The default is the empty log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sim) struct Log {
    branch: usize,
    last: Index,
}

/// The entries of one leader in one term.
#[derive(Debug, Default)]
struct Branch {
    after: Log,
    term: Term,
    /// Has a random number. A disk that got the term over the legacy header lacks it.
    opening: Option<Opening>,
    last: Index,
    configs: BTreeMap<Index, Config>,
    /// How far each node has ever had it on disk.
    synced: BTreeMap<NodeId, Index>,
}

#[derive(Debug)]
pub(super) struct Logs(Vec<Branch>);

impl Logs {
    pub(super) fn new(founders: Config) -> Self {
        Self(vec![Branch { configs: [(Index(0), founders)].into(), ..Branch::default() }])
    }

    pub(super) fn id(&self, log: Log) -> EntryId {
        EntryId { term: self.0[log.branch].term, index: log.last }
    }

    /// The last entry of each term of a log, newest first.
    fn ends(&self, log: Log) -> impl Iterator<Item = Log> {
        successors(Some(log), |it| (it.branch > 0).then(|| self.0[it.branch].after))
    }

    /// The prefix through `last`.
    pub(super) fn prefix(&self, log: Log, last: Index) -> Log {
        let end = self.ends(log).find(|it| self.0[it.branch].after.last < last).unwrap_or_default();
        Log { last: end.last.min(last), ..end }
    }

    pub(super) fn contains(&self, log: Log, entry: Log) -> bool {
        self.prefix(log, entry.last) == entry
    }

    pub(super) fn append(
        &mut self,
        log: Log,
        Entry { term, kind, payload }: &Entry,
        openings: &[Opening],
    ) -> Log {
        let opening = openings.iter().find(|it| it.term == *term).copied();
        let is_same = |it: &Branch| {
            (it.after, it.term) == (log, *term)
                && it.opening.zip(opening).is_none_or(|(one, other)| one == other)
        };
        let own = (self.0[log.branch].term == *term).then_some(log.branch);
        let branch = own.or_else(|| self.0.iter().rposition(is_same)).unwrap_or_else(|| {
            self.0.push(Branch { after: log, term: *term, opening, ..Branch::default() });
            self.0.len() - 1
        });
        let (last, it) = (log.last.next(), &mut self.0[branch]);
        it.last = it.last.max(last);
        if *kind == EntryKind::Config {
            it.configs.extend(Config::from_payload(payload).map(|config| (last, config)));
        }
        Log { branch, last }
    }

    /// The entries with this id, oldest first.
    pub(super) fn find(&self, id: EntryId) -> impl Iterator<Item = Log> {
        let ends = self.0.iter().enumerate().map(|(branch, it)| Log { branch, last: it.last });
        ends.filter_map(move |end| {
            let entry = self.prefix(end, id.index);
            (entry.branch == end.branch && self.id(entry) == id).then_some(entry)
        })
    }

    /// The log that a snapshot stands for, or that a start has found on its disk.
    pub(super) fn locate(&self, last: EntryId, history: &History) -> Log {
        let opening = history.openings().last().copied();
        self.find(last).max_by_key(|it| self.0[it.branch].opening == opening).unwrap_or_default()
    }

    /// The longest of these logs, if all end in one leader's term, and no log ever had a later one.
    pub(super) fn converged(&self, logs: impl Iterator<Item = Log> + Clone) -> Option<Log> {
        let (shortest, longest) = (logs.clone().min()?, logs.max()?);
        let is_latest = self.0.iter().all(|it| it.term <= self.id(longest).term);
        (shortest.branch == longest.branch && is_latest).then_some(longest)
    }

    /// The log is durable on a node.
    pub(super) fn sync(&mut self, node: NodeId, log: Log) {
        for Log { branch, last } in Vec::from_iter(self.ends(log)) {
            let synced = self.0[branch].synced.entry(node).or_default();
            *synced = last.max(*synced);
        }
    }

    /// The nodes that have ever had an entry on disk.
    pub(super) fn holders(&self, entry: Log) -> impl Iterator<Item = NodeId> {
        let synced = self.0[entry.branch].synced.iter();
        synced.filter(move |(_, last)| **last >= entry.last).map(|(node, _)| *node)
    }

    /// The newest configuration of a log.
    pub(super) fn config(&self, log: Log) -> &Config {
        let newest = |it: Log| self.0[it.branch].configs.range(..=it.last).next_back();
        self.ends(log).find_map(newest).expect("the empty log has the founders").1
    }

    /// Whether a quorum has had the entry. A leader commits under its newest configuration, which
    /// may follow the entry, and need not be on any disk yet. So the old side of a joint
    /// configuration cannot be required.
    pub(super) fn reached_quorum(&self, entry: Log) -> bool {
        let changes = self.0.iter().enumerate();
        let changes = changes
            .flat_map(|(branch, it)| it.configs.keys().map(move |&last| Log { branch, last }));
        let mut logs = [entry].into_iter().chain(changes.filter(|it| self.contains(*it, entry)));
        let holds = |id| self.holders(entry).any(|it| it == id);
        let has_quorum = |log| {
            let voters = self.config(log).side(Side::New);
            2 * voters.clone().filter(|id| holds(*id)).count() > voters.count()
        };
        entry == Log::default() || logs.any(has_quorum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_spec::raft::{Limits, Params};

    #[test]
    fn a_term_that_is_led_twice_makes_two_branches() {
        let params = Params::new(&[1, 2, 3].map(NodeId), Limits::default()).unwrap();
        let mut logs = Logs::new(params.founders().clone());
        let mut append = |log, term, nonce| {
            let (term, payload) = (Term(term), "".into());
            let opening = Opening { after: logs.id(log), term, nonce: [nonce; 8] };
            logs.append(log, &Entry { term, kind: EntryKind::Command, payload }, &[opening])
        };
        let first = append(Log::default(), 1, 1);
        let [one, again, other] = [2, 2, 3].map(|nonce| append(first, 2, nonce));
        let longer = append(one, 2, 2);
        assert_eq!(Vec::from_iter(logs.find(logs.id(one))), [again, other]);
        assert_eq!([first, one, other].map(|it| logs.contains(longer, it)), [true, true, false]);
        assert!(!logs.contains(one, longer));

        logs.sync(NodeId(1), longer);
        logs.sync(NodeId(2), other);
        assert_eq!([first, one].map(|it| logs.reached_quorum(it)), [true, false]);
    }
}
