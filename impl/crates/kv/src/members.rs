//! What each node has published for etcd's member list. A node that is started with etcd's flags
//! knows neither the names nor the client URLs of the others.

use crate::{error::corrupt, message::Published};
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateRead, StateWrite};
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::BTreeMap, ops::ControlFlow};

/// What begins the keys of the records; they sort before all items.
pub(super) const RECORDS: &[u8] = b"\0member";
const RECORDS_END: &[u8] = b"\0membes";
/// What follows the node's id in the key of each kind of record.
const PUBLISHED: &[u8] = b"";
const PEER_URLS: &[u8] = b"peer";

pub(super) fn publish(node: u32, published: &Published, state: &mut dyn StateWrite) {
    put(node, PUBLISHED, published, state);
}

pub(super) fn all(state: &dyn StateRead) -> Result<BTreeMap<u32, Published>, StateMachineError> {
    records(PUBLISHED, state)
}

pub(super) fn set_peer_urls(node: u32, urls: &[String], state: &mut dyn StateWrite) {
    put(node, PEER_URLS, urls, state);
}

pub(super) fn peer_urls(
    state: &dyn StateRead,
) -> Result<BTreeMap<u32, Vec<String>>, StateMachineError> {
    records(PEER_URLS, state)
}

pub(super) fn put(node: u32, kind: &[u8], record: impl Serialize, state: &mut dyn StateWrite) {
    let value = postcard::to_allocvec(&(node, record)).unwrap_or_default();
    state.put(Bytes::from([RECORDS, &node.to_be_bytes(), kind].concat()), value.into());
}

fn records<T: DeserializeOwned>(
    kind: &[u8],
    state: &dyn StateRead,
) -> Result<BTreeMap<u32, T>, StateMachineError> {
    let mut all = BTreeMap::new();
    state.scan(RECORDS..RECORDS_END, &mut |key, value| {
        if key.get(RECORDS.len() + size_of::<u32>()..) == Some(kind) {
            let unread = |error| corrupt(format_args!("a member record cannot be read: {error}"));
            all.extend([postcard::from_bytes::<(u32, T)>(&value).map_err(unread)?]);
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(all)
}
