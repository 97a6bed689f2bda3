//! A mutant with how its hunt ended.

use serde::Serialize;

use super::{count, sometimes};
use crate::{
    catalog::{Hunt, Mutant, Way},
    engine::{Cost, Counterexample, FirstSeen, Stopwatch, Watch},
};

const BREADTH_FIRST: &str = "breadth-first";

/// How a mutant fared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Killed by an invariant that its row names.
    Killed,
    /// Killed because what it must make possible was never seen.
    Blind,
    /// No hunt noticed it: the checker is too weak.
    Survived,
    /// An invariant broke that its row does not name: the mutant or the row is not what its author
    /// thinks.
    WrongInvariant,
    /// A negative control, and no invariant broke.
    Green,
    /// A negative control, and an invariant broke.
    FalseAlarm,
}

/// What hunting a mutant showed.
#[derive(Clone, Debug, Serialize)]
pub struct Hunted {
    /// The mutant.
    pub id: &'static str,
    /// Its model.
    pub model: &'static str,
    /// What it does wrong.
    pub mechanism: &'static str,
    /// Who made the bug.
    pub source: &'static str,
    /// The invariants that may kill it.
    pub invariants: &'static [&'static str],
    /// How it fared.
    pub verdict: Verdict,
    /// The invariant that broke, or the reachability property that was not seen.
    pub by: Option<String>,
    /// The engine of the decisive hunt; of the last one if none was.
    pub engine: &'static str,
    /// The bounds of that hunt.
    pub bounds: &'static str,
    /// Its number among the mutant's hunts.
    pub hunt: usize,
    /// What that engine searched: states or steps.
    pub searched: u64,
    /// Time of all hunts.
    pub cost: Cost,
    /// The counterexample.
    pub counterexample: Option<Counterexample>,
    /// What else is to be said, as sentences.
    pub remarks: Vec<String>,
}

impl Hunted {
    /// Whether all is as it must be.
    pub fn good(&self) -> bool {
        matches!(self.verdict, Verdict::Killed | Verdict::Blind | Verdict::Green)
    }

    /// The verdict in words.
    pub const fn verdict_text(&self) -> &'static str {
        match self.verdict {
            Verdict::Killed | Verdict::Blind => "killed",
            Verdict::Survived => "SURVIVED",
            Verdict::WrongInvariant => "WRONG INVARIANT",
            Verdict::Green => "green",
            Verdict::FalseAlarm => "FALSE ALARM",
        }
    }

    /// How much was searched, with its unit.
    pub fn effort(&self) -> String {
        let unit = if self.engine == BREADTH_FIRST { "state" } else { "step" };
        format!("{} {unit}{}", count(self.searched), if self.searched == 1 { "" } else { "s" })
    }

    /// Steps of the counterexample.
    pub fn depth(&self) -> Option<usize> {
        self.counterexample.as_ref().map(|found| found.trace.len())
    }
}

/// What one hunt brought.
struct Catch {
    searched: u64,
    sometimes: FirstSeen,
    /// Whether a reachability property that is not among `sometimes` may be called impossible.
    complete: bool,
    counterexample: Option<Counterexample>,
    remark: Option<String>,
}

/// Hunts a mutant until it is killed.
pub fn hunt(mutant: &Mutant, threads: usize, watch: &dyn Watch) -> Hunted {
    let stopwatch = Stopwatch::start();
    let mut hunted = Hunted {
        id: mutant.id,
        model: mutant.model,
        mechanism: mutant.mechanism,
        source: mutant.source,
        invariants: mutant.invariants,
        verdict: if mutant.negative_control { Verdict::Green } else { Verdict::Survived },
        by: None,
        engine: "none",
        bounds: "",
        hunt: 0,
        searched: 0,
        cost: Cost::default(),
        counterexample: None,
        remarks: Vec::new(),
    };
    for (number, way) in mutant.hunts.iter().enumerate() {
        let caught = one(way, threads, watch);
        hunted
            .remarks
            .extend(caught.remark.map(|remark| format!("{}, {}: {remark}", mutant.id, way.bounds)));
        let Some((verdict, by)) =
            check(mutant, way, &caught.sometimes, caught.complete, caught.counterexample.as_ref())
        else {
            if hunted.verdict != Verdict::WrongInvariant {
                (hunted.engine, hunted.bounds, hunted.hunt, hunted.searched) =
                    (engine(&way.way), way.bounds, number, caught.searched);
            }
            continue;
        };
        (hunted.engine, hunted.bounds, hunted.hunt, hunted.searched) =
            (engine(&way.way), way.bounds, number, caught.searched);
        (hunted.verdict, hunted.by, hunted.counterexample) =
            (verdict, Some(by), caught.counterexample);
        // Another way may still show what the row says; a conviction, right or of an innocent, is
        // final.
        if hunted.verdict != Verdict::WrongInvariant {
            break;
        }
    }
    hunted.cost = stopwatch.cost();
    hunted
}

fn one(hunt: &Hunt, threads: usize, watch: &dyn Watch) -> Catch {
    match &hunt.way {
        Way::Breadth(limits) => {
            let found = hunt.system.breadth(limits, threads, watch);
            let complete = found.exhausted();
            Catch {
                searched: found.states,
                sometimes: found.sometimes,
                complete,
                counterexample: found.found,
                remark: None,
            }
        }
        Way::Walks(plan) => {
            let walked = hunt.system.walk(plan, threads, watch);
            Catch {
                searched: walked.steps,
                sometimes: walked.sometimes,
                complete: true,
                counterexample: walked.found,
                remark: None,
            }
        }
        Way::Script(actions) => match hunt.system.script(actions) {
            Ok(scripted) => Catch {
                searched: scripted.steps as u64,
                sometimes: scripted.sometimes,
                complete: false,
                counterexample: scripted.found,
                remark: None,
            },
            Err(error) => Catch {
                searched: 0,
                sometimes: FirstSeen::default(),
                complete: false,
                counterexample: None,
                remark: Some(error.to_string()),
            },
        },
    }
}

fn check(
    mutant: &Mutant,
    hunt: &Hunt,
    first: &FirstSeen,
    complete: bool,
    counterexample: Option<&Counterexample>,
) -> Option<(Verdict, String)> {
    if let Some(found) = counterexample {
        let verdict = match (mutant.negative_control, mutant.invariants.contains(&found.invariant))
        {
            (true, _) => Verdict::FalseAlarm,
            (false, true) => Verdict::Killed,
            (false, false) => Verdict::WrongInvariant,
        };
        return Some((verdict, found.invariant.to_owned()));
    }
    let blind = |sometimes: &super::FirstReached| {
        mutant.blinds.contains(&sometimes.name) && sometimes.depth.is_none()
    };
    let missing = sometimes(&*hunt.system, first).into_iter().find(blind).filter(|_| complete)?;
    Some((Verdict::Blind, format!("never: {}", missing.name)))
}

const fn engine(way: &Way) -> &'static str {
    match way {
        Way::Breadth(_) => BREADTH_FIRST,
        Way::Walks(_) => "random walk",
        Way::Script(_) => "script",
    }
}
