//! `roadstead backup status` and `erase`, and how commands find a tenant in the archive.

use crate::{
    admin::Admin,
    block_on,
    endpoints::Writer,
    failure::Failure,
    output::{Output, lines, table},
    retry::while_unavailable,
    text::joined,
    time::local,
};
use roadstead_api::tenants::TenantList;
use roadstead_backup::{
    Location,
    archive::{Archive, Listing, Status, Subject},
};
use roadstead_spec::tenant::{TenantId, TenantName};
use std::path::{Path, PathBuf};

/// Delete the archive of a purged tenant now, rather than when it expires
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  roadstead backup erase acme --yes")]
pub(crate) struct Erase {
    /// Tenant name
    name: TenantName,
    /// Tenant id, if several purged tenants have had the name
    #[arg(long)]
    id: Option<TenantId>,
    /// Erase it in this archive [default: the cluster's]
    #[arg(long, value_name = "LOCATION")]
    archive: Option<PathBuf>,
    /// Confirm the erasure
    #[arg(long)]
    yes: bool,
    #[command(flatten, next_help_heading = "Connection")]
    writer: Writer,
}

/// With a group, the cluster first archives its latest changes.
pub(crate) async fn status(writer: &Writer, group: Option<i32>) -> Result<Status, Failure> {
    let (admin, endpoints) = (Admin::writer(writer)?, &writer.endpoints);
    let path =
        group.map_or_else(|| "/v1/archive".to_owned(), |it| format!("/v1/archive?group={it}"));
    let ask = async || admin.patiently(endpoints, async |it, node| it.get(node, &path).await).await;
    while_unavailable(endpoints.timeout, ask).await
}

pub(super) fn show(writer: &Writer, output: Output) -> Result<(), Failure> {
    let status = block_on(status(writer, None))?;
    output.value(&status, |status| {
        let mut table = table(&[">GROUP", "TENANT", "RESTORABLE UNTIL", "LAST ERROR"]);
        for (id, it) in &status.groups {
            let cells = [
                Some(id.to_string()),
                it.tenant.clone(),
                it.restorable_at.map(local),
                it.error.clone(),
            ];
            table.add_row(cells.map(|it| it.unwrap_or_else(|| "-".to_owned())));
        }
        format!("node {} writes {}\n\n{}", status.node, status.archive, lines(&table))
    })?;
    status.error.map_or(Ok(()), |error| Err(store_failure(status.node, &error)))
}

pub(crate) fn store_failure(node: u32, error: &str) -> Failure {
    Failure::unavailable(
        format!("node {node} cannot write the archive: {error}"),
        "each node needs access to the location; see docs/operate/s3.md for credentials",
    )
}

/// An archive that a command reads.
pub(crate) struct Opened {
    pub(crate) archive: Archive,
    /// The node that writes it, unless the operator has named the archive.
    pub(crate) node: Option<u32>,
}

impl Opened {
    /// The archive that the operator has named, or else the cluster's.
    pub(crate) fn new(given: Option<&Path>, writer: &Writer) -> Result<Self, Failure> {
        let (location, node) = match given {
            Some(path) => (Location::from(path), None),
            None => block_on(status(writer, None))
                .map(|it| (Location::from(&it.archive), Some(it.node)))?,
        };
        let archive = Archive::at(&location).ok_or_else(|| {
            Failure::Usage(format!(
                "{location} is not an archive; `roadstead backup list` shows those in a directory, \
                 whose names end with .archive"
            ))
        })?;
        Ok(Self { archive, node })
    }

    /// Advice for a command that may be reading another directory than the cluster writes.
    pub(crate) fn advice(&self) -> String {
        match self.node.filter(|_| self.archive.location().as_path().is_some()) {
            Some(node) => {
                format!(
                    "; unless files were deleted, run this command where node {node} writes that directory"
                )
            }
            None => String::new(),
        }
    }

