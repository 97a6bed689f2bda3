//! Permission checks outside the state machine, for requests that it does not execute.

use super::{
    asked::Asked,
    error,
    groups::{Answered, Groups, SHORT_WAIT},
};
use futures_util::future::try_join;
use roadstead_kv::{AuthRequest, KvError, LeaseRequest, Request};
use roadstead_spec::GroupId;
use tonic::Status;

/// Whether the asker may administer its group.
pub(super) async fn is_root(groups: &Groups, asked: &Asked) -> Result<(), Status> {
    let group = groups.group_of(asked)?;
    may_on_node(groups, asked, group, &Request::Auth(AuthRequest::Status)).await
}

/// Requires a user if authentication is enabled. Source: etcd's `requireAuthInfo`.
pub(super) async fn is_user(groups: &Groups, asked: &Asked) -> Result<(), Status> {
    // Without a group, authentication cannot be enabled.
    let Some(group) = groups.named_group(asked)?.or(groups.policy.default_group) else {
        return Ok(());
    };
    // Other services have no users, and their alarms must show while they are stopped.
    if asked.group.is_some()
        && groups
            .handle
            .group(group)
            .await
            .is_some_and(|it| it.service != roadstead_services::DEFAULT)
    {
        return Ok(());
    }
    // Every user may ask for this lease, and there is none such.
    let request = Request::Lease(LeaseRequest::Get { id: 0, keys: false });
    // As for a serializable read, and as in etcd, this member's permission is enough.
    if groups.replicas().member(group).is_some()
        && permits(groups, &asked.within(SHORT_WAIT), group, &request).await
    {
        return Ok(());
    }
    may_on_node(groups, asked, group, &request).await
}

/// Does reads at the same time as the checks that precede them, and returns the checks' error first.
/// On a node without a replica, each takes a round trip.
pub(super) async fn overlapped<A, B>(
    checks: impl Future<Output = Result<A, Status>>,
    reads: impl Future<Output = Result<B, Status>>,
) -> Result<(A, B), Status> {
    let (checked, read) = try_join(checks, async { Ok(reads.await) }).await?;
    Ok((checked, read?))
}

/// Checks against the newest users. Operators must be able to look at a cluster without a
/// quorum and to repair it, so then the last users that this node has count.
async fn may_on_node(
    groups: &Groups,
    asked: &Asked,
    group: GroupId,
    request: &Request,
) -> Result<(), Status> {
    let at_once = &asked.within(SHORT_WAIT);
    let unanswered = match groups.query_anywhere(at_once, group, request, false).await {
        Ok(answered) => return verdict(&answered),
        Err(status) if error::is_denial(&status) => return Err(status),
        Err(status) => status,
    };
    let at_once = &asked.within(asked.timeout);
    verdict(&groups.query(at_once, group, request, true).await.or(Err(unanswered))?)
}

/// Whether a group would permit a request, by today's rules. Its state machine applies those to
/// commands only when all members know them.
pub(super) async fn may(
    groups: &Groups,
    asked: &Asked,
    group: GroupId,
    request: &Request,
) -> Result<(), Status> {
    if permits(groups, asked, group, request).await {
        return Ok(());
    }
    verdict(&groups.query_anywhere(asked, group, request, false).await?)
}

/// What one member permits needs no quorum. It may be behind, so it refuses nothing alone.
async fn permits(groups: &Groups, asked: &Asked, group: GroupId, request: &Request) -> bool {
    let known = groups.query_anywhere(asked, group, request, true).await;
    known.is_ok_and(|answered| verdict(&answered).is_ok())
}

/// Of a request that was sent as a query. The state machine checks permission before it refuses a
/// query that writes.
fn verdict(answered: &Answered) -> Result<(), Status> {
    match answered.refusal() {
        Some(KvError::QueryWrites) => Ok(()),
        _ => answered.response().map(drop),
    }
}
