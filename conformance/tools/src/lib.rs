//! Programs and rights that some tests use beside Rust.
//!
//! Where one is missing, the tests that need it are left out, and the last test program of the
//! workspace says which, why, and how to run them. With the variable `CI` set a missing one is a
//! failure: there everything runs.

pub mod dns;
mod ports;

pub use ports::free_address;

use std::{
    collections::BTreeMap,
    env, fmt, fs, io,
    panic::Location,
    path::{Path, PathBuf},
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
    /// All of them.
    pub const ALL: [Self; 8] = [
        Self::Etcd,
        Self::Etcdctl,
        Self::Faketime,
        Self::Networks,
        Self::Root,
        Self::SmallDisks,
        Self::TlsClients,
        Self::Tlc,
    ];

    /// What to do to have it.
    pub const fn advice(self) -> &'static str {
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
            Self::Etcd => command("etcd", &["--version"]),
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

/// Whether the calling test may use this tool. If not, the test returns, and its place is noted for
/// the summary.
///
/// # Panics
/// If the tool is missing and the variable `CI` is set.
#[track_caller]
pub fn has(tool: Tool) -> bool {
    if tool.is_here() {
        return true;
    }
    assert!(
        env::var_os("CI").is_none(),
        "{tool} is missing, and in CI nothing is left out: {}",
        tool.advice()
    );
    let place = Location::caller();
    println!("left out, since this machine lacks {tool}");
    if let Err(error) = note(&folder(), tool, place) {
        println!("and the summary will not say so: {error}");
    }
    false
}

fn note(folder: &Path, tool: Tool, place: &Location<'_>) -> io::Result<()> {
    let folder = folder.join(format!("{tool:?}"));
    fs::create_dir_all(&folder)?;
    fs::write(folder.join(format!("{}:{}", place.file().replace('/', "|"), place.line())), "")
}

/// What tests of earlier programs left out, by tool: `FILE:LINE` of each. Taken: the next call
/// finds nothing.
pub fn take_left_out() -> BTreeMap<Tool, Vec<String>> {
    let folder = folder();
    let places = |tool: Tool| {
        let files = fs::read_dir(folder.join(format!("{tool:?}"))).into_iter().flatten().flatten();
        let mut places: Vec<String> =
            files.map(|file| file.file_name().to_string_lossy().replace('|', "/")).collect();
        places.sort();
        (tool, places)
    };
    let left_out =
        Tool::ALL.map(places).into_iter().filter(|(_, places)| !places.is_empty()).collect();
    // If it stays, the next summary says more than happened since this one.
    let _ = fs::remove_dir_all(&folder);
    left_out
}

/// Beside the test programs, which all lie in one folder.
fn folder() -> PathBuf {
    let program = env::current_exe().unwrap_or_default();
    program.parent().unwrap_or(Path::new(".")).join("left-out")
}
