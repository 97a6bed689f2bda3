//! `roadstead bench plot`: reads saved results, and writes their charts as one SVG file.

mod charts;
mod labels;
mod series;

use std::{fs, path::PathBuf};

use clap::Args as ClapArgs;
use serde::Serialize;

use self::series::Figure;
use super::report::{FORMAT, Results};
use roadstead_command::{failure::Failure, output::Output};

const AFTER_HELP: &str = "\
The files hold what --save or --json wrote: one value per line. Runs of one name and one workload \
are one series; of several rounds the medians are
drawn, and whiskers from the least to the most.

Examples:
  roadstead bench --compare one=native five=native?groups=5 --save groups.json
  roadstead bench plot groups.json -o groups.svg --title \"One group and five\"";

/// Draw throughput and latencies of results as SVG
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// Results
    #[arg(required = true, value_name = "RESULTS")]
    files: Vec<PathBuf>,
    /// The picture
    #[arg(short, long, value_name = "FILE.svg")]
    output: PathBuf,
    /// What stands above it
    #[arg(long, default_value = "roadstead bench")]
    title: String,
}

/// What `--json` prints.
#[derive(Debug, Serialize)]
struct Drawn {
    file: PathBuf,
    runs: usize,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let mut results = Vec::new();
    for file in &args.files {
        let text = roadstead_base::input::read_text(file)
            .map_err(|error| Failure::Usage(format!("{}: {error}", file.display())))?;
        for value in serde_json::Deserializer::from_str(&text).into_iter::<Results>() {
            let value = value.map_err(|error| {
                Failure::Usage(format!(
                    "{}: this is no result of `roadstead bench`: {error}",
                    file.display()
                ))
            })?;
            results.push(value);
        }
    }
    let figure = Figure::of(results).map_err(|format| {
        Failure::Usage(format!(
            "a result has format {format}, and this program knows {FORMAT}; plot it with the \
             release that wrote it"
        ))
    })?;
    if figure.cases.is_empty() {
        return Err(Failure::Usage(
            "the files hold no results; write some with `roadstead bench --save FILE`".to_owned(),
        ));
    }
    let svg =
        charts::svg(&args.title, &figure).map_err(|error| Failure::failed(error.to_string()))?;
    fs::write(&args.output, svg)
        .map_err(|error| Failure::failed(format!("{}: {error}", args.output.display())))?;
    let drawn = Drawn { file: args.output.clone(), runs: figure.runs };
    output.value(&drawn, |drawn| format!("{}: {} runs", drawn.file.display(), drawn.runs))
}
