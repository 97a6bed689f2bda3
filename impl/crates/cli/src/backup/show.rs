//! `roadstead backup show` and `verify`: what a file holds. They need no node.

use crate::{
    failure::Failure,
    output::{Output, lines, list, table},
};
use indicatif::HumanBytes;
use roadstead_backup::{
    Format, Plan, Source,
    file::{Contents, Header, Totals},
};
use roadstead_base::hex;
use serde::Serialize;
use std::{
    path::PathBuf,
    time::{Duration, UNIX_EPOCH},
};

/// The end of the year 9999, which no date is written beyond.
const SECONDS_MAX: u64 = 253_402_300_799;

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    /// A file of `backup save`, `kv save` or `etcdctl snapshot save`
    file: PathBuf,
}

#[derive(Serialize)]
pub(super) struct Listing {
    /// `backup`, `kv` or `etcd`.
    format: &'static str,
    groups: Vec<Row>,
    gaps: Vec<String>,
}

/// Only a file of `backup save` knows more than the id and the service.
#[derive(Serialize)]
struct Row {
    group: i32,
    service: String,
    #[serde(flatten)]
    saved: Option<Saved>,
}

#[derive(Serialize)]
struct Saved {
    generation: u64,
    consensus_protocol: String,
    members: Vec<u32>,
    node: u32,
    applied: u64,
    saved_at: String,
    bytes: u64,
    sha256: String,
}

impl Saved {
    fn of(header: &Header, totals: &Totals) -> Self {
        let time = UNIX_EPOCH + Duration::from_secs(header.saved_at.min(SECONDS_MAX));
        Self {
            generation: header.generation,
            consensus_protocol: header.protocol.clone(),
            members: header.members.clone(),
            node: header.node,
            applied: header.applied,
            saved_at: humantime::format_rfc3339_seconds(time).to_string(),
            bytes: totals.bytes,
            sha256: hex::encode(&totals.sha256),
        }
    }
}

impl Listing {
    pub(super) fn of_contents(contents: &Contents) -> Self {
        let row = |(header, totals): &(Header, Option<Totals>)| {
            let saved = Some(Saved::of(header, totals.as_ref()?));
            Some(Row { group: header.group, service: header.service.clone(), saved })
        };
        Self {
            format: "backup",
            groups: contents.groups.iter().filter_map(row).collect(),
            gaps: contents.gaps.clone(),
        }
    }

    fn of_source(source: &Source) -> Self {
        let format = match source.format {
            Format::Keys => "kv",
            Format::Etcd => "etcd",
            _ => "backup",
        };
        let groups = source.parts.iter().map(|part| Row {
            group: part.group,
            service: part.service().to_owned(),
            saved: part.saved.as_ref().map(|(header, totals)| Saved::of(header, totals)),
        });
        Self { format, groups: groups.collect(), gaps: source.gaps.clone() }
    }

    pub(super) fn table(&self) -> String {
        if self.format == "etcd" {
            return "a snapshot of etcd\n".to_owned();
        }
        let headings =
            [">GROUP", "SERVICE", "PROTOCOL", "MEMBERS", ">APPLIED", ">SIZE", "SAVED", "DIGEST"];
        let mut table = table(&headings[..if self.format == "kv" { 2 } else { headings.len() }]);
        for Row { group, service, saved } in &self.groups {
            let more = saved.iter().flat_map(|it| {
                let size = HumanBytes(it.bytes).to_string();
                [
                    it.consensus_protocol.clone(),
                    list(&it.members),
                    it.applied.to_string(),
                    size,
                    it.saved_at.clone(),
                    it.sha256[..16].to_owned(),
                ]
            });
            table.add_row([group.to_string(), service.clone()].into_iter().chain(more));
        }
        lines(&table)
    }
}

fn open(args: &Args) -> Result<Source, Failure> {
    Source::open(&args.file, true).map_err(|error| Failure::of_file(&args.file, &error))
}

pub(super) fn show(args: &Args, output: Output) -> Result<(), Failure> {
    output.value(&Listing::of_source(&open(args)?), |listing| {
        listing.table()
            + &String::from_iter(listing.gaps.iter().map(|gap| format!("incomplete: {gap}\n")))
    })
}

pub(super) fn verify(args: &Args, output: Output) -> Result<(), Failure> {
    let source = open(args)?;
    let listing = Listing::of_source(&source);
    Plan::new(source, 0).map_err(|error| Failure::of_file(&args.file, &error))?;
    if !listing.gaps.is_empty() {
        let why = format!("it is intact, but incomplete: {}", listing.gaps.join("; "));
        return Err(Failure::of_file(&args.file, &why));
    }
    output.value(&listing, |it| {
        format!("{}: intact and complete; groups: {}", args.file.display(), it.groups.len())
    })
}
