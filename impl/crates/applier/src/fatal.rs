//! Reports the first failure that leaves the applier's threads unable to go on.

use parking_lot::Mutex;
use roadstead_env::engine::EngineError;
use std::sync::Arc;

type Callback = Box<dyn FnOnce(EngineError) + Send>;

/// Each thread owns one, so that its panic is reported too. The node would otherwise wait for that
/// thread forever, also when it stops.
#[derive(Clone)]
pub(super) struct Fatal(Arc<Mutex<Option<Callback>>>);

impl Fatal {
    pub(super) fn new(callback: impl FnOnce(EngineError) + Send + 'static) -> Self {
        Self(Arc::new(Mutex::new(Some(Box::new(callback)))))
    }

    pub(super) fn report(&self, error: EngineError) {
        let callback = self.0.lock().take();
        if let Some(callback) = callback {
            callback(error);
        }
    }
}

impl Drop for Fatal {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let advice = "run `roadstead check` on the data directory, and report a bug in \
                Roadstead if that finds no damage";
            let place = "an apply thread".to_owned();
            self.report(EngineError { what: "panic", place, source: advice.into() });
        }
    }
}
