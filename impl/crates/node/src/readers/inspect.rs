//! Lets an operator inspect a group of any service and protocol: its log entries, and the digest of
//! its state.

use super::ReadHandler;
use crate::options::GroupError;
use roadstead_api::types::{
    EntryKind, LOG_ENTRIES_MAX, LOG_PREVIEW_BYTES, LogEntry, LogPage, StateDigest,
};
use roadstead_applier as applier;
use roadstead_applier::Export;
use roadstead_base::state_machine::{Describes, Predicate};
use roadstead_kv as kv;
use roadstead_services as service;
use roadstead_shard::Extent;
use roadstead_spec::{
    GroupId, Index,
    cluster::CATALOG,
    raft::Config,
    tenant::TENANT,
    wire::body::{Numbered, Resolution},
};
use roadstead_store as store;
use std::panic::catch_unwind;
use tokio::sync::oneshot;

/// Payload bytes that one page of the log is read from.
const LOG_PAGE_BYTES_MAX: usize = 16 << 20;

impl ReadHandler<'_> {
    pub(crate) fn log(
        &self,
        group: GroupId,
        from: Index,
        to: Index,
        reply: oneshot::Sender<Result<LogPage, GroupError>>,
    ) {
        let Some((key, extent)) = self.shard.reports().log_extent(group) else {
            return drop(reply.send(Err(GroupError::NoSuchGroup(group))));
        };
        let Extent { first, last, commit } = extent;
        let from = from.max(first);
        let count = (to.min(last).0 + 1).saturating_sub(from.0).min(LOG_ENTRIES_MAX);
        let cached = self.shard.reports().cached_entries(group, from, from.plus(count).prev());
        let stored = count as usize - cached.len();
        let record = self.registry.group(group);
        let machine =
            record.and_then(|record| self.options.services.make_for(group, &record.service));
        let describes = machine.map(|machine| machine.describes());
        let is_secret: Predicate = match record {
            Some(record) if record.service == service::DEFAULT => kv::holds_secrets,
            Some(record) if matches!(&*record.service, CATALOG | TENANT) => |_| true,
            _ => |_| false,
        };
        let reader = self.readers.reader.clone();
        // If it is refused its caller hears it from the reply, which is dropped with it.
        let _ = self.readers.background.run(move || {
            let mut entries = if stored == 0 {
                Ok(Vec::new())
            } else {
                reader.read(key.local, from, stored, LOG_PAGE_BYTES_MAX)
            };
            // A short read ends the page, which must have no gap.
            if let Ok(entries) = &mut entries
                && entries.len() == stored
            {
                entries.extend(cached);
            }
            let page = entries.map(|entries| LogPage {
                id: group.get(),
                first: first.0,
                last: last.0,
                commit: commit.0,
                entries: entries
                    .iter()
                    .zip(from.0..)
                    .map(|(entry, index)| log_entry(entry, index, describes, is_secret))
                    .collect(),
            });
            let _ = reply.send(
                page.map_err(|error| GroupError::Failed { group, reason: error.to_string() }),
            );
        });
    }

    pub(crate) fn digest(
        &self,
        group: GroupId,
        export: Option<Box<Export>>,
        reply: oneshot::Sender<Result<StateDigest, GroupError>>,
    ) {
        let Some(record) = self.registry.group(group) else {
            return drop(reply.send(Err(GroupError::NoSuchGroup(group))));
        };
        let (local, state) = (record.local, self.readers.state_of(record));
        let digest = move || {
            let digest = match export {
                Some(export) if !export.is_canonical => {
                    let reason = "the group uses a custom `Database` without canonical snapshots \
                                  (byte-identical for equal data), so the members' digests would \
                                  differ";
                    return Err(GroupError::Members { group, reason: reason.to_owned() });
                }
                Some(export) => {
                    let applied = export.applied;
                    export.digest().map(|hash| (applied, hash))
                }
                None => {
                    let (view, epoch) = state()?;
                    applier::digest(view, local, epoch).map_err(|error| error.to_string())
                }
            };
            let (applied, hash) = digest.map_err(|reason| GroupError::Failed { group, reason })?;
            Ok(StateDigest { applied: applied.0, sha256: hex::encode(hash) })
        };
        let _ = self.readers.digests.run(move || drop(reply.send(digest())));
    }
}

fn log_entry(
    entry: &store::Entry,
    index: u64,
    describes: Option<Describes>,
    is_secret: Predicate,
) -> LogEntry {
    let numbered = Numbered::from_bytes(&entry.payload)
        .ok()
        .filter(|_| entry.kind == store::EntryKind::Numbered);
    let payload = numbered.map_or(&entry.payload[..], |numbered| numbered.command);
    let shown = payload.get(..LOG_PREVIEW_BYTES).unwrap_or(payload);
    let is_command = numbered.is_some() || entry.kind == store::EntryKind::Command;
    let is_config = entry.kind == store::EntryKind::Config;
    let members = || {
        let payload = is_config.then_some(payload)?;
        let Some(change) = Resolution::from_payload(payload) else {
            return Some(Config::from_payload(payload)?.to_string());
        };
        Some(Vec::from_iter(change.ballot.next.nodes().iter().map(ToString::to_string)).join(", "))
    };
    LogEntry {
        index,
        epoch: entry.term.0,
        kind: match entry.kind {
            store::EntryKind::Noop => EntryKind::Noop,
            store::EntryKind::Command | store::EntryKind::Numbered => EntryKind::Command,
            store::EntryKind::Config => EntryKind::Members,
            store::EntryKind::Batch => EntryKind::Batch,
            store::EntryKind::Bundle => EntryKind::Bundle,
            store::EntryKind::Checkpoint => EntryKind::Checkpoint,
        },
        size: payload.len() as u64,
        preview: if is_command && is_secret(payload) { String::new() } else { hex::encode(shown) },
        command: describes
            .filter(|_| is_command)
            .and_then(|it| catch_unwind(|| it(payload)).ok()?)
            .or_else(members),
    }
}
