//! Runs what is injected, and writes the document of it.

use super::{
    bug::Bug,
    injected::Injected,
    mix::Mix,
    plan::{Micros, Plan},
    run,
};
use std::{
    collections::BTreeSet,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread,
};

/// The seeds that CI also runs without a bug.
const SEEDS: std::ops::RangeInclusive<u64> = 1..=300;

/// What became of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hunted {
    /// Which.
    pub injected: Injected,
    /// What broke.
    pub found: Option<String>,
    /// Simulated time until then, or of the whole run.
    pub after: Micros,
    /// Records that were checked until then.
    pub records: u64,
}

impl Hunted {
    /// Runs one. Any change of the runtime's timing makes another run of a seed, so a mutant that
    /// its own seed does not show is given the others. A control must hold with its own.
    pub fn of(injected: Injected) -> Self {
        let own = Self::once(injected);
        if own.is_good() || injected.sign.is_none() {
            return own;
        }
        SEEDS
            .map(|seed| Self::once(Injected { seed, ..injected }))
            .find(Self::is_good)
            .unwrap_or(own)
    }

    fn once(injected: Injected) -> Self {
        // A power cut at a random time hardly ever falls inside a batch that holds a vote.
        let aimed = injected.bug == Bug::LogBatchTorn;
        let archive = injected.bug == Bug::StoreDropsChanges;
        let mix = Mix { aimed, archive, tenants: injected.bug.needs_tenants(), ..Mix::default() };
        let report = run(&Plan { bug: Some(injected.bug), ..mix.plan(injected.seed) }, None);
        let after = report.violation.as_ref().map_or(report.lasted, |violation| violation.at);
        Self {
            injected,
            found: report.violation.map(|violation| violation.what),
            after,
            records: report.records,
        }
    }

    /// Whether it was noticed as what it is; of a control, whether nothing was.
    pub fn is_good(&self) -> bool {
        match (self.injected.sign, &self.found) {
            (Some(sign), Some(found)) => found.contains(sign),
            (None, None) => true,
            _ => false,
        }
    }

    /// In a word or two.
    pub fn verdict(&self) -> &'static str {
        match (self.injected.sign, &self.found) {
            (Some(sign), Some(found)) if found.contains(sign) => sign,
            (Some(_), Some(_)) => "SOMETHING ELSE",
            (Some(_), None) => "SURVIVED",
            (None, Some(_)) => "VIOLATED",
            (None, None) => "nothing: it holds",
        }
    }
}

/// Runs them, some at a time, and reports each as soon as it is done. Returns them in their order.
pub fn hunt(all: &[&Injected], threads: usize, tell: impl Fn(&Hunted) + Sync) -> Vec<Hunted> {
    let (next, hunted) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Relaxed);
                    let Some(injected) = all.get(number) else { break };
                    let one = Hunted::of(**injected);
                    tell(&one);
                    hunted.lock().unwrap_or_else(PoisonError::into_inner).push((number, one));
                }
            });
        }
    });
    let mut hunted = hunted.into_inner().unwrap_or_else(PoisonError::into_inner);
    hunted.sort_by_key(|(number, _)| *number);
    hunted.into_iter().map(|(_, one)| one).collect()
}

const HEAD: &str = "\
# Mutants of the runtime: bugs outside the core, and the checks that detect them

Written by `cargo run --profile checked -p roadstead-conformance -- mutants --markdown \
target/mutants-of-the-runtime.md`.

The model's mutants inject bugs of real systems into the protocol core. These mutants are outside \
the core: in the disk, in the host that executes effects, in the port and in the clients. Each is \
injected into a simulated cluster, one at a time, and must cause its expected violation; the same \
seed passes without the bug. `roadstead-conformance sim --seeds N --inject MUTANT` repeats a run \
(`LogBatchTorn` with `--aimed`), and prints it with a minimal set of faults. Rows are numbered \
like the model's; a row in both reports is a bug that both detect. Controls are harmless changes, \
or faults that the runtime must tolerate: their runs must pass.
";

/// The document. A seed is one run forever, so it holds nothing that differs from run to run: its
/// diff is what has changed.
pub fn document(hunted: &[Hunted]) -> String {
    let (mutants, controls): (Vec<_>, Vec<_>) =
        hunted.iter().partition(|one| one.injected.sign.is_some());
    let good = |all: &[&Hunted]| all.iter().filter(|one| one.is_good()).count();
    let kinds: BTreeSet<String> =
        mutants.iter().map(|one| format!("{:?}", one.injected.bug)).collect();
    let mut text = HEAD.to_owned();
    text += &format!(
        "\n{} of {} runs with {} mutants are noticed, {} of {} controls hold.\n\n",
        good(&mutants),
        mutants.len(),
        kinds.len(),
        good(&controls),
        controls.len()
    );
    text += "| mutant | mechanism | row | source | noticed as | seed | after | records |\n\
             |---|---|---|---|---|---:|---:|---:|\n";
    mutants.iter().for_each(|one| text += &row(one));
    text += "\n## Controls\n\n\
             | control | mechanism | row | source | verdict | seed | lasted | records |\n\
             |---|---|---|---|---|---:|---:|---:|\n";
    controls.iter().for_each(|one| text += &row(one));
    text
}

fn row(one: &Hunted) -> String {
    let after = format!("{:.1} s", one.after as f64 / 1e6);
    format!(
        "{} {} | {} | {after} | {} |\n",
        words(&one.injected),
        one.verdict(),
        one.injected.seed,
        one.records
    )
}

/// The beginning of its row: all that is not a figure.
pub fn words(injected: &Injected) -> String {
    let Injected { bug, rows, source, .. } = injected;
    let named = |text: &'static str| if text.is_empty() { "–" } else { text };
    format!("| {bug:?} | {} | {} | {} |", bug.words(), named(rows), named(source))
}
