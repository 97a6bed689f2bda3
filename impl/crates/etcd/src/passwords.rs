//! Hashes and verifies passwords one at a time on a dedicated thread: hashing is slow by design.

use super::{error, offload};
use base64::{Engine, prelude::BASE64_STANDARD};
use bcrypt::{HashParts, Version};
use roadstead_base::flow::{Account, AtomicQuota, Exceeded, Permit};
use roadstead_cluster::usage::LoginQueue;
use roadstead_env::random;
use roadstead_kv::AuthError;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::Status;

/// How slow: twice as slow with each step. Source: etcd's default, `--bcrypt-cost`.
const COST: u32 = 10;
/// Of a hash that a client brings. A login then takes seconds, in which nobody else logs in.
const COST_MAX: u32 = 16;
/// The same for a tenant, unless the node's own cost is higher. Other tenants wait for its logins.
const TENANT_COST_MAX: u32 = 12;
/// Bytes of a password that bcrypt looks at.
const BYTES_MAX: usize = 72;
/// What begins the stored hashes of release 0.2, which cut longer passwords short without a word.
const CUT_SHORT: &str = "$2b$";
/// Passwords that wait at most; further ones are refused. One connection gets half at most.
const WAITING_MAX: usize = 64;

/// Hashes and compares.
#[derive(Debug)]
pub(super) struct Passwords {
    waiting: AtomicQuota,
    turn: Arc<Semaphore>,
    /// The guests of all tenants together get one turn per round.
    guests: Arc<Semaphore>,
    cost: u32,
}

/// The connection that a password is hashed for.
#[derive(Clone, Debug)]
pub(super) struct Requester(Arc<Place>);

#[derive(Debug)]
struct Place {
    account: Account,
    /// The queues that it passes, the node's last.
    queues: Vec<Arc<Semaphore>>,
    /// The highest cost of a tenant's hashes.
    cost_max: Option<u32>,
}

impl Requester {
    fn acquire(&self, passwords: usize) -> Result<Permit, Exceeded> {
        self.0.account.acquire(passwords)
    }
}

impl Passwords {
    pub(super) fn new(cost: Option<u32>) -> Self {
        let cost = cost.unwrap_or(COST);
        let [turn, guests] = [1, 1].map(|permits| Arc::new(Semaphore::new(permits)));
        Self { waiting: AtomicQuota::new(WAITING_MAX), turn, guests, cost }
    }

    /// The account of a new connection.
    pub(super) fn account(&self) -> Requester {
        let (account, queues) = (self.waiting.account(), vec![Arc::clone(&self.turn)]);
        Requester(Arc::new(Place { account, queues, cost_max: None }))
    }

    /// The same for a tenant. Tenants are served round robin.
    pub(super) fn of_tenant(&self, queue: &LoginQueue) -> Requester {
        self.behind(queue, &[&self.turn])
    }

    /// The same before the connection has shown credentials.
    pub(super) fn of_guest(&self, queue: &LoginQueue) -> Requester {
        self.behind(queue, &[&self.guests, &self.turn])
    }

    fn behind(&self, own: &LoginQueue, shared: &[&Arc<Semaphore>]) -> Requester {
        Requester(Arc::new(Place {
            account: own.waiting.account(),
            queues: [&own.head].iter().chain(shared).copied().cloned().collect(),
            cost_max: Some(self.cost.max(TENANT_COST_MAX)),
        }))
    }

    /// What is stored of a password, or of the hash that a client has made of one, in base64. With
    /// neither it is empty, and no password is right. Source: etcd's `selectPassword`.
    pub(super) async fn stored(
        &self,
        by: &Requester,
        password: String,
        hashed: &str,
    ) -> Result<String, Status> {
        if password.is_empty() {
            return brought(hashed, by.0.cost_max.unwrap_or(COST_MAX));
        }
        if password.len() > BYTES_MAX {
            return Err(Status::unknown("bcrypt: password length exceeds 72 bytes"));
        }
        if password.contains('\0') {
            return Err(Status::invalid_argument(
                "roadstead: a password must not contain a NUL byte",
            ));
        }
        self.hash(by, password).await
    }

