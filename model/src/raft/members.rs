//! Groups whose members change: the goals that an operator may ask for, and data that is deleted.
//!
//! Founders, joiners and goals name particular servers, so these scopes have no symmetry. They
//! begin with a leader whose first entry is committed everywhere.

use super::{
    Action, Bounds, Budget, Disk, Group, TIGHT,
    group::{Live, id_at},
    scopes::{Scope, WIDE_5},
    sometimes::Reached,
    turn::Turn,
};
use roadstead_spec::{
    invariants::Broken,
    raft::{Event, Goal, Limits},
};

/// How the members of a scope may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Changes {
    /// So many of the servers found the group; the others begin with an empty log.
    pub founders: u8,
    /// One letter per server: `v` a voter, `l` a learner, `-` no member.
    pub goals: &'static [&'static str],
}

impl Changes {
    /// The goal of this number.
    pub fn goal(&self, number: u8) -> Goal {
        let named = |letter| {
            self.goals[usize::from(number)].match_indices(letter).map(|(at, _)| id_at(at)).collect()
        };
        Goal { voters: named('v'), learners: named('l') }
    }

    /// What may happen at a member.
    pub(super) fn actions(&self, group: &Group, member: u8, live: &Live, out: &mut Vec<Action>) {
        if group.budget.changes > 0 && live.state.as_leader().is_some() {
            for goal in 0..self.goals.len() as u8 {
                out.extend([false, true].map(|late| Action::Change { member, goal, late }));
            }
        }
        // A node deletes only what was removed. Safety does not depend on that.
        if group.budget.deletions > 0 && live.jobs.is_empty() {
            out.push(Action::Delete(member));
        }
    }
}

impl Turn<'_> {
    /// The first server is elected, and everybody learns that its entry is committed.
    pub(super) fn settle_first_leader(&mut self) -> Result<(), Broken> {
        for event in [Event::ElectionTimeout, Event::HeartbeatTimeout] {
            self.happen(0, event)?;
            loop {
                (0..self.group.members.len()).try_for_each(|at| self.work(at))?;
                let Some(packet) = self.group.network.take(0) else { break };
                self.arrive(packet)?;
            }
        }
        Ok(())
    }

    /// An operator asks for a goal. False if the leader refuses.
    pub(super) fn change(&mut self, at: usize, goal: u8, late: bool) -> Result<bool, Broken> {
        let (Some(changes), Some(live)) = (self.model.bounds.changes, self.group.live(at)) else {
            return Ok(false);
        };
        let (before, goal) = (live.state.log.configured_at(), Box::new(changes.goal(goal)));
        if self.model.params.config(&live.state.log).goal() == *goal {
            return Ok(false);
        }
        self.happen(at, Event::Change { on: if late { before.prev() } else { before }, goal })?;
        Ok(self.group.live(at).is_some_and(|live| live.state.log.configured_at() != before))
    }

    /// Log and state machine of a member are deleted.
    pub(super) fn delete(&mut self, at: usize) -> Result<(), Broken> {
        Reached::Deleted.note(self.seen);
        let member = &mut self.group.members[at];
        let hard =
            (self.model.build.environment.keeps)(member.disk.hard, member.disk.log.last_id());
        (member.disk, member.live) = (Disk { hard, ..Disk::default() }, None);
        self.restart(at)?;
        let member = &self.group.members[at];
        if hard == hard.forgotten() {
            return self.happen(at, Event::Recover { nonce: member.boot });
        }
        Ok(())
    }
}

const NOTHING: Budget = Bounds::SMALL.budget;

/// Fast disks, and few packets.
const fn small(words: &'static str, changes: Changes, budget: Budget) -> Scope {
    let (voters, changes) = (changes.goals[0].len() as u8, Some(changes));
    let limits = Limits { inflight_messages_max: 2, inflight_entries_max: 4, ..TIGHT };
    Scope {
        words,
        bounds: Bounds { voters, changes, budget, limits, in_flight: 2, ..Bounds::SMALL },
    }
}

/// For walks.
const fn roomy(words: &'static str, changes: Changes, budget: Budget) -> Scope {
    let mut scope = small(words, changes, budget);
    scope.bounds.in_flight = 12;
    scope
}

/// A follower or the leader is replaced.
pub const REPLACE: Scope = small(
    "3 founders and a joiner, 1 change, 1 timeout, at most 2 in flight",
    Changes { founders: 3, goals: &["vv-v", "-vvv"] },
    Budget { timeouts: 1, changes: 1, ..NOTHING },
);

/// Of two members one goes and comes back; faults stop anywhere.
pub const SHRINK: Scope = small(
    "2 founders, 2 changes, 1 timeout, 1 crash, 1 loss, then faults stop",
    Changes { founders: 2, goals: &["-v", "vl", "vv"] },
    Budget { timeouts: 1, changes: 2, crashes: 1, drops: 1, liveness: 1, ..NOTHING },
);

/// Data is deleted at any moment.
pub const DELETE: Scope = small(
    "3 founders, 1 change, 1 deletion, 2 timeouts, at most 2 in flight",
    Changes { founders: 3, goals: &["vv-"] },
    Budget { timeouts: 2, changes: 1, deletions: 1, ..NOTHING },
);

/// Where the bug of 2015 is: four voters, and leaders that each remove another one.
pub const SINGLE: Scope = roomy(
    "4 founders, 2 removals, 4 timeouts",
    Changes { founders: 4, goals: &["vvv-", "vv-v", "v-vv", "-vvv"] },
    Budget { timeouts: 4, changes: 2, drops: 10, ..NOTHING },
);

const OF_FIVE: Changes = Changes {
    founders: 3,
    goals: &["vvv--", "--vvv", "vvvvv", "vv-vl", "l--vv", "-v-v-", "vlv-v", "vvvv-"],
};

/// Long chains of changes; then faults stop.
pub const MANY: Scope = roomy(
    "5 servers, 6 changes, 6 timeouts, 6 checkpoints, then faults stop",
    OF_FIVE,
    Budget {
        timeouts: 6,
        changes: 6,
        heartbeats: 20,
        proposals: 3,
        reads: 3,
        crashes: 2,
        drops: 20,
        duplicates: 3,
        checkpoints: 6,
        transfers: 1,
        liveness: 1,
        ..NOTHING
    },
);

/// A group of one grows and shrinks, and data is deleted.
pub const GROW: Scope = roomy(
    "1 founder of 3 servers, 6 changes, 3 deletions, 6 timeouts",
    Changes { founders: 1, goals: &["v--", "vvv", "-vv", "l-v"] },
    Budget { deletions: 3, liveness: 0, ..MANY.bounds.budget },
);

/// Older copies of disks, which have forgotten changes.
pub const FORGOTTEN: Scope = roomy(
    "5 servers, 6 changes, 2 older copies, 1 deletion",
    OF_FIVE,
    Budget { losses: 2, deletions: 1, liveness: 0, ..MANY.bounds.budget },
);

/// Changes beside everything else.
pub const WIDE: Scope = Scope {
    words: "5 servers, 4 changes, 12 timeouts, 4 crashes, an unknown server, everything late",
    bounds: Bounds {
        changes: Some(OF_FIVE),
        budget: Budget { changes: 4, ..WIDE_5.bounds.budget },
        ..WIDE_5.bounds
    },
};
