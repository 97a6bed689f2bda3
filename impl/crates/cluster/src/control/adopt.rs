//! Creates a catalog on request, or rebuilds a lost one from the newest copy.

use super::{
    ClusterHandle,
    message::{Message, Reply, failure, send, unavailable},
    poller::fetch,
    store,
};
use crate::catalog::{Cursor, FIRST_ID};
use roadstead_api::{
    catalog::{Applied, Head, Lineage},
    types::{ErrorBody, ErrorCode},
};
use roadstead_env::{clock::unix_time, rt::retry::Retry};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    cluster::{Hold, Intent, Observed, Record, Request, adopter, catalog_founders, decide},
};
use std::{collections::BTreeSet, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The wall clock also puts it behind catalogs that this node has never heard of.
pub(super) fn next_lineage(known: Head, group: GroupId, incarnation: Incarnation) -> Lineage {
    let mut lineage = Lineage::default();
    lineage.epoch = unix_time().as_secs().max(known.lineage.epoch + 1);
    (lineage.group, lineage.incarnation) = (group, incarnation);
    lineage
}

/// Polls every node once. Also returns the newest copy of a catalog, and who has it.
pub(super) async fn observe(handle: &ClusterHandle) -> (Observed, Head, NodeId) {
    let (mut observed, mut asked) = (Observed::default(), BTreeSet::new());
    let (mut next, mut newest) =
        (Some(handle.catalog().node), (Head::default(), handle.catalog().node));
    while let Some(node) = next {
        if let Ok(it) = fetch(handle, node, None, Cursor::default()).await {
            if it.head > newest.0 {
                newest = (it.head, node);
            }
            observed.set_node(node, Some(it.node));
            it.replicas.into_iter().for_each(|(group, it)| observed.set_replica(group, node, it));
        }
        asked.insert(node);
        next = observed.known_nodes().difference(&asked).next().copied();
    }
    (observed, newest.0, newest.1)
}

/// The highest id up to `highest` that neither a group nor an earlier catalog has.
pub(super) fn free_id(highest: i32, intent: &Intent, observed: &Observed, known: Head) -> GroupId {
    let is_free = |id: &GroupId| {
        !intent.groups().contains_key(id)
            && observed.replicas(*id).next().is_none()
            && *id != known.lineage.group
    };
    (0..=highest).rev().filter_map(GroupId::new).find(is_free).unwrap_or_default()
}

/// What a restored or rebuilt catalog records first. It waits for its operator, if it has one.
pub(super) fn restored(handle: &ClusterHandle, intent: &Intent) -> Vec<Record> {
    let mut records = intent.restored();
    for record in records.iter_mut().filter(|_| handle.catalog().follows_group()) {
        if let Record::Settings(it) = record {
            (it.is_paused, it.is_restored) = (intent.settings().is_paused, false);
        }
    }
    records
}

pub(super) async fn found(
    handle: &ClusterHandle,
    caller: String,
    rebuilds: bool,
) -> Result<Applied, ErrorBody> {
    let (observed, known, holder) = observe(handle).await;
    if !rebuilds && let Some(hold) = Hold::of_missing(handle.catalog().node, &observed) {
        let error = "nothing was changed, because the groups of a node are unknown";
        let hint = format!("{hold} (library: `Handle::set_address` with `None`)");
        return Err(failure(ErrorCode::Unavailable, error, Some(&hint)));
    }
    if !rebuilds && let Ok(node) = adopter(handle.catalog().node, &observed) {
        return Err(unavailable(format!("node {node} is creating the catalog; try again")));
    }
    if !rebuilds && known != Head::default() {
        let hint = "try again; if a majority of the catalog's voters is permanently lost, add --rebuild \
             (library: `rebuilds`)";
        let error = format!(
            "node {holder} reports that a catalog already exists, but the catalog's leader \
                 has not contacted this node"
        );
        return Err(failure(ErrorCode::Unavailable, error, Some(hint)));
    }
    if holder != handle.catalog().node {
        return match send(handle, holder, Message::Rebuild { caller }, TIMEOUT).await {
            Reply::Applied(applied) => Ok(applied),
            Reply::Failed(why) => Err(why),
            _ => Err(unavailable(format!(
                "node {holder} has the newest copy of the catalog, but does not respond"
            ))),
        };
    }
    let mut intent = handle.catalog().read(|it| it.intent.clone()).unwrap_or_default();
    intent.extend(decide(&intent, &observed, &Request::Adopt).map_err(unavailable)?);
    if rebuilds {
        intent.extend(restored(handle, &intent));
    }
    let change = if rebuilds { "rebuild the catalog" } else { "create the catalog" };
    intent.extend([intent.next_audit(unix_time().as_secs(), caller, change.to_owned())]);

    // The first id belongs to a configured catalog, whose founders may be down.
    let group = free_id(FIRST_ID.get() - 1, &intent, &observed, known);
    let founders = Vec::from_iter(catalog_founders(&intent, &observed, group).iter());
    if founders.is_empty() {
        return Err(unavailable(
            "no node can host the catalog; run `roadstead status` for the cause",
        ));
    }
    for &node in &founders {
        match send(handle, node, Message::Found { group, founders: founders.clone() }, TIMEOUT)
            .await
        {
            Reply::Acted(_) => {}
            Reply::Failed(why) => return Err(why),
            _ => return Err(unavailable(format!("node {node} stopped responding; try again"))),
        }
    }
    let incarnation = handle.node.catalog_incarnation(group, &founders);
    let (records, lineage) =
        (Vec::from_iter(intent.records()), next_lineage(known, group, incarnation));
    let mut applied = roadstead_api::catalog::applied(&records);
    applied.head = fill(handle, lineage, &records).await?;
    Ok(applied)
}

/// Writes a new catalog's records. An election can leave the outcome of any attempt unknown.
pub(super) async fn fill(
    handle: &ClusterHandle,
    lineage: Lineage,
    records: &[Record],
) -> Result<Head, ErrorBody> {
    let mut retry = Retry::within(TIMEOUT / 2);
    loop {
        let written = match store::read(handle, lineage.group, Head::default()).await {
            Ok((head, _)) if head.lineage != Lineage::default() => Ok(head),
            Ok((head, _)) => store::write(handle, head, lineage, records).await,
            Err(why) => Err(why),
        };
        if written.is_ok() || !retry.pause().await {
            return written;
        }
    }
}
