//! Answers the requests that change nothing.

use super::{Kv, done};
use crate::{
    auth::Rules,
    changes::Search,
    codec,
    cost::{Budget, Cost},
    encoding,
    error::{Failure, KvError},
    estimate,
    item::{ITEMS_END, ITEMS_START, Item, Revision},
    limits::RequestLimits,
    members,
    message::{
        AlarmRequest, AlarmResponse, HashKvRequest, HashKvResponse, LeaseRequest, LeaseResponse,
        NodeRequest, Request, Response,
    },
    txn::{Target, txn},
    users::{AuthRequest, AuthResponse, UsersVersion},
};
use bytes::Bytes;
use roadstead_base::state_machine::StateRead;
use std::{collections::BTreeSet, ops::ControlFlow};

/// The most that an instant query has of bytes, and visits of leases and their keys.
const INSTANT_ITEMS_MAX: usize = 256;

impl Kv {
    /// See [`roadstead_base::state_machine::StateMachine::is_instant`].
    pub(super) fn reads_little_memory(&self, query: &[u8]) -> bool {
        if query.len() > INSTANT_ITEMS_MAX {
            return false;
        }
        if let Some(request) = NodeRequest::decode(query) {
            return matches!(request, Ok(NodeRequest::UsersVersion | NodeRequest::Size));
        }
        // The permission for a lease is that for all its keys.
        let keys = |id: &i64| self.leases.keys(*id).map_or(0, BTreeSet::len);
        let items = match encoding::decode_request(query).map(|(_, request)| request) {
            Ok(Request::Range(it)) if it.count_only && it.range_end.is_empty() => 1,
            Ok(Request::Auth(AuthRequest::MayRead { .. }) | Request::Alarm(AlarmRequest::List)) => {
                1
            }
            Ok(Request::Lease(LeaseRequest::Get { keys: false, .. })) => 1,
            Ok(Request::Lease(LeaseRequest::Renew { ids })) => ids.iter().map(keys).sum(),
            Ok(Request::Lease(LeaseRequest::List)) => self.leases.items(),
            _ => usize::MAX,
        };
        items <= INSTANT_ITEMS_MAX
    }

    pub(super) fn read(
        &self,
        request: &Request<&[u8]>,
        state: &dyn StateRead,
        budget: Budget,
    ) -> Result<Response, Failure> {
        let view = self.view(state);
        match request {
            Request::Range(request) => {
                if request.range_end.is_empty() && budget.covers_any_key() {
                    view.read_at(request)?;
                } else {
                    Cost::new(view, budget).range(request)?;
                }
                Ok(Response::Range(view.range(request)?))
            }
            Request::Txn(request) if request.is_read_only() => {
                txn(request, Target::Read(view), budget).map(Response::Txn)
            }
            Request::HashKv(request) => self.hash(*request, state, budget).map(Response::HashKv),
            Request::Changes(request) => {
                Ok(Response::Changes(view.changes(request, Search::Cheapest)?))
            }
            Request::Export(_) => Err(KvError::Malformed.into()),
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

    pub(super) fn node_query(
        &self,
        request: Result<NodeRequest<&[u8]>, codec::Malformed>,
        version: UsersVersion,
        state: &dyn StateRead,
    ) -> Result<Bytes, Failure> {
        Ok(match request.map_err(|_| KvError::Malformed)? {
            NodeRequest::UsersVersion => done(version),
            NodeRequest::Users => done((version, self.auth.users().unwrap_or_default())),
            NodeRequest::Changes(request) => {
                done((version.stamp(), self.tail.changes(self.view(state), &request)?))
            }
            NodeRequest::Members => done(members::all(state)?),
            NodeRequest::PeerUrls => done(members::peer_urls(state)?),
            NodeRequest::Size => done(self.index.bytes()),
            NodeRequest::Cost(bytes) => {
                let (asker, request) =
                    encoding::decode_request(bytes).map_err(|_| KvError::Malformed)?;
                self.check(asker, &request, RequestLimits::of(bytes), Rules::Strict)?;
                let keys = estimate::keys(self.view(state), &request, Budget::ESTIMATE);
                done(keys.unwrap_or(Budget::ESTIMATE.keys()))
            }
            NodeRequest::Policy | NodeRequest::Leases(_) | NodeRequest::BorrowedLeases => {
                return Err(KvError::Malformed.into());
            }
            NodeRequest::SetPolicy(_)
            | NodeRequest::SetTokenKey(_)
            | NodeRequest::ReplaceUsers { .. }
            | NodeRequest::BorrowLease { .. }
            | NodeRequest::ReturnLeases(_)
            | NodeRequest::Restored(_)
            | NodeRequest::Time(_)
            | NodeRequest::RestoreKeys { .. }
            | NodeRequest::SetPeerUrls { .. }
            | NodeRequest::Publish { .. } => {
                return Err(KvError::QueryWrites.into());
            }
        })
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
