//! What runs of the catalog mean: verdicts, tables, traces, documents. Nothing here prints.

mod checked;
mod hunted;
mod listing;
mod markdown;
mod mermaid;
mod names;
mod order;
mod text;
mod trace;
mod walked;

pub use checked::{CROSS_CHECK_STATES_MAX, Checked, CrossCheck, check};
pub use hunted::{Hunted, Verdict, hunt};
pub use listing::Style;
pub use markdown::mutants_document;
pub use names::property;
pub use order::disorder;
pub use text::{Lines, count, duration, paragraph, printable, probability, rate, table};
pub use trace::{Origin, Saved};
pub use walked::{Strolled, stroll};

use serde::Serialize;

use crate::engine::{FirstSeen, Search};

/// A reachability property and the least number of steps after which it was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct FirstReached {
    /// The reachability property.
    pub name: &'static str,
    /// After how many steps; none if it was not seen.
    pub depth: Option<u32>,
}

/// All reachability properties of a model with when they were seen.
fn sometimes(system: &dyn Search, first: &FirstSeen) -> Vec<FirstReached> {
    system
        .sometimes()
        .iter()
        .enumerate()
        .map(|(number, sometimes)| FirstReached {
            name: sometimes.name,
            depth: first.depth(number),
        })
        .collect()
}

/// The reachability properties of a model that none of its runs saw: invariants that are their
/// twins hold for want of anything to break them.
pub fn unseen<'a>(
    model: &str,
    checked: &'a [Checked],
    strolled: &'a [Strolled],
) -> Vec<&'static str> {
    let runs = || {
        let checked = checked.iter().filter(|run| run.model == model).map(|run| &run.sometimes);
        checked.chain(strolled.iter().filter(|run| run.model == model).map(|run| &run.sometimes))
    };
    let mut unseen: Vec<&'static str> = Vec::new();
    for sometimes in runs().flatten() {
        let seen =
            runs().flatten().any(|other| other.name == sometimes.name && other.depth.is_some());
        if !seen && !unseen.contains(&sometimes.name) {
            unseen.push(sometimes.name);
        }
    }
    unseen
}
