//! One action, with all that follows from it: what the driver does around the core.

use super::{
    BACK_AFTER_FENCE, BACK_AFTER_YIELDING, Decisions, Disk, FOUNDER, MET, Member, NODES, What,
    World, params,
};
use crate::Seen;
use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    history::{History, Opening, Rank, Summary, Verdict},
    invariants::Broken,
    raft::{self, Append, Effect, Event, Goal, HardState, Message, Origin, Params, Role, TermAt},
    wire::negotiation::Loss,
};
use std::collections::VecDeque;

/// An event for the core of `to`, and what travels beside it.
struct Packet {
    from: NodeId,
    to: NodeId,
    event: Event,
    summary: Option<Summary>,
    /// The sender when it was sent: where entries and snapshots get their content.
    sender: Member,
}

pub(super) struct Turn<'a> {
    decisions: Decisions,
    params: Params,
    world: &'a mut World,
    cut: NodeId,
    seen: &'a mut Seen,
    packets: VecDeque<Packet>,
    /// The founder's disk does not answer.
    is_stalled: bool,
}

impl<'a> Turn<'a> {
    pub(super) fn new(
        decisions: Decisions,
        world: &'a mut World,
        cut: u32,
        seen: &'a mut Seen,
    ) -> Self {
        Self {
            decisions,
            params: params(),
            world,
            cut: NodeId(cut),
            seen,
            packets: VecDeque::new(),
            is_stalled: false,
        }
    }

    pub(super) fn take(&mut self, what: What) -> Result<(), Broken> {
        let before = self.world.members.clone();
        self.begin(what)?;
        self.deliver_all()?;
        let lost = usize::from(matches!(what, What::Lose { .. }));
        for (before, now) in before.iter().zip(&self.world.members).skip(lost) {
            if let (Some(before), Some(now)) = (before, now)
                && before.is_original
                && !self.world.is_blind
                && !now.applied().starts_with(before.applied())
            {
                return Err(differ("I-Y3", before, now));
            }
        }
        self.check_founder()
    }

    fn deliver_all(&mut self) -> Result<(), Broken> {
        while let Some(packet) = self.packets.pop_front() {
            self.deliver(packet)?;
        }
        Ok(())
    }

    fn begin(&mut self, what: What) -> Result<(), Broken> {
        let budget = &mut self.world.budget;
        match what {
            What::Write(id) => {
                budget.writes -= 1;
                self.happen(NodeId(id), Event::Propose { count: 1 })
            }
            What::Timeout(id) => {
                budget.timeouts -= 1;
                NODES.into_iter().try_for_each(|id| self.happen(id, Event::MinimumTimeout))?;
                self.happen(NodeId(id), Event::ElectionTimeout)
            }
            What::Heartbeat(id) => {
                budget.heartbeats -= 1;
                self.happen(NodeId(id), Event::HeartbeatTimeout)
            }
            What::Grow(voters) => {
                budget.changes -= 1;
                let (voters, learners) = ((1..=voters).map(NodeId).collect(), Default::default());
                let on = self.member(FOUNDER).state.log.configured_at();
                self.happen(
                    FOUNDER,
                    Event::Change { on, goal: Box::new(Goal { voters, learners }) },
                )
            }
            What::Compact(id) => {
                budget.compactions -= 1;
                let state = &self.member(NodeId(id)).state;
                let at = entry(state, state.commit);
                self.happen(NodeId(id), Event::Applied { through: at.index })?;
                self.happen(NodeId(id), Event::SnapshotTaken { at, keep: 0 })
            }
            What::Restart => {
                budget.restarts -= 1;
                self.start_founder()
            }
            What::Stumble => {
                let disk = self.world.members[0].clone();
                self.is_stalled = true;
                self.start_founder()?;
                self.deliver_all()?;
                (self.is_stalled, self.world.members[0]) = (false, disk);
                self.world.budget.restarts -= 1;
                self.start_founder()
            }
            What::Copy => {
                self.world.copy = self.world.members[0].clone();
                Ok(())
            }
            What::Lose { disk, is_evident } => {
                budget.losses -= 1;
                self.lose(disk, is_evident)
            }
        }
    }

    fn lose(&mut self, disk: Disk, is_evident: bool) -> Result<(), Broken> {
        let world = &mut *self.world;
        let hard =
            if disk == Disk::Replaced { self.decisions.added_again } else { HardState::default() };
        let founder = world.copy.take().unwrap_or_else(|| Member::empty(FOUNDER, hard, false));
        let has_voters = self.params.config(&founder.state.log).voters().count() > 1;
        world.is_blind = has_voters && !is_evident;
        world.members[0] = Some(Member { is_original: false, ..founder });
        world.evident = is_evident.then_some(match disk {
            Disk::Empty => Loss::OtherFolder { remembered: None },
            Disk::Replaced | Disk::Copy => Loss::OlderCopy { met: 1 },
        });
        world.is_told = disk == Disk::Replaced;
        world.losses += 1;
        self.start_founder()
    }

