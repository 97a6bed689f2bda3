//! The protocol's state of one group, as all parts of its replica read it.

use super::priorities::Offers;
use crate::{context::Context, trace::Keeper};
use roadstead_applier::GroupKey;
use roadstead_spec::{
    EntryId, GroupId, Index, NodeId, Term,
    raft::{self, Config, Effect, Event, Params, State, TermAt},
    trace::{Digest, Fact},
    wire::body::Route,
};

/// A group's identity and the state of `roadstead_spec::raft`. Only [`Core::step`] changes it.
pub(crate) struct Core {
    pub(crate) group: GroupId,
    pub(crate) key: GroupKey,
    pub(crate) params: Params,
    pub(crate) state: State,
    /// The priorities of a leader's followers. The protocol does not see them.
    pub(super) offers: Offers,
    /// When the ring of last records got the whole state.
    state_kept: u64,
}

impl Core {
    pub(super) fn new(
        records: &mut Keeper,
        group: GroupId,
        key: GroupKey,
        params: Params,
        state: State,
    ) -> Self {
        records.record_whole(group, key.incarnation, || whole(&params, &state));
        Self { group, key, params, state, offers: Offers::default(), state_kept: 0 }
    }

    /// Takes one step and records it. Returns the effects in the buffer of `ctx.effects`.
    pub(super) fn step(&mut self, ctx: &mut Context, event: Event) -> Vec<Effect> {
        let Self { group, key, params, state, state_kept, .. } = self;
        let mut effects = std::mem::take(&mut ctx.effects);
        ctx.records.keep_event((*group, key.incarnation), &event, state_kept, (params, state));
        let recorded = ctx.records.is_whole().then(|| event.clone());
        raft::step(params, state, event, &mut effects);
        let Some(event) = recorded else { return effects };
        let fact = Fact::Stepped { event, effects, after: Digest::of_state(state) };
        self.note(&mut ctx.records, &fact);
        match fact {
            Fact::Stepped { effects, .. } => effects,
            _ => Vec::new(),
        }
    }

    pub(crate) fn leads(&self) -> bool {
        self.state.as_leader().is_some()
    }

    /// The newest configuration in the log.
    pub(crate) fn config(&self) -> &Config {
        self.params.config(&self.state.log)
    }

    /// Whether the members have never changed, so that the log holds no configuration.
    pub(crate) fn has_founders(&self) -> bool {
        self.state.log.configs().is_empty()
    }

    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        match self.state.log.term_at(index) {
            TermAt::Known(term) => Some(term),
            TermAt::Compacted | TermAt::Beyond => None,
        }
    }

    /// The entry at `index`; its term is 0 if the log does not know it.
    pub(super) fn id_at(&self, index: Index) -> EntryId {
        EntryId { term: self.term_at(index).unwrap_or_default(), index }
    }

    /// The address of a frame of this group.
    pub(super) fn route(&self, to: NodeId) -> Route {
        Route { from: self.state.id, to, group: self.group, incarnation: self.key.incarnation }
    }

    /// Records a fact about this group.
    pub(super) fn note(&self, records: &mut Keeper, fact: &Fact) {
        records.record(self.group, self.key.incarnation, fact);
    }

    /// Records a fact that only a trace file holds, since it follows from other records.
    pub(crate) fn note_whole(&self, records: &mut Keeper, fact: impl FnOnce() -> Fact) {
        records.record_whole(self.group, self.key.incarnation, fact);
    }
}

fn whole(params: &Params, state: &State) -> Fact {
    Fact::Recovered { params: Box::new(params.clone()), state: Box::new(state.clone()) }
}
