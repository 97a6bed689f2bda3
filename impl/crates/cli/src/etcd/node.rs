//! Makes a node's configuration of etcd's flags, but for what [`super::member`] finds out.

use super::{
    flags::{FlagError, Flags},
    member,
    security::{self, jwt, tls},
    url::{self, Url},
};
use roadstead_base::{
    input,
    settings::{ClusterId, HostPort, Timers},
};
use roadstead_command::{connector::Connector, failure::Failure};
use roadstead_config::{EtcdConfig, LogConfig, LogFormat, LogLevel, NodeConfig};
use roadstead_kv::{Published, RequestLimits};
use roadstead_net::{
    port::{BindAddress, Entrances, Listener, Listeners, Terms},
    tls::{ClientTls, Demands, Protection, Role, TlsError, TlsOptions},
};
use roadstead_spec::NodeId;
use std::{collections::BTreeSet, path::PathBuf, time::Duration};

// etcd's defaults.
const PEER_URL: &str = "http://localhost:2380";
const CLIENT_URL: &str = "http://localhost:2379";

pub(super) fn name(flags: &Flags) -> &str {
    flags.text("name").unwrap_or("default")
}

pub(super) fn data_dir(flags: &Flags) -> PathBuf {
    flags.text("data-dir").map_or_else(|| format!("{}.etcd", name(flags)).into(), PathBuf::from)
}

pub(super) fn advertised(flags: &Flags) -> Result<HostPort, FlagError> {
    let first = |urls: &str| url::peer(input::list(urls).next()?);
    let named = flags.parsed(
        "initial-advertise-peer-urls",
        "a list of http://HOST:PORT or unix://NAME:NUMBER",
        first,
    )?;
    Ok(named.or_else(|| first(PEER_URL)).expect("the default is a valid URL"))
}

pub(super) fn log(flags: &Flags) -> LogConfig {
    let level = match flags.text("log-level") {
        Some("debug") => LogLevel::Debug,
        Some("warn") => LogLevel::Warn,
        Some("error" | "panic" | "fatal") => LogLevel::Error,
        _ => LogLevel::Info,
    };
    let mut log = LogConfig::default();
    log.level = level;
    if flags.text("log-format") == Some("json") {
        log.format = LogFormat::Json;
    }
    log
}

pub(super) fn configure(flags: &Flags) -> Result<NodeConfig, FlagError> {
    let mut listeners = peer_listeners(flags)?.into_iter();
    let own = listeners
        .next()
        .ok_or_else(|| flags.refuse("listen-peer-urls", "at least one URL is required"))?;
    let listen = own.address.socket_addr();
    let mut config = NodeConfig::new(NodeId(1), ClusterId(0), listen, PathBuf::new());
    let (tls, policy) = own.tls.unzip();
    (config.listeners.policy, config.listeners.terms) =
        (policy.unwrap_or_default(), Some(own.terms));
    config.listeners.further = listeners.chain(client_listeners(flags)?).collect();
    config.listeners.own = Some(own.address.clone());
    config.listeners.has_unix_peers = has_unix_peers(flags, &own.address)?;
    let mut addresses = BTreeSet::from([&own.address]);
    if let Some(twice) = config.listeners.further.iter().find(|it| !addresses.insert(&it.address)) {
        return Err(FlagError::SharedAddress(twice.address.clone()));
    }
    let names = |flag| flags.list(flag).into_iter().filter(|it| it != "*");
    config.browsers.origins = names("cors")
        .map(|it| origin(&it).parse())
        .collect::<Result<_, _>>()
        .map_err(|why| flags.refuse("cors", &format!("{why}")))?;
    config.browsers.hosts = names("host-whitelist")
        .map(|it| it.parse())
        .collect::<Result<_, _>>()
        .map_err(|why| flags.refuse("host-whitelist", &format!("{why}")))?;
    (config.etcd, config.timers) = (keys(flags)?, timers(flags)?);
    (config.tls, config.log) = (tls, log(flags));
    Ok(config)
}

/// etcd requires a port in `--cors`, but browsers omit the default one.
fn origin(url: &str) -> &str {
    let url = url.trim_end_matches('/');
    url.strip_suffix(if url.starts_with("https:") { ":443" } else { ":80" }).unwrap_or(url)
}

