//! One node: its process, its files, and what can be done to them.

use super::{Failed, admin::TOKEN, certificates, ground::Ground, names, tenants::DOMAIN};
use crate::{files, liar::Liar};
use roadstead::{
    GroupOptions,
    config::{CatalogOptions, ConfigError, NodeConfig, Protocol},
    keys::SecretKey,
};
use roadstead_harness::cluster::{Around, Process, group_table, peer_table};
use rustix::{
    fs::{FallocateFlags, fallocate, statvfs},
    process::{Pid, Signal, kill_process},
};
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    time::Duration,
};
use tokio::task::spawn_blocking;

/// Kept free on a node's disk for what was accepted when it runs full: the memtables of both
/// databases, twice, and a compaction.
pub(super) const RESERVE_BYTES: u64 = 192 << 20;

/// The PBFT group beside those of the clients.
const PBFT_GROUP: i32 = 1_001;

/// A node of the cluster.
pub(super) struct Node {
    pub(super) id: u32,
    /// Has its configuration, data, log, and the files that say what is wrong with disk and clock.
    folder: PathBuf,
    around: Around,
    trace: PathBuf,
    /// How often an older copy, or an empty folder with `--replaces`, took the place of its data.
    copies: u32,
    /// The id of its store, once it has lost that.
    lost: Option<String>,
    /// Its folder is empty, and it is not told so.
    is_wiped: bool,
    /// Preloaded, it tells the node another time.
    fake_time: Option<String>,
    process: Option<Process>,
}

/// What all nodes have in common.
pub(super) struct Common<'a> {
    pub(super) program: &'a Path,
    pub(super) folder: &'a Path,
    pub(super) ground: Ground,
    pub(super) nodes: u32,
    pub(super) groups: &'a [i32],
    pub(super) protocol: Protocol,
    /// The only node whose file names the groups, and the only founder of the catalog.
    pub(super) founder: Option<u32>,
    pub(super) beside_pbft: bool,
    pub(super) liar: Option<u32>,
    pub(super) has_tls: bool,
    /// Peers are known by name.
    pub(super) by_name: bool,
    pub(super) fake_time: Option<String>,
}

impl Node {
    /// A node that does not run yet, and its folder.
    pub(super) fn new(id: u32, common: &Common<'_>) -> Result<Self, Failed> {
        let folder = common.folder.join(format!("n{id}"));
        // What a liar records proves nothing.
        let trace = if common.liar == Some(id) { &folder } else { common.folder }.join("trace");
        let node = Self {
            id,
            folder,
            around: Around::of(common.program.to_owned(), common.ground.network(id)),
            trace,
            copies: 0,
            lost: None,
            is_wiped: false,
            fake_time: common.fake_time.clone(),
            process: None,
        };
        fs::create_dir_all(node.data()).map_err(Failed::io(node.data()))?;
        node.write("node.toml", &config(id, common))?;
        node.write("fault", "")?;
        node.write("clock", "+0")?;
        let key = node.folder.join("node.key");
        secret(id).save(&key).map_err(|error| Failed::io(&key)(io::Error::other(error)))?;
        Ok(node)
    }

    pub(super) fn config(&self) -> Result<NodeConfig, Failed> {
        let file = self.folder.join("node.toml");
        let failed = |error: ConfigError| Failed::io(&file)(io::Error::other(error.to_string()));
        NodeConfig::load(&file).map_err(failed)
    }

    /// What lies in its name, in its configured groups and in these.
    pub(super) fn liar(&self, seed: u64, more: Vec<GroupOptions>) -> Result<Liar, Failed> {
        let config = self.config()?;
        let keys =
            config.keys.ok_or_else(|| Failed::io(&self.folder)(io::Error::other("no key")))?;
        let groups = config.groups.into_iter().map(Into::into).chain(more).collect();
        Ok(Liar::new(config.node, &keys, groups, seed))
    }

    pub(super) fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    pub(super) fn runs(&self) -> bool {
        self.process.is_some()
    }

    pub(super) fn start(&mut self) -> Result<(), Failed> {
        // No peer hears anything of a wiped folder, and its records are another store's.
        let trace = if self.is_wiped { &self.folder.join("wiped") } else { &self.trace };
        let trace = files::older_copy(trace, self.copies);
        let mut command = self.around.command();
        command
            .arg("nemesis-node")
            .arg("--config")
            .arg(self.folder.join("node.toml"))
            .arg("--trace")
            .arg(trace);
        command.arg("--fault-file").arg(self.folder.join("fault"));
        if self.is_wiped {
            command.arg("--wiped");
        } else if let Some(store) = &self.lost {
            command.arg("--replaces").arg(store);
        }
        if let Some(library) = &self.fake_time {
            command
                .env("LD_PRELOAD", library)
                .env("FAKETIME_TIMESTAMP_FILE", self.folder.join("clock"))
                .env("FAKETIME_NO_CACHE", "1");
            // Only the wall's clock, as an operator or NTP sets it.
            command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("DONT_FAKE_MONOTONIC", "1");
        }
        let program = PathBuf::from(command.get_program());
        let process = Process::start(command, &self.folder.join("log"));
        self.process = Some(process.map_err(Failed::io(program))?);
        Ok(())
    }

