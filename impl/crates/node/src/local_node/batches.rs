//! A thread that serves many clients exchanges requests and outcomes with the event loop in batches.
//! Otherwise the first of each would wake the other side, which would spend a turn and its system
//! calls on that one alone.

use super::LocalNode;
use crate::{
    command::{COMMANDS_MAX, Command},
    reply::Outcomes,
};
use roadstead_env::batch_size;
use std::cell::RefCell;
use tokio::sync::mpsc::{self, Sender};

/// Requests of one batch.
const BATCH_MAX: usize = 256;

thread_local! {
    /// The channel of an event loop, and that of the task which batches for it on this thread.
    static BATCHING: RefCell<Option<[Sender<Command>; 2]>> = const { RefCell::new(None) };
}

impl LocalNode {
    /// Where this thread sends requests, unless that is the event loop itself.
    pub(crate) fn batching(&self) -> Option<Sender<Command>> {
        BATCHING.with_borrow(|batching| {
            let [of_loop, of_task] = batching.as_ref()?;
            of_loop.same_channel(&self.commands).then(|| of_task.clone())
        })
    }

    /// See [`crate::Handle::batch_requests`].
    pub(crate) async fn batch_requests(self) {
        let (sender, mut requests) = mpsc::channel(COMMANDS_MAX);
        let (outcomes, mut received): (Outcomes, _) = mpsc::unbounded_channel();
        BATCHING.set(Some([self.commands.clone(), sender]));
        roadstead_env::rt::spawn_local(async move {
            while let Some(batch) = received.recv().await {
                batch.into_iter().for_each(|outcome| _ = outcome.send());
            }
        });
        let mut batch = Vec::new();
        while requests.recv_many(&mut batch, batch_size(1, BATCH_MAX)).await > 0 {
            let command = Command::Batch(std::mem::take(&mut batch), outcomes.clone());
            if self.commands.send(command).await.is_err() {
                return;
            }
        }
    }
}