    async fn hash(&self, by: &Requester, password: String) -> Result<String, Status> {
        let (cost, mut salt) = (self.cost, [0; 16]);
        random::fill(&mut salt).map_err(error::no_randomness)?;
        let hash = Self::work(by, move || bcrypt::hash_with_salt(password, cost, salt)).await?;
        Ok(hash.format_for_version(Version::TwoA))
    }

    /// Whether a password is the one that this was made of.
    pub(super) async fn is_right(
        &self,
        by: &Requester,
        password: String,
        hash: String,
    ) -> Result<bool, Status> {
        // bcrypt repeats a password with a zero byte behind it until it has 72 bytes. So to bcrypt
        // "\0" is "", "a\0a" is "a", and what follows byte 72 is nothing.
        let is_too_long = password.len() > BYTES_MAX && !hash.starts_with(CUT_SHORT);
        if password.is_empty() || password.contains('\0') || is_too_long {
            return Ok(false);
        }
        // A restored snapshot may hold hashes of any cost.
        if let Some(max) = by.0.cost_max
            && hash.parse().is_ok_and(|it: HashParts| it.get_cost() > max)
        {
            return Err(Status::failed_precondition(format!(
                "roadstead: this user's password has a bcrypt cost above {max}; set it again with \
                 `etcdctl user passwd`, using the client certificate of the tenant's root user"
            )));
        }
        Self::work(by, move || Ok(bcrypt::verify(password, &hash).unwrap_or(false))).await
    }

    async fn work<T: Send + 'static>(
        by: &Requester,
        work: impl FnOnce() -> Result<T, bcrypt::BcryptError> + Send + 'static,
    ) -> Result<T, Status> {
        let permit = by.acquire(1).map_err(error::exceeded)?;
        let work = move || {
            let _permit = permit; // held even if the caller is gone
            work()
        };
        let result = offload::run("password", &by.0.queues, work).await?;
        result.map_err(|why| Status::unavailable(format!("roadstead: {why}")))
    }
}

/// The hash in a client's `hashedPassword`.
fn brought(hashed: &str, cost_max: u32) -> Result<String, Status> {
    let bytes =
        BASE64_STANDARD.decode(hashed).map_err(|_| error::of_users(AuthError::NoPassword))?;
    let is_sound = |hash: &String| {
        hash.is_empty() || hash.parse().is_ok_and(|it: HashParts| it.get_cost() <= cost_max)
    };
    String::from_utf8(bytes).ok().filter(is_sound).ok_or_else(|| {
        Status::invalid_argument(format!(
            "roadstead: hashedPassword must be a base64-encoded bcrypt hash with a cost of at \
             most {cost_max}; alternatively, send the plaintext password"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Poll, Waker};

    #[tokio::test]
    async fn a_tenant_waits_for_one_password_of_each_other_tenant() {
        let (passwords, order) =
            (Passwords::new(None), Arc::new(parking_lot::Mutex::new(Vec::new())));
        let (queues, held) = (<[LoginQueue; 2]>::default(), passwords.turn.try_acquire().unwrap());
        let logins = [0, 0, 0, 1].map(|tenant| {
            let (by, order) = (passwords.of_tenant(&queues[tenant]), Arc::clone(&order));
            let note = move || {
                order.lock().push(tenant);
                Ok(())
            };
            async move { Passwords::work(&by, note).await.unwrap() }
        });
        futures_util::future::join(futures_util::future::join_all(logins), async { drop(held) })
            .await;
        assert_eq!(*order.lock(), [0, 1, 0, 0]);
    }

    #[tokio::test]
    async fn a_tenant_cannot_bring_a_hash_that_takes_seconds() {
        let passwords = Passwords::new(Some(4));
        let by = passwords.of_guest(&LoginQueue::default());
        let hash = passwords.hash(&by, "a".into()).await.unwrap().replace("$04$", "$13$");
        let encoded = BASE64_STANDARD.encode(&hash);
        assert!(passwords.stored(&passwords.account(), String::new(), &encoded).await.is_ok());
        assert!(passwords.stored(&by, String::new(), &encoded).await.is_err());
        assert!(passwords.is_right(&by, "a".into(), hash).await.is_err());
    }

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
