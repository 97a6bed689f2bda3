//! A node's [`Watermarks`], shared by the port, which exchanges them, and the store.

use parking_lot::{Mutex, MutexGuard};
use roadstead_spec::watermark::Watermarks;
use std::sync::Arc;

/// Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct SharedWatermarks(Arc<Mutex<Watermarks>>);

impl SharedWatermarks {
    /// The event loop takes this lock, so it must not be held during I/O.
    pub fn lock(&self) -> MutexGuard<'_, Watermarks> {
        self.0.lock()
    }
}