    /// As a node does: connections break, and a sole voter leads at once.
    fn start_founder(&mut self) -> Result<(), Broken> {
        let unfenced = self.world.unfenced.take();
        self.world.witnesses = Default::default();
        let Member { state, others, .. } = self.member(FOUNDER);
        let hard = unfenced.unwrap_or(state.hard);
        *state = raft::recover(FOUNDER, hard, state.log.clone(), state.commit).expect("it ran");
        others.clear();
        let is_fenced = matches!(state.role, Role::Recovering(_));
        let is_alone = params().config(&state.log).voters().eq([FOUNDER]);
        NODES[1..]
            .iter()
            .try_for_each(|id| self.happen(*id, Event::Unreachable { peer: FOUNDER }))?;
        match (is_fenced, is_alone) {
            (true, _) => self.happen(FOUNDER, Event::Recover { nonce: 1 }),
            (false, true) => self.happen(FOUNDER, Event::ElectionTimeout),
            (false, false) => Ok(()),
        }
    }

    fn member(&mut self, id: NodeId) -> &mut Member {
        self.world.members[id.0 as usize - 1].as_mut().expect("only members act")
    }

    /// An event that needs nobody's content.
    pub(super) fn happen(&mut self, id: NodeId, event: Event) -> Result<(), Broken> {
        self.step(id, event, None)
    }

