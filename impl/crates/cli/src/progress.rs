//! The progress bar of commands that take long.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// A bar on stderr, if that is a terminal. It goes when it is dropped.
pub(crate) fn progress(steps: u64, template: &str) -> ProgressBar {
    let style =
        ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(steps).with_style(style).with_finish(ProgressFinish::AndClear)
}
