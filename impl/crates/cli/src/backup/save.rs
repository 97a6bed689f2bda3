//! `roadstead backup save`: copies each group from one of its members into a file.

use super::{
    inventory::{Found, Inventory},
    progress, show,
};
use crate::{
    admin::{Admin, AdminError, Download},
    endpoints::{List, Writer, items},
    failure::Failure,
    kv::Freshness,
    output::Output,
};
use bytes::{Buf, Bytes};
use indicatif::{HumanBytes, ProgressBar};
use roadstead_backup::{
    Destination, Error,
    file::{self, Contents, Reader, Record},
};
use roadstead_base::{api_types::ErrorCode, settings::HostPort};
use roadstead_command::{catalog::Catalog, ids::Ids, runtime, terminal};
use std::{
    io::{self, Read},
    path::PathBuf,
    time::{Duration, Instant},
};
use tokio::runtime::Runtime;

const AFTER_HELP: &str = "\
Each group is saved as it is at one moment, with its history, leases and users, while clients \
write. FILE is replaced when the new one is whole, and only its owner may read it.
If a group or a node cannot be reached, the command ends with 1 and keeps what it has as \
FILE.incomplete.

Examples:
  roadstead backup save all.backup
  roadstead backup save - | gzip > all.backup.gz
  roadstead backup save orders.backup --group 3
  roadstead backup save all.backup --without-node 2     node 2 is down, and has no group of its own";

/// Time between two rounds over the members of a group.
const PAUSE: Duration = Duration::from_millis(200);

/// Write all groups of a cluster to a file
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// The file; - is standard output
    file: PathBuf,
    /// Only these groups or ranges; the catalog is saved only if its id is named
    #[arg(long, value_name = "ID,…")]
    group: Vec<List<Ids>>,
    /// These nodes need not answer: others have all their groups, too
    #[arg(long, value_name = "NODE,…")]
    without_node: Vec<List<u32>>,
    /// Whether the file must hold every write that was acknowledged before, or may be what a member
    /// has, as of a group without a quorum
    #[arg(long, value_enum, default_value_t = Freshness::Linearizable)]
    consistency: Freshness,
    #[command(flatten)]
    writer: Writer,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let (admin, runtime) = (Admin::writer(&args.writer)?, runtime()?);
    let named = Vec::from_iter(items(&args.group).into_iter().filter_map(Ids::single));
    let inventory = runtime.block_on(Inventory::take(&admin, &args.writer.endpoints, &named))?;
    let (groups, gaps) = choose(args, inventory);
    let failed = |error: io::Error| Failure::of_file(&args.file, &error);
    let destination = super::destination(&args.file)?;
    let is_stream = destination.is_stream();
    let mut saver = Saver {
        args,
        admin,
        runtime: &runtime,
        has_lost_group: false,
        bar: progress(groups.len() as u64, "{bar:30} {pos} of {len} groups, {msg}"),
        file: file::Writer::new(destination).map_err(failed)?,
        contents: Contents::default(),
        bytes: 0,
    };
    gaps.into_iter().try_for_each(|gap| saver.record(Record::Gap(gap)))?;
    groups.iter().try_for_each(|group| saver.group(group))?;
    let Saver { file, contents, bar, .. } = saver;
    drop(bar);
    runtime.shutdown_background();

    let (destination, is_whole) = (file.finish().map_err(failed)?, contents.gaps.is_empty());
    let kept =
        if is_whole { destination.keep().map(|()| None) } else { destination.keep_incomplete() };
    let kept = kept.map_err(failed)?;
    let listing = show::Listing::of_contents(&contents);
    if is_stream {
        terminal::report(listing.table().trim_end());
    } else {
        output.value(&listing, show::Listing::table)?;
    }
    if is_whole {
        return Ok(());
    }
    let kept = kept.map_or_else(String::new, |file| format!("; the rest is in {}", file.display()));
    Err(Failure::unavailable(
        format!("the backup is incomplete: {}{kept}", contents.gaps.join("; ")),
        "if those nodes run at other addresses, add these to --endpoints; else see \
         --without-node, and --consistency stale",
    ))
}

/// The groups to save, and what the backup will lack.
fn choose(
    args: &Args,
    Inventory { silent, mut groups, catalog, .. }: Inventory,
) -> (Vec<Found>, Vec<String>) {
    let (wanted, excused) = (items(&args.group), items(&args.without_node));
    let is_wanted = |id: i32| wanted.is_empty() || wanted.iter().any(|it| it.contains(id));
    groups.retain(|id, _| is_wanted(*id));
    let absent = wanted.iter().filter(|it| !groups.keys().any(|id| it.contains(*id)));
    let mut gaps = Vec::from_iter(absent.map(|ids| format!("no node that answers has {ids}")));
    if wanted.is_empty() || wanted.iter().any(|it| it.single().is_none()) {
        let silent = silent.iter().filter(|node| !excused.contains(node));
        gaps.extend(
            silent.map(|it| format!("node {it} does not answer, and may have other groups")),
        );
        let listed = catalog.iter().flat_map(Catalog::groups).map(|it| it.0);
        let missing = listed.filter(|id| is_wanted(*id) && !groups.contains_key(id));
        gaps.extend(missing.map(|id| format!("group {id} of the catalog is missing")));
    }
    (groups.into_values().collect(), gaps)
}

