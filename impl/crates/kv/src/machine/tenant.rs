//! A tenant's state machine: a key-value store behind a [`Policy`].

use super::{Kv, answer, done, encode_if_awaited, node_answer, quota};
use crate::{
    codec,
    describe::describe,
    encoding,
    envelope::{self, Refusal, split},
    error::{Failure, KvError, corrupt},
    journal::{Author, Entry, Journal, Recorder},
    message::{LeaseRequest, NodeRequest, Request, Response},
    policy::{POLICY, parse_genesis},
    users::{Asker, AuthError, AuthRequest, UsersVersion},
};
use bytes::Bytes;
use roadstead_base::{
    answer::AnswerBatch,
    state_machine::{
        Command, Describes, Genesis, Predicate, Rewrites, SizeGauge, StateMachine,
        StateMachineError, StateRead, StateWrite, StoredSizes, Timed,
    },
};
use roadstead_spec::tenant::{Credential, Denial, Policy, TenantState};
use sha2::{Digest, Sha256};
use std::time::Duration;

/// The service [`TENANT`](roadstead_spec::tenant::TENANT).
#[derive(Debug, Default)]
pub struct Tenant {
    kv: Kv,
    genesis: Option<Policy>,
    /// The effective policy; `None` until the machine is open.
    policy: Option<Policy>,
    journal: Journal,
}

