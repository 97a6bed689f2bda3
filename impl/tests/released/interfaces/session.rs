//! Runs commands with `--json`, and notes the fields that they print.

use super::lists::{Lines, add_fields};
use crate::cluster::until;
use serde_json::{Deserializer, Value};
use std::{
    fs,
    process::{Command, Output},
};
use tempfile::TempDir;

pub(super) struct Session {
    pub(super) lines: Lines,
    pub(super) endpoints: String,
    /// Where the commands run.
    pub(super) folder: TempDir,
}

impl Session {
    pub(super) fn new(endpoints: &[String]) -> Self {
        let folder = TempDir::new().unwrap();
        Self { lines: Lines::new(), endpoints: endpoints.join(","), folder }
    }

    pub(super) fn file(&self, name: &str, text: &str) {
        fs::write(self.folder.path().join(name), text).unwrap();
    }

    /// The program with `--json` and these words.
    pub(super) fn command(&self, words: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
        command.current_dir(&self.folder).env("ROADSTEAD_ENDPOINTS", &self.endpoints);
        command.arg("--json").args(words.split_whitespace());
        command
    }

    /// Runs a command until it succeeds, which an election may put off. Returns the last value that
    /// it has printed, and `None` if the program lacks the command: the lists name that loss.
    #[track_caller]
    pub(super) fn run(&mut self, command: &str, arguments: &str) -> Option<Value> {
        let words = format!("{command} {arguments}");
        let output = until(&words, || {
            let output = self.command(&words).output().unwrap();
            if !output.status.success() {
                eprintln!("{words}: {}", String::from_utf8_lossy(&output.stderr));
            }
            (output.status.code() != Some(1)).then_some(output)
        });
        output.status.success().then(|| self.note(command, &output))
    }

    /// Runs a command once, however it ends.
    pub(super) fn run_failing(&mut self, command: &str, arguments: &str) {
        let output = self.command(&format!("{command} {arguments}")).output().unwrap();
        self.note(command, &output);
    }

    fn note(&mut self, command: &str, output: &Output) -> Value {
        // Lines of progress are text.
        for line in String::from_utf8_lossy(&output.stderr).lines() {
            if let Ok(value) = serde_json::from_str(line) {
                add_fields(&mut self.lines, &format!("{command} (stderr)"), &value);
            }
        }
        let values = Deserializer::from_slice(&output.stdout).into_iter().map(Result::unwrap);
        let values: Vec<Value> = values.collect();
        values.iter().for_each(|value| add_fields(&mut self.lines, command, value));
        values.last().cloned().unwrap_or_default()
    }
}
