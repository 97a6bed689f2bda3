//! Restores a file of `kv save` by ordinary commands, into groups that stay open meanwhile. It is
//! the way for a caller who is no operator, and for nodes of release 0.2.

use super::Target;
use crate::{backup::load::Restored, failure::Failure, output::Output};
use bytes::Bytes;
use roadstead_client::{Consistency, KvClient};
use roadstead_kv::{
    BackupReader, CompactRequest, ExportResponse, ImportRequest, RangeRequest, Users,
};
use roadstead_spec::GroupId;
use std::{
    path::Path,
    time::{Duration, Instant},
};

/// Leases that one command grants or renews.
const LEASES_MAX: usize = 10_000;
/// Well within the shortest lease. Keys that arrive after their lease has ended never expire.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

/// `groups`: where the groups of the file go, in their order. `why`: they cannot be closed.
pub(super) async fn run(
    file: &Path,
    target: &Target,
    groups: &[i32],
    why: &str,
    output: Output,
) -> Result<Vec<Restored>, Failure> {
    let mut clients = Vec::new();
    for group in groups.iter().copied().filter_map(GroupId::new) {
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
        "{why}. So the groups stay open meanwhile and get their users last, and a \
                          restore that breaks off needs new groups"
    ));
    let failed = |error| Failure::of_file(file, &error);
    let (mut pages, mut clients) = (BackupReader::open(file).map_err(failed)?, clients.into_iter());
    let mut importing = Vec::<Importing>::new();
    while let Some((group, page)) = pages.page().map_err(failed)? {
        if importing.last().is_none_or(|last| last.from != group) {
            let kv = clients
                .next()
                .ok_or_else(|| Failure::of_file(file, &"it has changed meanwhile"))?;
            importing.push(Importing::begin(kv, group, &page).await?);
        }
        if let Some(last) = importing.last_mut() {
            last.renew().await?;
            last.add(page).await?;
        }
    }
    for group in &mut importing {
        group.finish().await?;
    }
    Ok(importing
        .iter()
        .map(|it| Restored { group: it.kv.group().get(), items: it.items as u64 })
        .collect())
}

/// A group on its way.
struct Importing {
    kv: KvClient,
    from: GroupId,
    /// The last item that is there.
    last: Bytes,
    items: usize,
    revision: i64,
    leases: Vec<i64>,
    renewed: Instant,
    /// They come last, since they might forbid the rest.
    users: Option<Box<Users>>,
}

impl Importing {
    /// Grants the leases, which are on the first page.
    async fn begin(kv: KvClient, from: GroupId, first: &ExportResponse) -> Result<Self, Failure> {
        for leases in first.leases.chunks(LEASES_MAX) {
            let leases = leases.to_vec();
            kv.import(ImportRequest { leases, ..ImportRequest::default() }).await?;
        }
        let (revision, users) = (first.revision, first.users.clone());
        let (leases, renewed) = (first.leases.iter().map(|(id, _)| *id).collect(), Instant::now());
        Ok(Self { kv, from, last: Bytes::new(), items: 0, revision, leases, renewed, users })
    }

    async fn renew(&mut self) -> Result<(), Failure> {
        if self.renewed.elapsed() >= RENEWAL_INTERVAL {
            self.renewed = Instant::now();
            for ids in self.leases.chunks(LEASES_MAX) {
                self.kv.renew(ids.to_vec()).await?;
            }
        }
        Ok(())
    }

    /// Writes the items of a page.
    async fn add(&mut self, page: ExportResponse) -> Result<(), Failure> {
        let Some((last, _)) = page.items.last().cloned() else { return Ok(()) };
        self.items += page.items.len();
        let after = std::mem::replace(&mut self.last, last);
        let items = ImportRequest { after, items: page.items, ..ImportRequest::default() };
        self.kv.import(items).await?;
        Ok(())
    }

    async fn finish(&mut self) -> Result<(), Failure> {
        if self.items > 0 {
            self.kv.compact(CompactRequest { revision: self.revision }).await?;
        }
        if self.users.is_some() {
            let (after, users) = (self.last.clone(), self.users.take());
            self.kv.import(ImportRequest { after, users, ..ImportRequest::default() }).await?;
        }
        Ok(())
    }
}
