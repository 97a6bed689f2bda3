//! Adds and removes groups at run time.

use super::{disruptions::crash_soon, handle};
use crate::sim::{
    tally::Check,
    workload::{check, draw, retry},
};
use futures_util::future::join_all;
use roadstead::{
    GroupOptions,
    node::{GroupError, Handle},
};
use roadstead_spec::NodeId;
use roadstead_store::RegistryError;

pub(super) fn any_member(options: &GroupOptions) -> NodeId {
    options.members[draw(0..options.members.len())]
}

pub(super) fn maybe_crash(options: &GroupOptions) {
    if draw(0..6) == 0 {
        crash_soon(any_member(options));
    }
}

/// Retries a call on each member until that node responds, and checks the response.
async fn on_members<T: std::fmt::Debug>(
    options: &GroupOptions,
    call: impl AsyncFn(Handle) -> Result<T, GroupError>,
    is_expected: impl Fn(&Result<T, GroupError>, bool) -> bool,
) {
    join_all(options.members.iter().map(async |node| {
        let mut attempts = 0;
        let result = retry(async || {
            let result = call(handle(*node)?).await;
            attempts += 1;
            (!matches!(result, Err(GroupError::ShuttingDown))).then_some(result)
        })
        .await;
        check(Check::Lifecycle, is_expected(&result, attempts > 1), || {
            format!("node {node} returns {result:?} for {options:?}")
        });
    }))
    .await;
}

const fn exists<T>(result: &Result<T, GroupError>) -> bool {
    matches!(result, Err(GroupError::Registry { reason: RegistryError::Exists(_), .. }))
}

pub(super) async fn add(options: &GroupOptions) {
    maybe_crash(options);
    let invalid = match draw(0..3) {
        0 => GroupOptions { service: "unknown".into(), ..options.clone() },
        1 => GroupOptions { members: vec![NodeId(99)], ..options.clone() },
        _ => GroupOptions { service: "kv".into(), genesis: "any".into(), ..options.clone() },
    };
    on_members(options, async |it| it.add_group(invalid.clone(), None).await, |it, _| it.is_err())
        .await;
    let add = async |node: Handle| node.add_group(options.clone(), None).await;
    on_members(options, &add, |it, is_retry| it.is_ok() || (is_retry && exists(it))).await;
    on_members(options, &add, |it, _| exists(it)).await;
}

pub(super) async fn remove(options: &GroupOptions) {
    maybe_crash(options);
    let remove = async |node: Handle| node.remove_group(options.group).await;
    on_members(options, remove, |it, is_retry| {
        it.is_ok() || (is_retry && *it == Err(GroupError::NoSuchGroup(options.group)))
    })
    .await;
}

/// A removed generation is not there, and cannot be added again.
pub(super) async fn check_removed(options: &GroupOptions) {
    let add = async |node: Handle| node.add_group(options.clone(), None).await;
    on_members(options, add, |it, _| {
        matches!(it, Err(GroupError::Registry { reason: RegistryError::Removed { .. }, .. }))
    })
    .await;
}