    /// Says that a tenant is absent.
    fn lacks(&self, name: &TenantName, id: Option<TenantId>) -> String {
        let id = id.map(|id| format!(" with the id {id}")).unwrap_or_default();
        let is_here = self.archive.subjects().is_ok_and(|it| !it.is_empty());
        let advice = if is_here { String::new() } else { self.advice() };
        format!("{} has no tenant {name}{id}{advice}", self.archive.location())
    }

    /// The tenants that have had a name.
    pub(crate) fn namesakes(&self, name: &TenantName) -> Result<Vec<(TenantId, Subject)>, Failure> {
        let subjects = self.archive.subjects().map_err(Failure::refused)?.into_iter();
        Ok(subjects
            .filter_map(|it| Some((it.tenant().filter(|it| it.0 == *name)?.1, it)))
            .collect())
    }

    /// The directory of the tenant with this id. `flag` is how the operator names another id.
    pub(crate) fn find(
        &self,
        name: &TenantName,
        id: Option<TenantId>,
        flag: &str,
    ) -> Result<Subject, Failure> {
        let subjects = self.archive.subjects().map_err(Failure::refused)?.into_iter();
        if let Some(subject) =
            subjects.filter(|it| it.tenant().is_some_and(|it| Some(it.1) == id)).max()
        {
            return Ok(subject);
        }
        let others = self.namesakes(name)?;
        let others = Vec::from_iter(others.iter().map(|it| format!("{flag} {}", it.0)));
        Err(Failure::Usage(match (&others[..], id.is_none()) {
            ([], _) => self.lacks(name, id),
            (_, true) => format!(
                "the cluster has no tenant {name}; for an earlier one, add {}",
                others.join(" or ")
            ),
            _ => format!(
                "{}; for another of that name, add {}",
                self.lacks(name, id),
                others.join(" or ")
            ),
        }))
    }

    pub(crate) fn list(&self, subject: &Subject) -> Result<Listing, Failure> {
        self.archive.folder(subject).list().map_err(Failure::refused)
    }
}

pub(super) fn erase(args: &Erase, output: Output) -> Result<(), Failure> {
    let (name, writer) = (&args.name, &args.writer);
    let opened = Opened::new(args.archive.as_deref(), writer)?;
    let (_, listed): (_, TenantList) = block_on(async {
        Admin::writer(writer)?.get_any(&writer.endpoints, "/v1/tenants?usage=false").await
    })?;
    let mut found = opened.namesakes(name)?;
    found.retain(|it| args.id.is_none_or(|id| id == it.0));
    let is_kept =
        |id| listed.is_stale || listed.tenants.iter().any(|it| it.id == id && !it.is_purging);
    let (kept, purged): (Vec<_>, Vec<_>) = found.into_iter().partition(|it| is_kept(it.0));
    let ids =
        std::collections::BTreeSet::from_iter(purged.iter().map(|it| format!("--id {}", it.0)));
    match ids.len() {
        0 if kept.is_empty() => return Err(Failure::refused(opened.lacks(name, args.id))),
        0 => {
            return Err(Failure::refused(format!(
                "tenant {name} with the id {} is not purged, so its archive stays; see `roadstead tenant list --deleted`",
                kept[0].0
            )));
        }
        1 if args.yes => {}
        1 => {
            return Err(Failure::Usage(format!(
                "this deletes all backups of the purged tenant {name}; add --yes to confirm"
            )));
        }
        _ => {
            let ids = joined(ids, " or ");
            return Err(Failure::Usage(format!(
                "several purged tenants have had this name; add {ids}"
            )));
        }
    }
    for (_, subject) in &purged {
        opened.list(subject)?.erase().map_err(Failure::refused)?;
    }
    let id = purged[0].0;
    let value = serde_json::json!({ "tenant": name, "id": id });
    output.value(&value, |_| format!("erased the archive of tenant {name} (id {id})"))
}
