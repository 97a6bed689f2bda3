//! The key-value state machine: applies commands and answers queries.

mod commands;
pub(super) mod loader;
mod queries;
pub(super) mod quota;
mod restores;
pub(super) mod tenant;
#[cfg(test)]
mod tests;

use crate::{
    alarms::Alarms,
    auth::{Auth, Rules},
    codec,
    compaction::{Compaction, Sweeps},
    cost::{Budget, Cost},
    describe::describe,
    encoding,
    error::{Failure, KvError},
    estimate,
    gaps::Gaps,
    index::{Generation, Index},
    item::{self, Change, FIRST_REVISION, ITEMS_END, ITEMS_START, Item, Revision},
    leases::Leases,
    limits::RequestLimits,
    message::{Answer, NodeRequest, Request, Response},
    restore,
    tail::Tail,
    txn::Plan,
    users::Asker,
    view::View,
};
use bytes::Bytes;
use roadstead_base::{
    answer::AnswerBatch,
    state_machine::{
        Command, Describes, Predicate, Rewrites, SizeGauge, StateMachine, StateMachineError,
        StateRead, StateWrite, StoredSizes, Timed,
    },
};
use std::{ops::ControlFlow, time::Duration};

/// A key-value store with the semantics of etcd v3. See the [module](super).
#[derive(Debug)]
pub struct Kv {
    index: Index,
    /// Newest revision. The newest item has it, and a compaction leaves that one, even if it is a
    /// tombstone. It is stored only if a restore has raised it.
    current: i64,
    compaction: Compaction,
    gaps: Gaps,
    tail: Tail,
    sweeps: Sweeps,
    leases: Leases,
    auth: Auth,
    alarms: Alarms,
    size: SizeGauge,
    /// See [`StateMachine::take_omitted`].
    omitted: Vec<(roadstead_spec::Index, u64)>,
    /// See [`StateMachine::limit_answers`].
    answers_bytes_max: usize,
}

impl Default for Kv {
    /// An empty store at revision 1.
    fn default() -> Self {
        Self {
            index: Index::default(),
            current: FIRST_REVISION,
            compaction: Compaction::default(),
            gaps: Gaps::default(),
            tail: Tail::default(),
            omitted: Vec::new(),
            answers_bytes_max: usize::MAX,
            sweeps: Sweeps::default(),
            leases: Leases::default(),
            auth: Auth::default(),
            alarms: Alarms::default(),
            size: SizeGauge::default(),
        }
    }
}

