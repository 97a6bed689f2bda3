//! Hashes and verifies passwords one at a time on a dedicated thread: hashing is slow by design.

use super::error;
use base64::{Engine, prelude::BASE64_STANDARD};
use bcrypt::{HashParts, Version};
use roadstead_base::{
    env::random,
    flow::{Account, AtomicQuota},
};
use roadstead_kv::AuthError;
use roadstead_rt::worker;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::Status;

/// How slow: twice as slow with each step. Source: etcd's default, `--bcrypt-cost`.
const COST: u32 = 10;
/// Of a hash that a client brings. A login then takes seconds, in which nobody else logs in.
const COST_MAX: u32 = 16;
/// Bytes of a password that bcrypt looks at.
const BYTES_MAX: usize = 72;
/// What begins the hashes of release 0.2, which cut longer passwords short without a word.
const CUT_SHORT: &str = "$2b$";
/// Passwords that wait at most; further ones are refused. One connection gets half at most.
const WAITING_MAX: usize = 64;

/// Hashes and compares.
#[derive(Debug)]
pub(super) struct Passwords {
    waiting: AtomicQuota,
    turn: Arc<Semaphore>,
    cost: u32,
}

impl Passwords {
    pub(super) fn new(cost: Option<u32>) -> Self {
        let cost = cost.unwrap_or(COST);
        Self { waiting: AtomicQuota::new(WAITING_MAX), turn: Arc::new(Semaphore::new(1)), cost }
    }

    /// The account of a new connection.
    pub(super) fn account(&self) -> Account {
        self.waiting.account()
    }

    /// What is stored of a password, or of the hash that a client has made of one, in base64. With
    /// neither it is empty, and no password is right. Source: etcd's `selectPassword`.
    pub(super) async fn stored(
        &self,
        by: &Account,
        password: String,
        hashed: &str,
    ) -> Result<String, Status> {
        if password.is_empty() {
            return brought(hashed);
        }
        if password.len() > BYTES_MAX {
            return Err(Status::unknown("bcrypt: password length exceeds 72 bytes"));
        }
        if password.contains('\0') {
            return Err(Status::invalid_argument("roadstead: a password has no zero byte"));
        }
        self.hash(by, password).await
    }

    async fn hash(&self, by: &Account, password: String) -> Result<String, Status> {
        let (cost, mut salt) = (self.cost, [0; 16]);
        random::fill(&mut salt).map_err(error::no_randomness)?;
        let hash = self.work(by, move || bcrypt::hash_with_salt(password, cost, salt)).await?;
        Ok(hash.format_for_version(Version::TwoA))
    }

    /// Whether a password is the one that this was made of.
    pub(super) async fn is_right(
        &self,
        by: &Account,
        password: String,
        hash: String,
    ) -> Result<bool, Status> {
        // bcrypt repeats a password with a zero byte behind it until it has 72 bytes. So to bcrypt
        // "\0" is "", "a\0a" is "a", and what follows byte 72 is nothing.
        let is_too_long = password.len() > BYTES_MAX && !hash.starts_with(CUT_SHORT);
        if password.is_empty() || password.contains('\0') || is_too_long {
            return Ok(false);
        }
        self.work(by, move || Ok(bcrypt::verify(password, &hash).unwrap_or(false))).await
    }

    async fn work<T: Send + 'static>(
        &self,
        by: &Account,
        work: impl FnOnce() -> Result<T, bcrypt::BcryptError> + Send + 'static,
    ) -> Result<T, Status> {
        let permit = by.acquire(1).map_err(error::exceeded)?;
        let turn = Arc::clone(&self.turn).acquire_owned().await.map_err(|_| error::stopped())?;
        let work = move || {
            let result = work();
            drop((permit, turn)); // also if whoever asked is gone
            result
        };
        let failed = |why: &dyn std::fmt::Display| Status::unavailable(format!("roadstead: {why}"));
        let (_, result) = worker::run("password", work).map_err(|error| failed(&error))?;
        result.await.map_err(|error| failed(&error))?.map_err(|error| failed(&error))
    }
}

/// The hash in a client's `hashedPassword`.
fn brought(hashed: &str) -> Result<String, Status> {
    let bytes =
        BASE64_STANDARD.decode(hashed).map_err(|_| error::of_users(AuthError::NoPassword))?;
    let is_sound = |hash: &String| {
        hash.is_empty() || hash.parse().is_ok_and(|it: HashParts| it.get_cost() <= COST_MAX)
    };
    String::from_utf8(bytes).ok().filter(is_sound).ok_or_else(|| {
        Status::invalid_argument(format!(
            "roadstead: hashedPassword is the base64 of a bcrypt hash with a cost of {COST_MAX} at \
             most; or send the password itself"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Poll, Waker};

    #[test]
    fn one_connection_keeps_nobody_from_logging_in() {
        let passwords = Passwords::new(None);
        let _nobody_gets_a_turn = passwords.turn.try_acquire().unwrap();
        let (greedy, other) = (passwords.account(), passwords.account());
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
