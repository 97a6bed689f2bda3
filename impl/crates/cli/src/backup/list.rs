//! `roadstead backup list`: the files in a directory or below an S3 prefix. It needs no node.

use crate::{
    failure::Failure,
    output::{Output, lines, table},
};
use indicatif::HumanBytes;
use roadstead_backup::{Entry, Error, Format, Location, Source, archive::Archive};
use roadstead_config::Sources;
use serde::Serialize;
use std::{
    collections::BTreeMap,
    fmt::Write,
    path::PathBuf,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

const AFTER_HELP: &str = "\
S3 is configured with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL \
(docs/operate/s3.md).

Examples:
  roadstead backup list /var/backups/roadstead
  roadstead backup list s3://backups/prod/0a1b2c3d-4e5f6a7b.archive
  roadstead backup list s3://backups/prod --newest
  roadstead backup list --config node.toml --newest";

/// List the backups in a directory or in S3, or the groups in an archive; or find the newest backup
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
    fn new(
        dir: &Location,
        Entry { name, mut bytes, mut uploaded, .. }: Entry,
    ) -> Result<Self, Error> {
        let location = dir.join(&name);
        if let Some(archive) = Archive::at(&location) {
            let folders = archive
                .survey(&archive.subjects()?, |it| (it.bytes(), it.objects.last().copied()))?;
            bytes = folders.iter().map(|it| it.0).sum();
            let newest = folders.iter().filter_map(|it| Some(it.1?.saved_at)).max();
            uploaded = UNIX_EPOCH.checked_add(Duration::from_secs(newest.unwrap_or(0)));
        }
        let modified = uploaded.or_else(|| location.as_path()?.metadata().ok()?.modified().ok());
        // Copying a file makes it look newer, and so does a node's clock that was ahead.
        let named = scheduled(&name).map(|(_, time)| time);
        let time = modified.into_iter().chain(named).min().unwrap_or(UNIX_EPOCH).max(UNIX_EPOCH);
        let mut date = String::new();
        // It stays empty beyond the year 9999.
        let _ = write!(date, "{}", humantime::format_rfc3339_seconds(time));
        Ok(Self { file: location.to_string(), name, bytes, date, time })
    }
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let dir = directory(args)?;
    if let Some(archive) = Archive::at(&dir).filter(|_| !args.newest) {
        return groups(&archive, output);
    }
    let mut entries = dir.entries().map_err(|error| Failure::of_file(dir.name(), &error))?;
    let prefix = args.prefix.as_deref().unwrap_or_default();
    entries.retain(|it| it.name.starts_with(prefix) && !it.name.ends_with(".part"));
    entries.retain(|it| it.is_directory == Archive::at(&dir.join(&it.name)).is_some());
    let rows: Result<Vec<_>, _> = entries.into_iter().map(|entry| Row::new(&dir, entry)).collect();
    let mut rows = rows.map_err(Failure::refused)?;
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

/// What an archive can restore of each group.
fn groups(archive: &Archive, output: Output) -> Result<(), Failure> {
    let mut subjects = archive.subjects().map_err(Failure::refused)?;
    subjects.retain(|it| it.group().is_some());
    let surveyed = archive.survey(&subjects, |it| {
        let times = it.chain().periods(0).into_iter().map(|it| it.1.into_inner());
        (it.bytes(), times.map(|it| (it.0, it.1.max(it.0))).reduce(|first, last| (first.0, last.1)))
    });
    let rows = Vec::from_iter(subjects.iter().zip(surveyed.map_err(Failure::refused)?).map(|(it, (bytes, times))| {
        let (tenant, id) = it.tenant().cloned().unzip();
        let (oldest, newest) = times.map(|it| (crate::time::local(it.0), crate::time::local(it.1))).unzip();
        serde_json::json!({ "group": it.group().map(|it| it.0), "tenant": tenant, "id": id, "bytes": bytes,
                            "oldest": oldest, "newest": newest })
    }));
    output.value(&rows, |rows| {
        let mut table = table(&[">GROUP", "TENANT", "ID", "OLDEST", "LAST WRITTEN", ">SIZE"]);
        for row in rows {
            let texts = ["tenant", "id", "oldest", "newest"]
                .map(|it| row[it].as_str().unwrap_or("-").to_owned());
            let size = HumanBytes(row["bytes"].as_u64().unwrap_or(0)).to_string();
            table.add_row([row["group"].to_string()].into_iter().chain(texts).chain([size]));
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
    let is_archive = |it: &Row| Archive::at(&dir.join(&it.name)).is_some();
    let scheduled = rows.iter().filter(|it| is_archive(it) || scheduled(&it.name).is_some());
    clusters.extend(scheduled.filter_map(|it| Some((it.name.split_once('-')?.0, &it.date))));
    if clusters.len() > 1 {
        let choices = clusters.iter().map(|(id, date)| format!("--prefix {id} (until {date})"));
        return Err(Failure::Usage(format!(
            "{dir} contains backups of several clusters; add {}",
            Vec::from_iter(choices).join(" or ")
        )));
    }
    for row in rows.iter().rev() {
        // Each of its groups is as recent as it can be, so no older backup is a better choice.
        if is_archive(row) {
            for other in rows.iter().filter(|it| is_archive(it) && it.name != row.name) {
                output.warn(&format!(
                    "an earlier cluster of this name wrote {} until {}",
                    other.file, other.date
                ));
            }
            return Ok(row);
        }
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
