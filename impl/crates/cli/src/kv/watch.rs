//! `roadstead kv watch`: prints changes as they happen.
//!
//! It polls the group for the changes since the last revision that it has printed. A response holds
//! whole revisions and the nodes keep no state, so a failover neither skips nor repeats a change.

use super::{
    Target,
    print::{change_json, change_text},
    txn_json::get,
};
use crate::{failure::Failure, output::Output};
use roadstead_api::types::{ErrorBody, ErrorCode};
use roadstead_client::{KvClient, KvFailure, Rejected};
use roadstead_kv::{ChangesRequest, ChangesResponse, KvError, RangeRequest};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::time::Duration;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

const AFTER_HELP: &str = "\
Prints PUT or DELETE, the key and the value on separate lines, as etcdctl does, until Ctrl-C. If a \
node fails, the watch resumes on another node without skipping or repeating a change.

Examples:
  roadstead kv watch hello
  roadstead kv watch user/ --prefix --prev-kv
  roadstead kv watch a c --rev 5 --json";

/// Watch a key, a range of keys, or all keys with a prefix
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// The key, or the start of the range
    #[arg(allow_hyphen_values = true)]
    key: String,
    /// End of the range (exclusive)
    #[arg(conflicts_with = "prefix")]
    end: Option<String>,
    /// Watch all keys that begin with KEY
    #[arg(long)]
    prefix: bool,
    /// Revision to start at; 0 prints only new changes
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(i64).range(0..))]
    rev: i64,
    /// Also print the previous key and value, before the new ones
    #[arg(long)]
    prev_kv: bool,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    args.target.refuse_verify("watch")?;
    let RangeRequest { key, range_end, .. } =
        get(args.target.encoding(), &args.key, args.end.as_deref(), args.prefix)?;
    // No change is that late, so this request returns only the current revision.
    let request = ChangesRequest { key, range_end, from: i64::MAX, prev_kv: args.prev_kv };
    args.target.ask(async |kv| {
        kv.request_discovery();
        let revision = kv.changes(request.clone()).await.map_err(watch_failure)?.revision;
        let from = if args.rev == 0 { revision + 1 } else { args.rev };
        let request = ChangesRequest { from, ..request };
        Watch { kv, request, revision, output }.run(&args.target).await
    })
}

/// Lets scripts tell denied access from a compaction. Other `kv` commands keep their released code.
fn watch_failure(failure: KvFailure) -> Failure {
    let is_denied = matches!(failure, KvFailure::Refused(KvError::Auth(_)));
    match Failure::from(failure) {
        Failure::Failed(body) if is_denied => {
            Failure::Failed(ErrorBody { code: ErrorCode::Forbidden, ..body })
        }
        other => other,
    }
}

struct Watch {
    kv: KvClient,
    request: ChangesRequest,
    /// The group's revision in the last response.
    revision: i64,
    output: Output,
}

impl Watch {
    async fn run(mut self, target: &Target) -> Result<(), Failure> {
        let (group, encoding) = (self.kv.group().get(), target.encoding());
        let mut is_interrupted = false;
        while !is_stdout_closed() {
            match self.kv.changes(self.request.clone()).await {
                Ok(page) => {
                    is_interrupted = false;
                    self.advance(&page)?;
                    for change in &page.changes {
                        self.output.answer(
                            || change_json(group, change, encoding),
                            || change_text(change, encoding),
                        )?;
                    }
                    if page.through < page.revision {
                        continue;
                    }
                }
                Err(KvFailure::Rejected(
                    why @ (Rejected::TimedOut { .. } | Rejected::DeadlineExceeded { .. }),
                )) => {
                    if !std::mem::replace(&mut is_interrupted, true) {
                        let from = self.request.from;
                        self.output.warn(&format!("retrying the watch at revision {from}: {why}"));
                    }
                }
                Err(failure) => return Err(watch_failure(failure)),
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Moves past a page, unless changes have been lost.
    fn advance(&mut self, page: &ChangesResponse) -> Result<(), Failure> {
        let (group, from, oldest) = (self.kv.group(), self.request.from, page.compact_revision);
        if oldest > 0 {
            return Err(Failure::refused(format!(
                "cannot watch group {group}: revision {from} has been compacted; read the keys \
                 again, or continue at the oldest available revision with --group {group} --rev \
                 {oldest}"
            )));
        }
        if page.revision < self.revision {
            return Err(Failure::refused(format!(
                "group {group} went back from revision {} to {}, so it was restored or recreated; \
                 read the keys again and start a new watch",
                self.revision, page.revision
            )));
        }
        (self.revision, self.request.from) = (page.revision, from.max(page.through + 1));
        Ok(())
    }
}

/// Lets `kv watch | head` end without waiting for another change.
fn is_stdout_closed() -> bool {
    let stdout = std::io::stdout();
    let mut polled = [PollFd::new(&stdout, PollFlags::OUT)];
    poll(&mut polled, Some(&Timespec { tv_sec: 0, tv_nsec: 0 })).is_ok()
        && polled[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
}
