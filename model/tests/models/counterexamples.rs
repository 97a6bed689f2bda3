//! What counterexamples look like.

use std::{env, fs, path::Path};

use crate::{
    cli::{folder, output},
    toy::{Action, HONEST, Toy},
};
use roadstead_model::{
    Step,
    catalog::{Catalog, Tier},
    report::{Style, property},
};

fn read(file: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).unwrap()
}

/// Runs the commands of the transcript. `ROADSTEAD_REWRITE=1` records their output instead.
#[test]
fn the_transcript_is_what_each_model_prints() {
    const FILE: &str = "tests/models/counterexamples.txt";
    const PROMPT: &str = "$ roadstead-model ";
    let (catalog, save, expected) = (Catalog::all(), folder("transcript"), read(FILE));
    let mut printed = Vec::new();
    for line in expected.lines().filter_map(|line| line.strip_prefix(PROMPT)) {
        let (code, text) = output(&catalog, line, &save);
        let text = text.replace(save.to_str().unwrap(), "target/model");
        assert_eq!(code, 0, "{line}");
        let fits = text.lines().all(|line| line.chars().count() <= 100);
        assert!(fits || line.contains("--mermaid"), "{text}");
        printed.push(format!("{PROMPT}{line}\n{text}"));
    }
    for model in &catalog.models {
        let is_shown =
            model.mutants.iter().any(|it| expected.contains(&format!("mutants {}\n", it.id)));
        assert!(is_shown, "add a mutant of {} to {FILE}", model.name);
    }
    if env::var_os("ROADSTEAD_REWRITE").is_some() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(FILE);
        return fs::write(file, printed.join("\n")).unwrap();
    }
    assert!(printed.join("\n") == expected, "{FILE} differs from:\n{}", printed.join("\n"));
}

#[test]
fn the_examples_of_the_manual_are_from_the_transcript() {
    let (page, transcript) =
        (read("../docs/verify/model.md"), read("tests/models/counterexamples.txt"));
    for fence in ["```text\n", "```mermaid\n"] {
        let example = page.split_once(fence).unwrap().1.split_once("```").unwrap().0;
        assert!(transcript.contains(example), "{example}");
    }
}

#[test]
fn every_invariant_has_a_name() {
    for configuration in Catalog::all().configurations() {
        for invariant in configuration.system.invariants() {
            assert_ne!(property(invariant.id), invariant.id, "add it to model/src/report/names.rs");
        }
    }
}

#[test]
fn a_routine_step_is_shown_if_it_has_effects_or_is_the_last_or_on_request() {
    let sync = |server| Step::local(server, "fsync").routine();
    let mut steps = [sync("S1"), sync("S2"), sync("S3")];
    steps[1].effects.push("commitIndex=1".to_owned());
    steps[1].details.push("on disk".to_owned());
    let mut style = Style::default();
    assert_eq!(
        style.steps("", &steps, "end"),
        "\n1  S2  fsync => commitIndex=1\n2  S3  fsync\n\nend\n"
    );
    style.full = true;
    assert_eq!(
        style.steps("", &steps, "end"),
        "\n1  S1  fsync\n2  S2  fsync => commitIndex=1\n         on disk\n3  S3  fsync\n\nend\n"
    );
}

#[test]
fn text_in_a_diagram_stays_text() {
    let mut style = Style::default();
    style.mermaid = true;
    let mut step = Step::message("end", "a;b", "<b>#1\n%%");
    step.lost = true;
    assert_eq!(
        Vec::from_iter(style.steps("", &[step], "$$").lines().map(str::trim)),
        [
            "sequenceDiagram",
            "participant p1 as a#59;b",
            "participant p2 as end",
            "p2-xp1: #60;b#62;#35;1<br/>#37;#37;",
            "Note over p1,p2: #36;#36;",
        ]
    );
}

#[test]
fn a_replay_prints_the_counterexample_of_the_failed_check() {
    let (mut catalog, save) = (Catalog::default(), folder("same"));
    catalog.model("toy", "").search("rude", Tier::Quick, "", Toy { rude_after: Some(0), ..HONEST });
    let replay = format!("replay {}", save.join("rude.json").display());
    let (code, diagram) = output(&catalog, "check --mermaid", &save);
    assert!(code == 1 && diagram.starts_with("sequenceDiagram\n"), "{diagram}");
    assert!(diagram.ends_with("Note over p1: T-1 violated: 2 are inside\n"), "{diagram}");
    assert_eq!(output(&catalog, &format!("{replay} --mermaid"), &save), (1, diagram));
    let (code, full) = output(&catalog, &format!("{replay} --full"), &save);
    assert!(code == 1 && full.ends_with("inside\nExpected: at most one is inside\n"), "{full}");
}

#[test]
fn a_saved_file_cannot_control_the_terminal() {
    let (mut catalog, save) = (Catalog::default(), folder("escapes"));
    catalog.model("toy", "").search("honest", Tier::Quick, "", HONEST);
    let saved = serde_json::json!({
        "model": "\u{1b}[2J", "configuration": "honest", "invariant": "\u{1b}[2J", "values": "",
        "trace": [], "actions": [Action::Ask(0)],
    });
    let file = save.join("saved.json");
    fs::write(&file, saved.to_string()).unwrap();
    let (code, text) = output(&catalog, &format!("replay {}", file.display()), &save);
    assert!(code == 0 && !text.contains('\u{1b}'), "{text:?}");
    assert!(text.ends_with("\\u{1b}[2J is no longer violated\n"), "{text:?}");
}

#[test]
fn a_green_check_is_summed_up_by_model() {
    let (mut catalog, save) = (Catalog::default(), folder("summary"));
    for name in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        catalog.model(name, "").search(name, Tier::Quick, "", HONEST);
    }
    let text = output(&catalog, "check --config quick", &save).1;
    let rows =
        Vec::from_iter(text.lines().map(|it| Vec::from_iter(it.split_whitespace()).join(" ")));
    assert_eq!(rows[6..8], ["f 1 462 36 0", "2 others 2 924 36 0"]);
    assert!(rows[9].starts_with("No violation within these bounds: 3,696 states"), "{text}");
    let full = output(&catalog, "check --config quick --full", &save).1;
    assert_eq!(full.matches("exhausted").count(), 8);
    assert!(full.contains("h: not reached: pigs fly"), "{full}");
}
