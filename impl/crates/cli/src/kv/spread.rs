//! Reads a key range that is routed to several groups, and merges the results.
//!
//! Group 1 is read over the whole range, since it may hold keys from before the routes; every other
//! group over the parts that are routed to it. The groups share no log, so the read is not atomic.

use bytes::Bytes;

use super::route::{At, DEFAULT_GROUP, Place};
use crate::failure::Failure;
use roadstead_base::{
    api_types::{RoutedPart, RoutedParts},
    hex,
};
use roadstead_client::{Consistency, KvFailure, Rejected};
use roadstead_kv::{KeyValue, RangeRequest, RangeResponse, SortTarget, sort_range};

/// Reads the one range of `at`, from as many groups as it takes.
pub(super) async fn read(
    at: &At<'_>,
    request: RangeRequest,
    consistency: Consistency,
) -> Result<RangeResponse, Failure> {
    let place = at.place().await?;
    // Each group counts its own revisions.
    let by_revision = request.revision != 0
        || matches!(request.sort_target, SortTarget::Create | SortTarget::Mod);
    if matches!(place, Place::Several(_))
        && !by_revision
        && let Ok(RoutedParts { parts, .. }) = at.question("/v1/routes").await?
    {
        return read_parts(at, &parts, &request, consistency).await;
    }
    at.find_at(place, |kv| async move { kv.range(request, consistency).await }).await
}

async fn read_parts(
    at: &At<'_>,
    parts: &[RoutedPart],
    request: &RangeRequest,
    consistency: Consistency,
) -> Result<RangeResponse, Failure> {
    let mut reads = vec![(DEFAULT_GROUP, (request.key.clone(), request.range_end.clone()))];
    for part in parts {
        let Some(group) = part.group.filter(|group| *group != DEFAULT_GROUP) else { continue };
        let range = hex::decode(&part.key).zip(hex::decode(&part.range_end));
        let range = range
            .ok_or_else(|| Failure::failed("a node returned a malformed key routing table"))?;
        if at.is_left_behind(&range, group).await {
            at.output.warn(&format!(
                "group {DEFAULT_GROUP} holds keys that the nodes route to group {group}; they are \
                 included here, but to read or change one by itself, add --group {DEFAULT_GROUP}"
            ));
        }
        reads.push((group, range));
    }
    let keys_only = request.keys_only && request.sort_target != SortTarget::Value;
    let (mut answers, mut absent) = (Vec::new(), Vec::new());
    for (group, (key, range_end)) in reads {
        let part = RangeRequest { key, range_end, keys_only, ..request.clone() };
        match at.client(group)?.range(part, consistency).await {
            Ok(answer) => answers.push(answer),
            // A route may name a group that does not exist yet, or is on other nodes.
            Err(
                failure @ (KvFailure::Rejected(Rejected::NoSuchGroup { .. })
                | KvFailure::OtherService(_)),
            ) => {
                if parts.iter().any(|part| part.group == Some(group)) {
                    absent.push(failure);
                }
            }
            Err(failure) => return Err(failure.into()),
        }
    }
    if answers.is_empty()
        && let Some(failure) = absent.pop()
    {
        return Err(failure.into());
    }
    for failure in absent {
        at.output.warn(&format!("part of the key range is missing from the result: {failure}"));
    }
    Ok(merged(answers, request))
}

/// As one group would answer that held all these keys. The revision is that of the first group.
fn merged(answers: Vec<RangeResponse>, request: &RangeRequest) -> RangeResponse {
    let revision = answers.first().map_or(0, |first| first.revision);
    let count = answers.iter().map(|answer| answer.count).sum();
    let mut more = answers.iter().any(|answer| answer.more);
    let mut kvs: Vec<KeyValue> = answers.into_iter().flat_map(|answer| answer.kvs).collect();
    kvs.sort_by(|a, b| a.key.cmp(&b.key));
    sort_range(&mut kvs, request.sort_order, request.sort_target);
    if let Ok(limit @ 1..) = usize::try_from(request.limit) {
        more |= kvs.len() > limit;
        kvs.truncate(limit);
    }
    if request.keys_only {
        kvs.iter_mut().for_each(|kv| kv.value = Bytes::new());
    }
    RangeResponse { revision, kvs, more, count }
}
