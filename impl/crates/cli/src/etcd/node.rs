//! Makes a node's configuration of etcd's flags, but for what [`super::member`] finds out.

use super::{
    flags::Flags,
    security::{self, jwt, tls},
};
use roadstead_base::{
    input,
    settings::{ClusterId, HostPort, Limits, Timers},
};
use roadstead_config::{
    EtcdConfig, EtcdExtras, Extras, LogConfig, LogFormat, LogLevel, NodeConfig, socket_address,
};
use roadstead_kv::{Published, TXN_OPS_MAX};
use roadstead_net::{
    port::{Listener, Listeners, Terms},
    tls::{Demands, Protection},
};
use roadstead_spec::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::PathBuf,
    time::Duration,
};

// etcd's defaults.
const PEER_URL: &str = "http://localhost:2380";
const CLIENT_URL: &str = "http://localhost:2379";
const REQUEST_BYTES: u64 = 3 << 19;

pub(super) fn name(flags: &Flags) -> &str {
    flags.text("name").unwrap_or("default")
}

pub(super) fn data_dir(flags: &Flags) -> PathBuf {
    flags.text("data-dir").map_or_else(|| format!("{}.etcd", name(flags)).into(), PathBuf::from)
}

pub(super) fn advertised(flags: &Flags) -> Result<HostPort, String> {
    let first = |urls: &str| input::url(input::list(urls).next()?).0.parse().ok();
    let named = flags.parsed("initial-advertise-peer-urls", "a list of http://HOST:PORT", first)?;
    named.or_else(|| first(PEER_URL)).ok_or_else(|| "no peer URL".to_owned())
}

pub(super) fn log(flags: &Flags) -> LogConfig {
    let level = match flags.text("log-level") {
        Some("debug") => LogLevel::Debug,
        Some("warn") => LogLevel::Warn,
        Some("error" | "panic" | "fatal") => LogLevel::Error,
        _ => LogLevel::Info,
    };
    LogConfig {
        format: if flags.text("log-format") == Some("json") {
            LogFormat::Json
        } else {
            LogFormat::Text
        },
        level,
    }
}

pub(super) fn configure(flags: &Flags) -> Result<(NodeConfig, Extras), String> {
    check_limits(flags)?;
    let mut extras = Extras::default();
    let mut listeners = peer_listeners(flags)?.into_iter();
    let own =
        listeners.next().ok_or_else(|| flags.refuse("listen-peer-urls", "it names no URL"))?;
    let (tls, policy) = own.tls.unzip();
    (extras.listeners.policy, extras.listeners.terms) =
        (policy.unwrap_or_default(), Some(own.terms));
    extras.listeners.further = listeners.chain(client_listeners(flags)?).collect();
    let mut addresses = BTreeSet::from([own.address]);
    if let Some(twice) = extras.listeners.further.iter().find(|it| !addresses.insert(it.address)) {
        return Err(format!(
            "{} is in two of the --listen-*-urls; each needs a port of its own",
            twice.address
        ));
    }
    let names = |flag| flags.list(flag).into_iter().filter(|it| it != "*");
    extras.browsers.origins = names("cors")
        .map(|it| it.parse())
        .collect::<Result<_, _>>()
        .map_err(|why| flags.refuse("cors", &format!("{why}")))?;
    extras.browsers.hosts = names("host-whitelist")
        .map(|it| it.parse())
        .collect::<Result<_, _>>()
        .map_err(|why| flags.refuse("host-whitelist", &format!("{why}")))?;
    let config = NodeConfig {
        node: NodeId(1),
        cluster: ClusterId(0),
        listen: own.address,
        data: PathBuf::new(),
        peers: BTreeMap::new(),
        keys: None,
        header: Default::default(),
        groups: Vec::new(),
        etcd: keys(flags, &mut extras.etcd)?,
        timers: timers(flags)?,
        limits: Limits::default(),
        reserve_bytes: None,
        tls,
        admin_token: None,
        log: log(flags),
    };
    Ok((config, extras))
}

/// Reads the certificates once, so that an error says which of the two sets it is about.
pub(super) fn check_files(
    flags: &Flags,
    config: &NodeConfig,
    extras: &Extras,
) -> Result<(), String> {
    let open = |listeners: Listeners, own, whose: &str| {
        let opened = listeners.open(own, config.node).map(drop);
        opened.map_err(|error| format!("the certificate, key and authority for {whose}: {error}"))
    };
    open(
        Listeners { further: Vec::new(), ..extras.listeners.clone() },
        config.tls.as_ref(),
        "peers",
    )?;
    open(extras.listeners.clone(), None, "clients")?;
    let is_plain = |it: &&Listener| it.tls.is_none() && !it.terms.is_for_status;
    let clients = extras.listeners.further.iter().filter(is_plain).map(|it| ("", it.address));
    let peers = config.tls.is_none().then_some(("peer-", config.listen));
    for (prefix, address) in clients.chain(peers) {
        let of_tls =
            ["cert-file", "trusted-ca-file", "client-cert-auth"].map(|it| format!("{prefix}{it}"));
        let Some(flag) = of_tls.iter().find(|it| flags.restricts(it)) else { continue };
        tracing::warn!(
            "{}",
            flags
                .refuse(flag, &format!("{address} is http://, so it serves anybody in plain text"))
        );
    }
    Ok(())
}

