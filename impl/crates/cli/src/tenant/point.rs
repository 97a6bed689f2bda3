//! `roadstead tenant restore` from the archive: to a time or a revision, of all keys or of prefixes,
//! in place or into a new tenant.

use super::{
    api::{Tenants, tenant_of},
    backup::{self, Restore},
    history::shown,
    settings::limits_of,
};
use crate::{
    backup::{
        archive::{self, Opened},
        load::Loader,
        save,
    },
    block_on,
    failure::Failure,
    kv::Freshness,
    output::Output,
    text::counted,
    time::{self, local},
};
use indicatif::HumanBytes;
use roadstead_api::tenants::TenantInfo;
use roadstead_backup::{
    Source,
    archive::{Difference, Point, State},
};
use roadstead_spec::{
    archive::{Goal, Nearest},
    cluster::TenantSettings,
    tenant::{TenantId, TenantName, TenantState},
};
use serde_json::json;
use std::{
    hash::{DefaultHasher, Hash, Hasher},
    time::Instant,
};

/// The options that need an archive.
#[derive(clap::Args, Debug)]
#[command(group = clap::ArgGroup::new("goal"))]
#[group(id = "Archived", conflicts_with_all = ["Kept", "from_group", "keep_revisions", "skip_hash_check"])]
pub(super) struct Args {
    /// Return to the beginning of this second, such as 14:37:14 (today, local time) or
    /// 2027-01-31T14:37:14Z
    #[arg(long, value_name = "TIME", group = "goal", value_parser = time::parse)]
    at: Option<u64>,
    /// Return to this revision
    #[arg(long, group = "goal", value_parser = clap::value_parser!(i64).range(1..1 << 62))]
    revision: Option<i64>,
    /// Restore only the keys with this prefix, while the tenant keeps serving; may be repeated
    #[arg(long, value_name = "PREFIX", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    prefix: Vec<String>,
    /// Restore into this new tenant, and leave the original as it is
    #[arg(long, value_name = "NAME")]
    into: Option<TenantName>,
    /// List the keys that would change, and change nothing
    #[arg(long)]
    dry_run: bool,
}

impl Args {
    pub(super) const fn is_set(&self) -> bool {
        self.goal().is_some() || !self.prefix.is_empty() || self.into.is_some() || self.dry_run
    }

    const fn goal(&self) -> Option<Goal> {
        match (self.at, self.revision) {
            (Some(time), _) => Some(Goal::Time(time)),
            (None, Some(revision)) => Some(Goal::Revision(revision)),
            (None, None) => None,
        }
    }
}

pub(super) fn restore(args: &Restore, output: Output) -> Result<(), Failure> {
    let (name, writer, point) = (&args.name, &args.writer, &args.point);
    if point.goal().is_none() && args.file.is_none() {
        return Err(Failure::Usage(
            "add --at TIME or --revision; `roadstead tenant history` lists them".to_owned(),
        ));
    }
    let opened = Opened::new(args.file.as_deref(), writer)?;
    let tenant = block_on(async { Tenants::new(writer)?.find(name).await })?;
    let state =
        find(args, &opened, tenant.as_ref())?.state(&point.prefix).map_err(Failure::refused)?;
    let time = point.at.map(|it| format!("{}, ", local(it))).unwrap_or_default();
    let revision = state.revision;
    let what = format!("{time}revision {revision}");
    let source = |it| Source::of_state(opened.archive.location(), it).map_err(Failure::refused);
    let report = |tenant: &TenantName, text: String| {
        let json = || json!({ "tenant": tenant, "at": point.at.map(local), "revision": revision });
        output.answer(json, || (text + "\n").into_bytes())
    };
    if let Some(into) = &point.into {
        let keys = counted(state.keys() as u64, "key");
        let origin = (args.from_id.or(tenant.as_ref().map(|it| it.id)), revision);
        let exists = block_on(has_unfinished_copy(args, into, origin))?;
        if point.dry_run {
            return report(
                into,
                format!("tenant {into} would get {keys} of tenant {name} as of {what}"),
            );
        }
        let source = source(state)?;
        if !exists {
            block_on(create(
                args,
                (into, copy_id(origin, roadstead_env::random::seed() as u32)),
                tenant.as_ref(),
            ))?;
        }
        block_on(async {
            let (loader, source) = (Loader::new(writer).await?, (into.as_str().as_ref(), source));
            backup::fill((&loader, into), source, &args.reading, args.unfinished, output).await
        })?;
        return report(
            into,
            format!(
                "tenant {into} has {keys} of tenant {name} as of {what}\nto get credentials: \
                 roadstead tenant cert issue {into} --out {into}/"
            ),
        );
    }
    let Some(tenant) = tenant.filter(|it| it.state != TenantState::Deleted) else {
        return Err(Failure::refused(format!(
            "tenant {name} is deleted; add --into with the name of a new tenant, or see `roadstead tenant undelete`"
        )));
    };
    if point.dry_run || !point.prefix.is_empty() {
        return change_keys(args, &tenant, (&state, &what), output);
    }
    if !args.yes {
        return Err(backup::unconfirmed(name, &format!(" with those of {what}")));
    }
    block_on(backup::replace(
        args,
        (opened.archive.location().name(), source(state)?),
        true,
        output,
    ))?;
    report(name, format!("tenant {name} has its data of {what}"))
}

