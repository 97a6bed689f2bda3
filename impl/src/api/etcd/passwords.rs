//! Passwords: hashing one is slow on purpose, so it has a thread of its own, one at a time.

use super::error;
use crate::budget::{Budget, Taker};
use std::{sync::Arc, thread::Builder};
use tokio::sync::{Semaphore, oneshot};
use tonic::Status;

/// How slow: twice as slow with each step. Source: etcd's default, `--bcrypt-cost`.
const COST: u32 = 10;
/// Passwords that wait at most; further ones are refused. One connection gets
/// half of the places at most.
const WAITING_MAX: usize = 64;

/// Hashes and compares.
#[derive(Debug)]
pub(super) struct Passwords {
    places: Budget,
    turn: Arc<Semaphore>,
}

impl Default for Passwords {
    fn default() -> Self {
        Self { places: Budget::new(WAITING_MAX), turn: Arc::new(Semaphore::new(1)) }
    }
}

impl Passwords {
    /// One more who may wait.
    pub(super) fn taker(&self) -> Taker {
        self.places.taker()
    }

    /// What is stored of a password.
    pub(super) async fn hash(&self, by: &Taker, password: String) -> Result<String, Status> {
        self.work(by, move || bcrypt::hash(password, COST)).await
    }

    /// Whether a password is the one that this was made of.
    pub(super) async fn is_right(
        &self,
        by: &Taker,
        password: String,
        hash: String,
    ) -> Result<bool, Status> {
        self.work(by, move || bcrypt::verify(password, &hash)).await
    }

    async fn work<T: Send + 'static>(
        &self,
        by: &Taker,
        work: impl FnOnce() -> Result<T, bcrypt::BcryptError> + Send + 'static,
    ) -> Result<T, Status> {
        let mut place = by.taken();
        place.add_fairly(1)?;
        let turn = Arc::clone(&self.turn).acquire_owned().await.map_err(|_| error::stopped())?;
        let (done, result) = oneshot::channel();
        let work = move || {
            let result = work();
            drop((place, turn)); // also if whoever asked is gone
            let _ = done.send(result);
        };
        let failed = |why: &dyn std::fmt::Display| Status::unavailable(format!("roadstead: {why}"));
        Builder::new().name("password".to_owned()).spawn(work).map_err(|error| failed(&error))?;
        result.await.map_err(|error| failed(&error))?.map_err(|error| failed(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Poll, Waker};

    #[test]
    fn one_connection_keeps_nobody_from_logging_in() {
        let passwords = Passwords::default();
        let _nobody_gets_a_turn = passwords.turn.try_acquire().unwrap();
        let (greedy, other) = (passwords.taker(), passwords.taker());
        let mut waiting = Vec::new();
        for by in [&greedy; WAITING_MAX].into_iter().chain([&other]) {
            let mut hash = Box::pin(passwords.hash(by, String::new()));
            match hash.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Pending => waiting.push(hash),
                Poll::Ready(refused) => assert!(refused.is_err() && std::ptr::eq(by, &greedy)),
            }
        }
        assert_eq!(waiting.len(), WAITING_MAX / 2 + 1);
    }
}