/// All members must refuse the same requests, so these two limits are part of the service.
fn check_limits(flags: &Flags) -> Result<(), String> {
    for (flag, limit) in [("max-request-bytes", REQUEST_BYTES), ("max-txn-ops", TXN_OPS_MAX as u64)]
    {
        match flags.parsed(flag, "a number", input::size)? {
            Some(asked) if asked > limit => {
                return Err(flags.refuse(
                    flag,
                    &format!(
                        "the limit is {limit}, and cannot be raised; leave the setting out if \
                              your clients stay below"
                    ),
                ));
            }
            Some(asked) if asked < limit => tracing::warn!(
                "{}",
                flags.refuse(flag, &format!("the limit is {limit}, and cannot be lowered"))
            ),
            _ => {}
        }
    }
    Ok(())
}

fn timers(flags: &Flags) -> Result<Timers, String> {
    let time = |flag| {
        flags.parsed(flag, "a number of milliseconds", |it| {
            input::duration(it, Duration::from_millis(1))
        })
    };
    let usual = Timers::default();
    let heartbeat = time("heartbeat-interval")?.unwrap_or(usual.heartbeat);
    let timers = Timers {
        heartbeat,
        election_timeout: time("election-timeout")?.unwrap_or(usual.election_timeout),
        ..usual
    };
    timers
        .check()
        .map(|()| timers)
        .map_err(|why| format!("--heartbeat-interval and --election-timeout: {why}"))
}

/// How keys are kept and served.
fn keys(flags: &Flags, extras: &mut EtcdExtras) -> Result<EtcdConfig, String> {
    let mut config = EtcdConfig { jwt: jwt(flags)?, ..EtcdConfig::default() };
    extras.bcrypt_cost = security::bcrypt_cost(flags)?;
    let client_urls = Some(flags.list("advertise-client-urls")).filter(|urls| !urls.is_empty());
    extras.member = Some(Published {
        name: name(flags).to_owned(),
        client_urls: client_urls.unwrap_or_else(|| vec![CLIENT_URL.to_owned()]),
    });
    let bytes = |text: &str| if text.starts_with('-') { Some(0) } else { input::size(text) };
    extras.quota_bytes =
        flags.parsed("quota-backend-bytes", "a number of bytes", bytes)?.filter(|it| *it > 0);
    let retention = "auto-compaction-retention";
    let is_revision = |mode: &str| ["periodic", "revision"].iter().position(|it| *it == mode);
    if flags.parsed("auto-compaction-mode", "periodic or revision", is_revision)? == Some(1) {
        extras.history_revisions = flags
            .parsed(retention, "a number of revisions", |it| it.parse().ok())?
            .filter(|it| *it > 0);
    } else {
        let time = flags.parsed(retention, "a number of hours, or a time such as 30m", |it| {
            input::duration(it, Duration::from_secs(3600))
        })?;
        config.history = time.filter(|it| !it.is_zero()).map(|it| it.max(Duration::from_secs(1)));
    }
    for flag in ["experimental-watch-progress-notify-interval", "watch-progress-notify-interval"] {
        let time = flags
            .parsed(flag, "a time such as 5s", |it| input::duration(it, Duration::from_secs(1)))?;
        config.progress = time
            .filter(|it| !it.is_zero())
            .map(|it| it.max(Duration::from_millis(100)))
            .or(config.progress);
    }
    Ok(config)
}

/// The addresses of a flag, each once, and whether each speaks TLS.
fn urls(flags: &Flags, flag: &str, default: &str) -> Result<Vec<(SocketAddr, bool)>, String> {
    let mut all = Vec::new();
    for url in input::list(flags.text(flag).unwrap_or(default)) {
        let (address, is_https) = input::url(url);
        let read = socket_address(address).zip(is_https);
        let read = read.ok_or_else(|| {
            flags.refuse(flag, &format!("{url:?} is not http://IP:PORT or https://IP:PORT"))
        })?;
        if !all.contains(&read) {
            all.push(read);
        }
    }
    Ok(all)
}