impl StateMachine for Kv {
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        *self = Self {
            current: item::base_revision(state)?,
            compaction: Compaction::load(state)?,
            gaps: Gaps::load(state)?,
            leases: Leases::load(state)?,
            auth: Auth::load(state)?,
            alarms: Alarms::load(state)?,
            size: self.size.clone(),
            ..Self::default()
        };
        state.scan(ITEMS_START..ITEMS_END, &mut |key, value| {
            self.load(Revision::of_key(key)?, Item::decode(&value)?);
            Ok(ControlFlow::Continue(()))
        })?;
        self.publish_size(self.index.bytes());
        Ok(())
    }

    fn size(&self) -> Option<SizeGauge> {
        Some(self.size.clone())
    }

    fn changes(&self, _: &dyn StateRead) -> Result<u64, StateMachineError> {
        Ok(((self.current - FIRST_REVISION) as u64).max((!self.leases.is_empty()).into()))
    }

    fn outlasts_restore(&self, key: &[u8]) -> bool {
        restore::is_of_cluster(key)
    }

    fn query_users(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Self::query_stored_users(query, state)
    }

    fn seal_for_restore(&mut self, state: &mut dyn StateWrite, keeps_history: bool) -> Bytes {
        self.seal(state, keeps_history)
    }

    fn resume_after_restore(
        &mut self,
        seal: &[u8],
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        self.resume(seal, state).map_err(|failure| match failure {
            Failure::Refused(why) => StateMachineError::Corrupt(format!(
                "failed to resume from the data retained by an in-place restore: {why}"
            )),
            Failure::Broken(error) => error,
        })
    }

    fn makes_room(&self) -> Predicate {
        makes_room
    }

    fn rewrites(&self) -> fn(&[u8], StoredSizes) -> Rewrites {
        super::rewrites::of_command
    }

    fn is_renewal(&self) -> Predicate {
        encoding::is_renewal
    }

    fn timed(&self) -> Option<Timed> {
        Some(super::leases::timed())
    }

    fn is_for_nodes(&self) -> Predicate {
        encoding::is_for_nodes
    }

    fn has_own_size_limit(&self) -> Predicate {
        encoding::has_own_size_limit
    }

    fn prelude(&self) -> fn(&[u8], bool) -> Option<Bytes> {
        crate::auth::prelude
    }

    fn describes(&self) -> Describes {
        describe
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        answers.reserve(commands.len());
        let mut batch = AnswerBatch::new(self.answers_bytes_max);
        for command in commands {
            if let Some(request) = NodeRequest::decode(&command.payload) {
                let answer = self.node_command(request, state, command.id.index.0);
                self.step_compaction(command, state)?;
                answers.push(node_answer(answer)?);
                continue;
            }
            let permitted = self.permitted_command(&command.payload);
            let answer = answer(
                permitted.and_then(|(it, budget)| self.command(&it, state, command, budget)),
            )?;
            self.step_compaction(command, state)?;
            answers.push(self.keep(&mut batch, command, encode_if_awaited(&answer, command)));
        }
        self.publish_size(self.index.bytes());
        Ok(())
    }

    fn limit_answers(&mut self, bytes: usize) {
        self.answers_bytes_max = bytes;
    }

    fn take_omitted(&mut self) -> Vec<(roadstead_spec::Index, u64)> {
        std::mem::take(&mut self.omitted)
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        if let Some(request) = NodeRequest::decode(query) {
            return node_answer(self.node_query(request, self.auth.version(), state));
        }
        let answer = match encoding::decode_request(query) {
            Ok((asker, request)) => {
                let permitted =
                    self.check(asker, &request, RequestLimits::of(query), Rules::Strict);
                let budget = Budget::of_query(&request);
                answer(permitted.and_then(|()| self.read(&request, state, budget)))?
            }
            Err(codec::Malformed) => Err(KvError::Malformed),
        };
        Ok(Response::encode(&answer))
    }

    fn oversized_answer(&self, query: &[u8], state: &dyn StateRead, bytes_max: u64) -> Option<u64> {
        // By far the most frequent query, and never much work.
        if encoding::is_get(query) {
            return None;
        }
        let (asker, request) = encoding::decode_request(query).ok()?;
        // The size is not for a caller who may not read the keys.
        self.check(asker, &request, RequestLimits::of(query), Rules::Strict).ok()?;
        self.view(state).oversized(&request, bytes_max)
    }

    fn waits_for_time(&self) -> bool {
        !self.leases.is_empty() || self.has_background_work()
    }

    fn has_background_work(&self) -> bool {
        self.compaction.is_pending() || self.auth.needs_upgrade()
    }

    fn time_passed(&mut self, elapsed: Duration) -> Vec<Bytes> {
        self.due_commands(elapsed, false)
    }

    fn leader_changed(&mut self) {
        self.leases.leader_changed();
    }

    fn takes_long(&self, query: &[u8], state: &dyn StateRead) -> bool {
        if encoding::is_get(query) {
            return false;
        }
        if let Some(Ok(NodeRequest::Cost(bytes))) = NodeRequest::decode(query) {
            return encoding::decode_request(bytes).is_ok_and(|(_, request)| {
                estimate::keys(self.view(state), &request, Budget::SHORT).is_none()
            });
        }
        match encoding::decode_request(query).map(|(_, request)| request) {
            Ok(Request::Range(request)) => {
                is_too_expensive(Cost::new(self.view(state), Budget::SHORT).range(&request))
            }
            Ok(Request::Txn(request)) => {
                match Plan::of(&request, self.view(state), Budget::SHORT) {
                    Err(Failure::Refused(error)) => is_too_expensive(Err(error)),
                    Ok(_) | Err(Failure::Broken(_)) => false,
                }
            }
            Ok(Request::HashKv(_)) => true,
            Ok(_) | Err(codec::Malformed) => false,
        }
    }

    fn is_instant(&self, query: &[u8]) -> bool {
        self.reads_little_memory(query)
    }
}

fn makes_room(command: &[u8]) -> bool {
    encoding::decode_request(command).is_ok_and(|(_, request)| request.makes_room())
        || matches!(NodeRequest::decode(command), Some(Ok(NodeRequest::ReturnLeases(_))))
}

fn is_too_expensive(cost: Result<(), KvError>) -> bool {
    matches!(cost, Err(KvError::TooManyKeys | KvError::AnswerTooLarge))
}