impl StateMachine for Tenant {
    /// A restore calls this again, and must not give the group another identity.
    fn genesis(&mut self, genesis: &Genesis<'_>) -> Result<(), String> {
        self.genesis.get_or_insert(parse_genesis(genesis.text)?);
        Ok(())
    }

    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.policy = Some(self.load_policy(state)?);
        self.journal = Journal::load(state)?;
        self.kv.open(state)?;
        self.kv.auth.assume_strict();
        self.publish_size();
        Ok(())
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        let mut batch = AnswerBatch::new(self.kv.answers_bytes_max);
        let was_full = self.kv.alarms.is_out_of_space();
        for command in commands {
            answers.push(match self.admit(&command.payload) {
                Ok(request) => {
                    let answer = self.execute_journaled(request, command, state)?;
                    self.kv.keep(&mut batch, command, answer)
                }
                Err(refusal) => refusal,
            });
        }
        self.publish_size();
        if let Some(Policy { name: tenant, limits, .. }) = self.policy.as_ref() {
            let (bytes, quota) = (self.kv.charged_bytes(), limits.quota_bytes);
            match (was_full, self.kv.alarms.is_out_of_space()) {
                (false, true) => tracing::warn!(%tenant, bytes, quota, "NOSPACE alarm raised"),
                (true, false) => tracing::info!(%tenant, bytes, quota, "NOSPACE alarm cleared"),
                _ => {}
            }
        }
        Ok(())
    }

    fn limit_answers(&mut self, bytes: usize) {
        self.kv.limit_answers(bytes);
    }

    fn take_omitted(&mut self) -> Vec<(roadstead_spec::Index, u64)> {
        self.kv.take_omitted()
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        let query = match self.admit(query) {
            Ok(query) => query,
            Err(refusal) => return Ok(refusal),
        };
        match NodeRequest::decode(query) {
            Some(Ok(NodeRequest::Policy)) => self.load_policy(state).map(done),
            Some(Ok(NodeRequest::Size)) => Ok(done(self.kv.charged_bytes())),
            Some(request) => node_answer(self.kv.node_query(request, self.access_version(), state)),
            None => self.kv.query(query, state),
        }
    }

    fn oversized_answer(&self, query: &[u8], state: &dyn StateRead, bytes_max: u64) -> Option<u64> {
        self.kv.oversized_answer(self.admit(query).ok()?, state, bytes_max)
    }

    fn takes_long(&self, query: &[u8], state: &dyn StateRead) -> bool {
        self.admit(query)
            .is_ok_and(|query| self.is_replay(query) || self.kv.takes_long(query, state))
    }

    fn is_instant(&self, query: &[u8]) -> bool {
        self.kv.is_instant(split(query).1)
    }

    /// Clients cannot renew their leases unless the tenant serves, so the leases stand still.
    fn waits_for_time(&self) -> bool {
        self.is_serving() && self.kv.waits_for_time()
    }

    fn has_background_work(&self) -> bool {
        self.is_serving() && self.kv.has_background_work()
    }

    fn time_passed(&mut self, elapsed: Duration) -> Vec<Bytes> {
        // Compacted revisions count against the quota until they are deleted.
        let quota = self.policy.as_ref().and_then(|it| it.limits.quota_bytes);
        let is_near_quota = quota.is_some_and(|quota| self.kv.charged_bytes() > quota / 2);
        if self.is_serving() { self.kv.due_commands(elapsed, is_near_quota) } else { Vec::new() }
    }

    fn leader_changed(&mut self) {
        self.kv.leader_changed();
    }

    fn size(&self) -> Option<SizeGauge> {
        self.kv.size()
    }

    fn changes(&self, state: &dyn StateRead) -> Result<u64, StateMachineError> {
        self.kv.changes(state)
    }

    fn outlasts_restore(&self, key: &[u8]) -> bool {
        self.kv.outlasts_restore(key)
    }

    /// An unfinished restore must not delay a revocation, or prevent a deletion.
    fn apply_while_closed(
        &self,
        command: &[u8],
        state: &mut dyn StateWrite,
    ) -> Result<Option<Bytes>, StateMachineError> {
        let Some(Ok(NodeRequest::SetPolicy(next))) = NodeRequest::decode(command) else {
            return Ok(None);
        };
        self.store_policy(*next, state).map(|(_, effective)| Some(done(effective)))
    }

    fn query_while_closed(
        &self,
        query: &[u8],
        state: &dyn StateRead,
    ) -> Result<Option<Bytes>, StateMachineError> {
        let is_policy = NodeRequest::decode(query) == Some(Ok(NodeRequest::Policy));
        is_policy.then(|| self.load_policy(state).map(done)).transpose()
    }

    fn seal_for_restore(&mut self, state: &mut dyn StateWrite, keeps_history: bool) -> Bytes {
        self.kv.seal_for_restore(state, keeps_history)
    }

    fn resume_after_restore(
        &mut self,
        seal: &[u8],
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        self.kv.resume_after_restore(seal, state).map(|()| self.publish_size())
    }

    /// On a full disk, operators must be able to suspend or delete a tenant, and its users to log in.
    fn makes_room(&self) -> Predicate {
        |command| match NodeRequest::decode(split(command).1) {
            Some(Ok(
                NodeRequest::SetPolicy(_) | NodeRequest::SetTokenKey(_) | NodeRequest::Time(_),
            )) => true,
            _ => super::makes_room(split(command).1),
        }
    }

    fn rewrites(&self) -> fn(&[u8], StoredSizes) -> Rewrites {
        |command, sizes| crate::rewrites::of_command(split(command).1, sizes)
    }

    fn is_renewal(&self) -> Predicate {
        envelope::is_renewal
    }

    fn is_for_nodes(&self) -> Predicate {
        |_| true
    }

    fn has_own_size_limit(&self) -> Predicate {
        |command| encoding::has_own_size_limit(split(command).1)
    }

    fn clock(&self) -> Option<fn(u64) -> Bytes> {
        Some(|time| NodeRequest::Time(time).encode())
    }

    fn keeps_journal(&self) -> bool {
        true
    }

    fn timed(&self) -> Option<Timed> {
        let time = |command: &[u8]| match NodeRequest::decode(command) {
            Some(Ok(NodeRequest::Time(time))) => Some(time),
            _ => None,
        };
        Some(Timed { time, ..self.kv.timed()? })
    }

    fn describes(&self) -> Describes {
        |command| describe(split(command).1)
    }
}

impl Tenant {
    fn load_policy(&self, state: &dyn StateRead) -> Result<Policy, StateMachineError> {
        let policy =
            state.get(POLICY)?.map_or_else(|| self.genesis.clone(), |it| codec::decode(&it).ok());
        policy.ok_or_else(|| corrupt(format_args!("the tenant's policy cannot be read")))
    }

    /// Stores `next` if the current policy accepts it. Returns the policies before and after.
    fn store_policy(
        &self,
        next: Policy,
        state: &mut dyn StateWrite,
    ) -> Result<(Policy, Policy), StateMachineError> {
        let current = self.load_policy(state)?;
        if !current.accepts(&next) {
            return Ok((current.clone(), current));
        }
        if current.state != next.state {
            tracing::info!(tenant = %next.name, state = ?next.state, "tenant state changed");
        }
        state.put(Bytes::from_static(POLICY), codec::encode(&next));
        Ok((current, next))
    }

    /// Whether a query reads a page of old changes for a watch. That takes milliseconds, which other
    /// tenants should not wait for. The reader that follows the group has the empty key.
    fn is_replay(&self, query: &[u8]) -> bool {
        const RECENT_REVISIONS: i64 = 16;
        matches!(
            NodeRequest::decode(query),
            Some(Ok(NodeRequest::Changes(it)))
                if !it.key.is_empty() && it.from < self.kv.current - RECENT_REVISIONS
        )
    }