/// Waits for the archive if the goal is later than its last object.
fn find(args: &Restore, opened: &Opened, tenant: Option<&TenantInfo>) -> Result<Point, Failure> {
    let (name, id) = (&args.name, args.from_id.or(tenant.map(|it| it.id)));
    let subject = opened.find(name, id, "--from-id")?;
    let group = subject.group().map(|it| it.0).filter(|_| opened.node.is_some());
    let (mut until, mut listing, begun) = (0, opened.list(&subject)?, Instant::now());
    let Some(goal) = args.point.goal() else {
        let why = listing
            .missing(None)
            .or_else(|| listing.newest().is_none().then(|| "it has no base".to_owned()));
        return listing.newest().filter(|_| why.is_none()).ok_or_else(|| {
            Failure::refused(format!(
                "cannot restore the newest state of tenant {name}: {}",
                why.unwrap_or_default()
            ))
        });
    };
    let mut may_come = group.is_some();
    let nearest = loop {
        match listing.find(goal, until) {
            Ok(point) => return Ok(point),
            Err(nearest) if nearest.after.is_some() || !may_come => break nearest,
            Err(_) => {}
        }
        let status = block_on(archive::status(&args.writer, group))?;
        let Some(archived) = status.groups.values().next() else {
            may_come = false;
            continue;
        };
        listing = opened.list(&subject)?;
        match listing
            .chain()
            .newest()
            .map_or(0, |at| listing.objects[at].number)
            .cmp(&archived.object)
        {
            std::cmp::Ordering::Equal => until = archived.restorable_at.unwrap_or(0),
            std::cmp::Ordering::Less if listing.missing(Some(goal)).is_none() => {
                let archive = opened.archive.location();
                return Err(Failure::refused(format!(
                    "{archive} lacks the latest changes of tenant {name}{}",
                    opened.advice()
                )));
            }
            _ => {}
        }
        may_come = archived.restorable_at <= Some(status.now)
            && status.error.is_none()
            && begun.elapsed() < args.writer.endpoints.timeout;
    };
    let mut why = missed(name, goal, nearest, listing.missing(Some(goal)));
    if nearest.before.is_none() {
        for (other, _) in opened.namesakes(name)?.iter().filter(|it| Some(it.0) != id) {
            why += &format!("; for another tenant of this name, add --from-id {other}");
        }
    }
    Err(Failure::refused(why))
}

fn missed(name: &TenantName, goal: Goal, nearest: Nearest, missing: Option<String>) -> String {
    let (what, option): (_, fn(u64) -> String) = match goal {
        Goal::Time(time) => (local(time), |it| format!("--at {}", local(it))),
        Goal::Revision(it) => (format!("revision {it}"), |it| format!("--revision {it}")),
    };
    let why = missing.unwrap_or_else(|| {
        match (nearest.before, nearest.after) {
            (Some(_), Some(_)) => "it is in a gap of the archive",
            (None, Some(_)) => "it is before the archive begins",
            (Some(_), None) => "it is after the archive ends",
            (None, None) => "the archive has no such point yet; see `roadstead backup status`",
        }
        .to_owned()
    });
    let options = Vec::from_iter(nearest.before.into_iter().chain(nearest.after).map(option));
    let advice = if options.is_empty() {
        String::new()
    } else {
        format!("; the nearest is {}", options.join(", or "))
    };
    format!("cannot restore tenant {name} to {what}: {why}{advice}")
}

/// The tenant and the revision that are copied.
type Origin = (Option<TenantId>, i64);

/// Half of it is random, and half tells the origin. So a repeated command knows its own tenant.
fn copy_id(origin: Origin, random: u32) -> TenantId {
    let mut hash = DefaultHasher::new();
    (origin, random).hash(&mut hash);
    TenantId::new(u64::from(random) << 32 | hash.finish() >> 32)
}

/// Any other tenant of the name is refused, since its clients would see the original's data.
async fn has_unfinished_copy(
    args: &Restore,
    into: &TenantName,
    origin: Origin,
) -> Result<bool, Failure> {
    let found = Tenants::new(&args.writer)?.find(into).await?;
    let Some(it) = found.filter(|it| it.state != TenantState::Deleted) else { return Ok(false) };
    let is_copy = it.id == copy_id(origin, (it.id.get() >> 32) as u32);
    if is_copy && it.certificates.is_empty() && !it.is_public {
        return Ok(true);
    }
    Err(Failure::refused(format!(
        "tenant {into} exists, so nothing was changed; choose a new name"
    )))
}

