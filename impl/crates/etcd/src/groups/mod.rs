//! Submits requests to their groups, and takes the responses. All services stand on this.
//!
//! Each connection of a tenant gets [`Groups`] of its own, whose default group is the tenant's. Its
//! services know no other, and [`tenancy`] adds the caller to all that they send.
//!
//! The group decides who is admitted. The node's copy of the catalog only rejects clients early.
//! [`admission`] keeps both from deciding by an old policy.

mod admission;
mod anywhere;
mod tenancy;

pub(super) use self::anywhere::{QUORUM_WAIT, SHORT_WAIT};
use self::tenancy::Tenancy;
use super::{
    answer::Answerer,
    asked::{Asked, Policy},
    connection::Connection,
    counters::Counters,
    error, memory,
    replicas::Replicas,
};
use bytes::Bytes;
use roadstead_api::types::GroupStatus;
use roadstead_base::{
    flow::{AtomicQuota, Permit},
    outcome::Outcome,
    response::{Rejection, Response},
};
use roadstead_kv as kv;
use roadstead_kv::{KvError, RangeRequest, Request, RequestLimits, tenant::Refusal};
use roadstead_node::{Handle, NodeOptions, router::Scope};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, tenant::TENANT, wire::body::Consistency};
use serde::Deserialize;
use std::sync::Arc;
use tonic::Status;

/// The groups that some clients may reach: the node's, or the one of a tenant.
///
/// A call's future is as large as its largest branch, and is moved several times. So branches that
/// few requests take are boxed.
#[derive(Debug)]
pub(super) struct Groups {
    pub(super) handle: Handle,
    pub(super) policy: Policy,
    pub(super) limits: RequestLimits,
    pub(super) tenancy: Option<Tenancy>,
    /// Is charged for the answers that belong to no connection.
    calls: AtomicQuota,
    counters: Counters,
}

/// What a group answered.
pub(super) struct Answered {
    group: GroupId,
    is_tenant: bool,
    pub(super) from: Answerer,
    pub(super) bytes: Bytes,
    pub(super) held: Option<Arc<Permit>>,
}

impl Answered {
    /// The service's answer: what it did, or why it refused.
    pub(super) fn response(&self) -> Result<kv::Response<&[u8]>, Status> {
        self.decode()
    }

    /// The same, of any type.
    pub(super) fn decode<'a, T: Deserialize<'a>>(&'a self) -> Result<T, Status> {
        let answer: Result<T, KvError> = kv::decode(&self.bytes).map_err(|_| self.foreign())?;
        answer.map_err(error::of_service)
    }

    /// Why the service refused, if it did. An answer that is no refusal is not decoded.
    pub(super) fn refusal(&self) -> Option<KvError> {
        kv::decode::<Result<(), KvError>>(&self.bytes).ok()?.err()
    }

    /// The answer is one to another request.
    pub(super) fn foreign(&self) -> Status {
        let status = error::foreign_answer(self.group);
        if self.is_tenant { error::redact(status) } else { status }
    }
}

impl Groups {
    /// All groups of a node.
    pub(super) fn new(handle: Handle, options: &NodeOptions) -> Self {
        Self {
            policy: Policy {
                timeout: options.timers.request_timeout,
                jwt: options.etcd.jwt.clone(),
                default_group: options.default_group(),
                tokens: handle.internal().tokens(),
                may_name_group: true,
            },
            limits: options.etcd.request_limits,
            tenancy: None,
            calls: handle.internal().quotas().etcd_calls.clone(),
            counters: Counters::new(options.cluster, options.node.0.into()),
            handle,
        }
    }

