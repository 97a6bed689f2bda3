//! A counterexample as numbered lines.

use super::{
    mermaid::diagram,
    property,
    text::{COLUMNS, paragraph, wrap},
};
use crate::{Step, engine::Counterexample};

/// Longer values are a dump of states. The short form has the invariant's statement instead.
const VALUES_MAX: usize = 140;

/// How counterexamples are printed.
#[derive(clap::Args, Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Style {
    /// Print full tables, and every step of a counterexample with all its changes
    #[arg(long)]
    pub full: bool,
    /// Print counterexamples as Mermaid sequence diagrams; all other output goes to stderr
    #[arg(long)]
    pub mermaid: bool,
}

impl Style {
    /// The legend, the steps and the violation.
    pub fn counterexample(self, found: &Counterexample) -> String {
        let Counterexample { statement, values, .. } = found;
        let violated = format!("{} violated", property(found.invariant));
        let end = match statement {
            Some(statement) if self.full => format!("{violated}: {values}\nExpected: {statement}"),
            Some(statement) if values.len() > VALUES_MAX => {
                format!("{violated}. Expected: {statement}")
            }
            _ => format!("{violated}: {values}"),
        };
        self.steps(&found.legend, &found.steps, &end)
    }

    /// Steps between a legend, which may be empty, and a conclusion.
    pub fn steps(self, legend: &str, steps: &[Step], end: &str) -> String {
        let steps = if self.full { steps.to_vec() } else { shortened(steps) };
        if self.mermaid {
            diagram(legend, &steps, end)
        } else {
            format!("{}\n{}\n{}", paragraph(legend), listing(&steps), paragraph(end))
        }
    }
}

/// The last step is the violation, so it stays even if it is routine.
fn shortened(steps: &[Step]) -> Vec<Step> {
    let mut kept = Vec::new();
    for (at, step) in steps.iter().enumerate() {
        if !step.routine || !step.effects.is_empty() || at + 1 == steps.len() {
            kept.push(Step { details: Vec::new(), ..step.clone() });
        }
    }
    kept
}

fn listing(steps: &[Step]) -> String {
    let digits = steps.len().to_string().len();
    let names = steps.iter().map(|step| step.participants().len()).max().unwrap_or(0);
    let mut text = String::new();
    for (step, number) in steps.iter().zip(1..) {
        let mut margin = format!("{number:>digits$}  {:names$}  ", step.participants());
        let width = COLUMNS.saturating_sub(margin.len());
        let mut lines = wrap(&step.event, width);
        let indented = |text: &str| {
            wrap(text, width.saturating_sub(2)).into_iter().map(|line| format!("  {line}"))
        };
        if !step.effects.is_empty() {
            let effects = format!("=> {}", step.effects.join(", "));
            match lines.last_mut().filter(|last| last.len() + effects.len() < width) {
                Some(last) => *last += &format!(" {effects}"),
                None => lines.extend(indented(&effects)),
            }
        }
        for detail in &step.details {
            lines.extend(indented(detail));
        }
        for line in lines {
            text += &format!("{margin}{line}\n");
            margin = " ".repeat(margin.len());
        }
    }
    text
}
