//! The catalog's state machine. It keeps the latest record of each subject in the order of their
//! revisions, and does not interpret them, so all releases compute the same state.

use bytes::Bytes;
use roadstead_api::catalog::{Head, Lineage};
use roadstead_base::state_machine::{
    Command, Predicate, StateMachine, StateMachineError, StateRead, StateWrite,
};
use roadstead_env::batch_size;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::ops::ControlFlow;

/// Begins each command and query, so that none of another service can be taken for one.
const MAGIC: &[u8] = b"catalog 1\n";
const HEAD_KEY: &[u8] = b"h";
pub(crate) const PAGE_BYTES: usize = 256 << 10;

/// Takes effect only if the head is still `after`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Write {
    pub(crate) after: Head,
    pub(crate) lineage: Lineage,
    /// Subjects, and their records in JSON.
    pub(crate) rows: Vec<(String, String)>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Page {
    pub(crate) head: Head,
    pub(crate) through: u64,
    pub(crate) records: Vec<Bytes>,
}

/// The state machine of the service [`CATALOG`](roadstead_spec::cluster::CATALOG).
#[derive(Debug)]
pub struct Machine;

impl StateMachine for Machine {
    fn is_for_nodes(&self) -> Predicate {
        |_| true
    }

    /// Removing a group or a node is how an operator frees a full disk.
    fn makes_room(&self) -> Predicate {
        |_| true
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            let mut head = stored_head(state)?;
            let Some(write) = decode::<Write>(&command.payload).filter(|it| it.after == head)
            else {
                answers.push(encode(&None::<Head>));
                continue;
            };
            for (subject, record) in write.rows {
                head.revision += 1;
                let (subject, key) = (Bytes::from(format!("s{subject}")), row_key(head.revision));
                if let Some(older) = state.get(&subject)? {
                    state.delete(older);
                }
                state.put(subject, key.clone());
                state.put(key, record.into());
            }
            head.lineage = write.lineage;
            state.put(HEAD_KEY.into(), encode(&head));
            answers.push(encode(&Some(head)));
        }
        Ok(())
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        let Some(after) = decode::<u64>(query) else { return Ok(Bytes::new()) };
        let (head, mut bytes) = (stored_head(state)?, 0);
        let mut page = Page { head, through: head.revision, records: Vec::new() };
        state.scan(&row_key(after.saturating_add(1))[..]..b"s", &mut |key, record| {
            bytes += record.len();
            page.records.push(record);
            if bytes < batch_size(1_024, PAGE_BYTES) {
                return Ok(ControlFlow::Continue(()));
            }
            page.through = key.last_chunk().copied().map_or(head.revision, u64::from_be_bytes);
            Ok(ControlFlow::Break(()))
        })?;
        Ok(encode(&page))
    }
}

fn stored_head(state: &dyn StateRead) -> Result<Head, StateMachineError> {
    let head = state.get(HEAD_KEY)?.map_or(Some(Head::default()), |it| decode(&it));
    head.ok_or_else(|| {
        StateMachineError::Corrupt("the catalog's version record is malformed".to_owned())
    })
}

fn row_key(revision: u64) -> Bytes {
    [&b"r"[..], &revision.to_be_bytes()].concat().into()
}

pub(crate) fn encode(value: &impl Serialize) -> Bytes {
    postcard::to_extend(value, MAGIC.to_vec()).unwrap_or_default().into()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes.strip_prefix(MAGIC)?).ok()
}
