//! The options that `tenant create` and `tenant set` share.

use super::{Target, api::Tenants, report};
use crate::{
    admin::Method,
    failure::Failure,
    output::Output,
    values::{self, BadValue, limit},
};
use roadstead_base::input;
use roadstead_spec::cluster::{Limit, TenantSettings};

const SET_HELP: &str = "\
Each limit also accepts `unlimited`. Settings that you omit are unchanged.

Examples:
  roadstead tenant set acme --quota 8GiB --rate unlimited
  roadstead tenant set acme --history 1h";

/// Change a tenant's limits without downtime
#[derive(Debug, clap::Args)]
#[command(after_help = SET_HELP, override_usage = "roadstead tenant set [OPTIONS] <NAME>")]
#[command(mut_group("Settings", |group| group.required(true)))]
pub(crate) struct Set {
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, clap::Args)]
pub(super) struct Settings {
    /// Storage quota for keys and values, including their history, such as 2GiB
    #[arg(long, value_name = "SIZE", value_parser = size)]
    quota: Option<Bound>,
    /// How long to keep old revisions, such as 1h; `unlimited`; or `default`, as set for the cluster
    #[arg(long, value_name = "TIME", value_parser = history)]
    history: Option<History>,
    /// Maximum requests per second on each node
    #[arg(long, value_name = "COUNT", value_parser = rate)]
    rate: Option<Bound>,
    /// Maximum number of connections on each node
    #[arg(long, value_name = "COUNT", value_parser = count)]
    connections: Option<Bound>,
    /// Maximum number of watches on each node
    #[arg(long, value_name = "COUNT", value_parser = count)]
    watches: Option<Bound>,
    /// Maximum number of leases
    #[arg(long, value_name = "COUNT", value_parser = count)]
    leases: Option<Bound>,
    /// Admit anyone who uses the tenant's host name, until the tenant enables authentication
    #[arg(long)]
    public: bool,
    /// Require a certificate: the opposite of --public
    #[arg(long, conflicts_with = "public")]
    private: bool,
}

impl Settings {
    pub(super) fn request(&self) -> TenantSettings {
        let limits = [
            (Limit::QuotaBytes, self.quota),
            (Limit::Rate, self.rate),
            (Limit::Connections, self.connections),
            (Limit::Watches, self.watches),
            (Limit::Leases, self.leases),
        ];
        let mut request = TenantSettings::default();
        request.limits.extend(limits.into_iter().filter_map(|(limit, it)| Some((limit, it?.0))));
        request.history_ms = self.history.map(|it| it.0);
        request.is_public = (self.public || self.private).then_some(self.public);
        request
    }
}

pub(super) async fn set(args: &Set, output: Output) -> Result<(), Failure> {
    let Target { name, writer } = &args.target;
    let response =
        Tenants::new(writer)?.send(Method::PATCH, name, &args.settings.request()).await?;
    let text = if response.changed {
        format!("updated tenant {name}")
    } else {
        format!("tenant {name} already has these settings")
    };
    report(&response, text, output)
}

/// A limit, or `None` for unlimited.
#[derive(Clone, Copy, Debug)]
struct Bound(Option<u64>);

/// Milliseconds, 0 for unlimited, or `None` for the cluster's setting.
#[derive(Clone, Copy, Debug)]
struct History(Option<u64>);

fn history(text: &str) -> Result<History, &'static str> {
    if text.trim().eq_ignore_ascii_case("default") {
        return Ok(History(None));
    }
    let why = "expected a duration of at least 1s with its unit, such as 1h, or `unlimited`; \
               `default` follows `cluster set`";
    values::history(text).map(|it| History(Some(it))).map_err(|_| why)
}

fn size(text: &str) -> Result<Bound, BadValue> {
    limit(text, input::size(text), "a size above 0, such as 512MiB or 2GiB").map(Bound)
}

fn rate(text: &str) -> Result<Bound, BadValue> {
    count(text.trim().strip_suffix("/s").unwrap_or(text))
}

fn count(text: &str) -> Result<Bound, BadValue> {
    limit(text, text.trim().replace('_', "").parse().ok(), "a whole number above 0, such as 5000")
        .map(Bound)
}

/// The changes that give a tenant exactly these limits.
pub(super) const fn limits_of(it: roadstead_spec::tenant::Limits) -> [(Limit, Option<u64>); 5] {
    [
        (Limit::QuotaBytes, it.quota_bytes),
        (Limit::Leases, it.leases),
        (Limit::Rate, it.rate),
        (Limit::Connections, it.connections),
        (Limit::Watches, it.watches),
    ]
}
