//! Sends a plan's items as a client's `Import` commands, for a `kv restore` that cannot close the
//! groups, because its caller is not an operator. Unlike the pieces of a restore, these commands are
//! checked by the state machine, so any client may send them.

use super::Target;
use crate::{backup::load::Restored, failure::Failure, output::Output};
use bytes::Bytes;
use roadstead_backup::{Error, Plan};
use roadstead_base::env::Worker;
use roadstead_client::{Consistency, KvClient};
use roadstead_kv::{CompactRequest, ImportRequest, RangeRequest, export::Record};
use roadstead_spec::GroupId;
use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::{mpsc, oneshot};

/// Leases or items of one command.
const RECORDS_MAX: usize = 10_000;
/// Bytes of one command, unless it has a single item.
const BYTES_MAX: usize = 512 << 10;
/// Well within the shortest lease. Keys that arrive after their lease has ended never expire.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

/// `why`: the groups cannot be closed.
pub(super) async fn run(
    plan: &Arc<Plan>,
    target: &Target,
    why: &str,
    output: Output,
) -> Result<Vec<Restored>, Failure> {
    let mut clients = Vec::new();
    for group in plan.parts().iter().filter_map(|it| GroupId::new(it.group)) {
        let kv = target.client(group)?;
        let any = RangeRequest { count_only: true, ..RangeRequest::key("k") };
        if kv.range(any, Consistency::Linearizable).await?.revision > 1 {
            return Err(Failure::refused(format!(
                "group {group} is not empty, so nothing was written; restore into a new group"
            )));
        }
        clients.push(kv);
    }
    output.warn(&format!(
        "{why}; the groups therefore stay open to clients during the restore, users are restored \
         last, and an interrupted restore must start over in new groups"
    ));
    let mut last_commands = Vec::new();
    for (part, kv) in clients.iter().enumerate() {
        last_commands.push(import(Arc::clone(plan), part, kv, output).await?);
    }
    // Users come last, since they might forbid the rest.
    for (kv, users) in clients.iter().zip(last_commands).filter(|it| it.1.users.is_some()) {
        kv.import(users).await?;
    }
    let parts = plan.parts().iter().enumerate();
    Ok(parts
        .map(|(at, it)| Restored { group: it.group, items: plan.items(at), protocol: None })
        .collect())
}

/// Writes a part's leases and keys. Returns the command that installs its users.
async fn import(
    plan: Arc<Plan>,
    part: usize,
    kv: &KvClient,
    output: Output,
) -> Result<ImportRequest, Failure> {
    let (sender, mut records) = mpsc::channel(64);
    let (done, reading) = oneshot::channel();
    let read = move || {
        let mut send = |key, value| sender.blocking_send((key, value)).map_err(|_| Error::Cut);
        drop(done.send(plan.source().scan(part, &mut send)));
    };
    Worker::spawn("restore", read).map_err(unreadable)?;
    let mut batch = Batch {
        kv,
        next: ImportRequest::default(),
        bytes: 0,
        leases: BTreeSet::new(),
        renewed: Instant::now(),
    };
    let (mut compacted, mut saved) = (0, 0);
    while let Some((key, value)) = records.recv().await {
        batch.reserve(key.len() + value.len()).await?;
        match Record::decode(&key, &value)
            .map_err(|_| unreadable("a record in the backup is malformed"))?
        {
            Record::Change { .. } => batch.next.items.push((key, Bytes::clone(&value))),
            Record::Lease { id, ttl } if batch.leases.insert(id) => {
                batch.next.leases.push((id, ttl))
            }
            Record::Compaction { revision, .. } => compacted = revision,
            Record::Revision(revision) => saved = revision,
            _ => {}
        }
    }
    let opening = reading.await.map_err(unreadable)?.map_err(unreadable)?.unwrap_or_default();
    let (reached, saved) = (batch.send().await?, saved.max(opening.revision));
    if reached < saved {
        output.warn(&format!(
            "group {} has revision {reached}, lower than the saved {saved}; only a restore with \
             operator rights keeps the saved revision",
            kv.group()
        ));
    }
    let revision = compacted.max(opening.compacted).min(reached);
    if revision > 1 {
        kv.compact(CompactRequest { revision }).await?;
    }
    Ok(ImportRequest { users: opening.users, ..batch.next })
}

fn unreadable(why: impl std::fmt::Display) -> Failure {
    Failure::failed(format!("failed to read the backup file: {why}"))
}

struct Batch<'a> {
    kv: &'a KvClient,
    next: ImportRequest,
    bytes: usize,
    leases: BTreeSet<i64>,
    renewed: Instant,
}

impl Batch<'_> {
    /// Makes space for another record.
    async fn reserve(&mut self, bytes: usize) -> Result<(), Failure> {
        let records = self.next.items.len() + self.next.leases.len();
        if records == RECORDS_MAX || (records > 0 && self.bytes + bytes > BYTES_MAX) {
            self.send().await?;
        }
        self.bytes += bytes;
        Ok(())
    }

    /// Returns the group's revision.
    async fn send(&mut self) -> Result<i64, Failure> {
        let full = std::mem::take(&mut self.next);
        self.next.after = full.items.last().map_or(&full.after, |(key, _)| key).clone();
        self.bytes = 0;
        let revision = self.kv.import(full).await?.revision;
        if self.renewed.elapsed() >= RENEWAL_INTERVAL {
            self.renewed = Instant::now();
            for ids in Vec::from_iter(self.leases.iter().copied()).chunks(RECORDS_MAX) {
                self.kv.renew(ids.to_vec()).await?;
            }
        }
        Ok(revision)
    }
}
