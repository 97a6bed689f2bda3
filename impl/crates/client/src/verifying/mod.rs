//! A client of a PBFT group that trusts no single member. Castro & Liskov 1999, §4.1.
//!
//! It signs a numbered command and gives it to f + 1 members. Each of them has it ordered, the
//! client table lets it be executed once, and each signs the result. An answer counts when f + 1
//! have signed the same (I-B6). When one is silent or disagrees, the next one is asked. The client
//! never needs to know the primary.

mod epoch;
mod members;
mod tally;

pub use members::{BadMembers, Members};

use super::{
    ClientOptions, GroupClient, Outcome, Rejected, Unknown, request::End, sessions::Sessions,
    target::Target,
};
use bytes::Bytes;
use epoch::Known;
use parking_lot::Mutex;
use roadstead_base::signing::Verifier;
use roadstead_env::rt::{
    spawn,
    task::{JoinSet, yield_now},
    time::{Instant, sleep, timeout, timeout_at},
};
use roadstead_spec::{GroupId, Index, pbft, wire::body::Operation};
use std::{sync::Arc, time::Duration};
use tally::Tally;
use tokio::sync::watch;

/// After each wait of `timeout / HEDGE_PARTS`, the request is sent to one more member.
const HEDGE_PARTS: u32 = 8;
/// A request that takes this long, or such a part, asks whether the members have changed.
const DOUBT: Duration = Duration::from_millis(500);

/// A client for one PBFT group that verifies the members' signatures on responses. Clones share
/// their connections.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// # mod roadstead { pub use {roadstead_client as client, roadstead_spec::GroupId}; }
/// use roadstead::client::{ClientOptions, KvClient, Members, VerifyingClient};
///
/// let group = roadstead::GroupId::new(1).unwrap();
/// let members = Members::parse(&std::fs::read_to_string("node.toml")?, group)?;
/// let kv = KvClient::verifying(VerifyingClient::new(group, members, &ClientOptions::default()));
/// println!("{:?}", kv.get("greeting").await?);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct VerifyingClient(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    group: GroupId,
    options: ClientOptions,
    known: watch::Sender<Arc<Known>>,
    /// When later members were last looked for. Whoever looks holds the lock.
    looked: tokio::sync::Mutex<Option<Instant>>,
    /// Who is asked first.
    first: Target,
    sessions: Sessions,
    verifier: Mutex<Verifier>,
}

impl VerifyingClient {
    /// Creates a client that connects lazily and follows membership changes. The endpoints in
    /// `options` are not trusted. They are used only to discover membership changes, which helps
    /// once all of `members` have been replaced.
    pub fn new(group: GroupId, members: Members, options: &ClientOptions) -> Self {
        Self(Arc::new(Shared {
            group,
            options: options.clone(),
            known: watch::Sender::new(Arc::new(Known::new(group, options, 0, members))),
            looked: Default::default(),
            first: Target::new(),
            sessions: Sessions::signing(),
            verifier: Mutex::default(),
        }))
    }

    /// Returns the group id.
    pub fn id(&self) -> GroupId {
        self.0.group
    }

    /// A client of each member.
    pub(super) async fn members(&self) -> Vec<GroupClient> {
        // That finds later members. A group without a quorum keeps those that are known.
        let _ = self.0.floor(Instant::now() + self.0.options.timeout / 2).await;
        self.0.known().clients.clone()
    }

    /// Executes a command at most once. Queries cannot be verified, because members would serve
    /// them from different states. To read, send a command that changes nothing.
    pub async fn write(&self, command: impl AsRef<[u8]>) -> Outcome {
        let (shared, deadline) = (&*self.0, Instant::now() + self.0.options.timeout);
        let floor = match shared.floor(deadline).await {
            Ok(floor) => floor,
            Err(reason) => return Outcome::Rejected { reason },
        };
        let unsigned = shared.sessions.gather(floor, command.as_ref());
        yield_now().await; // for the other writes that are ready
        let (slot, request) = unsigned.sign();
        let request = Bytes::from(request);
        let is_verified =
            |it: &Outcome| !matches!(it, Outcome::Unknown { why: Unknown::Unverified(_) });
        let ask = |known| shared.ask(known, request.clone(), deadline);
        let outcome = shared.following(deadline, ask, is_verified).await;
        match outcome {
            Outcome::Committed { index, term, .. } => {
                shared.sessions.executed(slot, index);
                if pbft::epoch::of(term) > shared.known().epoch {
                    let shared = Arc::clone(&self.0);
                    spawn(async move { shared.look(DOUBT).await });
                }
            }
            Outcome::Rejected { .. } | Outcome::Unknown { .. } => shared.sessions.set_floor(None),
        }
        outcome
    }
}