/// Clients are not served there: the client URLs may be closed to those who reach these.
fn peer_listeners(flags: &Flags) -> Result<Vec<Listener>, String> {
    let addresses = urls(flags, "listen-peer-urls", PEER_URL)?;
    let is_https = addresses.first().is_some_and(|(_, is_https)| *is_https);
    let others = flags
        .list("initial-cluster")
        .into_iter()
        .filter_map(|it| input::url(it.split_once('=')?.1).1);
    if addresses.iter().map(|(_, it)| *it).chain(others).any(|it| it != is_https) {
        return Err(flags.refuse(
            "listen-peer-urls",
            "all peer URLs, also in --initial-cluster, must be http:// or all https://",
        ));
    }
    let tls = is_https.then(|| tls(flags, "peer-")).transpose()?;
    let shown = if is_https { Protection::Certificate } else { Protection::Plain };
    let terms = Terms {
        demands: Demands { clients: Protection::Certificate, peers: shown, admin: shown },
        is_for_status: true,
        ..Terms::default()
    };
    Ok(addresses
        .into_iter()
        .map(|(address, _)| Listener { address, tls: tls.clone(), terms, is_open: None })
        .collect())
}

/// No peer is taken there: no certificate for clients stands for one.
fn client_listeners(flags: &Flags) -> Result<Vec<Listener>, String> {
    let has_gateway = flags.boolean("enable-grpc-gateway")?.unwrap_or(true);
    let has_http_urls = flags.text("listen-client-http-urls").is_some();
    let checks_host = security::checks_host(flags)?;
    let mut listeners = Vec::new();
    for (flag, default) in [
        ("listen-client-urls", CLIENT_URL),
        ("listen-client-http-urls", ""),
        ("listen-metrics-urls", ""),
    ] {
        for (address, is_https) in urls(flags, flag, default)? {
            let tls = is_https.then(|| tls(flags, "")).transpose()?;
            let admin = match &tls {
                None => Protection::Plain,
                Some((files, _)) if files.ca.as_os_str().is_empty() => Protection::Tls,
                Some(_) => Protection::Certificate,
            };
            let is_for_metrics = flag == "listen-metrics-urls";
            let is_http_only = flag == "listen-client-http-urls";
            let clients = if is_for_metrics { Protection::Certificate } else { admin };
            let terms = Terms {
                demands: Demands { clients, peers: Protection::Certificate, admin },
                is_for_status: is_for_metrics || (is_http_only && !has_gateway),
                is_http_only,
                refuses_gateway: !has_gateway || (has_http_urls && !is_http_only),
                checks_host: checks_host && !is_for_metrics,
            };
            listeners.push(Listener { address, tls, terms, is_open: None });
        }
    }
    Ok(listeners)
}

#[cfg(test)]
mod tests {
    use super::{super::flags::tests::read, *};

    fn configured(arguments: &str) -> Result<(NodeConfig, Extras), String> {
        configure(&read(arguments, &[])?)
    }

    #[test]
    fn flags_keep_their_units() {
        let (config, extras) = configured(
            "--auto-compaction-retention 2 --heartbeat-interval 250 --election-timeout \
                        1250 --quota-backend-bytes 8589934592",
        )
        .unwrap();
        assert_eq!(config.etcd.history, Some(Duration::from_secs(7200)));
        assert_eq!(
            (config.timers.heartbeat.as_millis(), config.timers.election_timeout.as_millis()),
            (250, 1250)
        );
        assert_eq!(extras.etcd.quota_bytes, Some(8 << 30));
        let (config, extras) =
            configured("--auto-compaction-mode revision --auto-compaction-retention 1000").unwrap();
        assert_eq!((config.etcd.history, extras.etcd.history_revisions), (None, Some(1000)));
    }

    #[test]
    fn what_would_protect_less_than_it_says_is_refused() {
        let https = "--listen-client-urls https://127.0.0.1:1 --cert-file c --key-file k";
        for (arguments, said) in [
            (&*format!("{https} --client-cert-auth"), "--trusted-ca-file: "),
            ("--listen-client-urls https://127.0.0.1:1", "--cert-file: "),
            ("--initial-cluster default=https://a:1", "all https://"),
            ("--listen-client-urls unix://socket:0", "is not http://IP:PORT"),
            (&*format!("{https} --client-cert-allowed-hostname a"), "--trusted-ca-file: "),
            (&*format!("{https} --trusted-ca-file a --client-cert-allowed-hostname ,"), "no name"),
            (&*format!("{https} --tls-min-version TLS1.3 --tls-max-version TLS1.2"), "below"),
            ("--auth-token-ttl 60", "do not expire"),
            ("--auth-token=", "disables password logins"),
            ("--auth-token jwt,ttl=1h,ttl=1m", "at most once"),
            ("--auth-token jwt,tll=1m", "at most once"),
            ("--max-request-bytes 10485760", "cannot be raised"),
        ] {
            assert!(configured(arguments).unwrap_err().contains(said), "{arguments}");
        }
    }
}
