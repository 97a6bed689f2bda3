//! What each action does, and what is checked when the lease ends.

use super::{Action, Decisions, ENDED, ENDED_BY_NEW, Entry, OVERTAKEN, SECOND, State, TTL};
use crate::Seen;
use roadstead_spec::{Term, invariants::Broken, lease::Timer};

impl State {
    pub(super) fn take(
        &mut self,
        decisions: &Decisions,
        action: Action,
        seen: &mut Seen,
    ) -> Result<(), Broken> {
        match action {
            Action::Wait => self.now += SECOND,
            Action::Renew => {
                self.log.push(Entry::Renewal);
                self.renewed_at = self.now;
            }
            Action::Elect(at) => {
                self.log.push(Entry::Lead);
                (self.leader, self.elected_at) = (at, self.now);
            }
            Action::Apply(at) => {
                let member = &mut self.members[at];
                if self.log[member.applied] == Entry::Renewal {
                    member.timer = (decisions.renewed)(member.read.0);
                }
                member.applied += 1;
            }
            Action::Load(at) => self.members[at].timer = Timer::Renewed,
            Action::Tick(at) => self.tick(decisions, at),
            Action::Propose(at) => return self.propose(decisions, at, seen),
        }
        Ok(())
    }

    fn tick(&mut self, decisions: &Decisions, at: usize) {
        let member = &mut self.members[at];
        let applied = &self.log[..member.applied];
        if term(applied) != member.read.1 {
            member.timer = (decisions.extended)(member.timer, self.now, TTL);
        }
        member.read = (self.now, term(applied));
        if member.timer.tick(self.now, TTL) {
            member.proposal = Some((last_renewal(applied), term(applied)));
        }
    }

    fn propose(&mut self, decisions: &Decisions, at: usize, seen: &mut Seen) -> Result<(), Broken> {
        let Some((named, applied)) = self.members[at].proposal.take() else { return Ok(()) };
        if at != self.leader || !(decisions.may_propose)(applied, term(&self.log)) {
            return Ok(());
        }
        self.ended = (decisions.expires)(named, last_renewal(&self.log));
        seen.note_if(OVERTAKEN, !self.ended);
        seen.note_if(ENDED, self.ended && self.renewed_at > 0);
        seen.note_if(ENDED_BY_NEW, self.ended && self.elected_at > 0);
        self.outlives("I-K3", self.renewed_at, "a renewal")?;
        self.outlives("I-K4", self.elected_at, "an election")
    }

    fn outlives(&self, invariant: &'static str, since: u64, what: &str) -> Result<(), Broken> {
        let lived = self.now - since;
        if self.ended && lived < TTL {
            let values = format!("a lease of {TTL} ms expires {lived} ms after {what}");
            return Err(Broken { invariant, values });
        }
        Ok(())
    }
}

fn term(log: &[Entry]) -> Term {
    Term(log.iter().filter(|entry| **entry == Entry::Lead).count() as u64)
}

/// Its index; that of the grant is 0.
fn last_renewal(log: &[Entry]) -> u64 {
    log.iter().rposition(|entry| *entry == Entry::Renewal).map_or(0, |at| at as u64 + 1)
}