impl Shared {
    fn known(&self) -> Arc<Known> {
        Arc::clone(&self.known.borrow())
    }

    /// Looks for later members, unless somebody does so, or has within `pause`.
    async fn look(&self, pause: Duration) {
        let asked = Instant::now();
        let mut looked = self.looked.lock().await;
        if looked.is_none_or(|at| at + pause < asked) {
            let (known, wait) = (self.known(), (self.options.timeout / HEDGE_PARTS).min(4 * DOUBT));
            if let Some(next) = Box::pin(known.next(self.group, &self.options, wait)).await {
                self.known.send_replace(Arc::new(next));
            }
            *looked = Some(Instant::now());
        }
    }

    /// Makes an attempt with the known members. If it fails or is slow, and they turn out to have
    /// changed, makes it with the new ones.
    async fn following<T, F: Future<Output = T>>(
        &self,
        deadline: Instant,
        attempt: impl Fn(Arc<Known>) -> F,
        is_good: impl Fn(&T) -> bool,
    ) -> T {
        loop {
            let known = self.known();
            let has_changed = || !Arc::ptr_eq(&known, &self.known());
            let changes = async {
                while !has_changed() {
                    sleep(DOUBT.min(self.options.timeout / HEDGE_PARTS)).await;
                    self.look(DOUBT).await;
                }
            };
            let result = tokio::select! {
                biased;
                result = attempt(Arc::clone(&known)) => result,
                () = changes => continue,
            };
            if is_good(&result)
                || timeout_at(deadline, self.look(Duration::ZERO)).await.is_err()
                || !has_changed()
            {
                return result;
            }
        }
    }

    async fn floor(&self, deadline: Instant) -> Result<Index, Rejected> {
        if let Some(floor) = self.sessions.floor() {
            return Ok(floor);
        }
        let ask = |known| self.ask_floor(known, deadline);
        let (floor, epoch) = Box::pin(self.following(deadline, ask, Result::is_ok)).await?;
        if epoch > self.known().epoch {
            let _ = timeout_at(deadline, self.look(DOUBT)).await;
        }
        Ok(floor)
    }

    /// A floor and the epoch. The median of what 2f + 1 members say lies between the words of two
    /// that do not lie.
    async fn ask_floor(
        &self,
        known: Arc<Known>,
        deadline: Instant,
    ) -> Result<(Index, u64), Rejected> {
        let mut asked = JoinSet::default();
        for client in known.clients.clone() {
            asked.insert(spawn(async move { client.request(Operation::Floor, deadline).await }));
        }
        let (faults, mut floors) = (known.members.faults(), Vec::new());
        let mut failure = Rejected::unnumbered(self.group);
        while floors.len() <= 2 * faults {
            match asked.join_next().await {
                Some(Ok(End::Answered(answer))) => floors.push(answer),
                Some(Ok(End::Rejected(reason))) => failure = reason,
                Some(_) => {}
                None => return Err(failure),
            }
        }
        // A member that lies may send anything.
        let epoch = |bytes| postcard::from_bytes::<u64>(bytes).unwrap_or_default();
        let epochs = floors.iter().map(|it| epoch(&it.bytes)).collect();
        Ok((median(floors.iter().map(|it| it.applied).collect()), median(epochs)))
    }

    /// No refusal is believed from here on: a member that lies can keep the request for later.
    async fn ask(&self, known: Arc<Known>, request: Bytes, deadline: Instant) -> Outcome {
        let first = self.first.position(known.clients.len()).unwrap_or_default();
        let mut unasked = (first..known.clients.len()).chain(0..first);
        let mut tally = Tally::new(self.group, &known.members, request.clone());
        let (mut asked, mut silent) = (JoinSet::default(), 0);
        loop {
            for member in
                unasked.by_ref().take((tally.missing() + silent).saturating_sub(asked.count()))
            {
                let (client, request) = (known.clients[member].clone(), request.clone());
                asked.insert(spawn(async move {
                    (member, client.request(Operation::Numbered(&request), deadline).await)
                }));
            }
            let missing = tally.missing();
            match timeout(self.options.timeout / HEDGE_PARTS, asked.join_next()).await {
                Ok(Some(Ok((member, end)))) => {
                    let mut verifier = self.verifier.lock();
                    tally.hear(&mut verifier, member, end.into());
                }
                Err(_) if missing > 0 => silent += 1,
                Ok(_) | Err(_) => return tally.outcome(),
            }
            if tally.is_answered() {
                return tally.outcome();
            }
            if tally.missing() == missing {
                self.first.rotate(first, known.clients.len());
            }
        }
    }
}

fn median<T: Copy + Ord>(mut all: Vec<T>) -> T {
    all.sort_unstable();
    all[all.len() / 2]
}