/// Separates what the client hears from what stops the group.
fn answer(result: Result<Response, Failure>) -> Result<Answer, StateMachineError> {
    match result {
        Ok(response) => Ok(Ok(response)),
        Err(Failure::Refused(error)) => Ok(Err(error)),
        Err(Failure::Broken(error)) => Err(error),
    }
}

/// The same for a [`NodeRequest`].
fn node_answer(result: Result<Bytes, Failure>) -> Result<Bytes, StateMachineError> {
    match result {
        Ok(bytes) => Ok(bytes),
        Err(Failure::Refused(error)) => Ok(Response::encode(&Err(error))),
        Err(Failure::Broken(error)) => Err(error),
    }
}

fn encode_if_awaited(answer: &Answer, command: &Command) -> Bytes {
    if command.awaited { Response::encode(answer) } else { Bytes::new() }
}

/// The bytes of the answer to a [`NodeRequest`] that was carried out.
fn done(answer: impl serde::Serialize) -> Bytes {
    codec::encode(&Ok::<_, KvError>(answer))
}

impl Kv {
    /// The answer, or an empty one if the batch has no room for it.
    fn keep(&mut self, batch: &mut AnswerBatch, command: &Command, answer: Bytes) -> Bytes {
        let omit = |size: &u64| self.omitted.push((command.id.index, *size));
        batch.admit(answer).inspect_err(omit).unwrap_or_default()
    }

    /// Takes a stored item into memory; they come in the order of their revisions.
    fn load(&mut self, revision: Revision, item: Item<'_>) {
        let (value_bytes, generation) = match item.change {
            Change::Put { create, version, lease, value } => {
                self.leases.attach(item.key, lease);
                (value.len() as u32, Some(Generation { create, version }))
            }
            Change::Tombstone => {
                self.leases.detach(item.key);
                (0, None)
            }
        };
        self.index.load(item.key, revision, value_bytes, generation);
        self.current = self.current.max(revision.main);
    }

    fn publish_size(&self, bytes: u64) {
        self.size.set(self.index.live_keys(), bytes);
        self.size.set_stored_sizes(self.index.sizes());
        self.size.set_leases_and_alarm(self.leases.len(), self.alarms.is_out_of_space());
    }

    /// Decodes and checks a command that is not a [`NodeRequest`].
    fn permitted_command<'a>(
        &self,
        bytes: &'a [u8],
    ) -> Result<(Request<&'a [u8]>, Budget), Failure> {
        let limits = RequestLimits::of(bytes);
        let ((asker, request), counting) =
            encoding::decode_command(bytes).map_err(|_| KvError::Malformed)?;
        if bytes.len() > limits.bytes_for(&request) {
            return Err(KvError::TooLarge.into());
        }
        self.check(asker, &request, limits, self.auth.rules_of_commands())?;
        Ok((request, Budget::of_command(counting)))
    }

    /// The expiries and the sweep that are due after this time.
    fn due_commands(&mut self, elapsed: Duration, is_near_quota: bool) -> Vec<Bytes> {
        let mut commands = self.leases.time_passed(elapsed);
        commands.extend(self.auth.upgrade());
        if self.compaction.is_pending() {
            let is_urgent = is_near_quota || self.alarms.is_out_of_space();
            commands.extend(self.sweeps.time_passed(elapsed, is_urgent));
        }
        commands
    }

    /// Does a command's share of the compaction.
    fn step_compaction(
        &mut self,
        command: &Command,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        self.compaction.step(command.id.index, &mut self.index, &mut self.sweeps, state)
    }

    fn view<'a>(&'a self, state: &'a dyn StateRead) -> View<'a> {
        View {
            index: &self.index,
            state,
            leases: &self.leases,
            current: self.current,
            compacted: self.compaction.revision(),
            gaps: &self.gaps,
        }
    }

    /// Whether the request is well-formed, and the asker may ask it.
    fn check(
        &self,
        asker: Option<Asker<&str>>,
        request: &Request<&[u8]>,
        limits: RequestLimits,
        rules: Rules,
    ) -> Result<(), Failure> {
        request.check_within(limits.txn_ops())?;
        self.auth.permit(asker.as_ref(), request, &self.leases, rules).map_err(KvError::from)?;
        if !matches!(asker, Some(Asker::Node)) {
            self.alarms.permit(request)?;
        }
        Ok(())
    }
}
