//! The catalog's state machine, and the calls to it. It keeps the latest record of each subject in
//! the order of their revisions, and does not interpret them, so all releases compute the same state.

use super::message::unavailable;
use crate::{
    Handle,
    router::{Scope, Target},
};
use bytes::Bytes;
use roadstead_base::{
    api_types::ErrorBody,
    catalog::{Head, Lineage},
    env::batch_size,
    response::Response,
    state_machine::{Command, Predicate, StateMachine, StateMachineError, StateRead, StateWrite},
};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, cluster::Record, wire::body::Consistency};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{ops::ControlFlow, time::Duration};

/// Begins each command and query, so that none of another service can be taken for one.
const MAGIC: &[u8] = b"catalog 1\n";
const HEAD_KEY: &[u8] = b"h";
const PAGE_BYTES: usize = 256 << 10;
/// An upper bound of a write's size without its rows, and of a row's without its text.
const OVERHEAD_BYTES: usize = 96;
const TIMEOUT: Duration = Duration::from_secs(5);

/// Takes effect only if the head is still `after`.
#[derive(Serialize, Deserialize)]
struct Write {
    after: Head,
    lineage: Lineage,
    /// Subjects, and their records in JSON.
    rows: Vec<(String, String)>,
}

#[derive(Serialize, Deserialize)]
struct Page {
    head: Head,
    through: u64,
    records: Vec<Bytes>,
}

#[derive(Debug)]
pub(crate) struct Machine;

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

fn encode(value: &impl Serialize) -> Bytes {
    postcard::to_extend(value, MAGIC.to_vec()).unwrap_or_default().into()
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes.strip_prefix(MAGIC)?).ok()
}

async fn call<T: DeserializeOwned>(
    handle: &Handle,
    group: GroupId,
    operation: Operation,
) -> Result<T, ErrorBody> {
    let target = Target { scope: Scope::Relay, as_node: true, ..Target::new(group, TIMEOUT) };
    let answer = Response::from(handle.internal().send(target, operation).await).answer();
    let answer = answer.map_err(|why| unavailable(format!("cluster catalog: {why}")))?;
    decode(&answer).ok_or_else(|| unavailable(format!("group {group} is not a catalog")))
}

/// The records since `known`, or all of them if the catalog has another lineage.
pub(super) async fn read(
    handle: &Handle,
    group: GroupId,
    mut known: Head,
) -> Result<(Head, Vec<Record>), ErrorBody> {
    let mut records = Vec::new();
    loop {
        let (bytes, consistency) = (encode(&known.revision), Consistency::Linearizable);
        let page: Page = call(handle, group, Operation::Query { bytes, consistency }).await?;
        if page.head.lineage != known.lineage && known.revision > 0 {
            (known, records) = (Head::default(), Vec::new());
            continue;
        }
        // A later release may have more kinds of records.
        records
            .extend(page.records.iter().filter_map(|it| serde_json::from_slice::<Record>(it).ok()));
        if page.through >= page.head.revision {
            return Ok((page.head, records));
        }
        (known.lineage, known.revision) = (page.head.lineage, page.through);
    }
}

/// Commits records in order, unless somebody else has written since `head`. The catalog gets the
/// `lineage` with the last of them.
pub(super) async fn write(
    handle: &Handle,
    mut head: Head,
    lineage: Lineage,
    records: &[Record],
) -> Result<Head, ErrorBody> {
    let limit = handle.cluster.entry_bytes_max.min(batch_size(1_024, PAGE_BYTES));
    let mut all = records.iter().map(row).peekable();
    while all.peek().is_some() {
        let (mut rows, mut bytes) = (Vec::new(), OVERHEAD_BYTES);
        while let Some(row) = all.next_if(|(subject, record)| {
            bytes += subject.len() + record.len() + OVERHEAD_BYTES;
            rows.is_empty() || bytes <= limit
        }) {
            rows.push(row);
        }
        let next = if all.peek().is_none() { lineage } else { head.lineage };
        let write = Operation::Write(encode(&Write { after: head, lineage: next, rows }));
        let written: Option<Head> = call(handle, lineage.group, write).await?;
        head = written.ok_or_else(|| {
            unavailable("another controller has changed the catalog concurrently; try again")
        })?;
    }
    Ok(head)
}

/// Whether a record fits into a log entry, with room for its group's members to change.
pub(super) fn fits(handle: &Handle, record: &Record) -> bool {
    row(record).1.len() + 6 * OVERHEAD_BYTES <= handle.cluster.entry_bytes_max
}

/// One command that fills an empty catalog. It may be too large for a log entry.
pub(super) fn first_write(lineage: Lineage, records: impl Iterator<Item = Record>) -> Bytes {
    encode(&Write { after: Head::default(), lineage, rows: records.map(|it| row(&it)).collect() })
}

fn row(record: &Record) -> (String, String) {
    (record.subject(), serde_json::to_string(record).unwrap_or_default())
}
