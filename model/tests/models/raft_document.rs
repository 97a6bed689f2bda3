//! `docs/verify/invariants.md` lists the Raft model's own invariants, and the bugs that it cannot
//! inject, as the code does. `ROADSTEAD_REWRITE=1` writes both tables anew.

use roadstead_model::raft::{
    invariants::INVARIANTS, mutants, mutants::absent::ABSENT, sometimes::SOMETIMES,
};
use std::{collections::BTreeSet, fmt::Write as _, fs, path::PathBuf};

const BEGIN: &str = "<!-- raft model: begin, written by model/tests/models/raft_document.rs -->\n";
const END: &str = "<!-- raft model: end -->\n";

fn file() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../docs/verify/invariants.md")
}

fn table() -> String {
    let mut text = String::from("| invariant | what holds |\n|---|---|\n");
    let local = BTreeSet::from_iter(roadstead_spec::invariants::ALL.iter().map(|it| it.id));
    for invariant in INVARIANTS.iter().filter(|it| !local.contains(it.id)) {
        writeln!(text, "| {} | {} |", invariant.id, invariant.statement)
            .expect("a string takes everything");
    }
    text.push_str(
        "\nKnown bugs of other systems that this model cannot inject:\n\n\
         | bugs | why |\n|---|---|\n",
    );
    for (rows, reason) in ABSENT {
        writeln!(text, "| {rows} | {reason} |").expect("a string takes everything");
    }
    text
}

#[test]
fn the_document_says_what_the_code_does() {
    let written = fs::read_to_string(file()).expect("the document is there");
    let (before, rest) = written.split_once(BEGIN).expect("the section of the Raft model begins");
    let (section, after) = rest.split_once(END).expect("the section of the Raft model ends");
    if std::env::var_os("ROADSTEAD_REWRITE").is_some() {
        fs::write(file(), format!("{before}{BEGIN}{}{END}{after}", table()))
            .expect("the document can be written");
    } else {
        assert_eq!(
            section,
            table(),
            "docs/verify/invariants.md is stale; ROADSTEAD_REWRITE=1 writes it anew"
        );
    }
}

#[test]
fn every_invariant_that_kills_exists_and_no_mutant_is_named_twice() {
    let invariants: BTreeSet<&str> = INVARIANTS.iter().map(|invariant| invariant.id).collect();
    assert_eq!(invariants.len(), INVARIANTS.len(), "each invariant once");
    let mut ids = BTreeSet::new();
    for mutant in mutants::all() {
        assert!(ids.insert(mutant.id), "{} is named twice", mutant.id);
        assert!(
            mutant.invariants.iter().all(|invariant| invariants.contains(invariant)),
            "{} names an invariant that is not there: {:?}",
            mutant.id,
            mutant.invariants
        );
        assert!(!mutant.hunts.is_empty(), "{} is not hunted", mutant.id);
    }
    for sometimes in SOMETIMES {
        assert!(
            sometimes.twin_of.iter().all(|invariant| invariants.contains(invariant)),
            "\"{}\" is the twin of an invariant that is not there",
            sometimes.name
        );
    }
}
