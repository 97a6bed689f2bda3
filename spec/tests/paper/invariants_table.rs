//! `docs/verify/invariants.md` lists every invariant of `invariants::ALL`, in its words, and no other.

use roadstead_spec::invariants::{ALL, Check, Invariant};
use std::collections::BTreeSet;

const TABLE: &str = include_str!("../../../docs/verify/invariants.md");

fn row(invariant: &Invariant) -> String {
    let kind = match invariant.check {
        Check::State(_) => "state",
        Check::Transition(_) => "step",
        Check::Pair(_) => "pair",
    };
    format!(
        "| {} | {} | {} | {kind} |",
        invariant.id,
        invariant.statement.replace('|', "\\|"),
        invariant.source
    )
}

/// Goal: the table is the code's. Method: each invariant's row, built from the code, begins a line
/// of the table; each local invariant's row belongs to an invariant.
#[test]
fn the_table_holds_every_invariant_and_nothing_else() {
    let (_, local) =
        TABLE.split_once("## Local invariants").expect("the section of the local invariants");
    let local = local.split("\n## ").next().unwrap_or_default();
    let rows: Vec<&str> = local.lines().filter(|line| line.starts_with("| I-")).collect();
    let missing: Vec<String> = ALL
        .iter()
        .map(row)
        .filter(|row| !rows.iter().any(|line| line.starts_with(row.as_str())))
        .collect();
    assert!(
        missing.is_empty(),
        "rows that docs/verify/invariants.md lacks; each goes on with where the invariant is checked:\n{}",
        missing.join("\n")
    );
    assert_eq!(
        rows.len(),
        ALL.len(),
        "docs/verify/invariants.md has a row for an invariant that is not in invariants::ALL, or has one \
         twice"
    );
    assert!(
        rows.iter().all(|row| row.trim_end_matches([' ', '|']).split(" | ").count() == 6),
        "each row says how sure the invariant is, and where it is checked"
    );
}

/// Goal: the document calls nothing proved that is not. Method: the ids that it calls so are those
/// of the properties that `model/proof/check` proves.
#[test]
fn what_is_called_proved_is_proved() {
    let protocols = [
        include_str!("../../../model/proof/raft.py"),
        include_str!("../../../model/proof/dispatcher.py"),
    ];
    let proved: BTreeSet<&str> = protocols
        .iter()
        .flat_map(|text| text.split("\"I-").skip(1))
        .filter_map(|rest| rest.split(' ').next())
        .collect();
    let called: BTreeSet<&str> = TABLE
        .lines()
        .filter(|line| line.split(" | ").any(|cell| cell == "proved"))
        .filter_map(|line| line.strip_prefix("| I-")?.split(' ').next())
        .collect();
    assert!(proved.len() > 10, "{proved:?}");
    assert_eq!(called, proved);
}

#[test]
fn no_id_is_given_twice() {
    let ids: BTreeSet<&str> = ALL.iter().map(|invariant| invariant.id).collect();
    assert_eq!(ids.len(), ALL.len());
}
