//! Summarizes log lines that thousands of groups can write at once, as in a failover.
//!
//! [`group_info!`](crate::group_info) and [`group_warn!`](crate::group_warn) replace `tracing`'s
//! macros for such lines. Each call site logs a few groups per node at its own level. It logs
//! further groups at `debug`, and a short-lived thread then writes one summary of them. This works
//! on any thread and with any subscriber. Errors and audit lines use `tracing` directly.

use parking_lot::{Mutex, MutexGuard};
use roadstead_env::{self as env, Instant, Worker, worker};
use roadstead_spec::GroupId;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tracing::{Dispatch, Span, dispatcher};

/// How many groups a call site logs individually at a time.
const LOGGED_MAX: usize = 16;
/// How long after its last line a group counts toward [`LOGGED_MAX`].
const LOGGED_FOR: Duration = Duration::from_secs(10);
/// The time from the first line in a summary until the summary is written.
const SUMMARY_AFTER: Duration = Duration::from_secs(2);
/// How many group ids a summary lists.
const EXAMPLES_MAX: usize = 8;

/// Like `tracing::info!`, but [summarized](crate::group_log). The first field is `%group` or
/// `group = %id`. A summary repeats the message of its first line, so details belong in fields.
#[macro_export]
macro_rules! group_info {
    ($($line:tt)+) => { $crate::group_event!(info, INFO, $($line)+) };
}

/// Like [`group_info!`](crate::group_info), for warnings.
#[macro_export]
macro_rules! group_warn {
    ($($line:tt)+) => { $crate::group_event!(warn, WARN, $($line)+) };
}

/// Logs an event about a group, unless it goes into a summary.
#[macro_export]
macro_rules! group_event {
    (@message , $text:literal $($arguments:tt)*) => { ::std::format!($text $($arguments)*) };
    (@message $field:tt $($rest:tt)+) => { $crate::group_event!(@message $($rest)+) };
    ($log:ident, $level:ident, %$group:ident, $($rest:tt)+) => {
        $crate::group_event!($log, $level, group = %$group, $($rest)+)
    };
    ($log:ident, $level:ident, group = %$group:expr, $($rest:tt)+) => {
        if ::tracing::enabled!(::tracing::Level::$level) {
            let group = $group;
            let is_summarized = $crate::group_log::summarize(
                (file!(), line!()),
                group,
                || $crate::group_event!(@message , $($rest)+),
                |text, groups, events, examples| {
                    ::tracing::$log!(groups, events, examples, "summary of more groups: {}", text);
                },
            );
            if is_summarized {
                ::tracing::debug!(group = %group, $($rest)+);
            } else {
                ::tracing::$log!(group = %group, $($rest)+);
            }
        }
    };
}

/// A file and a line in it.
type CallSite = (&'static str, u32);
/// The id of the node's span, and the call site.
type Key = (Option<u64>, CallSite);
/// Writes a summary with the level and target of its call site.
type Log = fn(message: &str, groups: usize, events: u64, examples: &str);

#[derive(Default)]
struct Burst {
    /// The groups that are logged individually, with the time of their last line.
    logged: BTreeMap<GroupId, Instant>,
    summary: Option<Summary>,
}

impl Burst {
    fn expire(&mut self, now: Instant) {
        self.logged.retain(|_, at| now.saturating_duration_since(*at) < LOGGED_FOR);
    }

    /// Returns whether the group's line is logged individually.
    fn admit(&mut self, group: GroupId, now: Instant) -> bool {
        self.expire(now);
        let is_admitted = self.logged.len() < LOGGED_MAX || self.logged.contains_key(&group);
        if is_admitted {
            self.logged.insert(group, now);
        }
        is_admitted
    }
}

struct Summary {
    message: String,
    groups: BTreeSet<GroupId>,
    events: u64,
    log: Log,
    span: Span,
    subscriber: Dispatch,
}

impl Summary {
    fn write(self) {
        let Self { message, groups, events, log, span, subscriber } = self;
        let examples = Vec::from_iter(groups.iter().take(EXAMPLES_MAX).map(GroupId::to_string));
        dispatcher::with_default(&subscriber, || {
            let _entered = span.entered();
            log(&message, groups.len(), events, &examples.join(","));
        });
    }
}

/// Never held while a line is written, which can block.
fn bursts() -> MutexGuard<'static, BTreeMap<Key, Burst>> {
    static BURSTS: Mutex<BTreeMap<Key, Burst>> = Mutex::new(BTreeMap::new());
    BURSTS.lock()
}

/// Adds a line to a summary if too many groups write it, and returns whether it did.
pub fn summarize(
    site: CallSite,
    group: GroupId,
    message: impl FnOnce() -> String,
    log: Log,
) -> bool {
    // An additional worker would make a simulated run depend on whether its log is printed.
    if env::simulator().is_some() {
        return false;
    }
    let (span, now) = (Span::current(), Instant::now());
    let key = (span.id().map(|id| id.into_u64()), site);
    let mut all = bursts();
    if !all.contains_key(&key) {
        all.retain(|_, burst| {
            burst.expire(now);
            burst.summary.is_some() || !burst.logged.is_empty()
        });
    }
    let burst = all.entry(key).or_default();
    if burst.admit(group, now) {
        return false;
    }
    let write_later = move || {
        worker::sleep(SUMMARY_AFTER);
        write_summaries(|it| *it == key);
    };
    if burst.summary.is_none() && Worker::spawn("log-summary", write_later).is_err() {
        return false;
    }
    let summary = burst.summary.get_or_insert_with(|| Summary {
        message: message(),
        groups: BTreeSet::new(),
        events: 0,
        log,
        span,
        subscriber: dispatcher::get_default(Dispatch::clone),
    });
    summary.groups.insert(group);
    summary.events += 1;
    true
}

/// Writes all pending summaries now, because the process may be about to exit.
pub fn flush() {
    if env::simulator().is_none() {
        write_summaries(|_| true);
    }
}

fn write_summaries(is_due: impl Fn(&Key) -> bool) {
    let due = Vec::from_iter(
        bursts().iter_mut().filter(|(key, _)| is_due(key)).filter_map(|(_, it)| it.summary.take()),
    );
    due.into_iter().for_each(Summary::write);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_groups_are_always_logged_and_others_again_after_a_burst() {
        let (mut burst, start) = (Burst::default(), Instant::now());
        let mut admit =
            |id, after| burst.admit(GroupId::new(id).unwrap(), start.checked_add(after).unwrap());
        assert!((0..1_000).all(|line| admit(line % 16, Duration::ZERO)));
        assert!(!admit(16, LOGGED_FOR / 2));
        assert!(admit(16, LOGGED_FOR));
    }
}
