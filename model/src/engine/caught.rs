//! A step that panics violates an invariant too.
//!
//! The functions of production are total, and a mutant of them may not be: what would stop a node
//! must not stop the search, which alone knows the way there.

use std::{
    any::Any,
    cell::Cell,
    panic::{self, AssertUnwindSafe},
    sync::Once,
};

use roadstead_spec::invariants::Broken;

use crate::{Model, Moved, Seen, Step};

/// The id of the invariant that nothing panics; it holds in every model without being listed.
pub const NO_PANIC: &str = "no-panic";

/// [`Model::step`]; a panic is a broken [`NO_PANIC`].
pub(super) fn step<W: Model>(
    model: &W,
    state: &mut W::State,
    action: W::Action,
    seen: &mut Seen,
) -> Result<Moved, Broken> {
    quietly(|| model.step(state, action, seen)).unwrap_or_else(|payload| {
        Err(Broken { invariant: NO_PANIC, values: message(&*payload).to_owned() })
    })
}

/// [`Model::describe`], which may fail on a state that a panic left behind.
pub(super) fn describe<W: Model>(
    model: &W,
    before: &W::State,
    action: W::Action,
    after: &W::State,
) -> Step {
    quietly(|| model.describe(before, action, after))
        .unwrap_or_else(|_| Step::global(&format!("{action:?}")))
}

thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Runs something and returns what it panics with, without a word on stderr: while a path is made
/// shorter it panics a thousand times.
///
/// Unwinding leaves nothing behind that is used again but the state, of which [`Model::step`] says
/// what it is good for.
fn quietly<T>(work: impl FnOnce() -> T) -> Result<T, Box<dyn Any + Send>> {
    install_hook();
    let before = QUIET.replace(true);
    let done = panic::catch_unwind(AssertUnwindSafe(work));
    QUIET.set(before);
    done
}

#[inline]
fn install_hook() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let loud = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !QUIET.get() {
                loud(info);
            }
        }));
    });
}

fn message(payload: &(dyn Any + Send)) -> &str {
    let text = payload.downcast_ref::<&str>().copied();
    text.or_else(|| payload.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("a panic without a message")
}
