//! Members that lost data: a data folder that was replaced by an older copy of itself, an empty one
//! in the place of a lost disk, a damaged group.
//!
//! Such a member takes part in nothing until every other one has said how far it may have been, or
//! leaders of two terms have confirmed a read for it (`docs/design/replication.md`). That is checked
//! from what it was told and what it sends, not by the core's code.

use super::{Checker, Seat, member::Member};
use crate::{
    print,
    verdict::{Broken, Rule, ensure},
};
use roadstead_spec::{
    GroupId, NodeId, Term,
    raft::{Event, Message, NodeSet, Params, Roster},
};
use std::collections::BTreeSet;

/// What a member that lost data has heard from the others.
#[derive(Clone, Debug, Default)]
pub(super) struct Asking {
    nonce: u64,
    answered: BTreeSet<NodeId>,
    rosters: Vec<Roster>,
    /// The terms whose leaders have confirmed a read.
    confirmed: BTreeSet<Term>,
}

impl Asking {
    /// The core is told something.
    pub(super) fn hear(&mut self, event: &Event) {
        match event {
            Event::Recover { nonce } => *self = Self { nonce: *nonce, ..Self::default() },
            Event::Receive { from, message: Message::RecoveryResponse { nonce, roster, .. } }
                if *nonce == self.nonce =>
            {
                self.answered.insert(*from);
                self.rosters.extend(roster.clone());
            }
            Event::Receive {
                message: Message::ReadIndexResponse { term, id, index: Some(_) },
                ..
            } if id.is_of_recovery() && id.boot == self.nonce => {
                self.confirmed.insert(*term);
            }
            _ => {}
        }
    }

    /// Who must answer: all that are named with the latest committed configuration.
    pub(super) fn members(&self, params: &Params, own: Option<Roster>) -> NodeSet {
        let all = self.rosters.iter().chain(&own);
        match all.clone().map(|roster| roster.since).max() {
            Some(last) => {
                all.filter(|it| it.since == last).flat_map(|it| it.members.iter()).collect()
            }
            None => params.founders().members().collect(),
        }
    }

    /// Whether all of these have answered, or a leader that was elected after the loss.
    pub(super) fn is_over(&self, mut others: impl Iterator<Item = NodeId>) -> bool {
        self.confirmed.len() > 1
            || (!self.answered.is_empty() && others.all(|other| self.answered.contains(&other)))
    }

    /// The member says something to another one.
    pub(super) fn lets(&self, message: &Message) -> Result<(), Broken> {
        ensure(Rule::Invariant, message.is_recovery_request(), || {
            format!(
                "this member lost data and sends {}, but only {:?} have responded to its recovery \
                 request",
                print::message(message),
                self.answered
            )
        })
    }
}

/// What a caller that controls the disks has said about lost data.
#[derive(Debug, Default)]
pub(super) struct Losses {
    /// Groups whose members may contradict each other now.
    may_fork: BTreeSet<GroupId>,
    /// Groups whose members have done so.
    forked: BTreeSet<GroupId>,
    /// Nodes whose disks may lack what they have acknowledged.
    pub(super) restored: BTreeSet<NodeId>,
    /// See [`Checker::check_apart`].
    pub(super) apart: BTreeSet<NodeId>,
}

impl Losses {
    /// Whether a member's last state must fit the others'.
    pub(super) fn is_comparable(&self, (node, group, _): Seat) -> bool {
        let is_forked = self.may_fork.contains(&group) && self.forked.contains(&group);
        !is_forked && !self.apart.contains(&node)
    }
}

impl Checker {
    /// A node may have taken part in this Raft group without knowing that it lost data. Until
    /// [`Self::end_fork`] its members may contradict each other. Each is still checked by itself.
    pub fn tolerate_fork(&mut self, group: GroupId) {
        self.losses.may_fork.insert(group);
    }

    /// All members have one log again. Later records are compared with each other.
    pub fn end_fork(&mut self, group: GroupId) {
        self.losses.may_fork.remove(&group);
        self.contents.retain(|(of, _), _| *of != group);
        self.histories.retain(|(of, _), _| *of != group);
        for (_, committed) in self.committed.iter_mut().filter(|((of, _), _)| *of == group) {
            *committed = Default::default();
            // The next member to report a commit need not be the one that counted its quorum.
            committed.lose_order();
        }
    }

