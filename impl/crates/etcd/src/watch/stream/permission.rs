//! Checks that a client may read what it watches.
//!
//! Clients do not resume a canceled watch, so a replica that may lag never denies one on its own.

use super::{Stream, Watch, ends_stream};
use crate::{
    asked::Asked,
    groups::{Answered, Groups},
    monitor::outlast_election,
    watch::{changes::retry, cursors::Wanted},
};
use roadstead_kv::{self as kv, AuthError, AuthRequest, KvError};
use roadstead_spec::GroupId;
use tonic::Status;

impl Stream {
    /// With authentication enabled, the latest permissions decide, because this member may lag.
    /// Otherwise no leader is needed: the watch [checks again](Watch::may_go_on) before it sends
    /// anything that was written after authentication was enabled.
    ///
    /// Returns the revision of that read, which includes all writes that this node has acknowledged.
    pub(super) async fn may_begin(&self, group: GroupId, wanted: &Wanted) -> Result<i64, Status> {
        let request = may_read(wanted);
        let answered =
            retry(&self.asked, || self.service.groups.query(&self.asked, group, &request, true))
                .await?;
        if let Ok(kv::Response::Auth(users)) = answered.response()
            && !users.enabled
        {
            return Ok(users.revision);
        }
        let answered = query_latest(&self.service.groups, &self.asked, group, &request).await?;
        match answered.response().map_err(refused)? {
            kv::Response::Auth(users) => Ok(users.revision),
            _ => Err(answered.foreign()),
        }
    }
}

impl Watch {
    /// Checks the watch against users that are at least as new as the events of its feed.
    pub(super) async fn may_go_on(&self, groups: &Groups, asked: &Asked) -> Result<(), Status> {
        let (group, request) = (self.feed.group, may_read(&self.wanted));
        let query = || groups.query(asked, group, &request, self.feed.is_local());
        let mut answered = outlast_election(asked, || retry(asked, query)).await?;
        // This replica's users can be older than those that permitted the watch.
        if answered.refusal().is_some() {
            answered =
                outlast_election(asked, || query_latest(groups, asked, group, &request)).await?;
        }
        // The user may be able to log in again, as after a change of the key that signs tokens.
        // etcd's clients do so when they open the next stream, and resume their watches.
        if answered.refusal() == Some(KvError::Auth(AuthError::InvalidToken)) {
            return Err(Status::unavailable(AuthError::InvalidToken.to_string()));
        }
        answered.response().map(drop).map_err(refused)
    }
}

/// A linearizable read. If the group cannot answer, the error ends the stream, so the client retries.
async fn query_latest(
    groups: &Groups,
    asked: &Asked,
    group: GroupId,
    request: &kv::Request,
) -> Result<Answered, Status> {
    let answered = groups.query(asked, group, request, false).await;
    answered.map_err(|why| if ends_stream(&why) { why } else { Status::unavailable(why.message()) })
}

fn may_read(wanted: &Wanted) -> kv::Request {
    let Wanted { key, range_end } = wanted.clone();
    kv::Request::Auth(AuthRequest::MayRead { key, range_end })
}

/// etcd says why a watch is refused with gRPC's words around its own.
fn refused(why: Status) -> Status {
    Status::new(why.code(), format!("rpc error: code = {:?} desc = {}", why.code(), why.message()))
}
