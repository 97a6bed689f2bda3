//! `roadstead check`: checks the integrity of a stopped node's data folder.

use std::path::PathBuf;

use serde_json::{Value, json};

use roadstead_api::types::{ErrorBody, ErrorCode};
use roadstead_node::offline::check;
use roadstead_store::{
    check::{GroupReport, Report},
    format::FORMAT,
};

use super::{
    failure::Failure,
    output::{Output, lines, table},
    text::{counted, node_or_none},
};

const AFTER_HELP: &str = "\
The node must be stopped. The check makes no changes beyond those that starting the node would \
make, and does not migrate a data directory from an earlier release.

If there are no problems, it prints `sound` and exits with 0. Otherwise it lists each problem \
with its fix, and exits with 1.

Examples:
  roadstead check roadstead-dev/n1/data
  roadstead check /var/lib/roadstead --json";

/// Check the integrity of a stopped node's data directory
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Data directory (`data` in the node's configuration)
    data: PathBuf,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let mut report =
        check(&args.data).map_err(|error| Failure::of_store(error.exit_code(), &error))?;
    if let Err(Failure::Failed(body)) = roadstead_join::read_admission(&args.data) {
        report.problems.push(body.error);
    }
    output.answer(|| report_json(&report), || text(&report).into_bytes())?;
    match report.problems.len() {
        0 => Ok(()),
        count => Err(Failure::Failed(ErrorBody {
            error: format!("{}: {}", args.data.display(), counted(count as u64, "problem")),
            code: ErrorCode::Damaged,
            hint: (!output.json).then(|| "see the lines that begin with ! above".to_owned()),
        })),
    }
}

fn report_json(report: &Report) -> Value {
    let groups: Vec<Value> = report.groups.iter().map(group_json).collect();
    json!({
        "node": report.identity.node,
        "cluster": format!("{:#034x}", report.identity.cluster),
        "store": format!("{:#034x}", report.identity.store),
        "format": report.identity.format,
        "witnessed_batch": report.witness.batch,
        "last_batch": report.database.map(|mark| mark.batch),
        "groups": groups,
        "problems": report.problems,
    })
}

fn group_json(group: &GroupReport) -> Value {
    let log = group.log.map(|log| {
        json!({
            "term": log.hard.term,
            "vote": log.hard.vote,
            "base": log.base.index,
            "last": log.last,
            "items": log.items,
            "bytes": log.bytes,
        })
    });
    json!({ "id": group.group, "service": group.service, "log": log })
}

fn text(report: &Report) -> String {
    let identity = &report.identity;
    let reached =
        report.database.map_or("not opened".to_owned(), |mark| format!("at batch {}", mark.batch));
    let mut text = format!(
        "node {} of cluster {:#034x}, format {}\nlog database {reached}, witness file at batch \
         {} (the last batch recorded as durable)\n",
        identity.node, identity.cluster, identity.format, report.witness.batch
    );
    if !report.groups.is_empty() {
        let mut table =
            table(&[">GROUP", "SERVICE", ">TERM", "VOTE", ">BASE", ">LAST", ">ITEMS", ">BYTES"]);
        for group in &report.groups {
            let (id, service) = (group.group.to_string(), group.service.clone());
            match group.log {
                Some(log) => table.add_row([
                    id,
                    service,
                    log.hard.term.to_string(),
                    node_or_none(log.hard.vote),
                    log.base.index.to_string(),
                    log.last.to_string(),
                    log.items.to_string(),
                    log.bytes.to_string(),
                ]),
                None => table.add_row([id, service, "damaged".to_owned()]),
            };
        }
        text.push_str(&lines(&table));
    }
    if identity.format < FORMAT {
        text.push_str(&format!("the next start migrates the directory to format {FORMAT}\n"));
    }
    if report.problems.is_empty() {
        if let Some(torn) = &report.journal.damage {
            let (offset, file) = (torn.offset, torn.file.display());
            text.push_str(&format!(
                "the next start discards the torn write at byte {offset} of {file}\n"
            ));
        }
        text.push_str("sound\n");
    }
    for problem in &report.problems {
        text.push_str(&format!("! {problem}\n"));
    }
    text
}