/// Reads the certificates once, so that an error says which of the two sets it is about.
pub(super) fn check_files(flags: &Flags, config: &NodeConfig) -> Result<(), Failure> {
    let open = |listeners: Listeners, own, whose: &str| {
        let opened = Entrances::open(&listeners, own, config.node).map(drop);
        opened.map_err(|error| {
            let why = format!("failed to load the certificate, key and CA for {whose}: {error}");
            Failure::logged(2, &why)
        })
    };
    open(
        Listeners { further: Vec::new(), ..config.listeners.clone() },
        config.tls.as_ref(),
        "peers",
    )?;
    open(config.listeners.clone(), None, "clients")?;
    if config.listeners.policy.role == Role::UnverifiedPeer {
        let why =
            "peer links are encrypted but not authenticated; restrict access to the peer URLs";
        tracing::warn!("{}", flags.refuse("peer-auto-tls", why));
    }
    let is_plain =
        |it: &&Listener| it.terms.demands.clients == Protection::Plain && !it.terms.is_for_status;
    let clients = config.listeners.further.iter().filter(is_plain).map(|it| ("", &it.address));
    let peers =
        config.listeners.own.iter().filter(|_| config.tls.is_none()).map(|it| ("peer-", it));
    for (prefix, address) in clients.chain(peers) {
        let of_tls = ["cert-file", "trusted-ca-file", "client-cert-auth", "auto-tls"]
            .map(|it| format!("{prefix}{it}"));
        let Some(flag) = of_tls.iter().find(|it| flags.restricts(it)) else { continue };
        tracing::warn!(
            "{}",
            flags.refuse(
                flag,
                &format!("{address} is http:// or unix://, so it accepts any client in plain text")
            )
        );
    }
    Ok(())
}

fn request_limits(flags: &Flags) -> Result<RequestLimits, FlagError> {
    let limits = RequestLimits::default();
    let allowed = format!("a size of at most {} bytes", RequestLimits::REQUEST_BYTES_MAX);
    let with_bytes = |it: &str| limits.with_request_bytes(input::size(it)?);
    let limits = flags.parsed("max-request-bytes", &allowed, with_bytes)?.unwrap_or(limits);
    let allowed = format!("a number of at most {}", RequestLimits::TXN_OPS_MAX);
    let with_ops = |it: &str| limits.with_txn_ops(input::size(it)?);
    Ok(flags.parsed("max-txn-ops", &allowed, with_ops)?.unwrap_or(limits))
}

fn timers(flags: &Flags) -> Result<Timers, FlagError> {
    let time = |flag| {
        flags.parsed(flag, "a number of milliseconds", |it| {
            input::duration(it, Duration::from_millis(1))
        })
    };
    let usual = Timers::default();
    let heartbeat = time("heartbeat-interval")?.unwrap_or(usual.heartbeat);
    let (keepalive_interval, keepalive_timeout) = keepalive(flags, &usual)?;
    let timers = Timers {
        heartbeat,
        keepalive_interval,
        keepalive_timeout,
        election_timeout: time("election-timeout")?.unwrap_or(usual.election_timeout),
        ..usual
    };
    timers.check().map(|()| timers).map_err(|why| FlagError::Refused {
        named: "--heartbeat-interval and --election-timeout".to_owned(),
        why: why.to_string(),
    })
}

/// The interval and the timeout of pings.
fn keepalive(flags: &Flags, usual: &Timers) -> Result<(Duration, Duration), FlagError> {
    const SECOND: Duration = Duration::from_secs(1);
    const DAY: Duration = Duration::from_secs(86_400);
    // etcd treats a negative duration like zero.
    let parse = |text: &str| match text.trim().strip_prefix('-') {
        Some(magnitude) => input::duration(magnitude, SECOND).and(Some(Duration::ZERO)),
        None => input::duration(text, SECOND),
    };
    let time = |flag| flags.parsed(flag, "a duration such as 20s", parse);
    let interval = time("grpc-keepalive-interval")?.unwrap_or(usual.keepalive_interval);
    let timeout = time("grpc-keepalive-timeout")?.unwrap_or(usual.keepalive_timeout);
    // If either is zero, etcd passes neither to grpc-go, which then uses its own defaults.
    if interval.is_zero() || timeout.is_zero() {
        return Ok((Duration::from_secs(7200), Duration::from_secs(20)));
    }
    Ok((interval.clamp(SECOND, DAY), timeout.clamp(SECOND, DAY)))
}

