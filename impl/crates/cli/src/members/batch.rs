//! Does something to many groups, a few at a time, with a progress bar on a terminal.

use crate::{failure::Failure, output::Output};
use futures_util::{StreamExt, stream};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use roadstead_api::types::ErrorCode;

/// Failures that are shown in words. With one cause, thousands look alike.
const SHOWN_MAX: usize = 10;

pub(crate) struct Batch {
    output: Output,
    bar: ProgressBar,
    at_once: usize,
}

impl Batch {
    /// `what` names the work for the bar.
    pub(crate) fn new(output: Output, what: &'static str, at_once: usize) -> Self {
        let style = ProgressStyle::with_template("{msg} [{bar:30}] {pos} of {len}, {eta} left");
        let style = style.unwrap_or_else(|_| ProgressStyle::default_bar()).progress_chars("#> ");
        let bar = if output.json { ProgressBar::hidden() } else { ProgressBar::no_length() };
        let bar = bar.with_style(style).with_message(what).with_finish(ProgressFinish::AndClear);
        Self { output, bar, at_once }
    }

    /// Says something on stderr, above the bar.
    pub(crate) fn note(&self, line: &str) {
        self.bar.suspend(|| roadstead_command::terminal::report(line));
    }

    /// Shows each result in the order of the ids in `items`, and returns how many have failed. A failure stops
    /// no other work: one group that cannot change must not leave the others with a dead member.
    /// Only a caller without the right ends all of it.
    pub(crate) async fn run<
        I: Copy + std::fmt::Display,
        T,
        F: Future<Output = Result<T, Failure>>,
    >(
        &self,
        items: impl ExactSizeIterator<Item = I>,
        work: impl Fn(I) -> F,
        mut show: impl FnMut(T) -> Result<(), Failure>,
    ) -> Result<usize, Failure> {
        self.bar.set_length(items.len() as u64);
        let named = async |(number, id)| (number, work(id).await.map_err(|it| naming(id, it)));
        let numbered = stream::iter(items.enumerate()).map(named);
        // Not `buffered`: one long copy would keep all later ones from beginning.
        let mut results = numbered.buffer_unordered(self.at_once);
        let (mut early, mut next, mut failed) = (std::collections::BTreeMap::new(), 0, 0);
        while let Some((number, result)) = results.next().await {
            self.bar.inc(1);
            early.insert(number, result);
            while let Some(result) = early.remove(&next) {
                next += 1;
                failed += usize::from(result.is_err());
                match result {
                    Ok(done) => self.bar.suspend(|| show(done))?,
                    Err(Failure::Failed(body)) if body.code == ErrorCode::Forbidden => {
                        return Err(Failure::Failed(body));
                    }
                    Err(_) if failed > SHOWN_MAX && !self.output.json => {}
                    Err(failure) => _ = self.bar.suspend(|| failure.report(self.output.json)),
                }
            }
        }
        self.bar.finish_and_clear();
        Ok(failed)
    }
}

/// Among thousands, a failure must say which group it is about.
pub(crate) fn naming(id: impl std::fmt::Display, mut failure: Failure) -> Failure {
    if let Failure::Failed(body) = &mut failure {
        let prefix = format!("group {id}: ");
        body.error = format!("{prefix}{}", body.error.trim_start_matches(&prefix));
    }
    failure
}
