//! `roadstead kv watch`: prints changes as they happen.
//!
//! It polls each group for the changes since the last revision that it has printed. A response holds
//! whole revisions and the nodes keep no state, so a failover neither skips nor repeats a change.

use super::{
    Target,
    print::{change_json, change_text},
    route::{At, DEFAULT_GROUP, Place},
    txn_json::get,
};
use crate::{block_on, failure::Failure, output::Output};
use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use roadstead_base::{
    api_types::{ErrorBody, ErrorCode, RoutedParts},
    hex,
};
use roadstead_client::{KvClient, KvFailure, Rejected};
use roadstead_kv::{ChangesRequest, ChangesResponse, KvError, RangeRequest};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::{collections::BTreeMap, time::Duration};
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
pub(super) struct Args {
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

/// Each a key and an end, as in a request.
type Ranges = Vec<(Bytes, Bytes)>;

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    if args.target.verify.is_some() {
        let why = "`kv watch` cannot verify PBFT signatures; omit --verify, and connect to a node \
                   that you trust";
        return Err(Failure::Usage(why.to_owned()));
    }
    let RangeRequest { key, range_end, .. } =
        get(args.target.encoding(), &args.key, args.end.as_deref(), args.prefix)?;
    let at = args.target.at(&[(&key, &range_end)], output);
    // No change is that late, so this request returns only the current revision.
    let request = ChangesRequest { key, range_end, from: i64::MAX, prev_kv: args.prev_kv };
    block_on(async {
        let (mut watches, mut absent) = (FuturesUnordered::new(), Vec::new());
        for (group, ranges) in groups(&at, args.rev).await? {
            let kv = at.client(group)?;
            kv.request_discovery();
            match kv.changes(request.clone()).await {
                Ok(ChangesResponse { revision, .. }) => {
                    let from = if args.rev == 0 { revision + 1 } else { args.rev };
                    let request = ChangesRequest { from, ..request.clone() };
                    watches.push(Watch { kv, ranges, request, revision, output }.run(&args.target));
                }
                Err(
                    failure @ (KvFailure::Rejected(Rejected::NoSuchGroup { .. })
                    | KvFailure::OtherService(_)),
                ) => absent.push(failure),
                Err(failure) => return Err(watch_failure(failure)),
            }
        }
        for failure in absent {
            if watches.is_empty() {
                return Err(Failure::from(failure));
            }
            output.warn(&format!("part of the range is not watched: {failure}"));
        }
        watches.next().await.unwrap_or(Ok(()))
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

/// The groups to watch, each with the keys that are routed to it.
async fn groups(at: &At<'_>, from: i64) -> Result<BTreeMap<i32, Ranges>, Failure> {
    match at.place().await? {
        Place::Group(group) => Ok(BTreeMap::from([(group, at.ranges.clone())])),
        Place::Several(refusal) if from != 0 => Err(Failure::Usage(format!(
            "{refusal}, and each group has its own revisions; omit --rev, or add --group"
        ))),
        Place::Several(_) => {
            let mut groups = BTreeMap::<i32, Ranges>::new();
            for part in at.question::<RoutedParts>("/v1/routes").await??.parts {
                let range = hex::decode(&part.key).zip(hex::decode(&part.range_end));
                let range = range.ok_or_else(|| {
                    Failure::failed("a node returned a malformed key routing table")
                })?;
                groups.entry(part.group.unwrap_or(DEFAULT_GROUP)).or_default().push(range);
            }
            Ok(groups)
        }
    }
}

/// The watch of one group. One request covers all its ranges, which keeps their changes in order.
struct Watch {
    kv: KvClient,
    ranges: Ranges,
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
                    for change in page.changes.iter().filter(|it| self.covers(&it.kv.key)) {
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

    fn covers(&self, key: &Bytes) -> bool {
        self.ranges.iter().any(|(start, end)| match &end[..] {
            [] => key == start,
            [0] => key >= start,
            _ => key >= start && key < end,
        })
    }
}

/// Lets `kv watch | head` end without waiting for another change.
fn is_stdout_closed() -> bool {
    let stdout = std::io::stdout();
    let mut polled = [PollFd::new(&stdout, PollFlags::OUT)];
    poll(&mut polled, Some(&Timespec { tv_sec: 0, tv_nsec: 0 })).is_ok()
        && polled[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
}
