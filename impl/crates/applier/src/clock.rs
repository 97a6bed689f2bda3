//! Periodically passes the time to the state machines that ask for it.

use crate::{
    group::Group,
    groups::Groups,
    job::{Done, JobName, Outcome},
};
use roadstead_spec::Term;
use roadstead_store::prefix::Local;
use std::{collections::BTreeMap, time::Duration};

/// How often.
const INTERVAL: Duration = Duration::from_millis(500);
/// How often for those that have background work.
const WORK_INTERVAL: Duration = Duration::from_millis(100);

/// Who waits, and how far each was told.
#[derive(Debug, Default)]
pub(super) struct Clock {
    /// The time, and the term of what was applied then; no term if there was an outage since.
    told: BTreeMap<Local, (Duration, Option<Term>)>,
    next: Duration,
    /// When those with background work are called next, if there may be any.
    next_work: Option<Duration>,
}

impl Clock {
    /// When the next ones are to be told.
    pub(super) fn due(&self) -> Option<Duration> {
        (!self.told.is_empty()).then(|| self.next_work.map_or(self.next, |it| it.min(self.next)))
    }

    /// A group's machine will be told the same as after a change of the leader.
    pub(super) fn note_outage(&mut self, local: Local) {
        self.told.entry(local).and_modify(|(_, term)| *term = None);
    }

    /// A group may have begun or ceased to wait for time. It is `None` if it is not here.
    pub(super) fn watch(&mut self, local: Local, group: Option<&Group>, now: Duration) {
        if let Some(group) = group.filter(|group| group.waits_for_time()) {
            let told = self.told.entry(local).or_insert((now, Some(group.applied.term)));
            // It was away when the others were told, and may soon be again.
            self.next = self.next.min(told.0 + INTERVAL);
            if group.has_background_work() {
                self.next_work.get_or_insert(now + WORK_INTERVAL);
            }
        } else {
            self.told.remove(&local);
        }
    }

    /// Tells all who wait, if it is time.
    pub(super) fn tell(&mut self, groups: &mut Groups, now: Duration, done: &mut Vec<Done>) {
        if self.due().is_none_or(|due| now < due) {
            return;
        }
        let tells_all = now >= self.next;
        if tells_all {
            self.next = now + INTERVAL;
        }
        self.next_work = None;
        for (local, told) in &mut self.told {
            // A group that is lent out is told later.
            let Some(group) = groups.get_mut(*local) else { continue };
            if group.has_background_work() {
                self.next_work = Some(now + WORK_INTERVAL);
            } else if !tells_all {
                continue;
            }
            let term = group.applied.term;
            let (then, term_then) = std::mem::replace(told, (now, Some(term)));
            // A pause of the process is an outage, and its time must not count.
            let most = if term_then.is_none() { INTERVAL } else { Duration::MAX };
            let elapsed = now.saturating_sub(then).min(most);
            match group.time_passed(elapsed, Some(term) != term_then) {
                Ok(commands) if commands.is_empty() => {}
                Ok(commands) => {
                    done.push(Done::Group(group.key, Outcome::Proposes { commands, term }))
                }
                Err(reason) => {
                    let failed = Outcome::Failed { reason, of: JobName::Apply };
                    done.push(Done::Group(group.key, failed));
                }
            }
        }
    }
}