/// How keys are kept and served.
fn keys(flags: &Flags) -> Result<EtcdConfig, FlagError> {
    let mut config = EtcdConfig { jwt: jwt(flags)?, ..EtcdConfig::default() };
    config.request_limits = request_limits(flags)?;
    config.initial_cluster = initial_cluster(flags);
    config.token_ttl = security::token_ttl(flags)?;
    config.bcrypt_cost = security::bcrypt_cost(flags)?;
    let client_urls = Some(flags.list("advertise-client-urls")).filter(|urls| !urls.is_empty());
    config.member = Some(Published {
        name: name(flags).to_owned(),
        client_urls: client_urls.unwrap_or_else(|| vec![CLIENT_URL.to_owned()]),
    });
    let bytes = |text: &str| if text.starts_with('-') { Some(0) } else { input::size(text) };
    config.quota_bytes =
        flags.parsed("quota-backend-bytes", "a number of bytes", bytes)?.filter(|it| *it > 0);
    let retention = "auto-compaction-retention";
    if flags.word("auto-compaction-mode", &["periodic", "revision"])? == Some("revision") {
        config.history_revisions = flags
            .parsed(retention, "a number of revisions", |it| it.parse().ok())?
            .filter(|it| *it > 0);
    } else {
        let time =
            flags.parsed(retention, "a number of hours, or a duration such as 30m", |it| {
                input::duration(it, Duration::from_secs(3600))
            })?;
        config.history = time.filter(|it| !it.is_zero()).map(|it| it.max(Duration::from_secs(1)));
    }
    for flag in ["experimental-watch-progress-notify-interval", "watch-progress-notify-interval"] {
        let time = flags.parsed(flag, "a duration such as 5s", |it| {
            input::duration(it, Duration::from_secs(1))
        })?;
        config.progress = time
            .filter(|it| !it.is_zero())
            .map(|it| it.max(Duration::from_millis(100)))
            .or(config.progress);
    }
    Ok(config)
}

/// The addresses of a flag, each once, and whether each speaks TLS.
fn urls(flags: &Flags, flag: &str, default: &str) -> Result<Vec<(BindAddress, bool)>, FlagError> {
    let mut all = Vec::new();
    for url in input::list(flags.text(flag).unwrap_or(default)) {
        let read = Url::parse(url).and_then(|it| Some((it.bind_address()?, it.is_tls)));
        let read = read.ok_or_else(|| {
            let allowed = "http://IP:PORT, https://IP:PORT, unix://PATH or unixs://PATH";
            flags.refuse(flag, &format!("{url:?} is not {allowed}"))
        })?;
        if !all.contains(&read) {
            all.push(read);
        }
    }
    Ok(all)
}

/// The names and URLs of `--initial-cluster`.
fn cluster_entries(flags: &Flags) -> impl Iterator<Item = (&str, &str)> {
    input::list(member::named_cluster(flags).unwrap_or_default())
        .filter_map(|it| it.split_once('='))
}

fn cluster_urls(flags: &Flags) -> impl Iterator<Item = Url<'_>> {
    cluster_entries(flags).filter_map(|(_, url)| Url::parse(url))
}

/// Without `--initial-cluster`, this member is the only one.
fn initial_cluster(flags: &Flags) -> Vec<(String, String)> {
    if member::named_cluster(flags).is_some() {
        return cluster_entries(flags).map(|(name, url)| (name.into(), url.into())).collect();
    }
    let urls = flags.list("initial-advertise-peer-urls").into_iter();
    urls.map(|url| (name(flags).to_owned(), url)).collect()
}

/// A cluster stores its members' addresses without a scheme, so all need the same one. A restart may
/// omit the `--initial-*` flags, and then the first peer listener decides.
fn has_unix_peers(flags: &Flags, listener: &BindAddress) -> Result<bool, FlagError> {
    let own = input::list(flags.text("initial-advertise-peer-urls").unwrap_or_default());
    let mut urls = cluster_urls(flags).chain(own.filter_map(Url::parse));
    let is_unix = urls.next().map_or(matches!(listener, BindAddress::Unix(_)), |it| it.is_unix);
    if urls.any(|it| it.is_unix != is_unix) {
        let why = "all or none of the advertised peer URLs must be Unix sockets";
        return Err(flags.refuse("initial-cluster", why));
    }
    Ok(is_unix)
}

