//! The log of a node: levels, form, where it goes.

#[cfg(test)]
mod summary_tests;
mod tenants;

use std::{env, io::IsTerminal, sync::OnceLock};

use tracing::{Level, level_filters::LevelFilter};
use tracing_subscriber::{filter::Targets, fmt, layer::SubscriberExt, util::SubscriberInitExt};

use roadstead_config::{LogConfig, LogFormat, LogLevel};
use tenants::WithTenant;

/// Says more finely than a level what is written, for example `info,roadstead::port=debug`.
const FILTER_VARIABLE: &str = "ROADSTEAD_LOG";
/// Paths below `roadstead::`, and where that code is. A path may stand for several places.
const MODULES: &[(&str, &str)] = &[
    ("api", "http"),
    ("api::access", "server::access"),
    ("api::etcd", "etcd"),
    ("api::server", "server::front"),
    ("applier", "applier"),
    ("cli", "cli"),
    ("cli", "command"),
    ("cli::bench", "bench"),
    ("cli::node", "server::process"),
    ("client", "client"),
    ("config", "config"),
    ("keys", "base::keys"),
    ("launcher", "server::launcher"),
    ("node", "node"),
    ("port", "net::port"),
    ("service", "services"),
    ("service::kv", "kv"),
    ("shard", "shard"),
    ("shard", "shard::raft"),
    ("shard::ending", "shard::shutdown"),
    ("shard::handover", "shard::raft::leadership"),
    ("shard::members", "shard::raft::membership"),
    ("shard::pbft::hear", "shard::pbft::receive"),
    ("shard::pbft::state", "shard::pbft::state_transfer"),
    ("shard::replica", "shard::raft::apply"),
    ("shard::replica", "shard::raft::step"),
    ("shard::transfer", "shard::raft::snapshot"),
    ("store", "store"),
    ("tls", "net::tls"),
    ("trace", "shard::trace"),
];
/// The crates below the databases. They write through `log`.
const DATABASE_CRATES: [&str; 2] = ["fjall", "lsm_tree"];
/// The target under which their lines come out.
const DATABASE: &str = "database";

/// Sends the process's log to stderr. A second call changes nothing: the first one may have written
/// already.
pub(super) fn init(config: LogConfig) {
    let level = match config.level {
        LogLevel::Error => LevelFilter::ERROR,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Trace => LevelFilter::TRACE,
    };
    roadstead_base::tenant_names::enable();
    let has_colour = std::io::stderr().is_terminal();
    let writer = || fmt::layer().with_writer(std::io::stderr).with_ansi(has_colour);
    let targets = filter(level);
    let databases = Databases::of(&targets);
    let targets = cap_dependencies(&targets.with_target(DATABASE, databases.finest()));
    databases.install();
    let registry = tracing_subscriber::registry().with(targets);
    let _ = match config.format {
        LogFormat::Text => {
            let format = WithTenant(fmt::format().with_ansi(has_colour), LogFormat::Text);
            registry.with(writer().event_format(format)).try_init()
        }
        LogFormat::Json => {
            let format = WithTenant(fmt::format().json().flatten_event(true), LogFormat::Json);
            registry.with(writer().json().event_format(format)).try_init()
        }
    };
}

/// What the variable names at its own levels, everything else at `level`.
fn filter(level: LevelFilter) -> Targets {
    let finer = env::var(FILTER_VARIABLE)
        .ok()
        .filter(|text| !text.trim().is_empty())
        .map(|text| text.parse().map(with_crates));
    match finer {
        None => Targets::new().with_default(level),
        Some(Ok(targets)) if targets.default_level().is_some() => targets,
        Some(Ok(targets)) => targets.with_default(level),
        Some(Err(error)) => {
            eprintln!(
                "warning: ignoring invalid {FILTER_VARIABLE}: {error}; expected a filter such as \
                 info,roadstead::port=debug"
            );
            Targets::new().with_default(level)
        }
    }
}

/// Limits other crates to `debug`, even if the filter names them. At `trace` they may log what they
/// send and receive, including passwords, tokens and values.
///
/// The result is a static filter, so a disabled line costs one comparison with its maximum level.
fn cap_dependencies(filter: &Targets) -> Targets {
    const OWN: &str = "roadstead";
    let default = filter.default_level().unwrap_or(LevelFilter::OFF);
    let named = filter.iter().map(|(target, level)| {
        (target, if target.starts_with(OWN) { level } else { level.min(LevelFilter::DEBUG) })
    });
    let own = (default == LevelFilter::TRACE).then_some((OWN, default));
    let capped = Targets::new().with_default(default.min(LevelFilter::DEBUG));
    capped.with_targets(own).with_targets(named)
}

/// A filter names modules by their public paths. Lines have the path inside the crate that wrote
/// them, so that is added for each.
fn with_crates(filter: Targets) -> Targets {
    let mut added = Vec::new();
    for (target, level) in &filter {
        let Some(target) = target.strip_prefix("roadstead::") else { continue };
        for (public, inner) in MODULES {
            if let Some(rest) = target.strip_prefix(public) {
                added.push((format!("roadstead_{inner}{rest}"), level));
            } else if public.starts_with(target) {
                added.push((format!("roadstead_{inner}"), level));
            }
        }
    }
    filter.with_targets(added)
}

