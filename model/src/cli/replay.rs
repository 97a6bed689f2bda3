//! `roadstead-model replay`: a saved counterexample, printed again.

use std::path::PathBuf;

use clap::Args as ClapArgs;
use serde_json::json;

use super::{
    failure::Failure,
    output::{Output, read_saved},
};
use crate::{
    catalog::Catalog,
    report::{Style, paragraph, property},
};

const AFTER_HELP: &str = "\
Replays the saved actions on the current build. Exit code 1: the invariant is still violated, or \
an action is no longer enabled; 0: all actions run without a violation.

Examples:
  roadstead-model replay target/model/B-C01.json --full
  roadstead-model replay target/model/B-C01.json --mermaid > figure-8.mmd";

/// Replay a saved counterexample
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// Counterexample file saved by `check`, `walk` or `mutants`
    file: PathBuf,
    #[command(flatten)]
    pub(super) style: Style,
}

pub(super) fn run(catalog: &Catalog, args: &Args, output: Output) -> Result<(), Failure> {
    let saved = read_saved(&args.file)?;
    let origin = saved.origin.describe();
    let system = saved.origin.system(catalog).ok_or_else(|| Failure::unknown(&origin, catalog))?;
    let hint = Some("the model has changed since; search again".to_owned());
    let scripted = system
        .script(&saved.actions)
        .map_err(|error| Failure::Failed { error: error.to_string(), hint })?;
    output.value(&json!({
        "origin": saved.origin,
        "steps": scripted.steps,
        "counterexample": scripted.found,
    }))?;
    output.text(&paragraph(&format!("Replay of {origin}")))?;
    let Some(found) = scripted.found else {
        let trace =
            system.trace(&saved.actions).map_err(|error| Failure::failed(error.to_string()))?;
        let end = format!("{} is no longer violated", property(&saved.invariant));
        return output.steps(&output.style.steps("", &trace, &end));
    };
    output.steps(&output.style.counterexample(&found))?;
    Err(Failure::failed(format!("{} is still violated", property(found.invariant))))
}
