//! Known traces that no search finds soon: played on a model, and recorded as its actions.

use super::{
    Action, Body, Checker, Group, Packet, RaftModel,
    group::id_at,
    scopes::{self, Scope},
};
use crate::{Model, Seen};
use roadstead_spec::{invariants::Broken, raft::Message};

/// A trace.
#[derive(Clone, Copy, Debug)]
pub struct Script {
    /// What happens in it, in a few words.
    pub name: &'static str,
    /// Where it plays.
    pub scope: Scope,
    /// Which invariants check.
    pub checker: Checker,
    /// How it goes.
    pub play: fn(&mut Stage<'_>),
}

/// A model on which a trace is played. What comes behind a violated invariant is not played any
/// more.
#[derive(Debug)]
pub struct Stage<'a> {
    model: &'a RaftModel,
    group: Group,
    actions: Vec<Action>,
    end: End,
}

/// Whether a trace goes on.
#[derive(Debug)]
enum End {
    Open,
    /// It broke an invariant.
    Broken(Broken),
    /// Its last action is not possible there: the core does not do what the trace expects. Whoever
    /// takes the actions again says so, with those that are possible.
    Impossible,
}

impl Script {
    /// The trace's actions in a model, and the invariant that it breaks there.
    pub fn play(&self, model: &RaftModel) -> (Vec<Action>, Option<Broken>) {
        let mut stage =
            Stage { model, group: model.initial(), actions: Vec::new(), end: End::Open };
        (self.play)(&mut stage);
        let broken = if let End::Broken(broken) = stage.end { Some(broken) } else { None };
        (stage.actions, broken)
    }
}

impl Stage<'_> {
    /// Takes an action. The trace ends with the first one that is not possible, or breaks an
    /// invariant.
    pub fn act(&mut self, action: Action) {
        if !matches!(self.end, End::Open) {
            return;
        }
        let mut possible = Vec::new();
        self.model.actions(&self.group, &mut possible);
        self.actions.push(action);
        if !possible.contains(&action) {
            self.end = End::Impossible;
        } else if let Err(broken) = self.model.step(&mut self.group, action, &mut Seen::default()) {
            self.end = End::Broken(broken);
        }
    }

    /// The oldest change of a member's disk becomes durable, as long as there are any.
    pub fn sync(&mut self, member: u8) {
        while matches!(self.end, End::Open)
            && self.group.live(member.into()).is_some_and(|live| !live.jobs.is_empty())
        {
            self.act(Action::Sync(member));
        }
    }

    /// A member campaigns, and one other wants it to.
    pub fn campaign(&mut self, member: u8, with: u8) {
        self.act(Action::Campaign { member, with: 1 << with });
    }

    /// A message arrives; one that is not on its way ends the trace.
    pub fn arrives(&mut self, from: u8, to: u8, kind: fn(&Message) -> bool) {
        let fits = |packet: &Packet| {
            packet.from == id_at(from.into())
                && packet.to == id_at(to.into())
                && matches!(&packet.body, Body::Message(message) if kind(message))
        };
        let packets = &self.group.network;
        let place = packets.iter().position(fits).unwrap_or(packets.iter().count());
        self.act(Action::Deliver(u8::try_from(place).unwrap_or(u8::MAX)));
    }

    /// All messages between these members arrive, until there are none.
    pub fn exchange(&mut self, members: &[u8]) {
        let is_among = |id| members.iter().any(|member| id_at((*member).into()) == id);
        let next = |group: &Group| {
            group.network.iter().position(|packet| is_among(packet.from) && is_among(packet.to))
        };
        while matches!(self.end, End::Open)
            && let Some(place) = next(&self.group)
        {
            self.act(Action::Deliver(u8::try_from(place).unwrap_or(u8::MAX)));
        }
    }

    /// A member campaigns and is elected by one other; both disks keep up.
    pub fn elect(&mut self, member: u8, with: u8) {
        self.campaign(member, with);
        self.sync(member);
        self.arrives(member, with, |message| matches!(message, Message::RequestVote { .. }));
        self.sync(with);
        self.arrives(with, member, |message| {
            matches!(message, Message::RequestVoteResponse { .. })
        });
    }
}