    fn step(&mut self, id: NodeId, event: Event, sender: Option<&Member>) -> Result<(), Broken> {
        let Some(member) = &mut self.world.members[id.0 as usize - 1] else { return Ok(()) };
        let (mut effects, mut marks) = (Vec::new(), Vec::new());
        (self.decisions.step)(&self.params, &mut member.state, event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Persist { truncate_from, append, mark, .. } => {
                    self.persist(id, truncate_from, append, sender);
                    marks.extend((id != FOUNDER || !self.is_stalled).then_some(mark));
                }
                Effect::InstallSnapshot { at, keep_suffix: false, .. } => {
                    let sender = sender.expect("a snapshot has one");
                    let has_history = self.decisions.snapshots_have_history;
                    let member = self.member(id);
                    member.values = sender.values[..at.index.0 as usize].to_vec();
                    member.history = if has_history {
                        sender.history.through(at.index)
                    } else {
                        History::default()
                    };
                }
                Effect::Send { to, message, .. } => self.send(id, to, message),
                Effect::SendSnapshot { to, at } => {
                    let sender = self.member(id).clone();
                    let (term, configs) = (sender.state.hard.term, sender.state.log.configs());
                    let configs = configs.of_snapshot(at.index);
                    let event = Event::SnapshotReceived { from: id, term, at, configs };
                    self.packets.push_back(Packet { from: id, to, event, summary: None, sender });
                }
                Effect::Halt { invariant } => {
                    let values = format!("S{id} halts: {invariant:?}");
                    return Err(Broken { invariant: "I-Y3", values });
                }
                _ => {}
            }
        }
        marks.into_iter().try_for_each(|mark| self.happen(id, Event::Persisted { mark }))?;
        let state = &mut self.member(id).state;
        if !state.is_changing() {
            return Ok(());
        }
        let mut advanced = state.clone();
        raft::step(&params(), &mut advanced, Event::Advance, &mut Vec::new());
        if advanced == *state { Ok(()) } else { self.happen(id, Event::Advance) }
    }

    fn persist(
        &mut self,
        id: NodeId,
        truncate_from: Option<Index>,
        append: Option<Append>,
        sender: Option<&Member>,
    ) {
        let World { budget, losses, .. } = *self.world;
        // Two starts of the founder never draw the same.
        let (value, nonce) = (budget.writes + 1, [losses, budget.restarts, 0, 0, 0, 0, 0, 0]);
        let Member { state, history, values, .. } = self.member(id);
        if let Some(from) = truncate_from {
            values.truncate(from.0 as usize - 1);
            history.truncate_from(from);
        }
        let Some(Append { last, origin, .. }) = append else { return };
        let held = values.len();
        match (origin, sender) {
            (Origin::Received, Some(sender)) => {
                values.extend(&sender.values[held..last.0 as usize]);
                let is_new = |it: &&Opening| (held as u64..last.0).contains(&it.after.index.0);
                sender.history.openings().iter().filter(is_new).for_each(|it| history.push(*it));
            }
            (Origin::Noop, _) => {
                values.push(0);
                let after = entry(state, last.prev());
                history.push(Opening { after, term: state.hard.term, nonce });
            }
            (Origin::Proposed, _) => values.push(value),
            _ => values.push(0),
        }
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: Message) {
        let sender = self.member(from).clone();
        let summary = sender.history.summary_with(&self.params, &sender.state, to, &message);
        let event = Event::Receive { from, message };
        self.packets.push_back(Packet { from, to, event, summary, sender });
    }

    fn deliver(
        &mut self,
        Packet { from, to, event, summary, sender }: Packet,
    ) -> Result<(), Broken> {
        if [from, to].contains(&self.cut) || !self.connects(from, to)? {
            return Ok(());
        }
        let place = &mut self.world.members[to.0 as usize - 1];
        if place.is_none() && sender.state.as_leader().is_some() {
            let invited = HardState::default().invited(entry(&sender.state, sender.state.commit));
            *place = Some(Member::empty(to, invited, self.world.losses == 0));
        }
        let Some(member) = place else { return Ok(()) };
        let is_request = summary.is_some();
        let has_lost = summary.as_ref().is_some_and(|it| it.shows_loss(&member.state));
        let differs = |it: &Summary| member.history.diverges(&member.state, it);
        if let Some(theirs) = summary.filter(|it| self.decisions.compares && differs(it)) {
            self.seen.note(MET);
            let own = member.history.summary(&self.params, &member.state, from);
            self.judge(to, from, &theirs)?;
            self.judge(from, to, &own)?;
        } else if has_lost && to != FOUNDER {
            let values = format!("S{to} concludes that its disk is an older copy");
            return Err(Broken { invariant: "I-Y3", values });
        } else if has_lost {
            self.world.is_told = true;
            self.happen(to, Event::Recover { nonce: 1 })?;
        } else {
            member.others.remove(&from);
            // One that lags may be led on by the founder's new history.
            member.is_original &= sender.is_original || sender.state.as_leader().is_none();
            self.step(to, event, Some(&sender))?;
        }
        match (self.serving(from), self.serving(to)) {
            (Some(one), Some(other)) if is_request && !agree(one, other) => {
                Err(differ("I-Y1", one, other))
            }
            _ => Ok(()),
        }
    }

    /// A peer that has met the founder's lost disk refuses it, and so tells it.
    fn connects(&mut self, from: NodeId, to: NodeId) -> Result<bool, Broken> {
        let peer = if from == FOUNDER { to } else { from };
        let has_met =
            self.world.members[peer.0 as usize - 1].as_ref().is_some_and(|it| it.is_original);
        let Some(loss) = self.world.evident.filter(|_| has_met && [from, to].contains(&FOUNDER))
        else {
            return Ok(true);
        };
        self.world.is_told = true;
        if self.world.witnesses.refused(peer, loss, (1, 1), None).is_some()
            && (self.decisions.fences)(loss)
        {
            if !self.decisions.stores_fence {
                self.world.unfenced = Some(self.member(FOUNDER).state.hard);
            } else if matches!(loss, Loss::OlderCopy { .. }) {
                self.world.evident = None;
            }
            self.happen(FOUNDER, Event::Recover { nonce: 1 })?;
        }
        Ok(false)
    }

    fn judge(&mut self, id: NodeId, peer: NodeId, theirs: &Summary) -> Result<(), Broken> {
        let verdict = self.decisions.verdict;
        let member = self.member(id);
        if !member.history.diverges(&member.state, theirs) {
            return Ok(());
        }
        member.others.insert(peer, theirs.rank);
        if verdict(Rank::of(&params(), &member.state, peer), theirs.rank) != Verdict::Yields {
            return Ok(());
        }
        *member = Member::empty(id, HardState::default().forgotten(), false);
        self.world.has_yielded |= id == FOUNDER;
        self.packets.retain(|packet| packet.from != id);
        self.happen(id, Event::Recover { nonce: 2 })
    }

    /// The member, if it answers stale reads.
    fn serving(&self, id: NodeId) -> Option<&Member> {
        self.world.members[id.0 as usize - 1].as_ref().filter(|Member { state, others, .. }| {
            let stands = |(peer, theirs): (&NodeId, &Rank)| {
                (self.decisions.verdict)(Rank::of(&self.params, state, *peer), *theirs)
                    == Verdict::Stands
            };
            entry(state, state.commit) >= state.hard.held && others.iter().all(stands)
        })
    }

    fn check_founder(&mut self) -> Result<(), Broken> {
        let Some(founder) = self.serving(FOUNDER) else { return Ok(()) };
        let is_told = self.world.is_told;
        let mut originals = self.world.members.iter().flatten().filter(|it| it.is_original);
        if let Some(other) =
            originals.find(|other| is_told && !self.world.is_blind && !agree(founder, other))
        {
            return Err(differ("I-Y2", founder, other));
        }
        self.seen.note_if(BACK_AFTER_FENCE, is_told);
        self.seen.note_if(BACK_AFTER_YIELDING, self.world.has_yielded);
        Ok(())
    }
}

fn entry(state: &raft::State, index: Index) -> EntryId {
    let term = if let TermAt::Known(term) = state.log.term_at(index) { term } else { Term(0) };
    EntryId { term, index }
}

fn agree(one: &Member, other: &Member) -> bool {
    one.applied().iter().zip(other.applied()).all(|(one, other)| one == other)
}

fn differ(invariant: &'static str, one: &Member, other: &Member) -> Broken {
    let [one, other] =
        [one, other].map(|it| format!("S{} has applied {:?}", it.state.id, it.applied()));
    Broken { invariant, values: format!("{one}, and {other}") }
}
