//! What the library shows of a replica's log and state must be what the model has.

use super::{CONFIGURED, caller::Caller, history, is_database, machine::describe, table::encode};
use crate::sim::{
    tally::Check,
    workload::{draw, think, with_cluster},
};
use roadstead::api::types::{EntryKind, LOG_PREVIEW_BYTES, StateDigest};
use roadstead_spec::Index;

pub(super) async fn run(caller: &Caller) {
    while think(1000).await {
        digest(caller).await;
        log(caller).await;
    }
}

/// Digests are equal exactly if versions are. Returns the replica's version.
pub(super) async fn digest(caller: &Caller) -> Option<usize> {
    let StateDigest { applied, sha256 } = caller.handle.digest(caller.group.id()).await.ok()?;
    history(caller.table, |it| {
        let version = it.version_at(Index(applied));
        let other = it.digests.iter().find(|(at, hash)| (**at == version) != (**hash == sha256));
        it.check(Check::Inspection, other.is_none(), || {
            format!(
                "node {} has digest {sha256} at version {version}, against {other:?}",
                caller.node
            )
        });
        it.digests.insert(version, sha256);
        Some(version)
    })
}

async fn log(caller: &Caller) -> Option<()> {
    let to = caller.group.status().await?.applied;
    let from = to.saturating_sub(draw(0..20));
    let page = caller.handle.log(caller.group.id(), Index(from), Index(to)).await.ok()?;
    let has_words =
        caller.table == CONFIGURED && with_cluster(|it| !is_database(&it.plan, CONFIGURED));
    history(caller.table, |it| {
        for (index, entry) in (from.max(page.first)..).zip(&page.entries) {
            let version = &it.versions[it.version_at(Index(index))];
            let command = version.command.as_ref().filter(|_| version.index == Some(Index(index)));
            let is_same = command.map(encode).is_none_or(|bytes| {
                (entry.kind, entry.size) == (EntryKind::Command, bytes.len() as u64)
                    && entry.preview == hex::encode(&bytes[..bytes.len().min(LOG_PREVIEW_BYTES)])
                    && entry.command == describe(&bytes).filter(|_| has_words)
            });
            it.check(Check::Inspection, entry.index == index && index <= to && is_same, || {
                format!("the log shows {entry:?} at {index}; expected {command:?}")
            });
        }
    });
    Some(())
}