/// A leader counts its own copy, commits, and crashes before its disk has it.
///
/// 1. Member 0 leads term 1 and sends its first entry to member 1 in parallel with its own write.
/// 2. Member 1 stores it, syncs and acknowledges. Member 0 counts two copies, one of which is on no
///    disk, and commits.
/// 3. Member 0 crashes before its write: the entry is on member 1 alone.
/// 4. Member 2 times out twice (its first term is behind). Member 0, whose log is empty again,
///    votes for it: it leads without the committed entry.
pub const COUNTS_ITSELF_TOO_EARLY: Script = Script {
    name: "a leader counts its unsynced entry, commits it, and loses it in a crash",
    scope: scopes::TRACE,
    checker: Checker::History,
    play: |stage| {
        stage.elect(0, 1);
        stage.arrives(0, 1, |message| matches!(message, Message::AppendEntries { .. }));
        stage.sync(1);
        stage.arrives(1, 0, |message| matches!(message, Message::AppendEntriesResponse { .. }));
        stage.act(Action::Crash { member: 0, lost: 1 });
        stage.campaign(2, 0);
        stage.elect(2, 0);
    },
};

/// A candidate asks before its disk knows, is elected, and forgets that it was.
///
/// 1. Member 0 campaigns in term 1 and asks at once. Member 1 grants, durably: member 0 leads term
///    1, which is on no disk of its own.
/// 2. Member 0 crashes: term and vote are gone.
/// 3. Member 2 campaigns in term 1, and member 0 votes for it: a second leader of term 1.
pub const ASKS_TOO_EARLY: Script = Script {
    name: "a candidate wins before its vote is durable, crashes, and votes again",
    scope: scopes::TRACE,
    checker: Checker::History,
    play: |stage| {
        stage.campaign(0, 1);
        stage.arrives(0, 1, |message| matches!(message, Message::RequestVote { .. }));
        stage.sync(1);
        stage.arrives(1, 0, |message| matches!(message, Message::RequestVoteResponse { .. }));
        stage.act(Action::Crash { member: 0, lost: 2 });
        stage.campaign(2, 0);
        stage.arrives(2, 0, |message| matches!(message, Message::RequestVote { .. }));
        stage.sync(0);
        stage.arrives(0, 2, |message| matches!(message, Message::RequestVoteResponse { .. }));
    },
};

/// A leader that was replaced answers a read.
///
/// 1. Member 0 leads term 1; its opening entry is on all disks, and committed. It sends a round of
///    heartbeats, and member 1's answer is on its way.
/// 2. Member 2 is elected by member 1 in term 2; its opening entry is committed. Member 0 hears
///    nothing of that.
/// 3. A client reads at member 0, and the answer to the earlier round arrives: it says that member
///    1 followed before the read began, not that it still does.
pub const READS_AT_A_FORMER_LEADER: Script = Script {
    name: "a response from before the read confirms a deposed leader",
    scope: scopes::TRACE,
    checker: Checker::History,
    play: |stage| {
        let appends = |message: &Message| matches!(message, Message::AppendEntries { .. });
        let answers = |message: &Message| matches!(message, Message::AppendEntriesResponse { .. });
        stage.elect(0, 1);
        stage.sync(0);
        stage.arrives(0, 2, appends);
        stage.sync(2);
        stage.arrives(0, 1, appends);
        stage.sync(1);
        stage.arrives(1, 0, answers);
        stage.arrives(2, 0, answers);
        stage.act(Action::Heartbeat(0));
        stage.arrives(0, 1, appends);
        stage.elect(2, 1);
        stage.sync(2);
        stage.arrives(2, 1, appends);
        stage.sync(1);
        stage.arrives(1, 2, answers);
        stage.act(Action::Read(0));
        stage.arrives(1, 0, answers);
    },
};

/// A member rejoins while a silent candidate holds its forgotten vote.
///
/// 1. Member 0 leads term 1. Member 4 campaigns in term 2, and only member 3 hears it and votes.
/// 2. Member 3 loses its disk. Members 0 to 2, a quorum, confirm the leader of term 1 to it.
/// 3. Member 1 is elected in term 2 by members 0 and 3.
/// 4. Member 4's request reaches member 2, whose vote makes a second leader of term 2.
pub const REJOINS_TOO_EARLY: Script = Script {
    name: "a silent candidate holds the forgotten vote",
    scope: scopes::REJOIN_TRACE,
    checker: Checker::History,
    play: |stage| {
        stage.act(Action::Campaign { member: 0, with: 0b00110 });
        stage.exchange(&[0, 1, 2, 3, 4]);
        stage.act(Action::Campaign { member: 4, with: 0b01100 });
        stage.exchange(&[3, 4]);
        stage.act(Action::Lose { member: 3, kept: 0 });
        stage.act(Action::ElectionTimeout(3));
        stage.act(Action::Heartbeat(0));
        stage.exchange(&[0, 1, 2, 3]);
        stage.act(Action::Campaign { member: 1, with: 0b01100 });
        stage.exchange(&[0, 1, 3]);
        stage.exchange(&[2, 4]);
    },
};