    fn is_serving(&self) -> bool {
        self.policy.as_ref().is_some_and(|it| it.state == TenantState::Serving)
    }

    fn publish_size(&self) {
        self.kv.publish_size(self.kv.charged_bytes());
        self.kv.size.set_history_bytes(self.kv.charged_history_bytes());
    }

    /// Changes with the users and with the policy. Watches check their clients again when it does.
    fn access_version(&self) -> UsersVersion {
        let (users, policy) =
            (self.kv.auth.version(), self.policy.as_ref().map_or(0, |it| it.version));
        let digest = Sha256::new_with_prefix(users.digest).chain_update(policy.to_be_bytes());
        UsersVersion { digest: digest.finalize().into(), ..users }
    }

    /// Returns the request without its envelope, or the response that rejects it.
    fn admit<'a>(&self, bytes: &'a [u8]) -> Result<&'a [u8], Bytes> {
        let policy = self.policy.as_ref().ok_or_else(|| denied(Denial::Unknown))?;
        let (caller, request) = split(bytes);
        let is_allowed = match NodeRequest::decode(request) {
            Some(request) => request.is_ok_and(|it| is_allowed(&it, caller.is_some())),
            None => caller.is_some() || (self.is_serving() && is_maintenance(request)),
        };
        if !is_allowed {
            return Err(denied(Denial::Unknown));
        }
        if let Some(caller) = caller {
            policy.admit(&caller, self.kv.auth.version().enabled).map_err(denied)?;
        }
        self.check_token_key(request).map(|()| request)
    }

    /// A token key from a backup is known to whoever has the file, and to every group that was
    /// restored from it. It neither signs nor verifies.
    fn check_token_key(&self, request: &[u8]) -> Result<(), Bytes> {
        if !self.kv.auth.needs_token_key() {
            return Ok(());
        }
        match encoding::decode_request(request) {
            Ok((Some(Asker::Token(_)), _)) => {
                Err(Response::encode(&Err(AuthError::InvalidToken.into())))
            }
            Ok((_, Request::Auth(AuthRequest::Login(_)))) => Err(Refusal::NoTokenKey.encode()),
            _ => Ok(()),
        }
    }

    fn quota(&self) -> Option<u64> {
        self.policy.as_ref()?.limits.quota_bytes
    }

    fn execute_journaled(
        &mut self,
        request: &[u8],
        command: &Command,
        state: &mut dyn StateWrite,
    ) -> Result<Bytes, StateMachineError> {
        if !self.journal.has_begun() {
            return self.execute(request, command, state);
        }
        let (revision, has_users) = (self.kv.current, self.kv.auth.version().enabled);
        let mut recorder = Recorder { state, records: Vec::new() };
        let answer = self.execute(request, command, &mut recorder)?;
        let Recorder { state, records } = recorder;
        if self.kv.current != revision || !(records.is_empty() || encoding::is_renewal(request)) {
            let author = author(&command.payload, has_users);
            self.journal.note(Entry { time: 0, revision, author, records }, self.quota(), state)?;
        }
        Ok(answer)
    }

    fn execute(
        &mut self,
        request: &[u8],
        command: &Command,
        state: &mut dyn StateWrite,
    ) -> Result<Bytes, StateMachineError> {
        let answer = node_answer(match NodeRequest::decode(request) {
            Some(Ok(NodeRequest::SetPolicy(next))) => self.set_policy(*next, state),
            Some(Ok(NodeRequest::SetTokenKey(key))) => self
                .kv
                .auth
                .set_token_key(key, state)
                .map(done)
                .map_err(|it| KvError::from(it).into()),
            Some(Ok(NodeRequest::Time(time))) => {
                let set = self.journal.set_time((time, self.kv.current), self.quota(), state);
                Ok(done(set?))
            }
            Some(Ok(NodeRequest::RestoreKeys { request, .. })) => {
                match encoding::decode_request(request) {
                    Ok((_, Request::Txn(_) | Request::Lease(LeaseRequest::Grant { .. })))
                        if self
                            .policy
                            .as_ref()
                            .is_some_and(|it| it.state != TenantState::Deleted) =>
                    {
                        self.execute_within_limits(request, command, state)
                    }
                    _ => Ok(denied(Denial::Unknown)),
                }
            }
            Some(request) => self.kv.node_command(request, state, command.id.index.0),
            None => self.execute_within_limits(request, command, state),
        })?;
        self.kv.step_compaction(command, state)?;
        Ok(answer)
    }

    fn execute_within_limits(
        &mut self,
        request: &[u8],
        command: &Command,
        state: &mut dyn StateWrite,
    ) -> Result<Bytes, Failure> {
        // Permissions come first, so that a stranger cannot raise the alarm.
        let (request, budget) = self.kv.permitted_command(request)?;
        let limits = self.policy.as_ref().map(|it| it.limits).unwrap_or_default();
        match request {
            // These would bypass the limits.
            Request::Import(_) | Request::Auth(AuthRequest::Install(_)) => {
                return Ok(denied(Denial::Unknown));
            }
            // PBFT members do not confirm an expiry inside an envelope.
            Request::Lease(LeaseRequest::Expire { .. }) if split(&command.payload).0.is_some() => {
                return Ok(denied(Denial::Unknown));
            }
            Request::Lease(LeaseRequest::Grant { id, ttl }) => {
                self.kv.leases.check_grant(id, ttl)?;
                if limits.leases.is_some_and(|max| self.kv.leases.len() >= max) {
                    return Ok(Refusal::TooManyLeases.encode());
                }
            }
            _ => {}
        }
        self.kv.enforce_quota(limits.quota_bytes, &request, state)?;
        let answer = answer(self.kv.command(&request, state, command, budget))?;
        Ok(encode_if_awaited(&answer, command))
    }

    fn set_policy(&mut self, next: Policy, state: &mut dyn StateWrite) -> Result<Bytes, Failure> {
        let (old, new) = self.store_policy(next, state)?;
        let [before, after] = [&old, &new].map(|it| it.limits.quota_bytes.unwrap_or(u64::MAX));
        if old.state != new.state {
            self.kv.leases.restart_timers();
        }
        // An operator has no credentials of the tenant, and so could not disarm the alarm.
        if after > before.max(self.kv.charged_bytes()) {
            self.kv.alarms.set(quota::ALARM, false, state)?;
        }
        Ok(done(self.policy.insert(new)))
    }
}

