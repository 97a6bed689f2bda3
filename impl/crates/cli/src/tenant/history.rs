//! `roadstead tenant history`: the changes in a tenant's archive.

use super::api::Tenants;
use crate::{
    backup::archive::{self, Opened},
    block_on,
    endpoints::Writer,
    failure::Failure,
    output::Output,
    text::{counted, joined},
    time::{self, local},
};
use roadstead_api::tenants::TenantInfo;
use roadstead_backup::{
    Error,
    archive::{Event, Happening},
};
use roadstead_env::clock::unix_time;
use roadstead_kv::journal::Author;
use roadstead_spec::tenant::{TenantId, TenantName};
use serde_json::json;
use std::path::PathBuf;

const HELP: &str = "\
Each line has the time, the revision, the user and the change. To return to the state before a \
line, pass its time to `tenant restore --at`, or the revision before it to --revision.

Examples:
  roadstead tenant history acme --since 14:30
  roadstead tenant history acme --deletions --prefix /registry/pods/";

/// How far back the history goes by default.
const SECONDS: u64 = 3_600;

/// List a tenant's changes, from its scheduled backups
#[derive(clap::Args, Debug)]
#[command(after_help = HELP)]
pub(crate) struct Args {
    /// Tenant name
    name: TenantName,
    /// The first time, such as 14:30 or 2027-01-31T14:30:00Z [default: an hour before --until]
    #[arg(long, value_name = "TIME", value_parser = time::parse)]
    since: Option<u64>,
    /// The last time [default: now]
    #[arg(long, value_name = "TIME", value_parser = time::parse)]
    until: Option<u64>,
    /// List only changes of keys with this prefix; may be repeated
    #[arg(long, value_name = "PREFIX")]
    prefix: Vec<String>,
    /// List only changes that delete keys
    #[arg(long)]
    deletions: bool,
    /// Tenant id, for an earlier tenant of this name
    #[arg(long)]
    id: Option<TenantId>,
    /// Read this archive [default: the cluster's]
    #[arg(long, value_name = "LOCATION")]
    archive: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Connection")]
    writer: Writer,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let (name, writer) = (&args.name, &args.writer);
    let until = args.until.unwrap_or_else(|| unix_time().as_secs());
    let since = args.since.unwrap_or(until.saturating_sub(SECONDS));
    if since > until {
        let (since, until) = (local(since), local(until));
        return Err(Failure::Usage(format!("--since {since} is after {until}; add the date")));
    }
    let opened = Opened::new(args.archive.as_deref(), writer)?;
    let tenant = match (&args.archive, args.id) {
        (Some(_), Some(_)) => None,
        _ => block_on(async { Tenants::new(writer)?.find(name).await })?,
    };
    let tenant = tenant.filter(|it| args.id.is_none_or(|id| id == it.id));
    let mut newest = 0;
    if let Some(tenant) = tenant.as_ref().filter(|_| opened.node.is_some()) {
        let status = block_on(archive::status(writer, Some(tenant.group.get())))?;
        let archived = status.groups.into_values().next().unwrap_or_default();
        newest = archived.object;
        if archived.restorable_at <= Some(until.min(status.now)) {
            output.warn("the latest changes are not archived; `roadstead backup status` says why");
        }
    }
    let listing =
        opened.list(&opened.find(name, args.id.or(tenant.as_ref().map(|it| it.id)), "--id")?)?;
    if listing.objects.last().is_none_or(|it| it.number < newest) {
        output.warn(&format!("this archive lacks the latest changes{}", opened.advice()));
    }
    listing.all_missing().iter().for_each(|why| output.warn(why));
    let (mut count, mut failure) = (0, None);
    let last = if args.until.is_some() { until } else { u64::MAX };
    let read = listing.history(since..=last, &args.prefix, &mut |event| {
        let deletes =
            matches!(event.what, Happening::Keys { deletions: 1.., .. } | Happening::Gap(_));
        if deletes || !args.deletions {
            count += 1;
            failure = print(&event, tenant.as_ref(), output).err();
        }
        failure.as_ref().map_or(Ok(()), |_| Err(Error::Cut))
    });
    read.map_err(|error| failure.unwrap_or_else(|| Failure::refused(error)))?;
    if count == 0 { output.note(&format!("no changes since {}", local(since))) } else { Ok(()) }
}

fn print(event: &Event, tenant: Option<&TenantInfo>, output: Output) -> Result<(), Failure> {
    let (time, revision, change) = (local(event.time), event.revision, describe(&event.what));
    let user = match &event.author {
        Author::Node => "-".to_owned(),
        Author::Anonymous => "anonymous".to_owned(),
        Author::User(name) | Author::Operator(name) => name.clone(),
        Author::Certificate(fingerprint) => {
            let known = tenant
                .and_then(|it| it.certificates.iter().find(|it| it.fingerprint == *fingerprint));
            let unknown = || format!("certificate {:.16}", fingerprint.to_string());
            known.and_then(|it| it.user.clone()).unwrap_or_else(unknown)
        }
    };
    output.answer(
        || json!({ "time": time, "revision": revision, "user": user, "change": change }),
        || {
            format!("{time}  {revision:>8}  {:<12}  {change}\n", shown(user.as_bytes()))
                .into_bytes()
        },
    )
}

/// A key or name of a tenant's user, which must not pose as another line, even in a pipe.
pub(super) fn shown(bytes: &[u8]) -> String {
    let chunks = bytes.utf8_chunks();
    chunks
        .map(|it| format!("{}{}", it.valid().escape_debug(), it.invalid().escape_ascii()))
        .collect()
}

fn describe(what: &Happening) -> String {
    let both = |verbs: [&str; 2], counts: [u64; 2], noun| {
        let parts = verbs.into_iter().zip(counts).filter(|it| it.1 > 0);
        joined(parts.map(|(verb, count)| format!("{verb} {}", counted(count, noun))), " and ")
    };
    match what {
        Happening::Keys { puts: 1, deletions: 0, prefix } => format!("put {}", shown(prefix)),
        Happening::Keys { puts: 0, deletions: 1, prefix } => format!("deleted {}", shown(prefix)),
        Happening::Keys { puts, deletions, prefix } => {
            let end = prefix.iter().rposition(|it| *it == b'/').map_or(prefix.len(), |at| at + 1);
            let below =
                if end == 0 { String::new() } else { format!(" below {}", shown(&prefix[..end])) };
            both(["put", "deleted"], [*puts, *deletions], "key") + &below
        }
        Happening::Leases { granted, ended } => {
            both(["granted", "ended"], [*granted, *ended], "lease")
        }
        Happening::Users => "changed users or roles".to_owned(),
        Happening::Gap(None) => "the archive begins".to_owned(),
        Happening::Gap(Some(since)) => {
            format!("gap: nothing is archived between {} and here", local(*since))
        }
    }
}
