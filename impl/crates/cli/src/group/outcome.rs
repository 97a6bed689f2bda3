//! How adding or removing a group has ended on each member.

use crate::{
    admin::AdminError,
    failure::Failure,
    output::{Output, list},
};
use roadstead_api::types::{ErrorBody, ErrorCode};
use serde::Serialize;

/// What one member answered.
#[derive(Debug, Serialize)]
pub(crate) struct Outcome {
    node: u32,
    pub(crate) done: bool,
    pub(crate) message: String,
    #[serde(skip)]
    code: Option<ErrorCode>,
}

impl Outcome {
    pub(super) fn done(node: u32, message: &str) -> Self {
        Self { node, done: true, message: message.to_owned(), code: None }
    }

    pub(super) fn failed(node: u32, error: &AdminError) -> Self {
        let hint = match error {
            AdminError::Refused { body, .. } => {
                body.hint.as_deref().map(|hint| format!(" ({hint})"))
            }
            AdminError::Unreachable { .. } => None,
        };
        Self {
            node,
            done: false,
            message: format!("{error}{}", hint.unwrap_or_default()),
            code: error.code(),
        }
    }

    /// The first refusal among a group's outcomes, for a command that has many groups.
    pub(super) fn all_done(outcomes: &[Self]) -> Result<(), Failure> {
        let Some(Self { message, code, .. }) = outcomes.iter().find(|it| !it.done) else {
            return Ok(());
        };
        let (error, code) = (message.clone(), code.unwrap_or(ErrorCode::Unavailable));
        Err(Failure::Failed(ErrorBody { error, code, hint: None }))
    }
}

pub(super) fn finish(output: Output, what: &str, outcomes: Vec<Outcome>) -> Result<(), Failure> {
    output.value(&outcomes, |outcomes| {
        outcomes
            .iter()
            .map(|outcome| format!("{what}, node {}: {}\n", outcome.node, outcome.message))
            .collect()
    })?;
    let missing: Vec<u32> =
        outcomes.iter().filter(|outcome| !outcome.done).map(|outcome| outcome.node).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let hint = "fix the reported errors and run the command again; nodes where it succeeded keep \
                the change";
    Err(Failure::unavailable(format!("{what}: the change failed on node {}", list(&missing)), hint))
}