/// The copy gets the limits of the original, and no certificate.
async fn create(
    args: &Restore,
    (into, id): (&TenantName, TenantId),
    original: Option<&TenantInfo>,
) -> Result<(), Failure> {
    let mut settings = TenantSettings::default();
    settings.limits.extend(original.into_iter().flat_map(|it| limits_of(it.limits)));
    Tenants::new(&args.writer)?.create_with_id(into, id, &settings).await.map(drop)
}

/// A write above the quota would raise the alarm that stops the tenant's own writes.
async fn check_quota(tenants: &Tenants, name: &TenantName, bytes: u64) -> Result<(), Failure> {
    let response = tenants.read(&format!("/{name}")).await?;
    let tenant = tenant_of(&response)?;
    let needed = bytes + tenant.usage.and_then(|it| it.data).map_or(0, |it| it.bytes);
    match tenant.limits.quota_bytes.filter(|quota| bytes > 0 && needed > *quota) {
        None => Ok(()),
        Some(quota) => Err(Failure::refused(format!(
            "with these keys tenant {name} would store {}, but its quota is {}, so nothing was \
             changed; raise the quota with `roadstead tenant set {name} --quota {}MiB`",
            HumanBytes(needed),
            HumanBytes(quota),
            (needed + needed / 4).div_ceil(1 << 20)
        ))),
    }
}

/// Compares the tenant with a state, and writes the difference with ordinary transactions. So watches
/// see it, history keeps what it replaces, and a repeated command writes what is left.
fn change_keys(
    args: &Restore,
    tenant: &TenantInfo,
    (state, what): (&State, &str),
    output: Output,
) -> Result<(), Failure> {
    let (name, group, point) = (&tenant.name, tenant.group.get(), &args.point);
    let (downloader, inventory) = save::connect(&args.writer, &[], Freshness::Linearizable)?;
    let present = State::of_export(save::fetch(&downloader, &inventory, group)?, &point.prefix);
    let present = present.map_err(Failure::refused)?;
    let differences = state.differences(&present).map_err(Failure::refused)?;
    let keys = |kind| differences.iter().filter(move |it| it.1 == kind).map(|it| shown(it.0));
    let kinds = [Difference::Create, Difference::Update, Difference::Delete];
    let [created, updated, deleted] = kinds.map(|it| keys(it).count());
    let summary = format!("{created} to create, {updated} to update, {deleted} to delete");
    if point.dry_run {
        let (leases, users) = state.has_other_leases_and_users(&present);
        let (leases, users) = (leases && point.prefix.is_empty(), users && point.prefix.is_empty());
        let [create, update, delete] = kinds.map(|it| Vec::from_iter(keys(it)));
        let json = || {
            json!({ "tenant": name, "at": point.at.map(local), "revision": state.revision, "create": create,
                    "update": update, "delete": delete, "leases": leases, "users": users })
        };
        return output.answer(json, || {
            let sign = |it| ['+', '~', '-'][kinds.iter().position(|kind| *kind == it).unwrap_or(0)];
            let mut text = String::from_iter(
                differences.iter().map(|it| format!("{} {}\n", sign(it.1), shown(it.0))),
            );
            text += &format!("keys of tenant {name}, to return to {what}: {summary}\n");
            text.extend(leases.then_some("its leases would change too\n"));
            text.extend(users.then_some("its users or roles would change too\n"));
            text.into_bytes()
        });
    } else if !args.yes && !differences.is_empty() {
        return Err(Failure::Usage(format!(
            "this returns keys of tenant {name} to {what}: {summary}; list them with --dry-run, or add --yes to confirm"
        )));
    }
    let before = present.revision;
    downloader.runtime.block_on(async {
        let tenants = Tenants::new(&args.writer)?;
        check_quota(&tenants, name, state.charge(&differences).map_err(Failure::refused)?).await?;
        for command in state.restorations(&differences) {
            tenants.restore_keys(group, command.map_err(Failure::refused)?.0).await.inspect_err(|_| {
                output.warn(&format!(
                    "only some keys may be restored; run the command again, or return to --revision {before}"
                ));
            })?;
        }
        Ok::<_, Failure>(())
    })?;
    output.answer(
        || json!({ "tenant": name, "at": point.at.map(local), "revision": state.revision, "revision_before": before,
                   "created": created, "updated": updated, "deleted": deleted }),
        || {
            format!(
                "restored keys of tenant {name} to {what}: {created} created, {updated} updated, {deleted} deleted\n\
                 to undo this, restore the same prefixes to --revision {before}\n"
            )
            .into_bytes()
        },
    )
}