struct Saver<'a> {
    args: &'a Args,
    admin: Admin,
    runtime: &'a Runtime,
    bar: ProgressBar,
    file: file::Writer<Destination>,
    contents: Contents,
    bytes: u64,
    has_lost_group: bool,
}

/// Why a member has not given its group.
enum Miss {
    Refused(AdminError),
    BrokeOff(String),
}

impl Saver<'_> {
    fn record(&mut self, record: Record) -> Result<(), Failure> {
        self.file.record(&record).map_err(|error| Failure::of_file(&self.args.file, &error))?;
        if let Record::Items(items) = &record {
            self.bytes += items.len() as u64;
            self.bar.set_message(HumanBytes(self.bytes).to_string());
        }
        self.contents.note(record);
        Ok(())
    }

    /// Asks member after member. A group may be electing a leader, so they are asked again.
    fn group(&mut self, Found { status, holders }: &Found) -> Result<(), Failure> {
        let mut first_miss = None;
        loop {
            let (mut reasons, mut refusals) = (Vec::new(), Vec::new());
            for (_, endpoint) in holders {
                match self.copy(status.id, endpoint)? {
                    Ok(()) => {
                        self.bar.inc(1);
                        return Ok(());
                    }
                    Err(Miss::Refused(error)) if error.code() == Some(ErrorCode::Forbidden) => {
                        refusals.push(error)
                    }
                    Err(Miss::Refused(error)) => reasons.push(error.to_string()),
                    Err(Miss::BrokeOff(why)) => reasons.push(format!("{endpoint}: {why}")),
                }
            }
            if reasons.is_empty() && self.contents.groups.is_empty() && !refusals.is_empty() {
                return Err(refusals.swap_remove(0).into());
            }
            let waited = first_miss.get_or_insert_with(Instant::now).elapsed();
            // With one gap the backup has failed, and thousands of groups must not each be waited for.
            if waited >= self.args.writer.endpoints.timeout || self.has_lost_group {
                self.has_lost_group = true;
                reasons.extend(refusals.iter().map(ToString::to_string));
                return self.record(Record::Gap(format!(
                    "group {} is missing ({})",
                    status.id,
                    reasons.join("; ")
                )));
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// The outer error is one of the file.
    fn copy(&mut self, group: i32, endpoint: &HostPort) -> Result<Result<(), Miss>, Failure> {
        let query =
            if self.args.consistency == Freshness::Stale { "?consistency=stale" } else { "" };
        let path = format!("/v1/groups/{group}/backup{query}");
        let download = match self.runtime.block_on(self.admin.open(endpoint, &path)) {
            Ok(download) => download,
            Err(error) => return Ok(Err(Miss::Refused(error))),
        };
        let broke = |error| match error {
            Error::Cut => "its answer broke off".to_owned(),
            error => error.to_string(),
        };
        let mut reader =
            match Reader::new(Arriving { runtime: self.runtime, download, left: Bytes::new() }) {
                Ok(reader) => reader,
                Err(error) => return Ok(Err(Miss::BrokeOff(broke(error)))),
            };
        let mut has_begun = false;
        let why = loop {
            match reader.record() {
                Ok(Some(record @ Record::Whole(_))) => return self.record(record).map(Ok),
                Ok(Some(Record::Group(header))) if header.group == group && !has_begun => {
                    has_begun = true;
                    self.record(Record::Group(header))?;
                }
                Ok(Some(record @ Record::Items(_))) => self.record(record)?,
                Ok(Some(Record::Abandoned)) => {}
                Ok(Some(Record::Gap(why))) => break why,
                Ok(_) => break "it has sent something else".to_owned(),
                Err(error) => break broke(error),
            }
        };
        if has_begun {
            self.record(Record::Abandoned)?;
        }
        Ok(Err(Miss::BrokeOff(why)))
    }
}

/// A node's answer, for a reader that blocks.
struct Arriving<'a> {
    runtime: &'a Runtime,
    download: Download,
    left: Bytes,
}

impl Read for Arriving<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.left.is_empty() {
            let Some(more) = self.runtime.block_on(self.download.next())? else { return Ok(0) };
            self.left = more;
        }
        (&mut self.left).reader().read(buffer)
    }
}
