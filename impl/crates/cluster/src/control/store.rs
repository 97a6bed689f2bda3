//! Reads and writes the catalog's [state machine](crate::machine), wherever it runs.

use super::{ClusterHandle, message::unavailable};
use crate::machine::{PAGE_BYTES, Page, Write, decode, encode};
use bytes::Bytes;
use roadstead_api::{
    catalog::{Catalog, Head, Lineage},
    types::ErrorBody,
};
use roadstead_base::response::Response;
use roadstead_env::batch_size;
use roadstead_spec::{GroupId, cluster::Record};
use serde::de::DeserializeOwned;
use std::time::Duration;

/// An upper bound of a write's size without its rows, and of a row's without its text.
const OVERHEAD_BYTES: usize = 96;
const TIMEOUT: Duration = Duration::from_secs(5);

fn answer<T: DeserializeOwned>(group: GroupId, response: Response) -> Result<T, ErrorBody> {
    let answer = response.answer().map_err(|why| unavailable(format!("cluster catalog: {why}")))?;
    decode(&answer).ok_or_else(|| unavailable(format!("group {group} is not a catalog")))
}

/// The records since `known`, or all of them if the catalog has another lineage.
pub(super) async fn read(
    handle: &ClusterHandle,
    group: GroupId,
    mut known: Head,
) -> Result<(Head, Vec<Record>), ErrorBody> {
    let mut records = Vec::new();
    loop {
        let response = handle.node.read(group, encode(&known.revision), TIMEOUT).await;
        let page: Page = answer(group, response)?;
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
    handle: &ClusterHandle,
    mut head: Head,
    lineage: Lineage,
    records: &[Record],
) -> Result<Head, ErrorBody> {
    let limit = handle.catalog().entry_bytes_max.min(batch_size(1_024, PAGE_BYTES));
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
        let write = encode(&Write { after: head, lineage: next, rows });
        let response = handle.node.write(lineage.group, write, TIMEOUT).await;
        let written: Option<Head> = answer(lineage.group, response)?;
        head = written.ok_or_else(|| {
            unavailable("another controller has changed the catalog concurrently; try again")
        })?;
    }
    Ok(head)
}

/// Whether a record fits into a log entry, with room for its group's members to change.
pub(super) fn fits(handle: &ClusterHandle, record: &Record) -> bool {
    row(record).1.len() + 6 * OVERHEAD_BYTES <= handle.catalog().entry_bytes_max
}

/// One command that writes this catalog into an empty state machine. It may be too large for a log
/// entry.
pub fn first_write(catalog: &Catalog) -> Bytes {
    let rows = catalog.intent.records().map(|it| row(&it)).collect();
    encode(&Write { after: Head::default(), lineage: catalog.head.lineage, rows })
}

fn row(record: &Record) -> (String, String) {
    (record.subject(), serde_json::to_string(record).unwrap_or_default())
}
