//! One action, with all that follows from it: what the driver does around the core.

use super::{
    CAMPAIGNED, Joining, LATE_NOTICE, LIAR, MISLED, Member, REFERRED, RETURNED, TRUNCATED, What,
    World,
};
use crate::Seen;
use roadstead_spec::{
    Index, NodeId,
    invariants::Broken,
    invitation::{self, Sender},
    raft::{self, Effect, Event, Goal, HardState, Message},
};
use std::collections::VecDeque;

pub(super) struct Turn<'a> {
    model: &'a Joining,
    world: &'a mut World,
    cut: NodeId,
    seen: &'a mut Seen,
    packets: VecDeque<(NodeId, NodeId, Message)>,
    /// A member that has campaigned under an outdated configuration.
    outdated: Option<NodeId>,
}

const fn sender(id: NodeId) -> Sender {
    Sender { id, may_lie: true }
}

const fn place(id: NodeId) -> usize {
    id.0 as usize - 1
}

impl<'a> Turn<'a> {
    pub(super) fn new(
        model: &'a Joining,
        world: &'a mut World,
        cut: u32,
        seen: &'a mut Seen,
    ) -> Self {
        Self { model, world, cut: NodeId(cut), seen, packets: VecDeque::new(), outdated: None }
    }

    pub(super) fn take(&mut self, id: NodeId, what: What) -> Result<(), Broken> {
        let Joining { params, decisions, goals, .. } = self.model;
        let World { budget, members, seats, notice } = &mut *self.world;
        let Member { state, referral, removed_at, has_left, .. } =
            members[place(id)].as_mut().expect("only members act");
        match what {
            What::Change { goal } => {
                budget.changes -= 1;
                let voters = goals[goal].iter().copied().map(NodeId).collect();
                let goal = Box::new(Goal { voters, learners: Default::default() });
                let on = state.log.configured_at();
                self.run(id, Event::Change { on, goal });
            }
            What::Timeout => {
                budget.timeouts -= 1;
                *has_left |= invitation::has_left(params, state);
                (1..=4).for_each(|node| self.step(NodeId(node), Event::MinimumTimeout));
                self.run(id, Event::ElectionTimeout);
            }
            What::Heartbeat => {
                budget.heartbeats -= 1;
                self.run(id, Event::HeartbeatTimeout);
            }
            What::SendNotice { to } => {
                budget.notices -= 1;
                *notice =
                    (decisions.absence)(params, state, NodeId(to)).map(|at| (id, NodeId(to), at));
            }
            What::ReceiveNotice => {
                let (from, _, at) = notice.take().expect("one is in flight");
                if (decisions.trusts)(referral, params, state, sender(from)) {
                    if (decisions.believes_removal)(state, at) {
                        removed_at.get_or_insert(at);
                    }
                    let votes = params.config(&state.log).is_voter(id);
                    self.seen.note_if(LATE_NOTICE, votes && removed_at.is_none());
                }
            }
            What::Delete => {
                seats[place(id)] = state.hard.without_log(state.log.last_id());
                members[place(id)] = None;
            }
            What::Lie => {
                budget.lies -= 1;
                (decisions.receive)(referral, params, state, sender(LIAR), LIAR);
            }
        }
        self.check()
    }

    /// Steps an event, and delivers messages until there are none.
    pub(super) fn run(&mut self, id: NodeId, event: Event) {
        self.step(id, event);
        while let Some((from, to, message)) = self.packets.pop_front() {
            if ![from, to].contains(&self.cut) {
                self.deliver(from, to, message);
            }
        }
    }

