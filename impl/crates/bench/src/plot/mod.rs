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

const AFTER_HELP: &str = "The input files contain the JSON Lines output of --save or --json. Runs \
with the same name and workload form one series. For several rounds, the \
median is drawn, with whiskers from the minimum to the maximum.

Examples:
  roadstead bench --compare one=native five=native?groups=5 --save groups.json
  roadstead bench plot groups.json -o groups.svg --title \"One group and five\"";

/// Plot throughput and latency from saved results as SVG
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// Result files written by `roadstead bench --save` or `--json`
    #[arg(required = true, value_name = "RESULTS")]
    files: Vec<PathBuf>,
    /// SVG file to write
    #[arg(short, long, value_name = "FILE.svg")]
    output: PathBuf,
    /// Chart title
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
                    "{}: not a `roadstead bench` result file: {error}",
                    file.display()
                ))
            })?;
            results.push(value);
        }
    }
    let figure = Figure::of(results).map_err(|format| {
        Failure::Usage(format!(
            "a result has format {format}, but this program supports format {FORMAT}; plot it \
             with the release that wrote it"
        ))
    })?;
    if figure.cases.is_empty() {
        return Err(Failure::Usage(
            "the files contain no results; save results with `roadstead bench --save FILE`"
                .to_owned(),
        ));
    }
    let svg =
        charts::svg(&args.title, &figure).map_err(|error| Failure::failed(error.to_string()))?;
    fs::write(&args.output, svg)
        .map_err(|error| Failure::failed(format!("{}: {error}", args.output.display())))?;
    let drawn = Drawn { file: args.output.clone(), runs: figure.runs };
    output.value(&drawn, |drawn| format!("{}: {} runs", drawn.file.display(), drawn.runs))
}