    pub(super) const fn replicas(&self) -> Replicas<'_> {
        Replicas::new(&self.handle, self.is_tenant())
    }

    /// This node's id, as etcd's API has it.
    pub(super) const fn member_id(&self) -> u64 {
        self.counters.member_id
    }

    pub(super) fn leads(&self, group: &GroupStatus) -> bool {
        group.leader.map(u64::from) == Some(self.member_id())
    }

    /// Who answers for a group, in `term` or a later one.
    pub(super) fn answerer(&self, group: GroupId, term: u64) -> Answerer {
        let lineage = match &self.tenancy {
            Some(tenancy) => Some(tenancy.lineage()),
            None => self.replicas().condition(group).map(|it| it.lineage),
        };
        self.counters.answerer(group, self.policy.default_group == Some(group), lineage, term)
    }

    /// Who answers a request that has reached no group.
    pub(super) fn answerer_without_group(&self) -> Answerer {
        self.policy.default_group.map_or(self.counters.alone(), |group| self.answerer(group, 0))
    }

    /// The group that the metadata names. A tenant's group would reject the client itself, but
    /// member changes and leader transfers do not pass through it.
    pub(super) fn named_group(&self, asked: &Asked) -> Result<Option<GroupId>, Status> {
        let Some(group) = asked.group.filter(|_| !self.is_tenant()) else { return Ok(None) };
        let is_tenant = self.handle.internal().with_catalog(|catalog| {
            catalog.intent.groups().get(&group).is_some_and(|it| it.service == TENANT)
        });
        if is_tenant == Some(true) { Err(error::reserved(group)) } else { Ok(Some(group)) }
    }

    /// The group of the requests that name none.
    pub(super) fn default_group(&self) -> Result<GroupId, Status> {
        self.policy.default_group.ok_or_else(error::no_default_group)
    }

    /// The group of a request.
    pub(super) fn group_of(&self, asked: &Asked) -> Result<GroupId, Status> {
        self.named_group(asked)?.map_or_else(|| self.default_group(), Ok)
    }

    /// The same, if this member [admits](Replicas::admit) the request.
    pub(super) fn admitted_group(&self, asked: &Asked) -> Result<GroupId, Status> {
        let group = self.group_of(asked)?;
        self.replicas().admit(asked, group).map(|()| group)
    }

    /// Replicates a request.
    pub(super) async fn write(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &Request,
    ) -> Result<Answered, Status> {
        let command = self.limits.command_for(request, asked.asker.as_deref(), self.caller());
        let command = Operation::Write(command.map_err(error::of_service)?);
        match self.send(asked, group, command).await {
            // A leader of release 0.4 rejects the exact count until each member has connected to it.
            Err(why) if error::Cause::of(&why) == Some(error::Cause::Malformed) => {
                Box::pin(self.ask(asked, group, Operation::Write(encode(asked, request)))).await
            }
            answered => answered,
        }
    }

    /// Asks without changing anything.
    pub(super) async fn query(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &Request,
        serializable: bool,
    ) -> Result<Answered, Status> {
        let bytes = self.limits.query_for(request, asked.asker.as_deref(), self.caller());
        self.send(asked, group, query(bytes.map_err(error::of_service)?, serializable)).await
    }

    /// The maximum size of a request's gRPC message.
    pub(super) const fn message_bytes_max(&self) -> usize {
        self.limits.request_bytes() + error::GRPC_OVERHEAD_BYTES
    }

    /// A stale read about this member itself, which the leader must not answer in its place.
    pub(super) async fn query_here(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &Request,
    ) -> Result<Answered, Status> {
        let operation = query(encode(asked, request), true);
        // The request names the client, whichever way it takes.
        self.ask(&Asked { scope: Scope::Replica, ..asked.by_node() }, group, operation).await
    }

    /// Waits for a leader while there is none, unless the client does not want to.
    pub(super) async fn ask(
        &self,
        asked: &Asked,
        group: GroupId,
        operation: Operation,
    ) -> Result<Answered, Status> {
        self.send(asked, group, self.enveloped(operation)?).await
    }

    /// The same for a request that already names its [caller](Self::caller).
    async fn send(
        &self,
        asked: &Asked,
        group: GroupId,
        operation: Operation,
    ) -> Result<Answered, Status> {
        if self.named_group(asked)?.is_some() && self.is_catalog(group) {
            return Err(Status::invalid_argument(format!(
                "roadstead: group {group} is the catalog, which stores cluster metadata and has \
                 no keys; select a kv group"
            )));
        }
        let stale = match &operation {
            Operation::Query { bytes, consistency: Consistency::Stale } if self.is_tenant() => {
                Some(bytes.clone())
            }
            _ => None,
        };
        if stale.is_some()
            && let Some(admission) = self.admission()
        {
            admission.confirm(asked).await?;
        }
        let why = match self.submit(asked, group, operation).await {
            Ok(answered) => return Ok(answered),
            Err(why) => why,
        };
        // A replica that lags may not know a tenant's new certificate yet.
        let answered = match stale.filter(|_| error::is_denial(&why)) {
            Some(bytes) => self.submit(asked, group, query(bytes, false)).await,
            None => Err(why),
        };
        answered.map_err(|why| self.replicas().redact(why))
    }

    async fn submit(
        &self,
        asked: &Asked,
        group: GroupId,
        operation: Operation,
    ) -> Result<Answered, Status> {
        // The encoded request is a second copy, which may wait long for a leader.
        let charge = |it: &Connection| memory::admit_answer(&it.calls, operation.payload().len());
        let _copy = asked.connection.as_ref().map(charge).transpose().map_err(error::exceeded)?;
        let limit = asked.connection.as_ref().and_then(Connection::answer_limit);
        let (handle, target) = (&self.handle, asked.target(group));
        if target.timeout.is_zero() {
            return Err(error::unknown());
        }
        let account = asked.connection.as_ref().map(|it| &it.calls);
        let outcome =
            handle.internal().router().send_charged(target, operation, account, limit).await;
        if let Some(&Rejection::AnswerTooLarge { size }) = outcome.rejection()
            && let Some(connection) = &asked.connection
            && limit.is_some_and(|limit| size > limit as u64)
        {
            return Err(
                if size > connection.answer_bytes_max.min(connection.calls.capacity()) as u64 {
                    error::of_service(KvError::AnswerTooLarge)
                } else {
                    error::too_many_requests()
                },
            );
        }
        if matches!(outcome.rejection(), Some(Rejection::NoSuchGroup))
            && (asked.scope == Scope::Relay
                || (asked.scope == Scope::Proxy && !handle.internal().has_left()))
        {
            return Err(error::nowhere(group));
        }
        self.answered(asked, group, outcome)
    }

    fn is_catalog(&self, group: GroupId) -> bool {
        self.handle
            .internal()
            .with_catalog(|it| it.head.lineage)
            .is_some_and(|it| it.epoch > 0 && it.group == group)
    }

    /// For reads that must fail while the local replica, if there is one, is cut off.
    pub(super) fn without_detour(&self, asked: &Asked, group: GroupId) -> Asked {
        let scope =
            if self.replicas().member(group).is_some() { Scope::Replica } else { asked.scope };
        Asked { scope, ..asked.clone() }
    }

    /// Takes the memory of an answer.
    pub(super) fn answered(
        &self,
        asked: &Asked,
        group: GroupId,
        outcome: Outcome,
    ) -> Result<Answered, Status> {
        let response = match outcome {
            Outcome::Plain(response) => response,
            Outcome::Unavailable(reason) => return Err(error::of_reason(group, reason)),
        };
        let (term, bytes, refused): (_, _, fn() -> Status) = match response {
            // "Busy" would say that nothing has happened.
            Response::Committed { term, answer, .. } => (term, answer, error::unknown),
            Response::Answered { term, answer, .. } => (term, answer, error::too_many_requests),
            refused => return Err(error::of_group(group, &refused)),
        };
        if let Some(refusal) = Refusal::of(&bytes) {
            return Err(error::of_tenant(refusal));
        }
        let held = match &asked.connection {
            Some(connection) => memory::admit_answer(&connection.calls, bytes.len()),
            None => memory::admit_answer(&self.calls.account(), bytes.len()),
        };
        let held = held.map_err(|_| refused())?;
        let (from, is_tenant) = (self.answerer(group, term.0), self.is_tenant());
        Ok(Answered { group, is_tenant, from, bytes, held })
    }

    /// The newest revision of the group's data on this node, and its term.
    pub(super) async fn revision(
        &self,
        asked: &Asked,
        group: GroupId,
        serializable: bool,
    ) -> Result<(i64, Answerer), Status> {
        let nothing = RangeRequest {
            key: Bytes::from_static(&[0]),
            count_only: true,
            ..RangeRequest::default()
        };
        let request = Request::Range(nothing);
        let answered = self.query(&asked.by_node(), group, &request, serializable).await?;
        match answered.response()? {
            kv::Response::Range(range) => Ok((range.revision, answered.from)),
            _ => Err(answered.foreign()),
        }
    }
}

/// A query.
pub(super) const fn query(bytes: Bytes, serializable: bool) -> Operation {
    let consistency = if serializable { Consistency::Stale } else { Consistency::Linearizable };
    Operation::Query { bytes, consistency }
}

/// The bytes of a request, with who asks.
pub(super) fn encode(asked: &Asked, request: &Request) -> Bytes {
    asked.asker.as_deref().map_or_else(|| request.encode(), |asker| request.encode_for(asker))
}
