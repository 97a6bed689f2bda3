//! One step of a counterexample, as data from which text and diagrams are rendered.

use std::fmt;

use serde::Serialize;

/// What an action did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Step {
    /// The sender, if the event is a message.
    pub from: Option<String>,
    /// Who acts, or receives the message; `None` if the event concerns the whole system.
    pub actor: Option<String>,
    /// The event or the message.
    pub event: String,
    /// The message does not arrive.
    pub lost: bool,
    /// A reader takes this step for granted, like an fsync before a reply. The short form leaves it
    /// out unless it has effects.
    pub routine: bool,
    /// The changes that a reader needs to follow the counterexample.
    pub effects: Vec<String>,
    /// Further changes, which only the full form shows.
    pub details: Vec<String>,
}

impl Step {
    /// An event of the whole system.
    pub fn global(event: &str) -> Self {
        Self { event: event.to_owned(), ..Self::default() }
    }

    /// An event at one participant.
    pub fn local(actor: &str, event: &str) -> Self {
        Self { actor: Some(actor.to_owned()), ..Self::global(event) }
    }

    /// The arrival of a message.
    pub fn message(from: &str, to: &str, message: &str) -> Self {
        Self { from: Some(from.to_owned()), ..Self::local(to, message) }
    }

    /// Marks the step as routine.
    #[must_use]
    pub fn routine(self) -> Self {
        Self { routine: true, ..self }
    }

    /// Adds the description of a state as an effect, if it has changed.
    pub(crate) fn change(&mut self, before: &str, after: &str) {
        if before != after {
            self.effects.push(after.to_owned());
        }
    }

    /// `S1`, or `S1 -> S2` for a message, or `S1 -x S2` for a lost one.
    pub(crate) fn participants(&self) -> String {
        let actor = self.actor.as_deref().unwrap_or_default();
        match &self.from {
            Some(from) => format!("{from} {} {actor}", if self.lost { "-x" } else { "->" }),
            None => actor.to_owned(),
        }
    }
}

/// The whole step on one line.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.actor.is_some() {
            write!(f, "{} ", self.participants())?;
        }
        f.write_str(&self.event)?;
        self.effects.iter().chain(&self.details).try_for_each(|change| write!(f, "; {change}"))
    }
}

/// The name of the server at a position, counted from 0.
pub(crate) fn server(at: usize) -> String {
    format!("S{}", at + 1)
}

/// The same for a replica of PBFT.
pub(crate) fn replica(at: usize) -> String {
    format!("R{}", at + 1)
}
