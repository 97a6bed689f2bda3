//! `roadstead tenant backup` and `tenant restore` (`docs/operate/tenant-backups.md`).

use super::point;
use crate::{
    backup::{
        archive,
        load::{self, How, Loader, Reading, Unfinished},
    },
    block_on,
    endpoints::Writer,
    failure::Failure,
    output::Output,
};
use indicatif::HumanBytes;
use roadstead_backup::{Format, Part, Plan, Restorable, Source, Undo, archive::Archive, persist};
use roadstead_base::restore::Progress;
use roadstead_command::catalog::Catalog;
use roadstead_spec::{
    restore::Stage,
    tenant::{Policy, TenantId, TenantName, TenantState},
};
use serde_json::json;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

#[cfg(feature = "etcd")]
const BACKUP_HELP: &str = "\
The snapshot contains the tenant's keys with their history, and its leases, users and roles. \
`roadstead tenant restore` and `etcdutl snapshot restore` can read it. The tenant may be \
suspended, full, or deleted and not yet purged. The command needs a temporary file of the same \
size, in $TMPDIR.

Examples:
  roadstead tenant backup acme acme.db
  roadstead tenant backup acme s3://backups/acme.db";

const RESTORE_HELP: &str = "\
The tenant keeps its certificates and limits. It rejects clients until all data is restored, and \
keeps the replaced data for --undo. With --prefix it keeps serving, and the keys get new revisions. \
If the command is interrupted, run it again. The command reads the archive itself; for an encrypted \
one, ROADSTEAD_AGE_IDENTITY names the file with the private key.

Examples:
  roadstead tenant restore acme --at 14:37:14 --prefix /ns/ --dry-run
  roadstead tenant restore acme --at 14:37:14 --into acme-copy
  roadstead tenant restore acme --revision 4711 --yes
  roadstead tenant restore acme acme.db --yes
  roadstead tenant restore acme all.backup --yes
  roadstead tenant restore acme --undo
  roadstead tenant restore acme --discard --yes";

/// Save a tenant as an etcd snapshot
#[cfg(feature = "etcd")]
#[derive(clap::Args, Debug)]
#[command(after_help = BACKUP_HELP)]
pub(crate) struct Backup {
    /// Tenant name
    name: TenantName,
    /// Output path or s3://BUCKET/KEY; `-` writes to standard output
    file: PathBuf,
    /// The id of a deleted tenant whose name is in use again; see `tenant list --deleted`
    #[arg(long)]
    id: Option<TenantId>,
    /// Read consistency; `stale` saves one member's local data, and needs no quorum
    #[arg(long, value_enum, default_value_t = crate::kv::Freshness::Linearizable)]
    consistency: crate::kv::Freshness,
    #[command(flatten, next_help_heading = "Connection")]
    writer: Writer,
}

/// Return a tenant to a time or a revision, or replace its data with an etcd snapshot or a backup
#[derive(clap::Args, Debug)]
#[command(after_help = RESTORE_HELP)]
pub(crate) struct Restore {
    /// Tenant name
    pub(super) name: TenantName,
    /// An etcd snapshot, a file written by `backup save`, or an archive other than the cluster's: a
    /// path or s3://BUCKET/KEY
    #[arg(required_unless_present_any = ["Kept", "Archived"], conflicts_with = "Kept")]
    pub(super) file: Option<PathBuf>,
    #[command(flatten)]
    pub(super) point: point::Args,
    /// Restore the data of the tenant with this id: another tenant, or an earlier one of this name
    #[arg(long, value_name = "ID", conflicts_with = "from_group")]
    pub(super) from_id: Option<TenantId>,
    /// Restore the data of this kv group, or tenant's group, in a `backup save` file
    #[arg(long, value_name = "ID")]
    from_group: Option<i32>,
    /// Confirm the restore, or --discard
    #[arg(long)]
    pub(super) yes: bool,
    #[command(flatten)]
    kept: Kept,
    #[command(flatten)]
    pub(super) reading: Reading,
    #[command(flatten)]
    pub(super) unfinished: Unfinished,
    #[command(flatten, next_help_heading = "Connection")]
    pub(super) writer: Writer,
}

#[derive(clap::Args, Debug)]
#[group(multiple = false, conflicts_with_all = ["from_id", "from_group", "bump_revision", "skip_hash_check", "start_over"])]
struct Kept {
    /// Undo the last restore
    #[arg(long)]
    undo: bool,
    /// Reverse the last undo
    #[arg(long)]
    redo: bool,
    /// Delete the data that was kept for --undo, to free disk space
    #[arg(long)]
    discard: bool,
}

