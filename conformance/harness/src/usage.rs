//! What a process and its folder use, as Linux counts it.

use std::{fs, os::unix::fs::MetadataExt, path::Path};

/// CPU time and memory of a process.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// User and system time of all threads so far.
    pub cpu_seconds: f64,
    /// Memory that is not swapped out.
    pub resident_bytes: u64,
    /// Of that, what no file backs: the heap and the stacks.
    pub anonymous_bytes: u64,
}

/// Linux counts CPU time of processes in hundredths of a second, whatever the kernel's own tick is
/// (`USER_HZ`, proc_pid_stat(5)).
const TICKS_PER_SECOND: f64 = 100.0;

impl Usage {
    /// Of a process that runs.
    pub fn of(pid: u32) -> Self {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
        // The name is in parentheses and may hold anything; utime and stime are the 12th and 13th
        // fields after it.
        let fields: Vec<&str> = stat.rsplit_once(')').unwrap().1.split_whitespace().collect();
        let ticks = fields[11].parse::<f64>().unwrap() + fields[12].parse::<f64>().unwrap();
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        let bytes = |name| {
            let size = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
            size.trim().trim_end_matches(" kB").parse::<u64>().unwrap() << 10
        };
        Self {
            cpu_seconds: ticks / TICKS_PER_SECOND,
            resident_bytes: bytes("VmRSS:"),
            anonymous_bytes: bytes("RssAnon:"),
        }
    }
}

/// What the files below a folder take on the disk, in bytes.
pub fn disk_usage(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(folder) => folder.flatten().map(|entry| disk_usage(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.blocks() * 512),
    }
}
