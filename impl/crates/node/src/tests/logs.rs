//! Captures the log, for advice that an operator finds nowhere else.

use std::{cell::RefCell, fmt::Debug, sync::Once};
use tracing::{Event, Metadata, Subscriber, field::Field, span};

thread_local! {
    static LOG: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// What this thread logs during `action`.
pub(crate) fn logged(action: impl FnOnce()) -> String {
    // Global, since tracing caches across threads whether a call site is enabled.
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| tracing::subscriber::set_global_default(Capture).unwrap());
    tracing::callsite::rebuild_interest_cache();
    LOG.set(Some(String::new()));
    action();
    LOG.take().unwrap()
}

struct Capture;

impl Subscriber for Capture {
    fn event(&self, event: &Event<'_>) {
        LOG.with_borrow_mut(|log| {
            let Some(log) = log else { return };
            event.record(&mut |field: &Field, value: &dyn Debug| {
                *log += &format!("{field}={value:?} ")
            });
        });
    }

    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}