    /// SIGKILL, and the end awaited.
    pub(super) fn kill(&mut self) {
        self.process = None;
    }

    /// Unlike [`Process::signal`] it never waits: this thread serves the clients and the wires.
    pub(super) fn signal(&self, signal: Signal) {
        if let Some(Process(child)) = &self.process {
            let _ = kill_process(Pid::from_child(child), signal); // it may have ended by itself
        }
    }

    /// Copies its data, while it does not run.
    pub(super) async fn copy_data(&self) -> Result<(), Failed> {
        replace(self.older_data(), Some(self.data())).await
    }

    /// What [`Node::copy_data`] copied takes the place of its data, while it does not run.
    pub(super) async fn restore_data(&mut self) -> Result<(), Failed> {
        self.copies += 1;
        replace(self.data(), Some(self.older_data())).await
    }

    /// Empties its data folder, while it does not run.
    pub(super) async fn wipe_data(&mut self) -> Result<(), Failed> {
        if self.lost.is_none() {
            // Where an operator finds it.
            let path = self.data().join("identity");
            let text = fs::read_to_string(&path).map_err(Failed::io(&path))?;
            let store = text.lines().find_map(|line| line.strip_prefix("store = "));
            let store = store.ok_or_else(|| Failed::io(&path)(io::Error::other("no store id")))?;
            self.lost = Some(store.trim_matches('"').trim_start_matches("0x").to_owned());
        }
        self.is_wiped = true;
        replace(self.data(), None).await
    }

    /// The same, and it starts with `--replaces` from now on.
    pub(super) async fn replace_data(&mut self) -> Result<(), Failed> {
        self.wipe_data().await?;
        (self.copies, self.is_wiped) = (self.copies + 1, false);
        Ok(())
    }

    fn older_data(&self) -> PathBuf {
        self.folder.join("older")
    }

    /// Asks it to end in order.
    pub(super) fn ask_to_end(&mut self) {
        if let Some(Process(child)) = &mut self.process {
            drop(child.stdin.take());
        }
    }

    /// How it ended, if it did.
    pub(super) fn ended(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.0.try_wait().ok()??;
        self.process = None;
        Some(status)
    }

    /// The last line of its log that is an error.
    pub(super) fn last_error(&self) -> String {
        let log = fs::read_to_string(self.folder.join("log")).unwrap_or_default();
        log.lines()
            .rev()
            .find(|line| line.contains("ERROR") || line.contains("panicked"))
            .unwrap_or("its log has no error")
            .to_owned()
    }

    /// Each sync of its disk takes so much longer from now on.
    pub(super) fn slow_disk(&self, longer: Duration) -> Result<(), Failed> {
        self.write(
            "fault",
            &if longer.is_zero() {
                String::new()
            } else {
                format!("slow commit {}", longer.as_millis())
            },
        )
    }

    /// No sync of its disk ends, until [`Node::slow_disk`] says otherwise.
    pub(super) fn stall_disk(&self) -> Result<(), Failed> {
        self.write("fault", "stall commit")
    }

    /// Its wall clock is ahead by so many seconds from now on.
    pub(super) fn set_clock(&self, ahead: i64) -> Result<(), Failed> {
        self.write("clock", &format!("{ahead:+}"))
    }

    /// Takes the room on its disk, but for so many bytes.
    pub(super) async fn fill_disk(&self, left: u64) -> Result<(), Failed> {
        let (path, data) = (self.filler(), self.data());
        aside(move || {
            let file = File::create(&path).map_err(Failed::io(&path))?;
            let free = || statvfs(&data).map_or(0, |stat| stat.f_bavail * stat.f_frsize);
            let mut taken = 0;
            // In pieces, since the node takes room and gives it back meanwhile.
            while let bytes @ 1.. = free().saturating_sub(left).min(1 << 20)
                && fallocate(&file, FallocateFlags::empty(), taken, bytes).is_ok()
            {
                taken += bytes;
            }
            Ok(())
        })
        .await
    }

