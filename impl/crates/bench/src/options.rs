//! The options of a run, given as command-line flags or, for a single target, in the target's
//! address.

use std::ops::RangeInclusive;

use clap::{Args as ClapArgs, Parser, ValueEnum};
use serde::{Deserialize, Serialize};

use roadstead_command::failure::Failure;

/// The options of a run. Each help text names the default of its option.
#[derive(ClapArgs, Clone, Debug, Default)]
pub(super) struct Options {
    /// Number of concurrent clients, each with one request in flight (closed loop); a list gives
    /// one run per value [default: 64]
    #[arg(
        long,
        value_name = "N,…",
        value_delimiter = ',',
        value_parser = clap::value_parser!(u32).range(1..=65_536),
        conflicts_with = "rate"
    )]
    pub(super) clients: Option<Vec<u32>>,
    /// Requests to send per second, without waiting for responses (open loop); a list gives one run
    /// per value
    #[arg(long, value_name = "PER_SECOND,…", value_delimiter = ',', value_parser = rate)]
    pub(super) rate: Option<Vec<f64>>,
    /// Distribution of request start times with --rate [default: poisson]
    #[arg(long, value_enum)]
    pub(super) arrivals: Option<Arrivals>,
    /// Maximum in-flight requests with --rate; further requests wait, and the wait counts toward
    /// their latency [default: 4096]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(super) in_flight_max: Option<u32>,
    /// Number of connections, assigned to clients round-robin; give one value for all runs, or one
    /// per run [default: 1]
    #[arg(
        long,
        value_name = "N,…",
        value_delimiter = ',',
        value_parser = clap::value_parser!(u32).range(1..=4_096)
    )]
    pub(super) connections: Option<Vec<u32>>,
    /// Endpoints to send requests to (etcd targets only) [default: leader]
    #[arg(long, value_enum)]
    pub(super) endpoint_mode: Option<EndpointMode>,
    /// Id of the first group to benchmark [default: 1; requests to an etcd target specify no group
    /// unless this or --groups is given]
    #[arg(long, value_parser = clap::value_parser!(i32).range(0..))]
    pub(super) group: Option<i32>,
    /// Number of consecutive groups, starting at --group; the clients are spread over them
    /// [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub groups: Option<u32>,
    /// Send each request to a random one of --groups, instead of giving each client one group
    /// [default: false]
    #[arg(long, value_name = "BOOL")]
    pub(super) random_group: Option<bool>,
    /// Service that the groups run; services other than kv are benchmarked with signed transfers
    /// [default: kv]
    #[arg(long, value_parser = roadstead_command::service::name)]
    pub(super) service: Option<&'static str>,
    /// Private key file of the account that funds a utxo benchmark; it gives each client one coin,
    /// which is not returned
    #[arg(long, value_name = "FILE")]
    pub(super) from: Option<std::path::PathBuf>,
    /// Fraction of requests that are reads, 0 to 1 [default: 0]
    #[arg(long, value_name = "SHARE", value_parser = share)]
    pub(super) read_share: Option<f64>,
    /// Make each read a range request from a random key to the end, with this limit; the server
    /// also counts the keys beyond the limit (etcd targets only)
    #[arg(long, value_name = "KEYS", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) page: Option<u32>,
    /// Send each put as a transaction whose comparison succeeds (etcd targets only) [default:
    /// false]
    #[arg(long, value_name = "BOOL")]
    pub(super) conditional: Option<bool>,
    /// Consistency level of reads [default: linearizable]
    #[arg(long, value_enum)]
    pub(super) consistency: Option<ReadConsistency>,
    /// Length of a key in bytes [default: 16]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(1..=1_024))]
    pub(super) key_size: Option<u32>,
    /// Length of a value in bytes [default: 100]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(0..=8_000_000))]
    pub(super) value_size: Option<u32>,
    /// Number of distinct keys, chosen uniformly at random [default: 100000000, or as many as the
    /// key size allows]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) keys: Option<u32>,
    /// Duration of each run in seconds [default: 20]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(super) seconds: Option<u64>,
    /// Unmeasured warm-up time before each run, in seconds [default: 2]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(0..=3_600))]
    pub(super) warmup: Option<u64>,
    /// Random seed for keys, values and request start times [default: 1]
    #[arg(long, value_name = "NUMBER")]
    pub(super) seed: Option<u64>,
    /// Also report latencies corrected for coordinated omission, assuming this many milliseconds
    /// between a client's requests (closed loop only)
    #[arg(long, value_name = "MS", value_parser = interval, conflicts_with = "rate")]
    pub(super) expected_interval_ms: Option<f64>,
    /// Sign requests, and verify a PBFT group's responses with the members' keys from this node
    /// configuration file (native targets only)
    #[arg(long, value_name = "FILE")]
    pub(super) verify: Option<std::path::PathBuf>,
    /// Connect with TLS [default: true if --cacert is given]
    #[arg(long, value_name = "BOOL")]
    pub(super) tls: Option<bool>,
    /// Ids of the processes whose CPU time is measured [default: the visible processes that listen
    /// on the endpoints]
    #[arg(long, value_name = "PID,…", value_delimiter = ',')]
    pub(super) pids: Option<Vec<u32>>,
}