/// What a listener with these files requires of every connection.
fn protection(tls: Option<&TlsOptions>) -> Protection {
    match tls {
        None => Protection::Plain,
        Some(files) if files.ca.as_os_str().is_empty() => Protection::Tls,
        Some(_) => Protection::Certificate,
    }
}

/// Clients are not served there: the client URLs may be closed to those who reach these.
fn peer_listeners(flags: &Flags) -> Result<Vec<Listener>, FlagError> {
    let addresses = urls(flags, "listen-peer-urls", PEER_URL)?;
    let is_https = addresses.first().is_some_and(|(_, is_https)| *is_https);
    let others = cluster_urls(flags).map(|it| it.is_tls);
    if addresses.iter().map(|(_, it)| *it).chain(others).any(|it| it != is_https) {
        return Err(flags.refuse(
            "listen-peer-urls",
            "all peer URLs, including those in --initial-cluster, must use the same scheme: \
             http:// or https://",
        ));
    }
    let tls = is_https.then(|| tls(flags, "peer-")).transpose()?;
    if !is_https {
        let settings =
            ["peer-auto-tls", "peer-crl-file", "peer-client-cert-file", "peer-client-key-file"];
        security::refuse_without_tls(flags, &settings, "listen-peer-urls")?;
    }
    let shown = protection(tls.as_ref().map(|(files, _)| files));
    let terms = Terms {
        demands: Demands { clients: Protection::Certificate, peers: shown, admin: shown },
        is_for_status: true,
        ..Terms::default()
    };
    Ok(addresses
        .into_iter()
        .map(|(address, _)| Listener { address, tls: tls.clone(), terms })
        .collect())
}

/// No peer is taken there: no certificate for clients stands for one.
fn client_listeners(flags: &Flags) -> Result<Vec<Listener>, FlagError> {
    let has_gateway = flags.boolean("enable-grpc-gateway")?.unwrap_or(true);
    let has_http_urls = flags.text("listen-client-http-urls").is_some();
    let checks_host = security::checks_host(flags)?;
    let mut listeners = Vec::new();
    for (flag, default) in [
        ("listen-client-urls", CLIENT_URL),
        ("listen-client-http-urls", ""),
        ("listen-metrics-urls", ""),
    ] {
        // As in etcd, an address that is listed with both schemes serves both.
        let urls = urls(flags, flag, default)?;
        for address in BTreeSet::from_iter(urls.iter().map(|(it, _)| it.clone())) {
            let [has_plain, has_tls] =
                [false, true].map(|it| urls.contains(&(address.clone(), it)));
            let tls = has_tls.then(|| tls(flags, "")).transpose()?;
            let admin = protection(tls.as_ref().filter(|_| !has_plain).map(|(files, _)| files));
            let is_for_metrics = flag == "listen-metrics-urls";
            let is_http_only = flag == "listen-client-http-urls";
            let clients = if is_for_metrics { Protection::Certificate } else { admin };
            let terms = Terms {
                demands: Demands { clients, peers: Protection::Certificate, admin },
                is_for_status: is_for_metrics || (is_http_only && !has_gateway),
                is_http_only,
                refuses_gateway: !has_gateway || (has_http_urls && !is_http_only),
                checks_host: checks_host && !is_for_metrics,
                is_unix: matches!(address, BindAddress::Unix(_)),
                trusts_loopback: admin == Protection::Tls,
            };
            listeners.push(Listener { address, tls, terms });
        }
    }
    if listeners.iter().all(|it| it.tls.is_none()) {
        security::refuse_without_tls(
            flags,
            &["auto-tls", "client-crl-file"],
            "listen-client-urls",
        )?;
    }
    Ok(listeners)
}

/// A client for the other members' peer URLs.
pub(super) fn peer_connector(config: &NodeConfig) -> Result<Connector, TlsError> {
    let tls = config.tls.as_ref().map(|it| ClientTls::of_node(it, &config.listeners.policy));
    let connector = Connector::new(member::ANSWER_TIME, tls.transpose()?);
    Ok(connector.over_unix_sockets(config.listeners.has_unix_peers))
}

#[cfg(test)]
mod tests {
    use super::{super::flags::tests::read, *};

