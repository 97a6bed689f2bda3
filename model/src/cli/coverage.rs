//! `roadstead-model coverage`: which decisions were reached.

use clap::Args as ClapArgs;

use super::{failure::Failure, output::Output};
use crate::{
    catalog::{Catalog, CoverageRow},
    report::{Lines, table},
};

const AFTER_HELP: &str = "\
Each row is a rule of the transition functions, its outcome, and the role of the member. An \
unreached row fails unless it is listed with a reason. A row that is listed as unreachable fails \
if it is reached.

Examples:
  roadstead-model coverage
  roadstead-model coverage --missing";

/// Show which protocol rules the searches cover, by outcome and role
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// Show only this model
    model: Option<String>,
    /// Show only what is not reached
    #[arg(long)]
    missing: bool,
}

pub(super) fn run(catalog: &Catalog, args: &Args, output: Output) -> Result<(), Failure> {
    if let Some(model) = &args.model
        && catalog.entry(model).is_none()
    {
        return Err(Failure::unknown(model, catalog));
    }
    let wants = |name: &str| args.model.as_ref().is_none_or(|model| model == name);
    let mut rows = Vec::new();
    for (name, count) in catalog
        .models
        .iter()
        .filter_map(|model| Some((model.name, model.coverage?)))
        .filter(|(name, _)| wants(name))
    {
        rows.extend(count().into_iter().map(|row| (name, row)));
    }
    if rows.is_empty() {
        return Err(Failure::failed("no model records the coverage of its rules"));
    }
    let mut lines = table(&["model", "rule", "outcome", "role", "reached by"]);
    for (model, row) in rows
        .iter()
        .filter(|(_, row)| !args.missing || row.reached_by.is_empty() || row.excuse.is_some())
    {
        output.value(&serde_json::json!({ "model": model, "row": row }))?;
        lines.add_row([
            (*model).to_owned(),
            row.rule.clone(),
            row.outcome.clone(),
            row.role.clone(),
            reached(row),
        ]);
    }
    output.text(&lines.text())?;
    let count = |fits: fn(&CoverageRow) -> bool| rows.iter().filter(|(_, row)| fits(row)).count();
    let missing = count(|row| row.reached_by.is_empty() && row.excuse.is_none());
    let outlived = count(|row| !row.reached_by.is_empty() && row.excuse.is_some());
    match (missing, outlived) {
        (0, 0) => output.text(&format!("\n{} rows, all reached or excused", rows.len())),
        (0, outlived) => Err(Failure::failed(format!(
            "{outlived} of {} rows are reached, but are listed as unreachable",
            rows.len()
        ))),
        (missing, _) => Err(Failure::failed(format!(
            "{missing} of {} rows are unreached and have no listed reason",
            rows.len()
        ))),
    }
}

fn reached(row: &CoverageRow) -> String {
    match (row.reached_by.as_slice(), row.excuse) {
        ([], None) => "NOBODY".to_owned(),
        ([], Some(reason)) => format!("nobody: {reason}"),
        (names, None) => names.join(", "),
        (names, Some(reason)) => format!("{}, THOUGH {reason}", names.join(", ")),
    }
}
