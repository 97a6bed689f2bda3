//! Scenarios: scripts with recorded effects, in the manner of etcd's interaction tests.
//!
//! `tests/scenarios/NAME.txt` is run over `step`, the outbox, disks that lose unsynced writes, and
//! a network moved by hand; what happens must equal what is recorded.
//! `ROADSTEAD_REWRITE=1 cargo test -p roadstead-spec --test scenarios` records anew: review the
//! diff like code. No scenario may violate an invariant under the papers' rules; some are run again
//! under a mutant's rules, and must break one there.

#![expect(unreachable_pub, reason = "modules of one test binary")]

mod cluster;
mod command;
mod disk;
mod drive;
mod invariants;
mod member;
mod mutants;
mod print;
mod script;

use member::Build;
use roadstead_spec::{outbox, raft};
use std::path::PathBuf;

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios")
}

fn read(name: &str) -> String {
    let path = folder().join(format!("{name}.txt"));
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Under the papers' rules: what happens is what is recorded, and no invariant is broken.
fn check(name: &str) {
    let script = read(name);
    let outcome = script::run(&script, Build::of::<raft::Paper, outbox::Paper>());
    assert_eq!(outcome.broken, Vec::<String>::new(), "{name} breaks invariants");
    if std::env::var_os("ROADSTEAD_REWRITE").is_some() {
        std::fs::write(folder().join(format!("{name}.txt")), &outcome.text)
            .expect("the scenario can be written");
        return;
    }
    if let Some((line, (is, was))) =
        outcome.text.lines().zip(script.lines()).enumerate().find(|(_, (is, was))| is != was)
    {
        panic!(
            "{name}.txt:{}: recorded `{was}`, now `{is}`; ROADSTEAD_REWRITE=1 records anew",
            line + 1
        );
    }
    assert_eq!(outcome.text, script, "{name}.txt: one is longer; ROADSTEAD_REWRITE=1 records anew");
}

macro_rules! scenarios {
    ($($name:ident),* $(,)?) => {
        $(#[test] fn $name() { check(stringify!($name)); })*

        #[test]
        fn every_script_is_run() {
            let listed = [$(stringify!($name)),*];
            for file in std::fs::read_dir(folder()).expect("the folder is there") {
                let path = file.expect("it can be listed").path();
                if path.extension().is_some_and(|extension| extension == "txt") {
                    let name =
                        path.file_stem().and_then(|stem| stem.to_str()).expect("a plain name");
                    assert!(listed.contains(&name), "{name}.txt is not in the list");
                }
            }
        }
    };
}

scenarios!(
    async_append_aba,
    candidate_crashes_before_its_disk_knows,
    committed_entries_stay,
    crashed_follower_catches_up,
    duplicate_append,
    election_and_write,
    figure_7,
    figure_8,
    leader_counts_itself_too_early,
    prevote_persisted_then_crashed,
    prevote_short_log_high_term,
    read_before_opening_entry,
    read_during_leader_change,
    snapshot_acknowledgement_lost,
    snapshot_drops_suffix,
    snapshot_install,
    snapshot_keeps_suffix,
    stalled_disk,
    thousand_terms,
    transfer,
    transfer_given_up,
);

/// Runs commands on the disks of `figure_7.txt`, all in term 7.
fn on_figure_7(limits: &str, commands: &str) -> script::Outcome {
    let mut text = format!("cluster 7 {limits}\n");
    for line in read("figure_7").lines().filter(|line| line.starts_with("disk ")) {
        // The first value of a key counts.
        text += &line.replace("term=", "term=7 term=");
        text.push('\n');
    }
    script::run(&(text + commands), Build::of::<raft::Paper, outbox::Paper>())
}

/// Raft paper §5.3: the leader deletes what conflicts with its log and sends what is missing, in
/// messages of any size.
#[test]
fn figure_7_every_log_becomes_the_leaders() {
    for limits in ["slice=1", "slice=2", "slice=100"] {
        let outcome = on_figure_7(limits, "timeout 1\nsettle\nheartbeat 1\nsettle\nstate\n----");
        assert_eq!(outcome.broken, Vec::<String>::new(), "{limits}");
        let level = outcome.text.matches("log=1x3 4x2 5x2 6x3 8x1 commit=11 applied=11");
        assert_eq!(level.count(), 7, "{}", outcome.text);
    }
}

/// Raft paper §5.4.1: a candidate's log must be up-to-date with those of a majority.
#[test]
fn figure_7_who_can_win() {
    for node in 1..=7 {
        let outcome = on_figure_7("", &format!("timeout {node}\nsettle\nmust-lead {node}"));
        let lost = [3, 6, 7].contains(&node).then(|| format!("Liveness: {node} does not lead"));
        assert_eq!(outcome.broken, Vec::from_iter(lost));
    }
}
