//! The key-value state machine: applies commands and answers queries.

use bytes::Bytes;
use std::{collections::BTreeMap, ops::ControlFlow, time::Duration};

use super::{
    alarms::{AlarmRequest, AlarmResponse, Alarms},
    auth::{Asker, Auth, AuthRequest, AuthResponse, Rules},
    changes::Search,
    codec,
    command::{CompactRequest, HashKvRequest, Request},
    compaction::{Compaction, Sweeps},
    copy::{ExportRequest, ExportResponse, ImportRequest, ImportResponse},
    cost::{Budget, COMMAND_KEYS_MAX, Cost},
    index::{Generation, Index},
    internal::{self, NodeRequest},
    item::{Change, ITEMS_END, ITEMS_START, Item, Revision},
    leases::{LeaseRequest, LeaseResponse, Leases},
    response::{
        Answer, CompactResponse, HashKvResponse, KvError, RangeResponse, Response, SweepResponse,
    },
    txn::{Plan, Target, txn},
    view::{Failure, View},
    write::Writer,
};
use roadstead_base::state_machine::{
    Command, Describes, Predicate, StateMachine, StateMachineError, StateRead, StateWrite,
};

/// Revision of a store to which nothing was ever written. Source: etcd.
const FIRST_REVISION: i64 = 1;

/// A key-value store with the semantics of etcd v3. See the [module](super).
#[derive(Debug)]
pub struct Kv {
    index: Index,
    /// Newest revision. It is stored nowhere: the newest item has it, and a compaction leaves that
    /// one, even if it is a tombstone.
    current: i64,
    compaction: Compaction,
    sweeps: Sweeps,
    leases: Leases,
    auth: Auth,
    alarms: Alarms,
    /// Where answers are encoded before each gets an allocation of its size.
    scratch: Vec<u8>,
}

impl Default for Kv {
    /// An empty store at revision 1.
    fn default() -> Self {
        Self {
            index: Index::default(),
            current: FIRST_REVISION,
            compaction: Compaction::default(),
            sweeps: Sweeps::default(),
            leases: Leases::default(),
            auth: Auth::default(),
            alarms: Alarms::default(),
            scratch: Vec::new(),
        }
    }
}

