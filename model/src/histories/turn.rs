//! One action, with all that follows from it: what the driver does around the core.

use super::{
    BACK_AFTER_FENCE, BACK_AFTER_YIELDING, Decisions, Disk, FOUNDER, Founding, Histories, MET,
    Member, NODES, READ, REFUTED, SNAPSHOT_ACCEPTED, SNAPSHOT_REFUSED, UNCOMPARED, What, World,
};
use crate::Seen;
use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    history::{Check, History, Opening, Peer, Rank, Summary, Trust, Verdict},
    invariants::Broken,
    raft::{
        self, Append, Effect, Event, Goal, HardState, Message, Origin, Params, ReadId, Role, TermAt,
    },
    wire::negotiation::Loss,
};
use std::collections::VecDeque;

/// An event for the core of `to`, and what travels beside it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Packet {
    from: NodeId,
    to: NodeId,
    event: Event,
    summary: Option<Summary>,
    /// The sender when it was sent: where entries and snapshots get their content.
    sender: Member,
}

pub(super) struct Turn<'a> {
    decisions: Decisions,
    founding: Founding,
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
        model: &Histories,
        world: &'a mut World,
        cut: u32,
        seen: &'a mut Seen,
    ) -> Self {
        Self {
            decisions: model.decisions,
            founding: model.founding,
            params: model.founding.params(),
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

    pub(super) fn deliver_all(&mut self) -> Result<(), Broken> {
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
            What::Read(id) => {
                budget.probes -= 1;
                self.check_forwarding(NodeId(id))?;
                let read = ReadId { node: NodeId(id), boot: 0, number: 0 };
                self.happen(NodeId(id), Event::Read { id: read })
            }
            What::Snapshot => {
                budget.probes -= 1;
                let state = &self.member(FOUNDER).state;
                let at = entry(state, state.commit);
                for &to in &NODES[1..] {
                    if self.world.members[to.0 as usize - 1].is_some() {
                        self.send_snapshot(FOUNDER, to, at);
                    }
                }
                Ok(())
            }
            What::Delay => {
                budget.delays -= 1;
                self.happen(FOUNDER, Event::HeartbeatTimeout)?;
                std::mem::take(&mut self.packets)
                    .into_iter()
                    .try_for_each(|it| self.deliver(it))?;
                self.world.delayed = self.packets.pop_front().map(Box::new);
                Ok(())
            }
            What::Arrive => self.world.delayed.take().map_or(Ok(()), |it| self.deliver(*it)),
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
        let params = self.params.clone();
        let Member { state, trust, .. } = self.member(FOUNDER);
        let hard = unfenced.unwrap_or(state.hard);
        *state = raft::recover(FOUNDER, hard, state.log.clone(), state.commit).expect("it ran");
        *trust = Trust::new(trust.own.clone());
        let is_fenced = matches!(state.role, Role::Recovering(_));
        let is_alone = params.config(&state.log).voters().eq([FOUNDER]);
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

    fn step(&mut self, id: NodeId, event: Event, packet: Option<&Packet>) -> Result<(), Broken> {
        let Some(member) = &mut self.world.members[id.0 as usize - 1] else { return Ok(()) };
        let (mut effects, mut marks) = (Vec::new(), Vec::new());
        (self.decisions.step)(&self.params, &mut member.state, event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Persist { truncate_from, append, mark, .. } => {
                    self.persist(id, truncate_from, append, packet);
                    marks.extend((id != FOUNDER || !self.is_stalled).then_some(mark));
                }
                Effect::InstallSnapshot { hard, at, keep_suffix: false, .. } => {
                    let sender = &packet.expect("a snapshot has one").sender;
                    let has_history = self.decisions.snapshots_have_history;
                    let member = self.member(id);
                    member.values = sender.values[..at.index.0 as usize].to_vec();
                    member.trust.install(hard.term, at, false);
                    member.trust.own.retain(|_| has_history);
                }
                Effect::Send { to, message, .. } => self.send(id, to, message),
                Effect::SendSnapshot { to, at } => self.send_snapshot(id, to, at),
                Effect::ReadReady { .. } => {
                    self.seen.note(READ);
                    covers("I-Y7", &packet.expect("only followers read").sender, self.member(id))?;
                }
                Effect::Halt { invariant } => {
                    let values = format!("S{id} halts: {invariant:?}");
                    return Err(Broken { invariant: "I-Y3", values });
                }
                _ => {}
            }
        }
        marks.into_iter().try_for_each(|mark| self.happen(id, Event::Persisted { mark }))?;
        let state = &self.world.members[id.0 as usize - 1].as_ref().expect("it has stepped").state;
        if !state.is_changing() {
            return Ok(());
        }
        let mut advanced = state.clone();
        raft::step(&self.params, &mut advanced, Event::Advance, &mut Vec::new());
        if advanced == *state { Ok(()) } else { self.happen(id, Event::Advance) }
    }

    fn persist(
        &mut self,
        id: NodeId,
        truncate_from: Option<Index>,
        append: Option<Append>,
        packet: Option<&Packet>,
    ) {
        let World { budget, losses, .. } = *self.world;
        // Two starts of the founder never draw the same.
        let (value, nonce) = (budget.writes + 1, [losses, budget.restarts, 0, 0, 0, 0, 0, 0]);
        let (founding, Decisions { detach, adopts_detached, .. }) = (self.founding, self.decisions);
        let Member { state, trust: Trust { own: history, .. }, values, .. } = self.member(id);
        if let Some(from) = truncate_from {
            values.truncate(from.0 as usize - 1);
            history.truncate_from(from);
        }
        let Some(Append { last, origin, .. }) = append else { return };
        let held = values.len();
        match (origin, packet) {
            (Origin::Received, Some(Packet { sender, summary, .. })) => {
                values.extend(&sender.values[held..last.0 as usize]);
                let is_new = |it: &&Opening| (held as u64..last.0).contains(&it.after.index.0);
                let source = match founding {
                    Founding::Alone => Some(&sender.trust.own),
                    _ => summary.as_ref().map(|it| &it.history).filter(|_| adopts_detached),
                };
                let openings = source.into_iter().flat_map(History::openings);
                openings.filter(is_new).for_each(|it| history.push(*it));
            }
            (Origin::Noop, _) => {
                values.push(0);
                let after = entry(state, last.prev());
                let opening = Opening { after, term: state.hard.term, nonce };
                match founding {
                    Founding::Alone => history.push(opening),
                    Founding::Together => history.push(detach(opening)),
                    Founding::WithoutOpenings => {}
                }
            }
            (Origin::Proposed, _) => values.push(value),
            _ => values.push(0),
        }
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: Message) {
        let sender = self.member(from).clone();
        let summary = sender.trust.own.summary_with(&self.params, &sender.state, to, &message);
        let event = Event::Receive { from, message };
        self.packets.push_back(Packet { from, to, event, summary, sender });
    }

    fn send_snapshot(&mut self, from: NodeId, to: NodeId, at: EntryId) {
        let sender = self.member(from).clone();
        let (term, configs) = (sender.state.hard.term, sender.state.log.configs());
        let event =
            Event::SnapshotReceived { from, term, at, configs: configs.of_snapshot(at.index) };
        self.packets.push_back(Packet { from, to, event, summary: None, sender });
    }

    /// Only the founder restarts.
    fn peer(&self, id: NodeId) -> Peer {
        let boot = u16::from_le_bytes([self.world.losses, self.world.budget.restarts]);
        Peer { id, boot: (id == FOUNDER).then_some(boot.into()), sends_history: true }
    }

    fn deliver(&mut self, packet: Packet) -> Result<(), Broken> {
        let Packet { from, to, ref event, ref summary, ref sender } = packet;
        let peer = self.peer(from);
        if [from, to].contains(&self.cut) || !self.connects(from, to)? {
            return Ok(());
        }
        let place = &mut self.world.members[to.0 as usize - 1];
        if place.is_none() && sender.state.as_leader().is_some() {
            let invited = HardState::default().invited(entry(&sender.state, sender.state.commit));
            *place = Some(Member::empty(to, invited, self.world.losses == 0));
        }
        let Some(member) = place else { return Ok(()) };
        let Member { state, trust, .. } = member;
        let check = match event {
            Event::Receive { message, .. } => {
                (self.decisions.check)(trust, &self.params, state, peer, message, summary.as_ref())
            }
            Event::SnapshotReceived { term, .. }
                if (self.decisions.accepts_snapshot)(trust, state, peer, *term) =>
            {
                if *term >= state.hard.term {
                    self.seen.note(SNAPSHOT_ACCEPTED);
                    covers("I-Y8", sender, member)?;
                }
                Check::Same
            }
            _ => {
                self.seen.note(SNAPSHOT_REFUSED);
                return Ok(());
            }
        };
        match check {
            Check::Same => {
                // One that lags may be led on by the founder's new history.
                member.is_original &= sender.is_original || sender.state.as_leader().is_none();
                self.step(to, event.clone(), Some(&packet))?;
            }
            Check::Diverged(theirs) => {
                self.seen.note(MET);
                let own = member.trust.own.summary(&self.params, &member.state, from);
                self.judge(to, from, theirs)?;
                let Member { state, trust, .. } = self.member(from);
                if trust.own.diverges(state, &own) {
                    self.judge(from, to, own.rank)?;
                }
            }
            Check::LostEntries if to != FOUNDER => {
                let values = format!("S{to} concludes that its disk was rolled back");
                return Err(Broken { invariant: "I-Y3", values });
            }
            Check::LostEntries => {
                self.world.is_told = true;
                self.happen(to, Event::Recover { nonce: 1 })?;
            }
            Check::Uncompared => self.seen.note(UNCOMPARED),
        }
        let is_compared = summary.is_some() && self.founding != Founding::WithoutOpenings;
        match (self.serving(from), self.serving(to)) {
            (Some(one), Some(other)) if is_compared && !agree(one, other) => {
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

    /// Time is not modelled: a member yields to a leader at once.
    fn judge(&mut self, id: NodeId, peer: NodeId, theirs: Rank) -> Result<(), Broken> {
        let member = self.world.members[id.0 as usize - 1].as_mut().expect("only members act");
        let verdict = member.trust.verdict(&self.params, &member.state, (peer, theirs), 0, 0);
        let own = Rank::of(&self.params, &member.state, peer);
        if self.decisions.verdict.map_or(verdict, |other| other(own, theirs)) != Verdict::Yields {
            return Ok(());
        }
        self.seen.note_if(REFUTED, self.founding == Founding::WithoutOpenings);
        *member = Member::empty(id, HardState::default().forgotten(), false);
        self.world.has_yielded |= id == FOUNDER;
        self.packets.retain(|packet| packet.from != id);
        self.happen(id, Event::Recover { nonce: 2 })
    }

    /// The member, if it answers stale reads.
    fn serving(&self, id: NodeId) -> Option<&Member> {
        self.world.members[id.0 as usize - 1].as_ref().filter(|Member { state, trust, .. }| {
            entry(state, state.commit) >= state.hard.held
                && trust.disputed_by(&self.params, state).is_none()
        })
    }

    /// Checks the leader to which a follower would forward a request.
    fn check_forwarding(&self, id: NodeId) -> Result<(), Broken> {
        if let Some(follower @ Member { state, trust, .. }) = self.serving(id)
            && let Some(leader) = state.leader().and_then(|leader| self.serving(leader))
            && leader.state.as_leader().is_some()
            && (self.decisions.trusts_leader)(trust, state, self.peer(leader.state.id))
        {
            covers("I-Y7", leader, follower)?;
        }
        Ok(())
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

/// Whether a leader has all that a follower has applied.
fn covers(invariant: &'static str, leader: &Member, follower: &Member) -> Result<(), Broken> {
    if leader.values.starts_with(follower.applied()) {
        Ok(())
    } else {
        Err(differ(invariant, leader, follower))
    }
}

fn agree(one: &Member, other: &Member) -> bool {
    one.applied().iter().zip(other.applied()).all(|(one, other)| one == other)
}

fn differ(invariant: &'static str, one: &Member, other: &Member) -> Broken {
    let [one, other] =
        [one, other].map(|it| format!("S{} has applied {:?}", it.state.id, it.applied()));
    Broken { invariant, values: format!("{one}, and {other}") }
}
