//! Carries out the commands of the log.

use super::{Kv, done};
use crate::{
    bounds::COMMAND_KEYS_MAX,
    changes::Search,
    codec,
    cost::{Budget, Cost},
    error::{Failure, KvError},
    members,
    message::{
        AlarmResponse, CompactRequest, CompactResponse, ImportRequest, ImportResponse,
        LeaseRequest, LeaseResponse, NodeRequest, RangeResponse, Request, Response, SweepResponse,
    },
    tail::Tail,
    txn::{Target, txn},
    users::{AuthRequest, AuthResponse},
    write::Writer,
};
use bytes::Bytes;
use roadstead_base::state_machine::{Command, StateWrite};
use std::collections::BTreeMap;

impl Kv {
    /// Carries a command out that has been checked.
    pub(super) fn command(
        &mut self,
        request: &Request<&[u8]>,
        state: &mut dyn StateWrite,
        command: &Command,
        budget: Budget,
    ) -> Result<Response, Failure> {
        let awaited = command.awaited;
        match request {
            Request::Put(request) => self.write(state, awaited, |writer| {
                writer.view().check_single_put(request, budget.counting)?;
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
                self.compaction.sweep_command(&mut self.index, &mut self.sweeps, state)?;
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

    pub(super) fn node_command(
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
            Ok(NodeRequest::ReturnLeases(leases)) => {
                let ends = |(id, at): &&(i64, u64)| {
                    self.leases.is_borrowed(*id) && self.leases.expires(*id, *at)
                };
                let over = Vec::from_iter(leases.iter().filter(ends).map(|(id, _)| *id));
                self.end_leases(&over, state).map(done)
            }
            Ok(NodeRequest::Restored(opening)) => self.restored(opening, state).map(done),
            Ok(NodeRequest::SetPeerUrls { node, urls }) => {
                members::set_peer_urls(node, &urls, state);
                Ok(done(()))
            }
            Ok(NodeRequest::Publish { node, published }) => {
                members::publish(node, &published, state);
                Ok(done(()))
            }
            _ => Err(KvError::Malformed.into()),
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
            state.write_borrowed(key, Some(Bytes::copy_from_slice(value)));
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
            (self.current, self.compaction.revision(), &self.gaps),
            awaited,
        );
        let response = operation(&mut writer);
        self.current = writer.revision();
        response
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
        self.tail = Tail::read(self.view(state), request.revision)?;
        self.compaction.begin(request.revision, state)?;
        Ok(CompactResponse { revision: self.current })
    }
}