/// The distribution of request start times in an open loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(super) enum Arrivals {
    /// At fixed intervals
    Constant,
    /// At random intervals, as from many independent users
    Poisson,
}

/// Which endpoints of an etcd target receive the requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(super) enum EndpointMode {
    /// The group's leader at the start of the run
    Leader,
    /// All endpoints, round-robin
    All,
    /// The first endpoint, whether or not it is the leader
    First,
}

/// The consistency level of reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(super) enum ReadConsistency {
    /// A read sees every write acknowledged before it began
    Linearizable,
    /// A read sees one member's local state, which may be stale
    Serializable,
}

/// The options in a target's address, parsed like command-line flags.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true, disable_version_flag = true)]
struct Overrides {
    #[command(flatten)]
    options: Options,
}

impl Options {
    /// These choices, but for those that a target makes for itself: names as on the command line,
    /// without the dashes.
    pub(super) fn with(
        &self,
        target: &str,
        overrides: &[(String, String)],
    ) -> Result<Self, Failure> {
        let mut all = Overrides { options: self.clone() };
        // An open loop has no clients and a closed one no rate: what the target says replaces what
        // the command line says.
        for (name, _) in overrides {
            match name.as_str() {
                "rate" => all.options.clients = None,
                "clients" => all.options.rate = None,
                _ => {}
            }
        }
        let words = overrides.iter().map(|(name, value)| format!("--{name}={value}"));
        all.try_update_from(words).map_err(|error| {
            let text = error.to_string();
            let first =
                text.lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned();
            Failure::Usage(format!(
                "{target}: {first}; after `?`, list options of this command without their leading \
                 dashes, such as ?groups=5"
            ))
        })?;
        Ok(all.options)
    }
}

fn between(text: &str, allowed: RangeInclusive<f64>) -> Option<f64> {
    text.parse().ok().filter(|number| allowed.contains(number))
}

fn rate(text: &str) -> Result<f64, &'static str> {
    between(text, 0.1..=1e7).ok_or("expected a number of requests per second, 0.1 to 10000000")
}

fn share(text: &str) -> Result<f64, &'static str> {
    between(text, 0.0..=1.0)
        .ok_or("expected a fraction from 0 (only writes) to 1 (only reads), such as 0.9")
}

fn interval(text: &str) -> Result<f64, &'static str> {
    between(text, 0.001..=60_000.0).ok_or("expected a number of milliseconds, 0.001 to 60000")
}

#[cfg(test)]
mod tests {
    use super::{Failure, Options};

    fn with(base: &Options, overrides: &[(&str, &str)]) -> Result<Options, String> {
        let overrides: Vec<(String, String)> = overrides
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        base.with("b", &overrides).map_err(|failure| match failure {
            Failure::Usage(text) => text,
            other => format!("{other:?}"),
        })
    }

    #[test]
    fn a_target_changes_what_it_names_and_keeps_the_rest() {
        let base = Options {
            groups: Some(3),
            clients: Some(vec![64]),
            read_share: Some(0.5),
            ..Options::default()
        };
        let changed = with(&base, &[("groups", "5"), ("connections", "1,8")]).unwrap();
        assert_eq!(
            (changed.groups, changed.clients, changed.read_share),
            (Some(5), Some(vec![64]), Some(0.5))
        );
        assert_eq!(changed.connections, Some(vec![1, 8]));
        let open = with(&base, &[("rate", "500")]).unwrap();
        assert_eq!((open.rate, open.clients), (Some(vec![500.0]), None));
    }

    #[test]
    fn a_wrong_option_of_a_target_is_named_with_the_target() {
        for (name, value, part) in [
            ("grups", "5", "--grups"),
            ("groups", "0", "1..=100000"),
            ("read-share", "2", "a fraction from 0"),
        ] {
            let text = with(&Options::default(), &[(name, value)]).unwrap_err();
            assert!(text.starts_with("b: ") && text.contains(part), "{text}");
        }
    }
}