#[cfg(feature = "etcd")]
pub(super) fn backup(args: &Backup, output: Output) -> Result<(), Failure> {
    use crate::backup::{destination, export, save};
    let Backup { name, file, writer, .. } = args;
    let destination = destination(file)?;
    let (downloader, inventory) = save::connect(writer, &[], args.consistency)?;
    let (group, policy) = find(inventory.catalog.as_ref(), name, args.id)?;
    if policy.state == TenantState::Deleted {
        output.warn(&format!("tenant {name} is deleted; saving its retained data"));
    }
    let data = save::fetch(&downloader, &inventory, group)?;
    let input = roadstead_backup::EtcdInput::Once(Box::new(data));
    export::write(input, (file, destination), (group, Some(policy)), output)
}

pub(super) fn restore(args: &Restore, output: Output) -> Result<(), Failure> {
    let (name, file) = (&args.name, args.file.as_deref());
    let is_archive = file.is_some_and(|it| Archive::at(&it.into()).is_some());
    if args.point.is_set() || (is_archive && args.from_group.is_none()) {
        return point::restore(args, output);
    }
    let (group, done) = match file {
        Some(file) => {
            let source = args.reading.open(file)?;
            (block_on(replace(args, (file, source), false, output))?, "has the restored data")
        }
        None => block_on(undo(args))?,
    };
    output.value(&json!({ "tenant": name, "group": group }), |_| format!("tenant {name} {done}"))
}

pub(super) fn unconfirmed(name: &TenantName, with: &str) -> Failure {
    Failure::Usage(format!(
        "this replaces the keys, leases and users of tenant {name}{with}; the replaced data is kept \
         for --undo, and data kept by an earlier restore is deleted; add --yes to confirm"
    ))
}

/// The group and policy of a tenant that has a reachable replica.
fn find_hosted<'a>(
    loader: &'a Loader<'_>,
    name: &TenantName,
) -> Result<(i32, &'a Policy), Failure> {
    let (group, policy) = find(loader.inventory.catalog.as_ref(), name, None)?;
    if !loader.inventory.groups.contains_key(&group) {
        let why = format!("no reachable node has a replica of tenant {name}");
        return Err(Failure::unavailable(why, "see `roadstead status`"));
    }
    Ok((group, policy))
}

