//! How a model reports a violated invariant.

use roadstead_spec::invariants::Broken;

pub(crate) fn broken(invariant: &'static str, values: String) -> Broken {
    Broken { invariant, values }
}

/// The invariant holds, or these values break it.
pub(crate) fn holds(
    invariant: &'static str,
    fact: bool,
    values: impl FnOnce() -> String,
) -> Result<(), Broken> {
    if fact { Ok(()) } else { Err(broken(invariant, values())) }
}
