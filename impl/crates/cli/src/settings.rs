//! `roadstead cluster set`, `pause` and `resume`: change the cluster's settings, and print them.

use crate::{
    backup::archive,
    block_on,
    endpoints::Writer,
    failure::Failure,
    members::Nodes,
    output::Output,
    values::{BadValue, history, limit, millis},
};
use indicatif::HumanBytes;
use roadstead_base::input;
use roadstead_command::ids::Ids;
use roadstead_spec::{
    cluster::{BackupChange, Request, Settings},
    tenant::Domain,
};
use std::{
    fmt::Write,
    time::{Duration, Instant},
};

const AFTER_HELP: &str = "\
Without options, it only prints the settings. They override the nodes' configuration files. Members \
that run as `roadstead etcd` take the history and the quota from their flags.

Examples:
  roadstead cluster set --replace-after 10m --moves 16
  roadstead cluster set --tenant-domain db.example --history 1h --quota 8GiB
  roadstead cluster set --backup-to s3://bucket/prod --keep 30d";

/// Change the settings of the whole cluster
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Set {
    /// How long a node must be down before its replicas are rebuilt on other nodes
    #[arg(long, value_name = "TIME", value_parser = millis)]
    replace_after: Option<u64>,
    /// Maximum number of groups that change members concurrently
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=256))]
    moves: Option<u16>,
    /// Let clients reach tenant NAME at NAME.DOMAIN; the nodes' certificates must cover *.DOMAIN
    #[arg(long, value_name = "DOMAIN")]
    tenant_domain: Option<Domain>,
    /// How long the default group and the tenants keep old revisions, such as 1h, or `unlimited`
    #[arg(long, value_name = "TIME", value_parser = history)]
    history: Option<u64>,
    /// Storage quota of the default group, such as 8GiB, or `unlimited`
    #[arg(long, value_name = "SIZE", value_parser = quota)]
    quota: Option<u64>,
    /// Back the cluster up continuously to this absolute path or s3://BUCKET/PREFIX, or `off`
    #[arg(long, value_name = "LOCATION", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    backup_to: Option<String>,
    /// How far back each tenant and group stays restorable [default: 24h]
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    keep: Option<u64>,
    /// How far a tenant's backup may trail the tenant [default: 60s]
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    backup_lag: Option<u64>,
    /// The least time between two full copies; groups other than tenants have only those [default: 1h]
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    backup_interval: Option<u64>,
    /// Encrypt new backups to these age public keys, or `none`
    #[arg(long, value_name = "KEY,…", value_delimiter = ',')]
    backup_recipients: Option<Vec<String>>,
    #[command(flatten)]
    writer: Writer,
}

impl Set {
    fn backup(&self) -> Option<BackupChange> {
        let unless = |text: &str, word| {
            Some(text.trim().to_owned()).filter(|it| !it.eq_ignore_ascii_case(word))
        };
        let mut it = BackupChange::default();
        it.to = self.backup_to.as_ref().map(|it| unless(it, "off").unwrap_or_default());
        (it.keep_seconds, it.lag_seconds) = (self.keep, self.backup_lag);
        it.interval_seconds = self.backup_interval;
        let recipients = self.backup_recipients.as_ref();
        it.recipients =
            recipients.map(|all| all.iter().filter_map(|it| unless(it, "none")).collect());
        Some(it).filter(|it| *it != BackupChange::default())
    }
}

pub(crate) fn set(args: &Set, output: Output) -> Result<(), Failure> {
    let &Set { replace_after: replace_after_ms, moves, history, quota, .. } = args;
    let (mut requests, tenant_domain) = (Vec::new(), args.tenant_domain.clone());
    // First, because only these can be refused.
    requests.extend(args.backup().map(Request::SetBackup));
    if tenant_domain.is_some() || history.is_some() || quota.is_some() {
        requests.push(Request::SetShared {
            tenant_domain,
            history_ms: history,
            quota_bytes: quota,
        });
    }
    if replace_after_ms.is_some() || moves.is_some() {
        requests.push(Request::Set { is_paused: None, replace_after_ms, moves });
    }
    submit(&args.writer, &requests, output)?;
    match args.backup().and_then(|it| it.to).filter(|it| !it.is_empty()) {
        Some(to) => block_on(check_store(&args.writer, &to, output)),
        None => Ok(()),
    }
}

