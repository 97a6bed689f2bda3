//! `roadstead backup list`: the files in a directory or below an S3 prefix. It needs no node.

use crate::{
    failure::Failure,
    output::{Output, lines, table},
};
use indicatif::HumanBytes;
use roadstead_backup::{Entry, Error, Format, Location, Source};
use roadstead_config::Sources;
use serde::Serialize;
use std::{
    collections::BTreeMap,
    fmt::Write,
    path::PathBuf,
    time::{SystemTime, UNIX_EPOCH},
};

const AFTER_HELP: &str = "\
S3 is configured with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL \
(docs/operate/s3.md).

Examples:
  roadstead backup list /var/backups/roadstead
  roadstead backup list s3://backups/prod --newest
  roadstead backup list --config node.toml --newest";

/// List the backups in a directory or in S3, or find the newest complete one
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// A directory, or s3://BUCKET/PREFIX [default: the scheduled backups' directory in --config]
    #[arg(required_unless_present = "config")]
    dir: Option<PathBuf>,
    /// Read the files, newest first, and print the first intact backup of the whole cluster
    #[arg(long)]
    newest: bool,
    /// List only files whose names start with this text
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Read the directory and the S3 settings from this node configuration file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

#[derive(Serialize)]
struct Row {
    /// The path or URL.
    file: String,
    name: String,
    bytes: u64,
    date: String,
    #[serde(skip)]
    time: SystemTime,
}

impl Row {
    fn new(dir: &Location, Entry { name, bytes, uploaded, .. }: Entry) -> Self {
        let location = dir.join(&name);
        let modified = uploaded.or_else(|| location.as_path()?.metadata().ok()?.modified().ok());
        // Copying a file makes it look newer, and so does a node's clock that was ahead.
        let named = scheduled(&name).map(|(_, time)| time);
        let time = modified.into_iter().chain(named).min().unwrap_or(UNIX_EPOCH).max(UNIX_EPOCH);
        let mut date = String::new();
        // It stays empty beyond the year 9999.
        let _ = write!(date, "{}", humantime::format_rfc3339_seconds(time));
        Self { file: location.to_string(), name, bytes, date, time }
    }
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let dir = directory(args)?;
    let mut entries = dir.list().map_err(|error| Failure::of_file(dir.name(), &error))?;
    let prefix = args.prefix.as_deref().unwrap_or_default();
    entries.retain(|it| it.name.starts_with(prefix) && !it.name.ends_with(".part"));
    let mut rows = Vec::from_iter(entries.into_iter().map(|entry| Row::new(&dir, entry)));
    rows.sort_by_key(|row| row.time);
    if rows.is_empty() {
        output.warn(&format!("found no files in {dir}; subdirectories are not searched"));
    }
    if args.newest {
        return output.value(newest(&dir, &rows, output)?, |row| row.file.clone());
    }
    output.value(&rows, |rows| {
        let mut table = table(&["DATE", ">SIZE", "FILE"]);
        for row in rows {
            table.add_row([row.date.clone(), HumanBytes(row.bytes).to_string(), row.file.clone()]);
        }
        lines(&table)
    })
}

fn directory(args: &Args) -> Result<Location, Failure> {
    let load = |file| Sources::read(Some(file), crate::node::variables())?.load(None);
    let loaded = args.config.as_deref().map(load).transpose();
    let loaded = loaded.map_err(|error| Failure::Usage(error.to_string()))?;
    match (args.dir.as_ref(), loaded.and_then(|it| it.backup)) {
        (dir, Some(it)) => Ok(Location::from(dir.unwrap_or(&it.folder)).with_s3(&it.s3)),
        (Some(dir), None) => Ok(dir.into()),
        (None, None) => Err(Failure::Usage(
            "the configuration has no [backup] table; specify the directory to list".to_owned(),
        )),
    }
}

fn newest<'a>(dir: &Location, rows: &'a [Row], output: Output) -> Result<&'a Row, Failure> {
    let mut clusters = BTreeMap::new();
    clusters.extend(rows.iter().filter_map(|it| Some((scheduled(&it.name)?.0, &it.date))));
    if clusters.len() > 1 {
        let choices = clusters.iter().map(|(id, date)| format!("--prefix {id} (until {date})"));
        return Err(Failure::Usage(format!(
            "{dir} contains backups of several clusters; add {}",
            Vec::from_iter(choices).join(" or ")
        )));
    }
    for row in rows.iter().rev() {
        let file = dir.join(&row.name);
        let why = match Source::open(&file, true) {
            Ok(it) if !it.gaps.is_empty() => format!("it is incomplete: {}", it.gaps.join("; ")),
            Ok(it) if it.format == Format::Backup && !it.is_selection => return Ok(row),
            Ok(_) => "it is not a backup of a whole cluster".to_owned(),
            // This file may be good, and restoring an older one would lose writes.
            Err(error @ (Error::Io(_) | Error::Later(_))) => {
                return Err(Failure::of_file(file.name(), &error));
            }
            Err(error) => error.to_string(),
        };
        output.warn(&format!("skipping {file}: {why}"));
    }
    Err(Failure::failed(format!(
        "{dir} has no complete backup; if it has partial ones, pass them to `roadstead backup \
         restore` together"
    )))
}

/// The cluster and the time in a name such as `0a1b2c3d-node1-20260131T235900Z.backup`.
fn scheduled(name: &str) -> Option<(&str, SystemTime)> {
    let (cluster, rest) = name.split_once('.')?.0.split_once('-')?;
    let stamp = rest.rsplit('-').next().filter(|it| it.is_ascii() && it.len() == 16)?;
    let date = [&stamp[..4], &stamp[4..6], &stamp[6..8]].join("-");
    let time = [&stamp[8..11], &stamp[11..13], &stamp[13..]].join(":");
    Some((cluster, humantime::parse_rfc3339(&(date + &time)).ok()?))
}