    fn step(&mut self, id: NodeId, event: Event) {
        let Some(Member { state, invited_under, .. }) = &mut self.world.members[place(id)] else {
            return;
        };
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            let mut effects = Vec::new();
            raft::step(&self.model.params, state, event, &mut effects);
            if state.is_changing() {
                raft::step(&self.model.params, state, Event::Advance, &mut effects);
            }
            for effect in effects {
                match effect {
                    Effect::Persist { mark, .. } => events.push_back(Event::Persisted { mark }),
                    Effect::Send { to, message, .. } => {
                        if matches!(message, Message::PreVote { .. } | Message::RequestVote { .. })
                        {
                            self.seen.note_if(CAMPAIGNED, *invited_under > Index(0));
                            if state.log.configured_at() < *invited_under {
                                self.outdated = Some(id);
                            }
                        }
                        self.packets.push_back((id, to, message));
                    }
                    Effect::Halt { invariant } => panic!("S{id} halts: {invariant:?}"),
                    _ => {}
                }
            }
        }
    }

    fn deliver(&mut self, from: NodeId, to: NodeId, message: Message) {
        let Joining { params, decisions, .. } = self.model;
        let Ok([Some(source), target]) = self.world.members.get_disjoint_mut([from, to].map(place))
        else {
            return;
        };
        let Some(Member { state, referral, removed_at, has_left, .. }) = target else {
            // A founder that has lost nothing declines, until the members have changed.
            let floor = (decisions.floor)(params, &source.state, to);
            if let Some(floor) = floor.filter(|it| *it != HardState::UNKNOWN) {
                let under = source.state.log.configs().at(source.state.commit);
                let hard = self.world.seats[place(to)].invited(floor);
                *target = Some(Member::empty(to, hard, under.map_or(Index(0), |(at, _)| at)));
            }
            return;
        };
        if matches!(message, Message::PreVote { .. })
            && let Some(leader) = invitation::refer(params, state, from)
        {
            (decisions.receive)(&mut source.referral, params, &source.state, sender(to), leader);
        }
        let is_trusted = (decisions.trusts)(referral, params, state, sender(from));
        if is_trusted && matches!(message, Message::AppendEntries { .. }) {
            removed_at.take_if(|at| (decisions.is_added_again)(*at, &message));
            *has_left = false;
            let needs_none = (decisions.trusts)(&Default::default(), params, state, sender(from));
            self.seen.note_if(REFERRED, !needs_none);
        }
        if is_trusted || removed_at.is_some() || *has_left {
            self.step(to, Event::Receive { from, message });
        }
    }

    fn check(&mut self) -> Result<(), Broken> {
        let Joining { params, decisions, .. } = self.model;
        let broken = |invariant, values| Err(Broken { invariant, values });
        if let Some(id) = self.outdated {
            return broken("I-J2", format!("S{id} campaigns under a superseded configuration"));
        }
        let members = || self.world.members.iter().flatten();
        let newest =
            members().map(|it| &it.state).max_by_key(|it| (it.commit, it.as_leader().is_some()));
        let newest = newest.expect("some stay");
        let config = params.config_at(&newest.log, newest.commit);
        let is_settled = newest.as_leader().is_some()
            && newest.commit == newest.log.last()
            && members().all(|it| it.state.hard.term <= newest.hard.term);
        for member @ Member { state, referral, removed_at, .. } in members() {
            let id = state.id;
            if removed_at.is_some() && config.is_voter(id) {
                return broken(
                    "I-J1",
                    format!("S{id} may delete its data; the members are {config}"),
                );
            }
            if is_settled && config.part(id).is_none() && state.as_leader().is_none() {
                let notice = (decisions.absence)(params, newest, id);
                if !notice.is_some_and(|at| (decisions.believes_removal)(state, at)) {
                    return broken("I-J4", format!("S{id} stays; the members are {config}"));
                }
                self.seen.note_if(TRUNCATED, newest.log.configs().is_empty());
            }
            if member.has_caught_up() {
                if (decisions.trusts)(referral, params, state, sender(LIAR)) {
                    return broken("I-J3", format!("S{id} has caught up, and trusts S{LIAR}"));
                }
                self.seen.note_if(MISLED, referral.leader() == Some(LIAR));
                self.seen.note_if(RETURNED, self.world.seats[place(id)] != HardState::default());
            }
        }
        Ok(())
    }
}
