//! What each node has published for etcd's member list. A node that is started with etcd's flags
//! knows neither the names nor the client URLs of the others.

use super::item::corrupt;
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateRead, StateWrite};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::ControlFlow};

/// What begins the keys of the records; they sort before all items.
pub(super) const RECORDS: &[u8] = b"\0member";
const RECORDS_END: &[u8] = b"\0membes";

/// Of one node. The encoding is part of the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Published {
    /// Its name.
    pub name: String,
    /// Where clients reach it.
    pub client_urls: Vec<String>,
}

pub(super) fn publish(node: u32, published: &Published, state: &mut dyn StateWrite) {
    let value = postcard::to_allocvec(&(node, published)).unwrap_or_default();
    state.put(Bytes::from([RECORDS, &node.to_be_bytes()].concat()), value.into());
}

pub(super) fn all(state: &dyn StateRead) -> Result<BTreeMap<u32, Published>, StateMachineError> {
    let mut all = BTreeMap::new();
    state.scan(RECORDS..RECORDS_END, &mut |_, value| {
        let unread = |error| corrupt(format_args!("a member cannot be read: {error}"));
        all.extend([postcard::from_bytes::<(u32, Published)>(&value).map_err(unread)?]);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(all)
}
