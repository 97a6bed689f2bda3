//! What commands print on stdout.

use std::io::{self, Write};

use comfy_table::{Cell, CellAlignment, ContentArrangement, Table, presets};
use serde::Serialize;

use super::{failure::Failure, terminal};

/// How this command prints.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    /// JSON instead of text.
    pub json: bool,
}

impl Output {
    /// Prints a value as JSON on one line, or what `text` makes of it.
    pub fn value<T: Serialize>(
        self,
        value: &T,
        text: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        if self.json {
            let line = serde_json::to_string(value).map_err(|error| {
                Failure::failed(format!("failed to encode the output as JSON: {error}"))
            })?;
            self.line(&line)
        } else {
            self.line(text(value).trim_end())
        }
    }

    /// Prints bytes of a client, or the JSON that describes them.
    pub fn answer(
        self,
        json: impl FnOnce() -> serde_json::Value,
        text: impl FnOnce() -> Vec<u8>,
    ) -> Result<(), Failure> {
        if self.json {
            return self.line(&json().to_string());
        }
        print(&text())
    }

    /// Says on stderr what the user should know although the command succeeds.
    pub fn warn(self, warning: &str) {
        if self.json {
            terminal::report(&serde_json::json!({ "warning": warning }).to_string());
        } else {
            terminal::report(&format!("warning: {warning}"));
        }
    }

    /// Says on stderr that the command goes on without these nodes, if there are any, and what
    /// follows from that.
    pub fn warn_of_silent(self, nodes: &[u32], consequence: &str) {
        if nodes.is_empty() {
            return;
        }
        let warning = format!("no response from node {}; {consequence}", list(nodes));
        if self.json {
            eprintln!("{}", serde_json::json!({ "warning": warning, "silent": nodes }));
        } else {
            self.warn(&warning);
        }
    }

    /// Prints a line, unless the output is JSON.
    pub fn note(self, text: &str) -> Result<(), Failure> {
        if self.json { Ok(()) } else { self.line(text) }
    }

    /// Prints a line.
    pub fn line(self, text: &str) -> Result<(), Failure> {
        print(format!("{text}\n").as_bytes())
    }
}

fn print(bytes: &[u8]) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    let shown = terminal::text(&stdout, bytes);
    stdout.write_all(&shown)?;
    Ok(stdout.flush()?)
}

/// Node ids with commas between them.
pub fn list(nodes: &[u32]) -> String {
    nodes.iter().map(u32::to_string).collect::<Vec<_>>().join(", ")
}

/// An empty table of aligned columns without lines; headings that begin with `>` are of numbers and
/// align to the right.
pub fn table(headings: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(headings.iter().map(|heading| Cell::new(heading.trim_start_matches('>'))));
    for (column, heading) in table.column_iter_mut().zip(headings) {
        column.set_padding((0, 2));
        if heading.starts_with('>') {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table
}

/// The table's lines without the spaces that fill its last column.
pub fn lines(table: &Table) -> String {
    table.lines().map(|line| line.trim_end().to_owned() + "\n").collect()
}

/// A duration with the unit that fits it.
pub fn seconds(seconds: f64) -> String {
    match seconds {
        s if s < 1e-3 => format!("{:.0} µs", s * 1e6),
        s if s < 1.0 => format!("{:.1} ms", s * 1e3),
        s if s < 120.0 => format!("{s:.0} s"),
        s if s < 7_200.0 => format!("{:.0} min", s / 60.0),
        s if s < 172_800.0 => format!("{:.0} h", s / 3_600.0),
        s => format!("{:.0} d", s / 86_400.0),
    }
}