    /// In how many groups members have contradicted each other.
    pub fn forks(&self) -> usize {
        self.losses.forked.len()
    }

    /// A node's Raft members are replayed, but not compared with others: as a sole voter it may
    /// commit entries, and then lose the only copy.
    pub fn check_apart(&mut self, node: NodeId) {
        self.losses.apart.insert(node);
    }

    /// Compares a member with the others of its group.
    pub(super) fn compare(
        &mut self,
        (node, group, _): Seat,
        compare: impl FnOnce(&mut Self) -> Result<(), Broken>,
    ) -> Result<(), Broken> {
        if self.losses.apart.contains(&node) {
            return Ok(());
        }
        let compared = compare(self);
        if compared.is_err() && self.losses.may_fork.contains(&group) {
            self.losses.forked.insert(group);
            return Ok(());
        }
        compared
    }

    /// The node's data directory is copied. The number `until` names the copy until it is restored.
    pub fn copy(&mut self, node: NodeId, until: usize) {
        let own = self.members.iter().filter(|((owner, ..), _)| *owner == node);
        self.copies
            .insert((node, until), own.map(|(seat, member)| (*seat, member.copy())).collect());
    }

    /// The copy takes the place of the data folder, and boot number `next` begins on it.
    pub(crate) fn go_back(&mut self, node: NodeId, next: usize) {
        self.exchange(node, Some(next));
        let own = self.members.iter_mut().filter(|((owner, ..), _)| *owner == node);
        own.for_each(|(_, member)| member.forget());
    }

    /// A copy, or else an empty directory, takes the place of a node's data. The caller checks
    /// whether the node notices in time, and what its disk must hold.
    pub fn restore(&mut self, node: NodeId, copy: Option<usize>) {
        self.exchange(node, copy);
        self.losses.restored.insert(node);
    }

    fn exchange(&mut self, node: NodeId, copy: Option<usize>) {
        self.members.retain(|(owner, ..), _| *owner != node);
        self.pbft.values_mut().for_each(|group| group.forget(node));
        self.members
            .extend(copy.and_then(|it| self.copies.remove(&(node, it))).unwrap_or_default());
    }
}

/// The members of a node as a copy of its data folder has them.
pub(super) type Copied = Vec<(Seat, Member)>;

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_spec::{EntryId, Index, raft::ReadId};

    #[test]
    fn who_lost_data_only_asks_until_all_others_have_answered() {
        let answer = |from, nonce| Event::Receive {
            from: NodeId(from),
            message: Message::RecoveryResponse {
                nonce,
                term: Term(3),
                last: EntryId::default(),
                roster: None,
            },
        };
        let others = || [NodeId(2), NodeId(3)].into_iter();
        let mut asking = Asking::default();
        for event in [Event::Recover { nonce: 7 }, answer(2, 7), answer(3, 6)] {
            asking.hear(&event);
        }
        assert!(!asking.is_over(others()), "one of them answered an earlier question");
        assert_eq!(asking.lets(&Message::Recovery { nonce: 7 }), Ok(()));
        let vote = Message::RequestVoteResponse { term: Term(3), granted: true };
        assert!(asking.lets(&vote).unwrap_err().why.contains("only {NodeId(2)} have responded"));
        asking.hear(&answer(3, 7));
        assert!(asking.is_over(others()));
        asking.hear(&Event::Recover { nonce: 8 });
        assert!(!asking.is_over(others()), "another question");

        for (nonce, term, is_over) in [(8, 3, false), (8, 3, false), (7, 4, false), (8, 4, true)] {
            let (id, index) = (ReadId::of_recovery(NodeId(1), nonce), Some(Index(5)));
            let message = Message::ReadIndexResponse { term: Term(term), id, index };
            asking.hear(&Event::Receive { from: NodeId(2), message });
            assert_eq!(asking.is_over(others()), is_over);
        }
    }
}
