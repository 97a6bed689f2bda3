//! The standard process metrics of Prometheus client libraries, under the names that dashboards and
//! alerts expect. They are read from Linux's `/proc`, and omitted where that is unreadable.

#![expect(clippy::disallowed_methods, reason = "/proc describes the real process")]

use rustix::{
    process::{Resource, getrlimit},
    time::{ClockId, clock_gettime},
};
use std::fs;

/// Of this process, now. Source: "Process metrics" in Prometheus' guide for writing client
/// libraries.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Process {
    /// User and system time.
    pub(super) cpu_seconds: f64,
    /// Since the epoch.
    pub(super) start_seconds: f64,
    /// Address space.
    pub(super) virtual_bytes: f64,
    /// Memory that is really there.
    pub(super) resident_bytes: f64,
    /// Threads.
    pub(super) threads: f64,
    /// Open files, connections included.
    pub(super) open_files: f64,
    /// How many there may be; `None`: any number.
    pub(super) open_files_max: Option<f64>,
}

/// In what `/proc` counts the time of a start, on every architecture of today. Source: `USER_HZ`,
/// proc_pid_stat(5).
const TICKS_PER_SECOND: f64 = 100.0;

impl Process {
    /// Reads `/proc`; `None` where there is none.
    pub(super) fn read() -> Option<Self> {
        let read = |path| fs::read_to_string(path).ok();
        let (status, cpu) = (read("/proc/self/status")?, clock_gettime(ClockId::ProcessCPUTime));
        Some(Self {
            cpu_seconds: cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9,
            start_seconds: number(&read("/proc/stat")?, "btime ")?
                + start_ticks(&read("/proc/self/stat")?)? / TICKS_PER_SECOND,
            virtual_bytes: number(&status, "VmSize:")? * 1024.0,
            resident_bytes: number(&status, "VmRSS:")? * 1024.0,
            threads: number(&status, "Threads:")?,
            // The listing holds the folder itself open.
            open_files: fs::read_dir("/proc/self/fd").ok()?.count().saturating_sub(1) as f64,
            open_files_max: getrlimit(Resource::Nofile).current.map(|files| files as f64),
        })
    }
}

/// The number behind a name at the beginning of a line.
fn number(text: &str, name: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// When the process started, in ticks since the machine did: field 22 of `/proc/self/stat`. Field 2
/// is the program's name, which may hold spaces and brackets; the third one stands behind the last
/// of them.
fn start_ticks(stat: &str) -> Option<f64> {
    stat.rsplit_once(')')?.1.split_whitespace().nth(22 - 3)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_brackets_moves_no_field() {
        assert_eq!(
            start_ticks(
                "77 (a) b (c)) S 1 77 77 0 -1 4194560 5 0 0 0 120 30 0 0 20 0 9 0 5000 1048576 256"
            ),
            Some(5000.0)
        );
        assert_eq!(start_ticks("77 (a) S 1"), None);
    }

    /// Goal: the numbers are this process's. Method: what is known of a test that has just begun.
    #[test]
    #[expect(
        clippy::disallowed_methods,
        reason = "the start is reported as a time of the wall's clock"
    )]
    fn this_process_is_described() {
        let process = Process::read().unwrap();
        let now = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap()
            .as_secs_f64();
        assert!((now - 3600.0..now + 2.0).contains(&process.start_seconds), "{process:?} at {now}");
        assert!(
            process.resident_bytes > 1e6 && process.virtual_bytes > process.resident_bytes,
            "{process:?}"
        );
        assert!(
            process.threads >= 1.0 && process.open_files >= 3.0 && process.cpu_seconds >= 0.0,
            "{process:?}"
        );
        let files: Vec<_> = (0..20).map(|_| fs::File::open("/dev/null").unwrap()).collect();
        assert!(
            Process::read().unwrap().open_files >= process.open_files + files.len() as f64 / 2.0
        );
    }
}
