//! The document of mutants.

use super::{Hunted, Style, Verdict, property};

const HEAD: &str = "\
# Mutants: bugs of real systems, and the checks that detect them

Written by `cargo run --profile checked -p roadstead-model -- mutants --markdown \
target/mutants.md`.

Each row is a bug of a real system, injected into the functions that production runs. A mutant is \
killed when a search violates one of its expected invariants. Breadth-first search gives the \
shortest counterexample; a random walk's is shrunk until no step can be removed; a script is a \
trace that search does not find within its budget. Negative controls are harmless changes: nothing \
may kill them.

Bugs in the disk, the host, the port and the clients have their own report: `roadstead-conformance \
mutants --markdown FILE`.
Bugs in PBFT's runtime are in `conformance/bugs.toml`.
";

/// The document. It holds nothing that differs from run to run: its diff is what has changed.
pub fn mutants_document(hunted: &[Hunted], style: Style) -> String {
    let (controls, mutants): (Vec<_>, Vec<_>) =
        hunted.iter().partition(|one| matches!(one.verdict, Verdict::Green | Verdict::FalseAlarm));
    let killed = mutants.iter().filter(|one| one.good()).count();
    let green = controls.iter().filter(|one| one.good()).count();
    let mut text = HEAD.to_owned();
    text += &format!(
        "\n{killed} of {} mutants are killed, {green} of {} negative controls are green.\n\n",
        mutants.len(),
        controls.len()
    );
    text += "| mutant | mechanism | source | model | killed by | engine | steps | searched |\n\
             |---|---|---|---|---|---|---:|---:|\n";
    for one in &mutants {
        let steps = one.depth().map_or("–".to_owned(), |depth| depth.to_string());
        let by = if one.good() {
            one.by.as_deref().map(property).unwrap_or_default()
        } else {
            format!("**{}**", one.verdict_text())
        };
        let cells =
            [one.id, one.mechanism, one.source, one.model, &by, one.engine, &steps, &one.effort()];
        text += &row(&cells);
    }
    if !controls.is_empty() {
        text += "\n## Negative controls\n\n\
                 | control | mechanism | source | model | verdict | searched |\n\
                 |---|---|---|---|---|---:|\n";
        for one in &controls {
            text += &row(&[
                one.id,
                one.mechanism,
                one.source,
                one.model,
                one.verdict_text(),
                &one.effort(),
            ]);
        }
    }
    text += "\n## Counterexamples\n";
    for one in mutants.iter().filter(|one| one.counterexample.is_some()) {
        counterexample(one, style, &mut text);
    }
    text
}

fn row(cells: &[&str]) -> String {
    let cells: Vec<_> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    format!("| {} |\n", cells.join(" | "))
}

fn counterexample(one: &Hunted, style: Style, text: &mut String) {
    let Some(found) = &one.counterexample else { return };
    let Hunted { id, mechanism, bounds, engine, .. } = one;
    let language = if style.mermaid { "mermaid" } else { "text" };
    *text += &format!(
        "\n### {id}: {mechanism}\n\n{bounds} ({engine}).\n\n```{language}\n{}```\n",
        style.counterexample(found).trim_start_matches('\n')
    );
}