/// Passes on what fjall and lsm-tree say: why a flush has failed is said nowhere else. Other crates
/// are not heard; some write what clients send.
struct Databases(Targets);

impl Databases {
    /// Warnings and errors, unless the filter names these crates.
    fn of(filter: &Targets) -> Self {
        let quiet = filter.default_level().unwrap_or(LevelFilter::OFF).min(LevelFilter::WARN);
        let is_named = |target: &str| DATABASE_CRATES.iter().any(|it| target.starts_with(it));
        let named = filter.iter().filter(|(target, _)| is_named(target));
        let quiet = Targets::new().with_targets(DATABASE_CRATES.map(|name| (name, quiet)));
        Self(quiet.with_targets(named))
    }

    fn finest(&self) -> LevelFilter {
        self.0.iter().map(|(_, level)| level).max().unwrap_or(LevelFilter::OFF)
    }

    fn install(self) {
        static LOGGER: OnceLock<Databases> = OnceLock::new();
        // Their commits write at the finest level, and must not pay for what nobody reads.
        let finest = log::Level::iter().filter(|it| level_of(*it) <= self.finest()).last();
        if log::set_logger(LOGGER.get_or_init(|| self)).is_ok() {
            log::set_max_level(finest.map_or(log::LevelFilter::Off, |it| it.to_level_filter()));
        }
    }
}

impl log::Log for Databases {
    fn enabled(&self, metadata: &log::Metadata<'_>) -> bool {
        self.0.would_enable(metadata.target(), &level_of(metadata.level()))
    }

    fn log(&self, record: &log::Record<'_>) {
        let (module, text) = (record.target(), record.args());
        match record.level() {
            _ if !self.enabled(record.metadata()) => {}
            log::Level::Error => tracing::error!(target: DATABASE, module, "{text}"),
            log::Level::Warn => tracing::warn!(target: DATABASE, module, "{text}"),
            log::Level::Info => tracing::info!(target: DATABASE, module, "{text}"),
            // See `cap_dependencies`.
            _ => tracing::debug!(target: DATABASE, module, "{text}"),
        }
    }

    fn flush(&self) {}
}

const fn level_of(level: log::Level) -> Level {
    match level {
        log::Level::Error => Level::ERROR,
        log::Level::Warn => Level::WARN,
        log::Level::Info => Level::INFO,
        log::Level::Debug => Level::DEBUG,
        log::Level::Trace => Level::TRACE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_paths_reach_the_crates() {
        for (named, target, is_heard) in [
            ("roadstead", "roadstead_shard::slot", true),
            ("roadstead::port", "roadstead_net::port::dialer", true),
            ("roadstead::port", "roadstead_net::tls::reload", false),
            ("roadstead::port::dialer", "roadstead_net::port::link", false),
            ("roadstead::api", "roadstead_etcd::upkeep", true),
            ("roadstead::api::etcd::watch", "roadstead_etcd::watch::feed", true),
            ("roadstead::api::etcd", "roadstead_http::routes", false),
            ("roadstead::shard::transfer", "roadstead_shard::raft::snapshot_sender", true),
            ("roadstead_store", "roadstead_store::open", true),
        ] {
            let filter = with_crates(format!("info,{named}=debug").parse().unwrap());
            assert_eq!(filter.would_enable(target, &Level::DEBUG), is_heard, "{named}: {target}");
        }
    }

    #[test]
    fn only_our_crates_log_at_trace_and_the_level_hint_is_exact() {
        for (filter, is_ours_traced, hint) in [
            ("info", false, LevelFilter::INFO),
            ("trace", true, LevelFilter::TRACE),
            ("info,h2=trace", false, LevelFilter::DEBUG),
            ("warn,roadstead_client=trace", true, LevelFilter::TRACE),
        ] {
            let capped = cap_dependencies(&filter.parse().unwrap());
            assert!(!capped.would_enable("h2::hpack", &Level::TRACE), "{filter}");
            assert_eq!(capped.would_enable("roadstead_client", &Level::TRACE), is_ours_traced);
            let subscriber = tracing_subscriber::registry().with(capped).with(fmt::layer());
            assert_eq!(tracing::Subscriber::max_level_hint(&subscriber), Some(hint), "{filter}");
        }
    }

    #[test]
    fn databases_are_quiet_unless_they_are_named() {
        for (filter, target, finest) in [
            ("debug", "fjall::db", Some(Level::WARN)),
            ("error", "lsm_tree::tree", Some(Level::ERROR)),
            ("off", "fjall", None),
            ("info,fjall=trace", "fjall::db", Some(Level::TRACE)),
            ("info,fjall::db=debug", "fjall::flush", Some(Level::WARN)),
            ("info,fjall=off", "fjall::db", None),
            ("trace,tungstenite=trace", "tungstenite", None),
        ] {
            let Databases(heard) = Databases::of(&filter.parse().unwrap());
            let levels = log::Level::iter().map(level_of);
            let found = levels.filter(|level| heard.would_enable(target, level)).last();
            assert_eq!(found, finest, "{target} with {filter}");
        }
    }
}
