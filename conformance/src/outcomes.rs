//! `replay --outcomes`: how often each rule of the core decided in which way.

use roadstead_conformance::{checker::Build, coverage::Coverage, verdict::Figures};
use roadstead_model::raft::coverage::{Outcome, Tally};
use std::fmt::Write;

const HEAD: &str = "\
# Coverage of recorded runs

Written by `roadstead-conformance replay DIR.. --outcomes FILE`; do not edit.

A run that conforms proves nothing if nothing happened in it. These tables count each kind of \
record, event, message and effect in the runs, and each outcome of each rule of the core and of \
the outbox. The role is that of the member at the start of its step. A dash marks an outcome that \
the model lists as unreachable (`model/src/raft/coverage/points.rs`).
";

/// The functions that count into `tally`.
pub(crate) fn counting(tally: &Tally) -> Build {
    let (mut build, counting) = (Build::default(), tally.build());
    (build.step, build.accept, build.durable) = (counting.step, counting.accept, counting.durable);
    build
}

/// Adds the counts of another run.
pub(crate) fn join(sum: &mut Vec<(Outcome, u64)>, run: Vec<(Outcome, u64)>) {
    if sum.is_empty() {
        *sum = run;
    } else {
        sum.iter_mut().zip(run).for_each(|((_, count), (_, more))| *count += more);
    }
}

/// One line: how many outcomes a run had, and which possible ones it lacks.
pub(crate) fn summary(outcomes: &[(Outcome, u64)]) -> String {
    let unmet = outcomes.iter().filter(|(_, count)| *count == 0).map(|(one, _)| *one);
    let (excused, missing): (Vec<_>, Vec<_>) = unmet.partition(|one| one.excuse.is_some());
    let (all, excused) = (outcomes.len(), excused.len());
    let met = all - excused - missing.len();
    let mut text = format!("outcomes of rules by role: {met} of {all} met, {excused} cannot be");
    for (place, Outcome { rule, outcome, role, .. }) in missing.iter().enumerate() {
        let separator = if place == 0 { "; not met:" } else { "," };
        let _ = write!(text, "{separator} {rule} ({outcome}, {role})");
    }
    text
}

/// The page: which runs, and what they made use of together.
pub(crate) fn page(
    runs: &[(String, Figures)],
    coverage: &Coverage,
    outcomes: &[(Outcome, u64)],
) -> String {
    let mut text = HEAD.to_owned();
    text +=
        "\n| run | nodes | boots | killed | records | steps |\n|---|---:|---:|---:|---:|---:|\n";
    for (name, Figures { nodes, boots, killed, records, steps, .. }) in runs {
        let _ = writeln!(text, "| {name} | {nodes} | {boots} | {killed} | {records} | {steps} |");
    }
    text += "\n| kind | of | met |\n|---|---|---:|\n";
    for (name, kind, count) in coverage.counts() {
        let _ = writeln!(text, "| {kind} | {name} | {count} |");
    }
    text += "\n| rule | outcome | follower | pre-candidate | candidate | leader |\n\
             |---|---|---:|---:|---:|---:|\n";
    for roles in outcomes
        .chunk_by(|(one, _), (next, _)| (one.rule, one.outcome) == (next.rule, next.outcome))
    {
        let Some((Outcome { rule, outcome, .. }, _)) = roles.first() else { continue };
        let _ = write!(text, "| {rule} | {outcome} |");
        for (outcome, count) in roles {
            let _ = if *count == 0 && outcome.excuse.is_some() {
                write!(text, " – |")
            } else {
                write!(text, " {count} |")
            };
        }
        text.push('\n');
    }
    text
}
