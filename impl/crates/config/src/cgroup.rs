//! Reads the memory limit of the process's cgroup, and derives a node's memory budget from it.

use std::{
    fs,
    num::NonZero,
    path::{Component, Path, PathBuf},
};

/// The lowest memory limit of a cgroup and its ancestors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MemoryLimit {
    bytes: u64,
    /// An ancestor's limit also covers other cgroups, such as all pods of a machine.
    is_inherited: bool,
}

impl MemoryLimit {
    /// Reads the limit of this process from the file system at `root`, which is `/` except in tests.
    /// Returns `None` if it is unreadable, or above the machine's memory.
    pub fn read(root: &Path) -> Option<Self> {
        let cgroups = read(&root.join("proc/self/cgroup"))?;
        let mounts = read(&root.join("proc/self/mountinfo"))?;
        let machine = field(&root.join("proc/meminfo"), "MemTotal:").map(|kib| kib << 10);
        // lxcfs reports the limit itself as the machine's memory.
        let is_real = |limit: &Self| limit.bytes <= machine.unwrap_or(UNLIMITED);
        let mounts = mounts.lines().filter_map(Mount::parse);
        mounts.filter_map(|mount| mount.limit(root, &cgroups)).min().filter(is_real)
    }

    /// The limit.
    pub const fn bytes(self) -> u64 {
        self.bytes
    }

    /// The part of one of these nodes; see [`Self::budget`].
    pub fn share(self, nodes: Option<NonZero<u64>>) -> u64 {
        self.bytes / nodes.map_or(1, NonZero::get)
    }

    /// The default of `memory_bytes` for a node that would otherwise use `usual` bytes. `nodes` share
    /// the cgroup equally; with `None`, it belongs to an application that embeds the node.
    ///
    /// Half of the limit is left for key indexes, clients and the page cache. The budget exceeds
    /// `usual` only if the limit is meant for the nodes alone, and then leaves three quarters.
    pub fn budget(self, usual: u64, nodes: Option<NonZero<u64>>) -> u64 {
        let share = self.share(nodes);
        let is_dedicated = nodes.is_some() && !self.is_inherited;
        usual.clamp(if is_dedicated { share / 4 } else { 0 }, share / 2)
    }
}

/// Version 1 reports "no limit" as `i64::MAX`, rounded down to the page size.
const UNLIMITED: u64 = 1 << 62;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    V1,
    V2,
}

/// A mounted cgroup hierarchy that may have the memory controller.
struct Mount {
    version: Version,
    /// The cgroup that appears at the mount point.
    top: PathBuf,
    point: PathBuf,
}

impl Mount {
    /// Parses a line of `mountinfo`; see proc(5).
    fn parse(line: &str) -> Option<Self> {
        let (mount, file_system) = line.split_once(" - ")?;
        let version = match Vec::from_iter(file_system.split(' '))[..] {
            ["cgroup2", ..] => Version::V2,
            ["cgroup", _, options] if names_memory(options) => Version::V1,
            _ => return None,
        };
        let mut paths = mount.split(' ').skip(3).map(unescape);
        Some(Self { version, top: paths.next()?, point: paths.next()? })
    }

    fn limit(&self, root: &Path, cgroups: &str) -> Option<MemoryLimit> {
        let (point, own) = (root.join(self.point.strip_prefix("/").ok()?), self.find(cgroups)?);
        let (files, hidden): (&[&str], _) = match self.version {
            // This figure includes the ancestors that a container cannot see.
            Version::V1 => (
                &["memory.limit_in_bytes"],
                field(&point.join(own).join("memory.stat"), "hierarchical_memory_limit "),
            ),
            Version::V2 => (&["memory.max", "memory.high"], None),
        };
        let visible = own.ancestors().filter_map(|cgroup| {
            let limits = files.iter().filter_map(|file| field(&point.join(cgroup).join(file), ""));
            Some(MemoryLimit { bytes: limits.min()?, is_inherited: cgroup != own })
        });
        visible.chain(hidden.map(|bytes| MemoryLimit { bytes, is_inherited: true })).min()
    }

    /// The process's cgroup relative to the mount point, if it is visible there.
    fn find<'a>(&self, cgroups: &'a str) -> Option<&'a Path> {
        let mut lines = cgroups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let (_, path) = lines.find(|(controllers, _)| match self.version {
            Version::V1 => names_memory(controllers),
            Version::V2 => controllers.is_empty(),
        })?;
        let path = Path::new(path).strip_prefix(&self.top).ok()?;
        // The path of a process outside its cgroup namespace begins with "..".
        path.components().all(|part| matches!(part, Component::Normal(_))).then_some(path)
    }
}

fn names_memory(list: &str) -> bool {
    list.split(',').any(|name| name == "memory")
}

fn unescape(path: &str) -> PathBuf {
    let escapes = [(r"\040", " "), (r"\011", "\t"), (r"\012", "\n"), (r"\134", r"\")];
    escapes.iter().fold(path.to_owned(), |path, (code, text)| path.replace(code, text)).into()
}

/// The number after `name` at the start of a line. "max" is none.
fn field(file: &Path, name: &str) -> Option<u64> {
    let text = read(file)?;
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// The name of an unrelated mount need not be UTF-8.
fn read(file: &Path) -> Option<String> {
    Some(String::from_utf8_lossy(&fs::read(file).ok()?).into_owned())
}
