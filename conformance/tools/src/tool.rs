//! Programs and privileges that some tests need besides Rust.
//!
//! Such a test is ignored by default. When it is asked for, a missing tool fails it.

use std::{
    collections::BTreeMap,
    env, fmt,
    path::Path,
    process::{Command, Stdio},
    sync::{Mutex, PoisonError},
};

/// What a test may need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tool {
    /// An etcd server, to compare with.
    Etcd,
    /// etcd's command line.
    Etcdctl,
    /// libfaketime, which sets the clock of a process.
    Faketime,
    /// A network of namespaces whose links carry only so much: root or user namespaces, `unshare`,
    /// `ip` and `tc`.
    Networks,
    /// The rights of root, to answer on a port below 1024.
    Root,
    /// A small disk in a mount namespace of its own: root or user namespaces, `unshare`, `nsenter`
    /// and `mount`.
    SmallDisks,
    /// `curl` and `openssl`, to speak TLS with a node.
    TlsClients,
    /// TLC, the model checker of TLA+: Java, Python, and the package index or a cache that has TLC.
    Tlc,
}

impl Tool {
    /// What to do to have it.
    const fn advice(self) -> &'static str {
        match self {
            Self::Etcd | Self::Etcdctl => "install it (on Debian .ci/etcd does, as root)",
            Self::Faketime | Self::Networks | Self::SmallDisks => {
                "install what is missing (on Debian .ci/fault-tools does, as root)"
            }
            Self::Root => "be root, in a container for example",
            Self::TlsClients => "install both (on Debian: apt-get install curl openssl)",
            Self::Tlc => "install Java (on Debian .ci/java does, as root)",
        }
    }

    fn probe(self) -> Command {
        let command = |program: &str, args: &[&str]| {
            let mut command = Command::new(program);
            command.args(args);
            command
        };
        match self {
            Self::Etcd => {
                let mut etcd = etcd();
                etcd.arg("--version");
                etcd
            }
            Self::Etcdctl => command("etcdctl", &["help"]),
            Self::Faketime => command("faketime", &["-m", "2020-01-01", "true"]),
            Self::Networks => {
                let inside = "mount -t tmpfs probe /run && ip link add probe type bridge && tc \
                              qdisc add dev probe root tbf rate 100mbit burst 128k latency 50ms";
                let script = format!(
                    "unshare --net --mount sh -c '{inside}' || unshare --map-root-user --net \
                     --mount sh -c '{inside}'"
                );
                command("sh", &["-c", &script])
            }
            Self::Root => command("sh", &["-c", "[ $(id -u) = 0 ]"]),
            Self::SmallDisks => {
                let inside = "mount -t tmpfs roadstead-test /mnt && command -v nsenter";
                let script = format!(
                    "unshare --mount sh -c '{inside}' || unshare --map-root-user --mount sh -c \
                     '{inside}'"
                );
                command("sh", &["-c", &script])
            }
            Self::TlsClients => command("sh", &["-c", "curl --version && openssl version"]),
            Self::Tlc => {
                command(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tla/check"), &["tools"])
            }
        }
    }

    /// Whether this machine has it; asked once per test program.
    fn is_here(self) -> bool {
        static KNOWN: Mutex<BTreeMap<Tool, bool>> = Mutex::new(BTreeMap::new());
        *KNOWN.lock().unwrap_or_else(PoisonError::into_inner).entry(self).or_insert_with(|| {
            let quiet = self
                .probe()
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .status();
            quiet.is_ok_and(|status| status.success())
        })
    }
}

impl fmt::Display for Tool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Etcd => "an etcd server",
            Self::Etcdctl => "etcdctl",
            Self::Faketime => "faketime",
            Self::Networks => "networks of namespaces (root or user namespaces, unshare, ip, tc)",
            Self::Root => "the rights of root",
            Self::SmallDisks => {
                "small disks in a mount namespace (root or user namespaces, unshare, nsenter, \
                 mount)"
            }
            Self::TlsClients => "curl and openssl",
            Self::Tlc => "TLC (Java, Python)",
        })
    }
}

/// Fails the calling test, with advice, if the tool is missing. Mark that test
/// `#[ignore = "needs …"]`.
#[track_caller]
pub fn require(tool: Tool) {
    assert!(tool.is_here(), "this test needs {tool}: {}", tool.advice());
}

/// The etcd server to compare with: the program that `ETCD` names, or else the one in `PATH`.
pub fn etcd() -> Command {
    Command::new(env::var_os("ETCD").unwrap_or_else(|| "etcd".into()))
}

/// Checks a snapshot with the tools of that etcd, and restores it as a cluster of one member.
#[track_caller]
pub fn restore_for_etcd(snapshot: &Path, data_dir: &Path, name: &str, peer_url: &str) {
    let beside = |program| Command::new(Path::new(etcd().get_program()).with_file_name(program));
    // Before 3.5, these commands were part of etcdctl.
    let program = if beside("etcdutl").output().is_ok() { "etcdutl" } else { "etcdctl" };
    let (mut status, mut restore) = (beside(program), beside(program));
    status.args(["snapshot", "status"]);
    restore.args(["snapshot", "restore", "--name", name, "--data-dir"]).arg(data_dir);
    restore.args(["--initial-cluster", &format!("{name}={peer_url}")]);
    restore.args(["--initial-advertise-peer-urls", peer_url]);
    for mut command in [status, restore] {
        let ended = command.arg(snapshot).output();
        assert!(ended.as_ref().is_ok_and(|it| it.status.success()), "{command:?}: {ended:?}");
    }
}
