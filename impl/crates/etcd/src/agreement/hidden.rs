//! Looks for keys that a change of routes would hide.

use super::{peers::Survey, rules::Reason};
use crate::{KV_SERVICE, asked::Asked, shared::Shared};
use bytes::Bytes;
use roadstead_kv::{self as kv, RangeRequest, Request, prefix_end};
use roadstead_node::router::Scope;
use roadstead_spec::GroupId;

/// The keys from `start` on and before `end`.
pub(super) struct Segment<'a> {
    pub(super) start: &'a Bytes,
    pub(super) end: Option<&'a Bytes>,
}

impl Segment<'_> {
    fn is_under(&self, prefix: &str) -> bool {
        let prefix = prefix.as_bytes();
        prefix.is_empty()
            || (self.start.starts_with(prefix)
                && self.end.is_some_and(|end| *end <= prefix_end(prefix)))
    }

    /// The longest prefix of all its keys.
    pub(super) fn prefix(&self) -> &str {
        let mut prefixes =
            (0..=self.start.len()).rev().filter_map(|it| str::from_utf8(&self.start[..it]).ok());
        prefixes.find(|it| self.is_under(it)).unwrap_or_default()
    }

    pub(super) fn is_abandoned(&self, group: GroupId, consent: &[(GroupId, String)]) -> bool {
        consent.iter().any(|(named, prefix)| *named == group && self.is_under(prefix))
    }

    /// Refuses to leave a group that holds keys of the segment. All peers are in `survey`.
    pub(super) async fn may_leave(
        &self,
        shared: &Shared,
        group: GroupId,
        survey: &Survey,
    ) -> Result<(), Reason> {
        match self.count(shared, group, false).await {
            Some(0) => return Ok(()),
            Some(_) => return Err(Reason::Hides(group)),
            None => {}
        }
        // The group may have been removed, or never have existed.
        let nodes = Vec::from_iter(survey.heard.iter().map(|(node, _)| Some(*node)).chain([None]));
        for node in nodes {
            let member = shared.handle.internal().member_report(node, group).await;
            if !member.is_ok_and(|it| it.is_none_or(|it| it.service != KV_SERVICE)) {
                return Err(Reason::Unchecked(group));
            }
        }
        Ok(())
    }

    /// Without any record, the data shows a new route: `default` holds its keys, and its own group
    /// was never written. Only local replicas are read, so that an upgrade waits for no quorum.
    pub(super) async fn is_newly_routed(
        &self,
        shared: &Shared,
        default: GroupId,
        group: GroupId,
    ) -> bool {
        self.count(shared, default, true).await.is_some_and(|count| count > 0)
            && shared
                .revision(&Asked::by_this_node(), group, true)
                .await
                .is_ok_and(|(revision, _)| revision == 1)
    }

    async fn count(&self, shared: &Shared, group: GroupId, is_local: bool) -> Option<i64> {
        let open = Bytes::from_static(&[0]);
        let key = if self.start.is_empty() { open.clone() } else { self.start.clone() };
        let range_end = self.end.cloned().unwrap_or(open);
        let range = RangeRequest { key, range_end, count_only: true, ..RangeRequest::default() };
        let scope = if is_local { Scope::Replica } else { Scope::Proxy };
        let asked = Asked { scope, ..Asked::by_this_node() };
        let answered = shared.query(&asked, group, &Request::Range(range), is_local).await.ok()?;
        match answered.response() {
            Ok(kv::Response::Range(range)) => Some(range.count),
            _ => None,
        }
    }
}