impl StateMachine for Kv {
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        *self = Self {
            compaction: Compaction::load(state)?,
            leases: Leases::load(state)?,
            auth: Auth::load(state)?,
            alarms: Alarms::load(state)?,
            ..Self::default()
        };
        state.scan(ITEMS_START..ITEMS_END, &mut |key, value| {
            self.load(Revision::of_key(key)?, Item::decode(&value)?);
            Ok(ControlFlow::Continue(()))
        })
    }

    fn makes_room(&self) -> Predicate {
        |command| codec::decode_request(command).is_ok_and(|(_, request)| request.makes_room())
    }

    fn is_renewal(&self) -> Predicate {
        super::leases::is_renewal
    }

    fn is_for_nodes(&self) -> Predicate {
        codec::is_for_nodes
    }

    fn required_features(&self) -> fn(&[u8]) -> u64 {
        codec::required_features
    }

    fn describes(&self) -> Describes {
        |command| internal::describe(command).or_else(|| super::describe::describe(command))
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        answers.reserve(commands.len());
        for command in commands {
            if let Some(request) = NodeRequest::decode(&command.payload) {
                let answer = self.node_command(request, state, command.id.index.0);
                self.compaction.step(command.id.index, &mut self.index, state)?;
                answers.push(node_answer(answer)?);
                continue;
            }
            let answer = match codec::decode_command(&command.payload) {
                Ok(((_, request), _)) if command.payload.len() > request.bytes_max() => {
                    Err(KvError::TooLarge)
                }
                Ok(((asker, request), counting)) => {
                    let budget = Budget::of_command(counting);
                    let permitted = self.check(asker, &request, self.auth.rules_of_commands());
                    answer(permitted.and_then(|()| self.command(&request, state, command, budget)))?
                }
                Err(codec::Malformed) => Err(KvError::Malformed),
            };
            self.compaction.step(command.id.index, &mut self.index, state)?;
            answers.push(if command.awaited {
                codec::encode_with(&mut self.scratch, &answer)
            } else {
                Bytes::new()
            });
        }
        Ok(())
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        if let Some(request) = NodeRequest::decode(query) {
            return node_answer(self.node_query(request, state));
        }
        let answer = match codec::decode_request(query) {
            Ok((asker, request)) => {
                let permitted = self.check(asker, &request, Rules::Strict);
                let budget = Budget::of_query(&request);
                answer(permitted.and_then(|()| self.read(&request, state, budget)))?
            }
            Err(codec::Malformed) => Err(KvError::Malformed),
        };
        Ok(Response::encode(&answer))
    }

    fn waits_for_time(&self) -> bool {
        !self.leases.is_empty() || self.has_chores()
    }

    fn has_chores(&self) -> bool {
        self.compaction.is_pending()
    }

    fn time_passed(&mut self, elapsed: Duration) -> Vec<Bytes> {
        let mut commands = self.leases.time_passed(elapsed);
        if self.has_chores() {
            commands.extend(self.sweeps.time_passed(elapsed));
        }
        commands
    }

    fn leader_changed(&mut self) {
        self.leases.leader_changed();
    }

    fn takes_long(&self, query: &[u8], state: &dyn StateRead) -> bool {
        match codec::decode_request(query).map(|(_, request)| request) {
            // One key: by far the most frequent query.
            Ok(Request::Range(request)) if request.range_end.is_empty() => false,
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
}

fn is_too_expensive(cost: Result<(), KvError>) -> bool {
    matches!(cost, Err(KvError::TooManyKeys | KvError::AnswerTooLarge))
}

/// Predicate what the client hears from what stops the group.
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

/// The bytes of the answer to a [`NodeRequest`] that was carried out.
fn done(answer: impl serde::Serialize) -> Bytes {
    codec::encode(&Ok::<_, KvError>(answer))
}

impl Kv {
    fn node_command(
        &mut self,
        request: Result<NodeRequest<&[u8]>, codec::Malformed>,
        state: &mut dyn StateWrite,
        index: u64,
    ) -> Result<Bytes, Failure> {
        match request {
            Ok(NodeRequest::ReplaceUsers { seen, provenance, users }) => {
                let is_unchanged = seen == self.auth.version();
                if is_unchanged {
                    self.auth.replace(*users, Some(provenance), state).map_err(KvError::from)?;
                }
                Ok(done(is_unchanged))
            }
            Ok(NodeRequest::BorrowLease { id, ttl, lender }) => {
                self.leases.grant((id, ttl), index, state)?;
                self.leases.set_lender(id, lender, state);
                Ok(done(()))
            }
            _ => Err(KvError::Malformed.into()),
        }
    }

    fn node_query(
        &self,
        request: Result<NodeRequest<&[u8]>, codec::Malformed>,
        state: &dyn StateRead,
    ) -> Result<Bytes, Failure> {
        let version = self.auth.version();
        Ok(match request.map_err(|_| KvError::Malformed)? {
            NodeRequest::UsersVersion => done(version),
            NodeRequest::Users => done((version, self.auth.users().unwrap_or_default())),
            NodeRequest::Changes(request) => {
                done((version.stamp(), self.view(state).changes(&request, Search::Cheapest)?))
            }
            NodeRequest::Leases(ids) => done(self.leases.held(&ids)),
            NodeRequest::BorrowedLeases => done(self.leases.borrowed()),
            NodeRequest::ReplaceUsers { .. } | NodeRequest::BorrowLease { .. } => {
                return Err(KvError::QueryWrites.into());
            }
        })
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
        self.current = revision.main;
    }

    fn view<'a>(&'a self, state: &'a dyn StateRead) -> View<'a> {
        View {
            index: &self.index,
            state,
            leases: &self.leases,
            current: self.current,
            compacted: self.compaction.revision(),
        }
    }

    /// Whether the request is well-formed, and the asker may ask it.
    fn check(
        &self,
        asker: Option<Asker<&str>>,
        request: &Request<&[u8]>,
        rules: Rules,
    ) -> Result<(), Failure> {
        request.check()?;
        self.auth.permit(asker.as_ref(), request, &self.leases, rules).map_err(KvError::from)?;
        if !matches!(asker, Some(Asker::Node)) {
            self.alarms.permit(request)?;
        }
        Ok(())
    }

    /// Carries a command out that has been checked.
    fn command(
        &mut self,
        request: &Request<&[u8]>,
        state: &mut dyn StateWrite,
        command: &Command,
        budget: Budget,
    ) -> Result<Response, Failure> {
        let awaited = command.awaited;
        match request {
            Request::Put(request) => self.write(state, awaited, |writer| {
                writer.view().check_put(request, budget.counting)?;
                Ok(Response::Put(writer.put(request)?))
            }),
            Request::DeleteRange(request) => self.write(state, awaited, |writer| {
                Cost::new(writer.view(), budget).delete_range(request)?;
                Ok(Response::DeleteRange(writer.delete_range(request)?))
            }),
            Request::Txn(request) => self.write(state, awaited, |writer| {
                txn(request, Target::Write(writer), budget).map(Response::Txn)
            }),
            Request::Compact(request) => self.compact(*request, state).map(Response::Compact),
            Request::Lease(request) => self.lease(request, state, command, budget),
            Request::Auth(request) => {
                let answer = self.auth.change(request, state).map_err(KvError::from)?;
                Ok(Response::Auth(AuthResponse { revision: self.current, ..answer }))
            }
            Request::Alarm(request) => {
                let alarms = self.alarms.change(*request, state)?;
                Ok(Response::Alarm(AlarmResponse { revision: self.current, alarms }))
            }
            Request::Sweep => {
                self.sweeps.applied();
                self.compaction.sweep_command(&mut self.index, state)?;
                Ok(Response::Sweep(SweepResponse {
                    revision: self.current,
                    pending: self.compaction.is_pending(),
                }))
            }
            Request::Import(request) => self.import(request, state, command.id.index.0),
            Request::Changes(request) if awaited => {
                Ok(Response::Changes(self.view(state).changes(request, Search::Scan)?))
            }
            Request::Range(_) | Request::HashKv(_) | Request::Changes(_) | Request::Export(_) => {
                if awaited {
                    self.read(request, state, budget)
                } else {
                    Ok(Response::Range(RangeResponse::default()))
                }
            }
        }
    }

    fn import(
        &mut self,
        request: &ImportRequest<&[u8]>,
        state: &mut dyn StateWrite,
        index: u64,
    ) -> Result<Response, Failure> {
        let items = request.items(state)??;
        let leases: BTreeMap<i64, i64> = request.leases.iter().copied().collect();
        leases.iter().try_for_each(|(id, ttl)| self.leases.check_grant(*id, *ttl))?;
        if let Some(users) = &request.users {
            let install = AuthRequest::Install(users.clone());
            self.auth.change(&install, state).map_err(KvError::from)?;
        }
        // From here on nothing is refused any more.
        for lease in leases {
            self.leases.grant(lease, index, state)?;
        }
        for ((revision, item), (key, value)) in items.into_iter().zip(&request.items) {
            state.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
            self.load(revision, item);
        }
        Ok(Response::Import(ImportResponse { revision: self.current }))
    }

    fn lease(
        &mut self,
        request: &LeaseRequest,
        state: &mut dyn StateWrite,
        command: &Command,
        budget: Budget,
    ) -> Result<Response, Failure> {
        let (index, mut ttl, mut ttls) = (command.id.index.0, 0, Vec::new());
        match request {
            LeaseRequest::Grant { id, ttl: wanted } => {
                ttl = self.leases.grant((*id, *wanted), index, state)?;
            }
            LeaseRequest::Renew { ids } if ids.len() as u64 > COMMAND_KEYS_MAX => {
                return Err(KvError::TooManyKeys.into());
            }
            LeaseRequest::Renew { ids } => {
                for id in ids {
                    ttls.push(self.leases.renew(*id, index, state)?.unwrap_or_default());
                }
            }
            LeaseRequest::Revoke { id } => self.end_leases(&[*id], state)?,
            LeaseRequest::Expire { leases } => {
                let over = leases.iter().filter(|(id, at)| self.leases.expires(*id, *at));
                let over: Vec<i64> = over.map(|(id, _)| *id).collect();
                self.end_leases(&over, state)?;
            }
            LeaseRequest::Get { .. } | LeaseRequest::List | LeaseRequest::MayRevoke { .. } => {
                let mut read = self.read(&Request::Lease(request.clone()), state, budget)?;
                // Members keep the answers to commands, so no clock may show in them.
                if let Response::Lease(lease) = &mut read {
                    lease.remaining = 0;
                }
                return Ok(read);
            }
        }
        let revision = self.current;
        Ok(Response::Lease(LeaseResponse { revision, ttl, ttls, ..LeaseResponse::default() }))
    }

    /// Under one revision; an error if none of several, or the only one, is there.
    fn end_leases(&mut self, ids: &[i64], state: &mut dyn StateWrite) -> Result<(), Failure> {
        self.write(state, false, |writer| {
            let mut found = ids.is_empty();
            for id in ids {
                found |= writer.end_lease(*id)?;
            }
            if found {
                Ok(Response::Sweep(SweepResponse::default()))
            } else {
                Err(KvError::LeaseNotFound.into())
            }
        })?;
        Ok(())
    }

    /// Runs a command that may write. If it is refused, it has written nothing.
    fn write(
        &mut self,
        state: &mut dyn StateWrite,
        awaited: bool,
        operation: impl FnOnce(&mut Writer<'_>) -> Result<Response, Failure>,
    ) -> Result<Response, Failure> {
        let mut writer = Writer::new(
            &mut self.index,
            (state, &mut self.leases),
            (self.current, self.compaction.revision()),
            awaited,
        );
        let response = operation(&mut writer);
        self.current = writer.revision();
        response
    }

    fn read(
        &self,
        request: &Request<&[u8]>,
        state: &dyn StateRead,
        budget: Budget,
    ) -> Result<Response, Failure> {
        let view = self.view(state);
        match request {
            Request::Range(request) => {
                Cost::new(view, budget).range(request)?;
                Ok(Response::Range(view.range(request)?))
            }
            Request::Txn(request) if request.is_read_only() => {
                txn(request, Target::Read(view), budget).map(Response::Txn)
            }
            Request::HashKv(request) => self.hash(*request, state, budget).map(Response::HashKv),
            Request::Changes(request) => {
                Ok(Response::Changes(view.changes(request, Search::Cheapest)?))
            }
            Request::Export(request) => self.export(request, state).map(Response::Export),
            Request::Lease(LeaseRequest::Get { id, keys }) => Ok(Response::Lease(LeaseResponse {
                revision: self.current,
                ..self.leases.get(*id, *keys)
            })),
            Request::Lease(LeaseRequest::List) => Ok(Response::Lease(LeaseResponse {
                revision: self.current,
                ids: self.leases.ids(),
                ..LeaseResponse::default()
            })),
            Request::Lease(LeaseRequest::MayRevoke { .. }) => Ok(Response::Lease(LeaseResponse {
                revision: self.current,
                ..LeaseResponse::default()
            })),
            Request::Auth(request) if request.is_read_only() => {
                let answer = self.auth.read(request).map_err(KvError::from)?;
                Ok(Response::Auth(AuthResponse { revision: self.current, ..answer }))
            }
            Request::Alarm(AlarmRequest::List) => Ok(Response::Alarm(AlarmResponse {
                revision: self.current,
                alarms: self.alarms.list(),
            })),
            Request::Lease(_)
            | Request::Alarm(_)
            | Request::Auth(_)
            | Request::Txn(_)
            | Request::Put(_)
            | Request::DeleteRange(_)
            | Request::Compact(_)
            | Request::Import(_)
            | Request::Sweep => Err(KvError::QueryWrites.into()),
        }
    }

    fn export(
        &self,
        request: &ExportRequest<&[u8]>,
        state: &dyn StateRead,
    ) -> Result<ExportResponse, Failure> {
        let page = self.view(state).export(request)?;
        if !request.after.is_empty() {
            return Ok(page);
        }
        Ok(ExportResponse { leases: self.leases.ttls(), users: self.auth.users(), ..page })
    }

    fn compact(
        &mut self,
        request: CompactRequest,
        state: &mut dyn StateWrite,
    ) -> Result<CompactResponse, Failure> {
        if request.revision <= self.compaction.revision() {
            return Err(KvError::Compacted.into());
        }
        if request.revision > self.current {
            return Err(KvError::FutureRevision.into());
        }
        self.compaction.begin(request.revision, state)?;
        Ok(CompactResponse { revision: self.current })
    }

    /// Hashes what is visible, so that it matters not how far a member's sweep is. Reads every item
    /// up to the revision.
    fn hash(
        &self,
        request: HashKvRequest,
        state: &dyn StateRead,
        mut budget: Budget,
    ) -> Result<HashKvResponse, Failure> {
        let at = if request.revision <= 0 { self.current } else { request.revision };
        let compacted = self.compaction.revision();
        self.view(state).check_revision(at)?;
        let mut hasher = crc32fast::Hasher::new();
        let mut bearable = Ok(());
        let end = at
            .checked_add(1)
            .map_or(ITEMS_END.to_vec(), |main| Revision { main, sub: 0 }.key().to_vec());
        state.scan(ITEMS_START..&end, &mut |key, value| {
            bearable = budget.touch(value.len() as u32);
            if bearable.is_err() {
                return Ok(ControlFlow::Break(()));
            }
            if self.index.is_visible(Item::decode(&value)?.key, Revision::of_key(key)?, compacted) {
                hasher.update(key);
                hasher.update(&value);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        bearable?;
        Ok(HashKvResponse {
            revision: self.current,
            hash: hasher.finalize(),
            hash_revision: at,
            compact_revision: compacted,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
    use roadstead_spec::{EntryId, Index as LogIndex, Term};
    use std::{cell::Cell, collections::BTreeMap, ops::Range};

    #[derive(Default)]
    struct Memory {
        items: BTreeMap<Bytes, Bytes>,
        /// Items read.
        reads: Cell<usize>,
    }

    impl StateRead for Memory {
        fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateMachineError> {
            self.reads.set(self.reads.get() + 1);
            Ok(self.items.get(key).cloned())
        }

        fn scan(
            &self,
            range: Range<&[u8]>,
            visit: &mut dyn FnMut(&[u8], Bytes) -> Result<ControlFlow<()>, StateMachineError>,
        ) -> Result<(), StateMachineError> {
            let range = Bytes::copy_from_slice(range.start)..Bytes::copy_from_slice(range.end);
            self.items.range(range).try_for_each(|(key, value)| visit(key, value.clone()).map(drop))
        }
    }

    impl StateWrite for Memory {
        fn put(&mut self, key: Bytes, value: Bytes) {
            self.items.insert(key, value);
        }

        fn delete(&mut self, key: Bytes) {
            self.items.remove(&key);
        }
    }

    #[test]
    fn time_matters_while_there_is_a_lease() {
        let (mut machine, mut state) = (Kv::default(), Memory::default());
        let requests = [LeaseRequest::Grant { id: 1, ttl: 60 }, LeaseRequest::Revoke { id: 1 }];
        let waits = requests.map(|request| {
            let command = Command {
                id: EntryId::default(),
                payload: Request::Lease(request).encode(),
                awaited: false,
            };
            machine.apply(&[command], &mut state, &mut Vec::new()).unwrap();
            machine.waits_for_time()
        });
        assert_eq!(waits, [true, false]);
    }

    #[test]
    fn no_clock_shows_in_the_answer_to_a_command() {
        let [early, late] = [1, 30].map(|seconds| {
            let (mut machine, mut state, mut answers) = (Kv::default(), Memory::default(), vec![]);
            for request in [
                LeaseRequest::Grant { id: 1, ttl: 60 },
                LeaseRequest::Get { id: 1, keys: true },
                LeaseRequest::List,
            ] {
                let payload = Request::Lease(request).encode();
                let command = Command { id: EntryId::default(), payload, awaited: true };
                machine.apply(&[command], &mut state, &mut answers).unwrap();
                (0..seconds).for_each(|_| drop(machine.time_passed(Duration::from_secs(1))));
            }
            answers
        });
        assert_eq!(early, late);
    }

    /// Goal: a member on which nobody waits reads nothing for the answer, and comes to the same
    /// data. Method: the same commands on two members, with reads and previous values in all of
    /// them; the store counts what is read.
    #[test]
    fn what_nobody_waits_for_is_not_read() {
        let all = || RangeRequest::prefix("");
        let read = RequestOp::Range(all());
        let put = |key, value| PutRequest { prev_kv: true, ..PutRequest::new(key, value) };
        let keep = PutRequest { ignore_value: true, ..PutRequest::new("a", "") };
        let nested = TxnRequest {
            success: vec![read.clone(), RequestOp::Put(put("b", "2"))],
            ..TxnRequest::default()
        };
        let txn = |success| Request::Txn(TxnRequest { success, ..TxnRequest::default() });
        let commands = [
            Request::Put(put("a", "1")),
            txn(vec![read.clone(), RequestOp::Txn(nested), read]),
            Request::Range(all()),
            Request::HashKv(HashKvRequest::default()),
            Request::DeleteRange(DeleteRangeRequest {
                prev_kv: true,
                ..DeleteRangeRequest::key("b")
            }),
            txn(vec![RequestOp::Put(keep)]),
        ];
        let follow = |awaited| {
            let (mut machine, mut state, mut answers) =
                (Kv::default(), Memory::default(), Vec::new());
            for (request, index) in commands.iter().zip(1..) {
                let id = EntryId { term: Term(1), index: LogIndex(index) };
                machine
                    .apply(
                        &[Command { id, payload: request.encode(), awaited }],
                        &mut state,
                        &mut answers,
                    )
                    .unwrap();
            }
            assert!(answers.iter().all(|answer| answer.is_empty() != awaited));
            (state.items, state.reads.get())
        };
        let (awaited, ignored) = (follow(true), follow(false));
        assert_eq!(awaited.0, ignored.0);
        assert!(awaited.1 > 5, "{}", awaited.1);
        assert_eq!(ignored.1, 1, "the value that a put keeps");
    }
}
