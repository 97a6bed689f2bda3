//! Finds the groups that hold a lease or an alarm, with one request per peer instead of one per group.

use super::directory::Link;
use crate::Handle;
use crate::Internal;
use bytes::Bytes;
use roadstead_base::{
    response::{Rejection, Response},
    tags::Tag,
};
use roadstead_shard::{Hop, Operation};
use roadstead_spec::{
    GroupId, Index, Term,
    wire::body::{Consistency, Purpose, Relay, RelayKind},
};
use std::{collections::BTreeSet, time::Duration};

/// Tags of one request, which the peer's event loop looks up.
const TAGS_MAX: usize = 4096;

impl Handle {
    fn local_groups_with(&self, tags: &[Tag]) -> BTreeSet<GroupId> {
        let mut groups = self.directory.lock().unindexed.clone();
        groups.extend(self.directory.tags.groups(tags));
        groups
    }

    /// `None` unless every peer that runs has responded.
    async fn remote_groups_with(
        &self,
        tags: &[Tag],
        timeout: Duration,
    ) -> Option<BTreeSet<GroupId>> {
        let links = Some(self.directory.lock()).filter(|it| !it.is_connecting())?.links.clone();
        let mut requests = Vec::new();
        for tags in tags.chunks(TAGS_MAX) {
            let bytes = Bytes::from(postcard::to_allocvec(tags).ok()?);
            let query = Operation::Query { bytes, consistency: Consistency::Stale };
            for (peer, _) in links.iter().filter(|(_, link)| **link != Link::Down) {
                let hop = Hop::new(*peer, RelayKind::Own).with(Purpose::FindTags);
                requests.push(self.relay(Some(hop), Relay::USERS, query.clone(), timeout).await);
            }
        }
        let mut groups = BTreeSet::new();
        for request in requests {
            let answer = Response::from(request.outcome().await).answer().ok()?;
            let ids: Vec<i32> = postcard::from_bytes(&answer).ok()?;
            groups.extend(ids.into_iter().filter_map(GroupId::new));
        }
        Some(groups)
    }

    pub(super) fn serve_tags(&self, request: &[u8]) -> Response {
        let tags = postcard::from_bytes::<Vec<Tag>>(request).ok();
        let Some(tags) = tags.filter(|it| it.len() <= TAGS_MAX) else {
            return Response::Rejected(Rejection::Malformed(
                "the forwarded request's list of tags is malformed".to_owned(),
            ));
        };
        let ids = Vec::from_iter(self.local_groups_with(&tags).into_iter().map(GroupId::get));
        let answer = postcard::to_allocvec(&ids).unwrap_or_default().into();
        Response::Answered { applied: Index(0), term: Term(0), answer }
    }
}

impl Internal<'_> {
    /// Includes every reachable routed group that holds one of these tags; `None` if any may.
    ///
    /// A stale lookup believes the local replicas. Otherwise all peers are asked, since a command is
    /// in the index of the node that applied it first before it is acknowledged.
    pub async fn groups_with(
        self,
        tags: &[Tag],
        is_stale: bool,
        timeout: Duration,
    ) -> Option<BTreeSet<GroupId>> {
        let has_few_elsewhere = {
            let state = self.0.directory.lock();
            state.absent.len() <= state.links.len()
        };
        let remote = if is_stale && has_few_elsewhere {
            None
        } else {
            self.0.remote_groups_with(tags, timeout).await
        };
        let mut groups =
            remote.or_else(|| is_stale.then(|| self.0.directory.lock().absent.clone()))?;
        groups.extend(self.0.local_groups_with(tags));
        Some(groups)
    }

    /// Whether the local replica is known to hold no lease and no alarm.
    pub fn is_untagged(self, group: GroupId) -> bool {
        self.0.directory.tags.count(group) == Some(0)
    }
}