/// No changes lead across a restore, so the tenant is archived right before and after it. That keeps
/// the gap short. It also fails if backups are off, which is no reason to stop.
async fn between_backups<T>(
    args: &Restore,
    (loader, group): (&Loader<'_>, i32),
    replace: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let settings = loader.inventory.catalog.as_ref().map(|it| it.intent.settings());
    let back_up = async || {
        if settings.is_some_and(|it| it.shared.backup.is_some()) {
            let _ = archive::status(&args.writer, Some(group)).await;
        }
    };
    back_up().await;
    let replaced = replace.await?;
    back_up().await;
    Ok(replaced)
}

/// Returns the tenant's group. `is_chosen`: the source has one part, which is the one to restore.
pub(super) async fn replace(
    args: &Restore,
    (file, source): (&Path, Source),
    is_chosen: bool,
    output: Output,
) -> Result<i32, Failure> {
    let (name, loader) = (&args.name, &Loader::new(&args.writer).await?);
    let (group, policy) = find_hosted(loader, name)?;
    if policy.state == TenantState::Deleted {
        return Err(Failure::refused(format!(
            "tenant {name} is deleted; run `roadstead tenant undelete {name}` or `roadstead tenant \
             create {name}` first"
        )));
    }
    let part = if is_chosen { &source.parts[0] } else { select(&source, args, policy)? }.clone();
    let plan = plan(loader, (file, source, part), (group, policy), &args.reading).await?;
    if !args.yes {
        return Err(unconfirmed(name, ""));
    }
    let keeps_history = args.reading.keep_revisions && is_unused(loader, group, &plan).await?;
    if args.reading.keep_revisions && !keeps_history {
        output.warn(&format!(
            "clients have used tenant {name}, so the file's history is compacted; to read it, \
             restore the file into a new tenant"
        ));
    }
    let how = if keeps_history { How::data_only } else { How::in_place }(args.unfinished);
    between_backups(args, (loader, group), loader.load(&plan, &how, output)).await.map(|_| group)
}

/// Whether a tenant has no data, except what this plan has loaded.
async fn is_unused(loader: &Loader<'_>, group: i32, plan: &Plan) -> Result<bool, Failure> {
    let (targets, id) = (loader.existing(|id| id == group)?, plan.begin(0).id());
    let Some(target) = targets.first() else { return Ok(false) };
    let status = persist(loader.options().step_time, async || target.status(id).await).await;
    let status = status.map_err(load::failure)?;
    Ok(status.stage == Stage::Idle && status.progress != Progress::InUse)
}

/// Gives an unused tenant the first part of a file.
pub(super) async fn fill(
    (loader, name): (&Loader<'_>, &TenantName),
    (file, source): (&Path, Source),
    reading: &Reading,
    unfinished: Unfinished,
    output: Output,
) -> Result<(), Failure> {
    let part =
        source.parts.first().cloned().ok_or_else(|| Failure::failed("the node sent no data"))?;
    let tenant = find(loader.inventory.catalog.as_ref(), name, None)?;
    let plan = plan(loader, (file, source, part), tenant, reading).await?;
    loader.load(&plan, &How::data_only(unfinished), output).await.map(drop)
}

/// Plans to load one part of a file into a tenant, if it fits the quota.
async fn plan(
    loader: &Loader<'_>,
    (file, mut source, part): (&Path, Source, Part),
    (group, policy): (i32, &Policy),
    reading: &Reading,
) -> Result<Arc<Plan>, Failure> {
    let name = &policy.name;
    source.parts = vec![part.into_tenant(group, policy)];
    let plan = loader.plan(file, source, Some(group), reading).await?;
    if let Some(quota) = policy.limits.quota_bytes {
        let bytes = plan.charge(0);
        if bytes > quota {
            return Err(Failure::refused(format!(
                "the data to restore takes {}, but the quota of tenant {name} is {}, so nothing \
                 was restored; raise the quota with `roadstead tenant set {name} --quota {}MiB`",
                HumanBytes(bytes),
                HumanBytes(quota),
                (bytes + bytes / 4).div_ceil(1 << 20)
            )));
        }
    }
    Ok(plan)
}

/// This also works for a deleted tenant, whose unfinished restore would prevent a backup.
async fn undo(args: &Restore) -> Result<(i32, &'static str), Failure> {
    let loader = &Loader::new(&args.writer).await?;
    let (group, _) = find_hosted(loader, &args.name)?;
    let what = match args.kept {
        Kept { undo: true, .. } => Undo::Revert,
        Kept { redo: true, .. } => Undo::Redo,
        Kept { discard: true, .. } => Undo::Discard,
        Kept { .. } => {
            return Err(Failure::Usage("specify a file to restore, or pass --undo".to_owned()));
        }
    };
    let done = crate::backup::undo::confirm(what, args.yes)?;
    let (targets, options) = (loader.existing(|id| id == group)?, loader.options());
    let undo =
        async { roadstead_backup::undo(&targets, what, &options).await.map_err(load::failure) };
    between_backups(args, (loader, group), undo).await.map(|()| (group, done))
}

/// The group and policy of the newest tenant of a name, or of the one with `id`.
fn find<'a>(
    catalog: Option<&'a Catalog>,
    name: &TenantName,
    id: Option<TenantId>,
) -> Result<(i32, &'a Policy), Failure> {
    let intent = &catalog.ok_or_else(Catalog::absent)?.intent;
    let found = match id {
        None => intent.tenant(name.as_str()),
        Some(id) => intent.tenants().find(|(_, it)| it.policy.id == id && it.policy.name == *name),
    };
    found.map(|(group, it)| (group.get(), &it.policy)).ok_or_else(|| {
        let id = id.map(|id| format!(" with the id {id}")).unwrap_or_default();
        Failure::refused(format!(
            "there is no tenant {name}{id}; see `roadstead tenant list --deleted`"
        ))
    })
}

/// A backup holds the data and password hashes of others, so no part is chosen by a guess.
fn select<'a>(source: &'a Source, args: &Restore, tenant: &Policy) -> Result<&'a Part, Failure> {
    let (name, id) = (&tenant.name, args.from_id.unwrap_or(tenant.id));
    let is_snapshot = source.format == Format::Etcd;
    let is_wanted = |part: &&Part| match args.from_group.filter(|_| !is_snapshot) {
        Some(group) => part.group == group && part.has_keys(),
        None => part.tenant_id.map_or(is_snapshot, |it| it == id),
    };
    if let Some(part) = source.parts.iter().find(is_wanted) {
        return Ok(part);
    }
    let similar = source
        .parts
        .iter()
        .filter(|it| it.tenant.as_ref().is_none_or(|it| it.policy.name == *name));
    let similar =
        Vec::from_iter(similar.filter_map(|it| Some(format!("--from-id {}", it.tenant_id?))));
    let list = "list its groups with `roadstead backup show`, and choose one with --from-group";
    Err(Failure::Usage(match args.from_group.filter(|_| !is_snapshot) {
        Some(group) => format!("the file has no tenant or kv group {group}; {list}"),
        None if similar.is_empty() => {
            format!("the file has no tenant {name} with the id {id}; {list}")
        }
        None => format!(
            "the file has the data of another tenant{}, so nothing was changed; to give that data \
             to the current tenant {name}, add {}",
            if is_snapshot { "" } else { " of this name" },
            similar.join(" or ")
        ),
    }))
}
