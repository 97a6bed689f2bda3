//! One PBFT group on all nodes that left records. A node that lies must leave none here.

mod handover;
mod member;
mod signed;
mod statement;

pub(super) use statement::{BALLOTS_FORMAT, Statement};

use super::{contents::Contents, history::History};
use crate::verdict::{Broken, Rule, ensure};
use handover::Epoch;
use member::Member;
use roadstead_spec::{
    Index, NodeId,
    pbft::{ChainDigest, Params, Position, epoch},
    trace::PbftFact,
};
use signed::Signed;
use std::collections::{BTreeMap, HashSet};

#[derive(Debug, Default)]
pub(super) struct Group {
    members: BTreeMap<NodeId, Member>,
    signed: BTreeMap<NodeId, Signed>,
    committed: BTreeMap<Index, ChainDigest>,
    applied: (History, Contents),
    /// Where each epoch but the first begins, and its members.
    epochs: BTreeMap<u64, (Position, Params)>,
    /// The same with the members' keys, as End ballots and certificates describe it.
    certified: BTreeMap<u64, Epoch>,
    /// All signed ballots: a few for each node and change.
    ballots: HashSet<Statement>,
}

impl Group {
    pub(super) fn has_signed(&self, by: NodeId, statement: &Statement) -> bool {
        match statement {
            Statement::Message(it) => self.signed.get(&by).is_some_and(|all| all.may_contain(it)),
            Statement::Ballot(..) => self.ballots.contains(statement),
        }
    }

    /// Keeps the newest `window` entries, and a quarter as many commits, which are larger.
    pub(super) fn trim(&mut self, window: usize) {
        self.applied.0.trim(window);
        self.applied.1.trim(window);
        while self.committed.len() > window / 4 {
            self.committed.pop_first();
        }
    }

    /// Whether the node has come up before.
    pub(super) fn knows(&self, node: NodeId) -> bool {
        self.members.contains_key(&node)
    }

    /// Another folder has taken the place of the node's: its next boot may find anything.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.members.remove(&node);
    }

    pub(super) fn hear(&mut self, node: NodeId, fact: PbftFact) -> Result<(), Broken> {
        match &fact {
            PbftFact::Recovered { params, state, applied } => {
                let before = self.members.insert(node, Member::new(params, state, applied.index));
                before.map_or(Ok(()), |before| before.may_leave(state))?;
            }
            PbftFact::Signed(message) => self.signed.entry(node).or_default().insert(message),
            PbftFact::Applied(content) => {
                self.applied.0.applied(content)?;
                self.applied.1.see(content)?;
            }
            PbftFact::Installed(at) => self.applied.0.installed(*at)?,
            PbftFact::Began { params, epoch, base } => {
                let begun = (*base, (**params).clone());
                let first = self.epochs.entry(*epoch).or_insert_with(|| begun.clone());
                ensure(Rule::Invariant, *first == begun, || {
                    format!("I-E2 is violated: epoch {epoch} begins as {first:?} and as {begun:?}")
                })?;
            }
            PbftFact::Epoch { .. } => self.ballots.extend(Statement::signed_in(&fact)),
            PbftFact::Stepped { .. } | PbftFact::Durable(_) => {}
        }
        let why = || "a group is active before its recovery".to_owned();
        let member =
            self.members.get_mut(&node).ok_or_else(|| Broken { rule: Rule::Stream, why: why() })?;
        if let Some(epoch) = member.check_epoch(&fact)? {
            epoch
                .agrees_with(self.certified.entry(epoch.number).or_insert_with(|| epoch.clone()))?;
        }
        member.hear(fact)?;
        let (at, epoch) = (member.committed(), epoch::of(member.view()));
        let end = self.epochs.get(&(epoch + 1)).map(|(base, _)| base.index);
        ensure(Rule::Invariant, end.is_none_or(|end| at.index <= end), || {
            format!("I-E2 is violated: epoch {epoch} has committed {}, past its end", at.index)
        })?;
        let first = *self.committed.entry(at.index).or_insert(at.digest);
        ensure(Rule::Invariant, first == at.digest, || {
            format!(
                "I-B4 is violated: the log through {} is committed as {first:?} and as {:?}",
                at.index, at.digest
            )
        })
    }
}
