//! Gives hyper its tasks.

/// Runs HTTP/2 streams on the thread of their connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocalExecutor;

impl<F: Future + 'static> hyper::rt::Executor<F> for LocalExecutor {
    fn execute(&self, future: F) {
        roadstead_env::rt::spawn_local(future);
    }
}
