//! Logs administrative requests with their callers: every attempt in the node's log, and the changes
//! and operators' backups that succeed in the catalog too.

use parking_lot::Mutex;
use roadstead_env::rt::time::Instant;
use roadstead_node::Handle;
use roadstead_spec::GroupId;
use std::{cmp::Ordering, net::SocketAddr, sync::Arc, time::Duration};

/// A node adds at most so many entries to the catalog per window. A command for thousands of groups
/// would otherwise keep the controller busy, and displace all older entries.
const CHANGES_MAX: u32 = 100;
/// Backups of all groups are routine, so they get less room.
const BACKUPS_MAX: u32 = 20;
const WINDOW: Duration = Duration::from_secs(10);
const NAME_BYTES_MAX: usize = 128;
const TEXT_BYTES_MAX: usize = 1024;

/// Who makes a request that takes an operator, for the audit log.
#[derive(Clone, Debug)]
pub struct Caller(String);

impl From<String> for Caller {
    fn from(name: String) -> Self {
        Self(name)
    }
}

impl std::ops::Deref for Caller {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

/// A response extension: the request was a dry run.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct DryRun;

/// A response extension: what the request has done, in words.
#[derive(Clone, Copy, Debug)]
pub struct Done(pub &'static str);

/// The audit log of a node.
#[derive(Debug)]
pub struct AuditLog {
    handle: Handle,
    changes: Window,
    backups: Window,
}

/// Limits the entries of one kind.
#[derive(Debug)]
struct Window {
    kind: &'static str,
    entries_max: u32,
    /// When it began, and the entries since.
    state: Mutex<(Instant, u32)>,
}

/// The audit log for one connection.
#[derive(Debug)]
pub struct Auditor {
    log: Arc<AuditLog>,
    address: SocketAddr,
}

/// A change in progress. It is logged when dropped, so a caller cannot hide it by disconnecting.
#[derive(Debug)]
pub struct Entry {
    log: Arc<AuditLog>,
    caller: Caller,
    change: String,
    outcome: Option<String>,
}

impl AuditLog {
    /// For this node.
    pub fn new(handle: Handle) -> Arc<Self> {
        let window =
            |kind, entries_max| Window { kind, entries_max, state: (Instant::now(), 0).into() };
        let (changes, backups) = (window("changes", CHANGES_MAX), window("backups", BACKUPS_MAX));
        Arc::new(Self { handle, changes, backups })
    }

    /// For a connection from this address.
    pub fn auditor(self: &Arc<Self>, address: SocketAddr) -> Arc<Auditor> {
        Arc::new(Auditor { log: Arc::clone(self), address })
    }

    fn append(&self, window: &Window, caller: &str, change: &str) {
        let mut state = window.state.lock();
        if state.0.elapsed() >= WINDOW {
            *state = (Instant::now(), 0);
        }
        state.1 += 1;
        let omitted =
            || format!("more {} were omitted from the audit log; see the nodes' logs", window.kind);
        match state.1.cmp(&window.entries_max) {
            _ if !self.handle.has_catalog() => {}
            Ordering::Less => self.handle.internal().cluster().audit(caller, change),
            Ordering::Equal => self.handle.internal().cluster().audit(caller, &omitted()),
            Ordering::Greater => {}
        }
    }
}

impl Auditor {
    /// A name with the connection's address.
    pub fn caller(&self, name: &str) -> Caller {
        format!("{} from {}", truncated(name, NAME_BYTES_MAX), self.address).into()
    }

    /// A group as operators know it. The id tells a tenant from others that have had its name.
    pub fn group(&self, group: GroupId) -> String {
        let tenant = self.log.handle.internal().with_catalog(|it| {
            let policy = &it.intent.groups().get(&group)?.tenant.as_ref()?.policy;
            Some(format!("tenant {} (id {}, group {group})", policy.name, policy.id))
        });
        tenant.flatten().unwrap_or_else(|| format!("group {group}"))
    }

    /// To be called before the change is made.
    pub fn begin(&self, name: &str, change: String) -> Entry {
        Entry { log: Arc::clone(&self.log), caller: self.caller(name), change, outcome: None }
    }
}

impl Entry {
    /// The change was made.
    pub fn record(mut self, details: &str) {
        self.change = format!("{} {details}", self.change).trim_end().to_owned();
        self.log.append(&self.log.changes, &self.caller, &self.change);
        self.log("ok");
    }

    /// An operator has saved a group.
    pub fn record_backup(self) {
        self.log.append(&self.log.backups, &self.caller, &self.change);
        self.log("ok");
    }

    /// Writes only to the node's log.
    pub fn log(mut self, outcome: &str) {
        self.outcome = Some(outcome.to_owned());
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let (caller, change) = (&*self.caller, truncated(&self.change, TEXT_BYTES_MAX));
        let outcome = self.outcome.as_deref().unwrap_or("unknown");
        tracing::info!(caller, change, outcome, "administrative request");
    }
}

fn truncated(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}
