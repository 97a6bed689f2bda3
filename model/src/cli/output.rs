//! What commands print on stdout, and counterexamples as files.

use std::{cell::RefCell, fs, io::Write, path::Path};

use serde::Serialize;

use super::failure::Failure;
use crate::{
    engine::Counterexample,
    report::{Origin, Saved, Style, paragraph, printable},
};

/// How this command prints.
#[derive(Clone, Copy)]
pub(super) struct Output<'a> {
    /// JSON instead of text.
    pub(super) json: bool,
    pub(super) style: Style,
    pub(super) stdout: &'a RefCell<dyn Write>,
}

impl Output<'_> {
    /// Prints a value as JSON on one line, if JSON is wanted.
    pub(super) fn value<T: Serialize>(self, value: &T) -> Result<(), Failure> {
        if !self.json {
            return Ok(());
        }
        let line = serde_json::to_string(value).map_err(|error| {
            Failure::failed(format!("failed to encode the output as JSON: {error}"))
        })?;
        self.line(&line)
    }

    /// Prints text, if text is wanted.
    pub(super) fn text(self, text: &str) -> Result<(), Failure> {
        if self.style.mermaid {
            // So that stdout can be piped into a renderer.
            eprintln!("{}", printable(text.trim_end()));
            return Ok(());
        }
        self.steps(text)
    }

    /// Prints a listing or a diagram, unless JSON is wanted.
    pub(super) fn steps(self, text: &str) -> Result<(), Failure> {
        if self.json { Ok(()) } else { self.line(&printable(text.trim_end())) }
    }

    /// Saves a counterexample, prints it below a heading, and says how to see it again.
    pub(super) fn counterexample(
        self,
        heading: &str,
        origin: Origin,
        found: &Counterexample,
        folder: &Path,
    ) -> Result<(), Failure> {
        let file = folder.join(origin.file_name());
        let saved = Saved::new(origin, found);
        let text = serde_json::to_string_pretty(&saved)
            .map_err(|error| Failure::of_file(&file, &error))?;
        fs::create_dir_all(folder)
            .and_then(|()| fs::write(&file, text + "\n"))
            .map_err(|error| Failure::of_file(&file, &error))?;
        self.text(heading)?;
        self.steps(&self.style.counterexample(found))?;
        self.text(&format!(
            "Replay: roadstead-model replay {} [--full] [--mermaid]",
            file.display()
        ))
    }

    fn line(self, text: &str) -> Result<(), Failure> {
        let mut stdout = self.stdout.borrow_mut();
        writeln!(stdout, "{text}")?;
        Ok(stdout.flush()?)
    }
}

/// The heading of a counterexample that follows a table.
pub(super) fn heading(origin: &Origin) -> String {
    format!("\n{}", paragraph(&format!("Counterexample in {}", origin.describe())))
}

/// Reads a counterexample.
pub(super) fn read_saved(file: &Path) -> Result<Saved, Failure> {
    let text = fs::read_to_string(file).map_err(|error| Failure::of_file(file, &error))?;
    serde_json::from_str(&text).map_err(|error| Failure::of_file(file, &error))
}
