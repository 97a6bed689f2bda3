//! A script: stanzas of commands with the recorded output below.
//!
//! ```text
//! # a comment, kept
//! timeout 1
//! ----
//! what happened, up to an empty line
//! ```

use crate::cluster::Cluster;
use crate::command;
use crate::member::Build;
use std::fmt::Write as _;

/// What a run of a script gave. A script may set up several clusters, one after the other.
#[derive(Debug)]
pub struct Outcome {
    /// The script, with what happened this time as output.
    pub text: String,
    /// Invariants that were broken.
    pub broken: Vec<String>,
}

/// Runs a script. Whatever it recorded before plays no part.
pub fn run(script: &str, build: Build) -> Outcome {
    let mut cluster = None;
    let mut text = String::new();
    let mut lines = script.lines();
    let mut said = 0;
    let mut clusters: Vec<Cluster> = Vec::new();
    while let Some(line) = lines.next() {
        writeln!(text, "{line}").expect("a string takes everything");
        match line.trim() {
            "----" => {
                // The old output is skipped, the new one takes its place.
                lines.by_ref().take_while(|line| !line.trim().is_empty()).for_each(drop);
                let out = cluster
                    .as_ref()
                    .map_or("", |cluster: &Cluster| cluster.out.get(said..).unwrap_or_default());
                said += out.len();
                writeln!(text, "{}", if out.is_empty() { "ok\n" } else { out })
                    .expect("a string takes everything");
            }
            "" => {}
            line if line.starts_with('#') => {}
            line => {
                if line.starts_with("cluster") {
                    clusters.extend(cluster.take());
                    said = 0;
                }
                command::run(build, &mut cluster, line);
            }
        }
    }
    clusters.extend(cluster);
    let broken = clusters.into_iter().flat_map(|cluster| cluster.invariants.broken).collect();
    Outcome { text: format!("{}\n", text.trim_end()), broken }
}
