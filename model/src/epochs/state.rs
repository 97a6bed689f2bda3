//! Members, logs and what was signed. Places in a log are numbers of entries.

use roadstead_spec::{
    Index, NodeId,
    pbft::epoch::{Roster, Seat},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::LazyLock};

/// The correct nodes. All with higher numbers lie.
pub(super) const NODES: usize = 4;

pub(super) const fn index(entries: usize) -> Index {
    Index(entries as u64)
}

/// A set of correct nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Nodes(u8);

impl Nodes {
    pub(super) fn all(that: impl Fn(usize) -> bool) -> Self {
        Self((0..NODES).map(|node| u8::from(that(node)) << node).sum())
    }

    pub(super) const fn has(self, node: usize) -> bool {
        self.0 >> node & 1 == 1
    }

    pub(super) const fn insert(&mut self, node: usize) {
        self.0 |= 1 << node;
    }

    pub(super) const fn remove(&mut self, node: usize) {
        self.0 &= !(1 << node);
    }

    /// Who has signed, if these have.
    pub(super) fn and_liars(self) -> impl Fn(&Seat) -> bool {
        move |seat| {
            let node = seat.node.0 as usize - 1;
            node >= NODES || self.has(node)
        }
    }
}

/// A row of [`ROSTERS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) enum Members {
    Founders,
    WithoutA,
    WithoutB,
    Rival,
    Liars,
}

const ROSTERS: [[usize; 4]; 5] =
    [[0, 1, 2, 4], [1, 2, 3, 5], [0, 2, 3, 6], [0, 1, 2, 7], [4, 5, 6, 7]];

impl Members {
    /// Whom the operators want after an epoch.
    pub(super) const fn planned(epoch: usize) -> Self {
        if epoch == 0 { Self::WithoutA } else { Self::WithoutB }
    }

    pub(super) fn roster(self) -> &'static Roster {
        static ALL: LazyLock<[Roster; 5]> = LazyLock::new(|| {
            let seat = |node| Seat { node: NodeId(node as u32 + 1), key: [node as u8; 32] };
            ROSTERS.map(|nodes| nodes.map(seat).to_vec().try_into().expect("four different seats"))
        });
        &ALL[self as usize]
    }

    pub(super) fn correct(self) -> Nodes {
        Nodes::all(|node| ROSTERS[self as usize].contains(&node))
    }

    /// Two correct members are f + 1, and a quorum with the liar. Invariants count without the
    /// rules that they check.
    pub(super) fn has_two_of(self, nodes: Nodes) -> bool {
        (self.correct().0 & nodes.0).count_ones() >= 2
    }
}

/// A change, or else a client's command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Entry {
    pub(super) epoch: usize,
    pub(super) next: Option<Members>,
}

/// A node's copy of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Replica {
    /// How many certificates it has stored.
    pub(super) epoch: usize,
    pub(super) log: Vec<Entry>,
    /// These entries it has only as a state.
    pub(super) hidden: usize,
    /// These are on its disk.
    pub(super) written: usize,
    /// For these it has signed COMMIT, with a quorum. Every view that it can enter has them.
    pub(super) locked: usize,
    /// These it knows to be committed.
    pub(super) committed: usize,
    /// Of these it knows that after a restart, too.
    pub(super) recorded: usize,
}

impl Replica {
    /// Where it sees a change of its epoch.
    pub(super) fn change(&self) -> Option<Index> {
        let is_change = |entry: Entry| entry.epoch == self.epoch && entry.next.is_some();
        (self.hidden..self.log.len()).find(|at| is_change(self.log[*at])).map(|at| index(at + 1))
    }

    /// What no view change takes away.
    pub(super) fn fixed(&self) -> usize {
        self.locked.max(self.committed)
    }

    pub(super) fn cut(&mut self, to: usize) {
        self.log.truncate(to);
        self.written = self.written.min(to);
    }

    pub(super) fn learn(&mut self, entry: Entry) {
        if self.log.get(self.committed) != Some(&entry) {
            self.cut(self.committed);
            self.log.push(entry);
        }
        self.committed += 1;
    }

    /// Assumes of the core that a transfer frees nobody to vote against a lock.
    pub(super) fn install(&mut self, log: &[Entry]) {
        log[self.committed..].iter().for_each(|entry| self.learn(*entry));
        self.cut(self.fixed());
        (self.hidden, self.recorded, self.written) = (log.len(), log.len(), self.log.len());
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) replicas: [Option<Replica>; NODES],
    /// The epoch in which each node last deleted its copy.
    pub(super) left: [usize; NODES],
    /// The longest log with a quorum's COMMITs.
    pub(super) history: Vec<Entry>,
    /// Where each certified epoch begins in it.
    pub(super) bases: Vec<usize>,
    /// Who has signed that it began.
    pub(super) begun: Vec<Nodes>,
    /// Who has signed which end, until that is certified.
    pub(super) ends: BTreeMap<Vec<Entry>, Nodes>,
    /// Who approves the first planned change now, who ever has, and who has released it.
    pub(super) approves: Nodes,
    pub(super) approved: Nodes,
    pub(super) released: Nodes,
    /// What is used of the bounds.
    pub(super) strays: u8,
    pub(super) installs: u8,
    pub(super) restarts: u8,
}

impl State {
    pub(super) fn founded() -> Self {
        let founders = Members::Founders.correct();
        let replicas = std::array::from_fn(|node| founders.has(node).then(Replica::default));
        Self { replicas, bases: vec![0], begun: vec![founders], ..Self::default() }
    }

    pub(super) fn base(&self, epoch: usize) -> &[Entry] {
        &self.history[..self.bases[epoch]]
    }

    pub(super) fn members(&self, epoch: usize) -> Members {
        self.base(epoch).last().and_then(|entry| entry.next).unwrap_or(Members::Founders)
    }

    pub(super) fn nodes(&self, that: impl Fn(&Replica) -> bool) -> Nodes {
        Nodes::all(|node| self.replicas[node].as_ref().is_some_and(&that))
    }

    pub(super) fn replica(&mut self, node: usize) -> &mut Replica {
        self.replicas[node].as_mut().expect("without a copy a node only joins")
    }

    /// A node stores the certificates up to an epoch. A member says so, whatever its log has.
    pub(super) fn enter(&mut self, node: usize, epoch: usize) {
        self.replica(node).epoch = epoch;
        if self.members(epoch).correct().has(node) {
            self.begun[epoch].insert(node);
        }
    }
}
