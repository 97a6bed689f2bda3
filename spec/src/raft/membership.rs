//! Changes of the members, by joint consensus. Paper §6; dissertation §4.2 and §4.3.
//!
//! [`super::Event::Change`] appends the first configuration on the way to a goal. Whoever leads
//! appends the others, one per [`super::Event::Advance`], each when the one before it is committed.
//! A leader that has lost its vote takes no more writes, commits that entry, and passes the
//! leadership on.

use super::{
    config::{BadConfig, Config, Goal},
    configs::Configs,
    effect::{HardState, Origin},
    log::LogShape,
    params::{NodeSet, Params},
    rules::Rules,
    state::{Progress, Role, State},
    step::Step,
};
use crate::Index;

/// Why Raft rejected a membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unchanged {
    /// This member is not the leader, or must first commit an entry, such as an earlier membership
    /// change.
    #[error(
        "the leader is newly elected, is committing a membership change, or is transferring \
         leadership; try again"
    )]
    NotNow,
    /// The request is not based on the latest membership. Contains the log index of the latest one.
    #[error(
        "the membership was changed concurrently, at index {0}; check the current members and \
         retry"
    )]
    Outdated(Index),
    /// The target membership is invalid.
    #[error(transparent)]
    Bad(#[from] BadConfig),
}

impl State {
    /// Whether the driver must step [`super::Event::Advance`] after any other event.
    pub fn is_changing(&self) -> bool {
        let goes_on = |(_, it): (_, &Config)| it.is_changing() || !it.is_voter(self.id);
        self.log.configs().newest().is_some_and(goes_on) && self.as_leader().is_some()
    }

    /// Hard state and log with which this member goes on as the only one, after a quorum was lost:
    /// all that it holds, and then a configuration and so many `commands`, in a term that the lost
    /// members have not reached. This is no step of Raft, and may lose committed entries. It must
    /// begin a new incarnation of the group.
    pub fn alone(&self, commands: u64) -> (HardState, LogShape) {
        /// More elections than a member misses. Clients distrust a term below one that they saw.
        const MISSED_TERMS_MAX: u64 = 1_000_000;
        let term = crate::Term(self.hard.term.0.saturating_add(MISSED_TERMS_MAX));
        let (mut log, at) = (self.log.clone(), self.log.last().next());
        log.append(term, 1 + commands);
        let config = Config::founding(&NodeSet::of(self.id));
        log.append_configs(&Configs::from_iter([(at, config)]));
        (HardState::new(term, Some(self.id)), log)
    }
}

impl<R: Rules> Step<'_, R> {
    pub(super) fn change(&mut self, on: Index, goal: &Goal) {
        if let Ok(config) = R::first_config(self.params, self.state, on, goal) {
            self.append_config(config);
        }
    }

    pub(super) fn advance(&mut self) {
        let state = &*self.state;
        let Some(leader) = state.as_leader().filter(|_| R::may_configure(state)) else { return };
        let config = self.params.config(&state.log);
        let has_caught_up =
            |id| leader.peers.get(id).is_some_and(|it| R::has_caught_up(self.params, state, it));
        if !R::stays_leader(config, state.id) {
            self.retire();
        } else if let Some(next) = config.next(has_caught_up) {
            self.append_config(next);
        }
    }

    /// Members that stay keep their progress. One that comes back begins anew.
    fn append_config(&mut self, config: Config) {
        let State { id, log, role: Role::Leader(leader), .. } = &mut *self.state else { return };
        let config = R::appended(self.params.config(log), config);
        leader.peers = leader.peers.of(&config, *id, R::progress_of_joiner(log));
        let configs = Configs::from_iter([(log.last().next(), config)]);
        self.append_own(1, Origin::Config, configs);
        self.replicate_to_all(false);
    }

    /// Everything is committed, so some voter holds the whole log and can take over at once.
    fn retire(&mut self) {
        let State { log, role: Role::Leader(leader), .. } = &mut *self.state else { return };
        let voters = leader.peers.iter().filter(|(id, _)| self.params.config(log).is_voter(*id));
        leader.heir = voters.max_by_key(|(_, progress)| progress.matched).map(|(id, _)| id);
        if let Some(heir) = leader.heir {
            self.tell_heir(heir);
        }
        self.become_follower(self.state.hard.term);
    }
}

/// See [`Rules::first_config`]; `may_configure` is the rule of that name.
pub(super) fn first_config(
    params: &Params,
    state: &State,
    (on, goal): (Index, &Goal),
    may_configure: bool,
) -> Result<Config, Unchanged> {
    let config = params.config(&state.log);
    if on != state.log.configured_at() {
        return Err(Unchanged::Outdated(state.log.configured_at()));
    }
    if !may_configure || config.is_joint() || !config.is_voter(state.id) {
        return Err(Unchanged::NotNow);
    }
    Ok(config.towards(goal)?)
}

/// See [`Rules::has_caught_up`].
pub(super) fn has_caught_up(params: &Params, state: &State, learner: &Progress) -> bool {
    let lag_max = u64::from(params.limits().slice_entries_max);
    learner.matched >= state.log.configured_at() && learner.matched.plus(lag_max) >= state.commit
}