/// Waits for the first attempt to use the store. The setting stays in any case.
async fn check_store(writer: &Writer, to: &str, output: Output) -> Result<(), Failure> {
    let begun = Instant::now();
    while begun.elapsed() < writer.endpoints.timeout {
        let status = archive::status(writer, None).await?;
        let has_written = status.groups.values().all(|it| it.restorable_at.is_some());
        match status.error {
            _ if !status.archive.starts_with(to) || !status.has_begun => {}
            Some(error) => return Err(archive::store_failure(status.node, &error)),
            None if has_written => {
                return output.note(&format!("node {} writes {}", status.node, status.archive));
            }
            None => {}
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    output.note("the first backups are being written; see `roadstead backup status`")
}

pub(crate) fn pause(writer: &Writer, is_paused: bool, output: Output) -> Result<(), Failure> {
    let request = Request::Set { is_paused: Some(is_paused), replace_after_ms: None, moves: None };
    submit(writer, &[request], output)
}

fn submit(writer: &Writer, requests: &[Request], output: Output) -> Result<(), Failure> {
    block_on(async {
        let nodes = Nodes::reach(writer, &[]).await?;
        let find = async || nodes.require_catalog(Ids::ALL).await;
        for request in requests {
            find().await?.submit(request).await?;
        }
        output.value(find().await?.intent.settings(), describe)
    })
}

fn describe(it: &Settings) -> String {
    let time = |millis| humantime::format_duration(Duration::from_millis(millis));
    let mut text = format!("replica moves are {}", if it.is_paused { "paused" } else { "enabled" });
    text.extend(it.moves.map(|count| format!(", {count} at a time")));
    text.extend(
        it.replace_after_ms.map(|it| format!("; a dead node is replaced after {}", time(it))),
    );
    if let Some(domain) = &it.shared.tenant_domain {
        let _ = write!(text, "\ntenant NAME is at NAME.{domain}");
    }
    if let Some(millis @ 1..) = it.shared.history_ms {
        let _ = write!(text, "\nold revisions are kept for {}", time(millis));
    }
    if let Some(bytes @ 1..) = it.shared.quota_bytes {
        let _ = write!(text, "\nthe default group's quota is {}", HumanBytes(bytes));
    }
    if let Some(it) = it.shared.backup.as_ref().filter(|it| !it.to.is_empty()) {
        let [keep, lag] =
            [it.keep_seconds, it.lag_seconds].map(|it| time(it.saturating_mul(1_000)));
        let encrypted = if it.recipients.is_empty() { "" } else { ", encrypted" };
        let _ = write!(
            text,
            "\nbackups go to {}{encrypted}, trail tenants by at most {lag}, and are kept for {keep}",
            it.to
        );
    }
    text
}

/// Requires a unit, because `--keep 30` must not delete after 30 seconds if days were meant. `M` could
/// be minutes or months.
fn seconds(text: &str) -> Result<u64, &'static str> {
    let has_unit = text.contains(char::is_alphabetic) && !text.contains('M');
    let seconds = millis(text).ok().filter(|_| has_unit).map(|it| it / 1_000);
    seconds.ok_or("expected a duration of at least 1s with its unit, such as 5s, 12h or 30d")
}

/// Bytes, or 0 for unlimited.
fn quota(text: &str) -> Result<u64, BadValue> {
    Ok(limit(text, input::size(text), "a size above 0, such as 8GiB")?.unwrap_or(0))
}
