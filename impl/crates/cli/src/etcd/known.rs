//! The flags of etcd 3.4 to 3.6, and what becomes of each. Source: etcd's `etcdmain/config.go` and
//! `embed/config.go`.

/// What becomes of a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// It has etcd's meaning.
    Used,
    /// It tunes what is not here. The log names it.
    Unused,
    /// Unless it has its default, it promises what is not kept: why, and what to do.
    Refused { default: &'static str, why: &'static str },
}

/// The first is that of `roadstead node`, which a node that has lost its folder is told to use.
const USED: &str = "replaces \
    name data-dir config-file listen-peer-urls listen-client-urls \
                    listen-client-http-urls listen-metrics-urls initial-advertise-peer-urls \
                    advertise-client-urls initial-cluster initial-cluster-state \
                    initial-cluster-token auto-compaction-mode auto-compaction-retention \
                    quota-backend-bytes max-request-bytes max-txn-ops heartbeat-interval \
                    election-timeout log-level log-format force-new-cluster \
                    self-signed-cert-validity grpc-keepalive-interval grpc-keepalive-timeout \
                    watch-progress-notify-interval experimental-watch-progress-notify-interval";

/// Also used. A contradiction about one of these stops the start. etcd has `client-cert-allowed-cn`
/// only in its file.
const SECURITY: &str = "cert-file key-file trusted-ca-file client-cert-auth client-cert-allowed-cn \
                        client-cert-allowed-hostname peer-cert-file peer-key-file \
                        peer-trusted-ca-file peer-client-cert-auth peer-cert-allowed-cn \
                        peer-cert-allowed-hostname cipher-suites tls-min-version tls-max-version \
                        auth-token auth-token-ttl bcrypt-cost cors host-whitelist \
                        enable-grpc-gateway auto-tls peer-auto-tls client-crl-file peer-crl-file \
                        peer-client-cert-file peer-client-key-file";

/// The used flags that are integers in etcd.
const INTEGERS: &str = "quota-backend-bytes max-request-bytes max-txn-ops heartbeat-interval \
                        election-timeout bcrypt-cost auth-token-ttl self-signed-cert-validity";

const UNUSED: &str = "wal-dir snapshot-count snapshot-catchup-entries max-snapshots max-wals \
                      initial-election-tick-advance pre-vote strict-reconfig-check \
                      backend-batch-interval backend-batch-limit backend-bbolt-freelist-type \
                      max-concurrent-streams max-learners grpc-keepalive-min-time \
                      raft-read-timeout \
                      raft-write-timeout socket-reuse-port socket-reuse-address \
                      enable-pprof metrics logger log-outputs log-output \
                      log-package-levels debug enable-log-rotation log-rotation-config-json \
                      socket-options next-cluster-version-compatible \
                      client-cert-file client-key-file discovery-fallback discovery-proxy \
                      discovery-srv-name proxy-failure-wait proxy-refresh-interval \
                      proxy-dial-timeout proxy-write-timeout proxy-read-timeout v2-deprecation \
                      feature-gates unsafe-no-fsync memory-mlock compaction-batch-limit \
                      compaction-sleep-interval corrupt-check-time compact-hash-check-time \
                      downgrade-check-time warning-apply-duration warning-unary-request-duration \
                      bootstrap-defrag-threshold-megabytes peer-skip-client-san-verification \
                      enable-distributed-tracing discovery-cacert discovery-cert discovery-key \
                      discovery-user discovery-password discovery-dial-timeout \
                      discovery-request-timeout discovery-keepalive-time \
                      discovery-keepalive-timeout discovery-insecure-transport \
                      discovery-insecure-skip-tls-verify";

const UNUSED_PREFIXES: [&str; 2] = ["experimental-", "distributed-tracing-"];

/// Names, their default, and the reason.
const REFUSED: [(&str, &str, &str); 4] = [
    // Fields of `embed.Config` without a JSON name. Go fills them from the file all the same.
    (
        "clienttlsinfo peertlsinfo hostwhitelist listenpeerurls listenclienturls \
         listenclienthttpurls listenmetricsurls lpurls lcurls",
        "",
        "etcd's internal fields are not read; use the documented keys, such as \
         client-transport-security",
    ),
    (
        "discovery discovery-srv discovery-token discovery-endpoints",
        "",
        "discovery is not supported; list the members with --initial-cluster",
    ),
    (
        "enable-v2 experimental-enable-v2v3",
        "false",
        "the v2 API is not supported; switch clients to v3 (in Patroni: `etcd3:`), and remove \
         this setting",
    ),
    ("proxy", "off", "proxy mode is not supported; connect clients directly to the members"),
];

/// `None` if etcd has no such flag.
pub(super) fn fate(flag: &str) -> Option<Fate> {
    let has = |names: &str| contains(names, flag);
    if let Some(&(_, default, why)) = REFUSED.iter().find(|(names, ..)| has(names)) {
        Some(Fate::Refused { default, why })
    } else if has(USED) || has(SECURITY) {
        Some(Fate::Used)
    } else {
        (has(UNUSED) || UNUSED_PREFIXES.iter().any(|it| flag.starts_with(it)))
            .then_some(Fate::Unused)
    }
}

pub(super) fn is_for_security(flag: &str) -> bool {
    contains(SECURITY, flag)
}

pub(super) fn is_integer(flag: &str) -> bool {
    contains(INTEGERS, flag)
}

/// The default of a used flag that needs no value.
pub(super) fn boolean_default(flag: &str) -> Option<bool> {
    match flag {
        "client-cert-auth"
        | "peer-client-cert-auth"
        | "auto-tls"
        | "peer-auto-tls"
        | "force-new-cluster" => Some(false),
        "enable-grpc-gateway" => Some(true),
        _ => None,
    }
}

fn contains(names: &str, flag: &str) -> bool {
    names.split_whitespace().any(|name| name == flag)
}