/// Who has sent a command that was permitted. Without users, nothing has verified a claimed name.
fn author(command: &[u8], has_users: bool) -> Author {
    let (caller, request) = split(command);
    if let Some(Ok(NodeRequest::RestoreKeys { operator, .. })) = NodeRequest::decode(request) {
        return Author::Operator(operator);
    }
    let user = has_users
        .then(|| encoding::asker_of(request.strip_prefix(&encoding::RAISED).unwrap_or(request)));
    match (user.flatten().and_then(|it| it.claimed_user()), caller.map(|it| it.credential)) {
        (Some(user), _) => Author::User(user),
        (None, Some(Credential::Certificate(it))) => Author::Certificate(it),
        (None, Some(_)) => Author::Anonymous,
        (None, None) => Author::Node,
    }
}

fn denied(denial: Denial) -> Bytes {
    Refusal::Denied(denial).encode()
}

/// Whether a node may send this on a client's behalf, or else on its own.
const fn is_allowed(request: &NodeRequest<&[u8]>, has_caller: bool) -> bool {
    match request {
        // One feed of changes serves the watches of many clients.
        NodeRequest::Policy
        | NodeRequest::Size
        | NodeRequest::UsersVersion
        | NodeRequest::Changes(_) => true,
        NodeRequest::Leases(_)
        | NodeRequest::Members
        | NodeRequest::PeerUrls
        | NodeRequest::Cost(_)
        | NodeRequest::SetTokenKey(_) => has_caller,
        NodeRequest::SetPolicy(_)
        | NodeRequest::Restored(_)
        | NodeRequest::Time(_)
        | NodeRequest::RestoreKeys { .. } => !has_caller,
        // A tenant shares neither users nor leases, and has no members of its own.
        NodeRequest::Users
        | NodeRequest::ReplaceUsers { .. }
        | NodeRequest::BorrowLease { .. }
        | NodeRequest::BorrowedLeases
        | NodeRequest::ReturnLeases(_)
        | NodeRequest::Publish { .. }
        | NodeRequest::SetPeerUrls { .. } => false,
    }
}

/// Whether a node sends this because time has passed.
fn is_maintenance(request: &[u8]) -> bool {
    let Ok((Some(Asker::Node), request)) = encoding::decode_request(request) else { return false };
    matches!(
        request,
        Request::Lease(LeaseRequest::Expire { .. }) | Request::Compact(_) | Request::Sweep
    )
}