    fn configured(arguments: &str) -> Result<NodeConfig, FlagError> {
        configure(&read(arguments, &[])?)
    }

    #[test]
    fn flags_keep_their_units() {
        let config = configured(
            "--auto-compaction-retention 2 --heartbeat-interval 250 --election-timeout \
                        1250 --quota-backend-bytes 8589934592",
        )
        .unwrap();
        assert_eq!(config.etcd.history, Some(Duration::from_secs(7200)));
        assert_eq!(
            (config.timers.heartbeat.as_millis(), config.timers.election_timeout.as_millis()),
            (250, 1250)
        );
        assert_eq!(config.etcd.quota_bytes, Some(8 << 30));
        let config =
            configured("--auto-compaction-mode revision --auto-compaction-retention 1000").unwrap();
        assert_eq!((config.etcd.history, config.etcd.history_revisions), (None, Some(1000)));
    }

    #[test]
    fn a_flag_sets_the_lifetime_of_tokens() {
        let ttl = |arguments| configured(arguments).unwrap().etcd.token_ttl.map(|it| it.as_secs());
        assert_eq!(["--auth-token-ttl 7", "--auth-token-ttl 0"].map(ttl), [Some(7), None]);
    }

    #[test]
    fn keepalive_flags_set_the_timers() {
        for (arguments, seconds) in [
            ("--grpc-keepalive-interval 1m --grpc-keepalive-timeout 5s", (60, 5)),
            ("--grpc-keepalive-interval 1ms --grpc-keepalive-timeout 100h", (1, 86_400)),
            ("--grpc-keepalive-interval 0 --grpc-keepalive-timeout 5s", (7200, 20)),
            ("--grpc-keepalive-interval=-1s", (7200, 20)),
        ] {
            let timers = configured(arguments).unwrap().timers;
            let found = (timers.keepalive_interval.as_secs(), timers.keepalive_timeout.as_secs());
            assert_eq!(found, seconds, "{arguments}");
        }
    }

    #[test]
    fn what_would_protect_less_than_it_says_is_refused() {
        let https = "--listen-client-urls https://127.0.0.1:1 --cert-file c --key-file k";
        let auto = "--listen-peer-urls https://127.0.0.1:2 --peer-auto-tls";
        for (arguments, said) in [
            (&*format!("{https} --client-cert-auth"), "--trusted-ca-file: "),
            ("--listen-client-urls https://127.0.0.1:1", "--cert-file: "),
            ("--initial-cluster default=https://a:1", "the same scheme"),
            ("--listen-client-urls tcp://127.0.0.1:1", "is not http://IP:PORT"),
            (&*format!("{https} --client-cert-allowed-hostname a"), "--trusted-ca-file: "),
            (&*format!("{https} --trusted-ca-file a --client-cert-allowed-hostname ,"), "is empty"),
            (
                &*format!("{https} --tls-min-version TLS1.3 --tls-max-version TLS1.2"),
                "not be lower",
            ),
            ("--auth-token-ttl 5m", "number of seconds"),
            ("--auth-token jwt,sign-method=none", "must be one of"),
            ("--auth-token jwt,sign-method=HS256", "shared secret"),
            ("--auth-token jwt,sign-method=RS256", "add priv-key"),
            ("--auto-tls", "without TLS"),
            ("--peer-crl-file a", "without TLS"),
            ("--client-crl-file a", "without TLS"),
            (&*format!("{https} --client-crl-file a"), "--trusted-ca-file: "),
            (&*format!("{auto} --peer-client-cert-auth"), "cannot be verified"),
            (&*format!("{auto} --peer-trusted-ca-file a"), "cannot be verified"),
            (&*format!("{auto} --peer-cert-allowed-cn a"), "cannot be verified"),
            (&*format!("{auto} --peer-crl-file a"), "cannot be verified"),
            ("--initial-cluster a=unix://a:1,b=http://b:1", "all or none"),
            ("--auth-token jwt,ttl=1h,ttl=1m", "at most once"),
            ("--auth-token jwt,tll=1m", "at most once"),
            ("--max-request-bytes 33554433", "at most 33554432"),
            ("--max-txn-ops 100001", "at most 100000"),
        ] {
            assert!(configured(arguments).unwrap_err().to_string().contains(said), "{arguments}");
        }
    }
}
