//! Prints a run, a trace file or a dump, one record per line.

use crate::{
    checker::seat,
    dump::Dump,
    files::{self, BootFile, Run, Unreadable},
    gaps,
    print::{self, escaped},
    stream::{End, Next, Stream},
};
use indicatif::ProgressBar;
use roadstead_spec::{
    GroupId, NodeId,
    trace::{
        Record,
        file::{DUMP_MAGIC, Header},
    },
};
use std::{
    io::{self, Write},
    path::Path,
};

/// Which records to print, and how. The default is all, as text.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// Print only records, as JSON.
    pub json: bool,
    /// Only records of this node.
    pub node: Option<NodeId>,
    /// Only records of this group.
    pub group: Option<GroupId>,
    /// The first record of each file.
    pub from: u64,
    /// The last record of each file.
    pub to: Option<u64>,
    /// Counts the bytes that were read.
    pub progress: Option<ProgressBar>,
}

/// What was printed.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Shown {
    /// How many records.
    pub records: u64,
    /// Whether a dump has a state that the steps before it do not lead to.
    pub diverges: bool,
    /// What was skipped in trace files.
    pub warnings: Vec<String>,
}

/// Why printing stopped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The input.
    #[error(transparent)]
    Read(#[from] Unreadable),
    /// The output.
    #[error(transparent)]
    Write(#[from] io::Error),
}

/// Prints the records of a directory or file, by node and boot. They need not pass the checker.
///
/// # Errors
/// When the input cannot be read, or `out` cannot be written.
pub fn show(path: &Path, options: &Options, out: &mut dyn Write) -> Result<Shown, Error> {
    let mut printer = Printer { options, out, shown: Shown::default() };
    if path.is_dir() {
        let (run, warnings) = files::scan(path)?;
        printer.shown.warnings = warnings;
        printer.run(run)?;
    } else if files::read_head(path)?.0.starts_with(&DUMP_MAGIC) {
        printer.dump(&Dump::read(path)?)?;
    } else {
        let file = BootFile::open(path, 0)?;
        printer.run([(file.header.node, vec![file])].into())?;
    }
    printer.out.flush()?;
    Ok(printer.shown)
}

struct Printer<'a> {
    options: &'a Options,
    out: &'a mut dyn Write,
    shown: Shown,
}

impl Printer<'_> {
    fn run(&mut self, mut run: Run) -> Result<(), Error> {
        run.retain(|node, _| self.options.node.is_none_or(|only| only == *node));
        let progress = self.options.progress.clone().unwrap_or_else(ProgressBar::hidden);
        progress.set_length(files::record_bytes(&run));
        for file in run.into_values().flatten() {
            let (name, before) = (file.name(), progress.position());
            self.heading(&file.header, &name)?;
            let mut stream = Stream::new(file.header.node, vec![file]);
            while stream.peek()?.is_some() {
                match stream.take() {
                    Some(Next::Record(_, record)) => self.record(&record, print::record)?,
                    Some(Next::Over(End::Torn(bytes))) => {
                        self.shown.warnings.push(gaps::torn(&name, bytes))
                    }
                    Some(Next::Over(End::Cut)) => self.text("  (no clean shutdown)")?,
                    Some(Next::Over(End::InOrder)) | None => {}
                }
                progress.set_position(before + stream.bytes_read);
            }
        }
        Ok(())
    }

    fn dump(&mut self, dump: &Dump) -> io::Result<()> {
        self.heading(&dump.header.of, &escaped(&dump.header.reason))?;
        let replayed = dump.tell();
        let mut next = u64::MAX;
        for record in &replayed.records {
            if record.sequence > next {
                let last = record.sequence - 1;
                self.text(&format!("  ... records {next} to {last} were too large to be kept"))?;
            }
            next = record.sequence + 1;
            self.record(record, print::kept)?;
        }
        if dump.torn > 0 {
            self.text(&format!("{} bytes of a torn record at the end are left out", dump.torn))?;
        }
        for ((_, group, _), result) in &replayed.groups {
            self.text(&format!("group {group}: {result}"))?;
        }
        self.shown.diverges = !replayed.is_sound();
        Ok(())
    }

    fn heading(&mut self, header: &Header, about: &str) -> io::Result<()> {
        let Header { node, boot, release, .. } = header;
        self.text(&format!("node {node}, boot {boot}, release {}: {about}", escaped(release)))
    }

    fn text(&mut self, line: &str) -> io::Result<()> {
        if self.options.json { Ok(()) } else { writeln!(self.out, "{line}") }
    }

    fn record(&mut self, record: &Record, line: fn(&Record) -> String) -> io::Result<()> {
        let Options { json, node, group, from, to, .. } = *self.options;
        let is_selected = node.is_none_or(|node| node == record.node)
            && group.is_none_or(|group| seat(record).is_some_and(|(_, of, _)| of == group))
            && (from..=to.unwrap_or(u64::MAX)).contains(&record.sequence);
        if !is_selected {
            return Ok(());
        }
        self.shown.records += 1;
        if json {
            writeln!(self.out, "{}", serde_json::to_string(record)?)
        } else {
            writeln!(self.out, "  {}", line(record))
        }
    }
}