    pub(super) fn make_room(&self) {
        let _ = fs::remove_file(self.filler()); // there may be none
    }

    fn filler(&self) -> PathBuf {
        self.data().join("filler")
    }

    /// Replaces a file at once: a node may read it at any moment.
    fn write(&self, name: &str, text: &str) -> Result<(), Failed> {
        let (path, fresh) = (self.folder.join(name), self.folder.join(format!("{name}.fresh")));
        fs::write(&fresh, text).and_then(|()| fs::rename(&fresh, &path)).map_err(Failed::io(path))
    }
}

/// Does long work on files in another thread: this one serves the clients, and the wires between
/// the nodes.
#[expect(clippy::disallowed_methods, reason = "nothing else uses the pool of this program")]
async fn aside(work: impl FnOnce() -> Result<(), Failed> + Send + 'static) -> Result<(), Failed> {
    spawn_blocking(work).await.map_err(|error| Failed::io("a data directory")(error.into()))?
}

/// Replaces what a folder holds by a copy of what another one holds, or by nothing. The folder
/// itself stays: it may be a disk.
async fn replace(folder: PathBuf, by: Option<PathBuf>) -> Result<(), Failed> {
    aside(move || {
        fs::create_dir_all(&folder).map_err(Failed::io(&folder))?;
        for entry in fs::read_dir(&folder).map_err(Failed::io(&folder))? {
            let path = entry.map_err(Failed::io(&folder))?.path();
            if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) }
                .map_err(Failed::io(&path))?;
        }
        by.map_or(Ok(()), |by| copy(&by, &folder))
    })
    .await
}

fn copy(from: &Path, to: &Path) -> Result<(), Failed> {
    fs::create_dir_all(to).map_err(Failed::io(to))?;
    for entry in fs::read_dir(from).map_err(Failed::io(from))? {
        let path = entry.map_err(Failed::io(from))?.path();
        let copied = to.join(path.file_name().unwrap_or_default());
        if path.is_dir() {
            copy(&path, &copied)
        } else {
            fs::copy(&path, &copied).map(drop).map_err(Failed::io(&path))
        }?;
    }
    Ok(())
}

/// Logs that are soon compacted, so that a member that was away needs a snapshot, and so that large
/// values leave small disks their room.
const LIMITS: &str =
    "[limits]\nsnapshot_entries = 1000\nsnapshot_keep_entries = 200\nsnapshot_bytes = 8388608\n";

/// Shorter than many faults, so that the controller rebuilds replicas while they last.
const REPLACE_AFTER: &str = "replace_after = \"3s\"\n";

/// The key of a node; it is no secret.
pub(super) fn secret(id: u32) -> SecretKey {
    SecretKey::from_bytes([id as u8; 32])
}

fn config(id: u32, common: &Common<'_>) -> String {
    let members: Vec<u32> = (1..=common.nodes).collect();
    let mut text = format!(
        "node = {id}\nkey = \"node.key\"\ncluster = \"nemesis\"\ndata = \"data\"\n\n[listen]\n\
         addr = \"{}\"\ninsecure = true\n\n[timers]\nprofile = \"fast\"\n\n{LIMITS}\n[admin]\n\
         token = \"{TOKEN}\"\n\n[storage]\nreserve_bytes = {RESERVE_BYTES}\n",
        common.ground.node(id)
    );
    if common.has_tls {
        text += &certificates::table(id);
    }
    text += &format!("\n[tenants]\ndomain = \"{DOMAIN}\"\n");
    text += &CatalogOptions::table_for(common.founder.map_or(members.len(), |_| 1));
    text += REPLACE_AFTER;
    for peer in members.iter().filter(|peer| **peer != id) {
        let face = common.ground.face((id, *peer));
        let address = if common.by_name { names::name_of(face) } else { face.to_string() };
        text += &peer_table(*peer, &address, Some(&secret(*peer).public()));
    }
    let group = |id, members: &[u32], protocol: Protocol| group_table(id, members, protocol.name());
    let founders = common.founder.map_or_else(|| members.clone(), |founder| vec![founder]);
    if founders.contains(&id) {
        text.extend(common.groups.iter().map(|id| group(*id, &founders, common.protocol)));
    }
    if common.beside_pbft {
        text += &group(PBFT_GROUP, &members, Protocol::Pbft);
    }
    text
}

/// libfaketime, wherever it lies: its package brings a command that knows.
pub(super) fn fake_time() -> Option<String> {
    let output = Command::new("faketime")
        .args(["-m", "2020-01-01", "printenv", "LD_PRELOAD"])
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    text.split([':', ' ', '\n']).find(|part| part.contains("libfaketime")).map(str::to_owned)
}
