//! `roadstead cluster set`, `pause` and `resume`: change the cluster's settings, and print them.

use crate::{block_on, endpoints::Writer, failure::Failure, members::Nodes, output::Output};
use indicatif::HumanBytes;
use roadstead_base::input;
use roadstead_command::ids::Ids;
use roadstead_spec::{
    cluster::{Request, Settings},
    tenant::Domain,
};
use std::{fmt::Write, time::Duration};

const UNLIMITED: &str = "unlimited";

const AFTER_HELP: &str = "\
Without options, it only prints the settings. They override the nodes' configuration files. Members \
that run as `roadstead etcd` take the history and the quota from their flags.

Examples:
  roadstead cluster set --replace-after 10m --moves 16
  roadstead cluster set --tenant-domain db.example --history 1h --quota 8GiB";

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
    #[command(flatten)]
    writer: Writer,
}

pub(crate) fn set(args: &Set, output: Output) -> Result<(), Failure> {
    let &Set { replace_after: replace_after_ms, moves, history, quota, .. } = args;
    let (mut requests, tenant_domain) = (Vec::new(), args.tenant_domain.clone());
    // First, because only this one can be refused.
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
    submit(&args.writer, &requests, output)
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
    text
}

fn millis(text: &str) -> Result<u64, &'static str> {
    let time = input::duration(text, Duration::from_secs(1)).filter(|it| it.as_secs() >= 1);
    time.and_then(|it| it.as_millis().try_into().ok())
        .ok_or("expected a duration of at least 1s, such as 10m")
}

/// A bare number is rejected: it means minutes in a configuration file, and hours to etcd.
pub(crate) fn history(text: &str) -> Result<u64, String> {
    let millis = millis(text).ok().filter(|_| text.contains(char::is_alphabetic));
    limit(text, millis, "a duration of at least 1s with its unit, such as 1h")
}

fn quota(text: &str) -> Result<u64, String> {
    limit(text, input::size(text), "a size above 0, such as 8GiB")
}

fn limit(text: &str, number: Option<u64>, expected: &str) -> Result<u64, String> {
    match number {
        Some(number @ 1..) => Ok(number),
        _ if text.trim().eq_ignore_ascii_case(UNLIMITED) => Ok(0),
        _ => Err(format!("expected {expected}, or `{UNLIMITED}`")),
    }
}
