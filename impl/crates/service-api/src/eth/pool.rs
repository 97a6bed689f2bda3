//! Transactions whose nonce has come early wait here for their turn, in this node's memory.

use super::{chains::Chain, error::Error, member::Member, session::Session};
use alloy_consensus::{Transaction, TxEnvelope, transaction::Recovered};
use futures_util::future::join_all;
use parking_lot::Mutex;
use roadstead_base::flow::Permit;
use roadstead_env::rt::time::{Instant, sleep, timeout};
use roadstead_services::contract::{Address, B256, Data, Refusal, U256, calls, envelope, rpc};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// How far a nonce may be ahead, and so how many transactions of one sender wait.
const NONCES_AHEAD_MAX: u64 = 256;
/// Transactions of one group.
const POOL_MAX: usize = 4_096;
const LIFETIME: Duration = Duration::from_secs(10 * 60);
/// Memory of one, beside its bytes.
const WAITING_BYTES: usize = 512;
/// While no turn has come: the least time between two looks, and the most.
const PAUSE: Duration = Duration::from_millis(20);
const IDLE_LOOK: Duration = Duration::from_secs(1);

struct Waiting {
    bytes: Data,
    hash: B256,
    /// The most that it pays for gas, and as a tip.
    fees: [u128; 2],
    since: Instant,
    _memory: Permit,
}

#[derive(Default)]
struct State {
    waiting: BTreeMap<(Address, u64), Waiting>,
    /// Whether a task sends them.
    is_drained: bool,
}

#[derive(Default)]
pub(super) struct Pool(Mutex<State>);

impl Pool {
    pub(super) fn find(&self, hash: B256) -> Option<Recovered<TxEnvelope>> {
        let state = self.0.lock();
        let ((sender, _), found) = state.waiting.iter().find(|(_, it)| it.hash == hash)?;
        Some(Recovered::new_unchecked(envelope(&found.bytes).ok()?, *sender))
    }

    /// Ascending.
    fn nonces(&self, of: Address) -> Vec<u64> {
        self.0.lock().waiting.range((of, 0)..=(of, u64::MAX)).map(|(key, _)| key.1).collect()
    }

    /// Says whether a task must begin to send them.
    fn insert(&self, key: (Address, u64), new: Waiting) -> Result<bool, Error> {
        let mut state = self.0.lock();
        // Source: geth.
        let outbids = |(old, new): (u128, u128)| new > old && new - old >= old / 10;
        match state.waiting.get(&key) {
            Some(old)
                if old.hash != new.hash && !old.fees.into_iter().zip(new.fees).all(outbids) =>
            {
                let why = "replacement transaction underpriced; raise both the fee and the tip by at \
                     least 10%";
                return Err(Error::refused(why));
            }
            None if state.waiting.len() >= POOL_MAX => return Err(full()),
            _ => state.waiting.insert(key, new),
        };
        Ok(!std::mem::replace(&mut state.is_drained, true))
    }

    /// Drops what has expired, and returns the senders of the rest. Without any, the task ends.
    fn senders(&self, now: Instant) -> Vec<Address> {
        let mut state = self.0.lock();
        state.waiting.retain(|_, it| now < it.since + LIFETIME);
        state.is_drained = !state.waiting.is_empty();
        let mut senders = Vec::from_iter(state.waiting.keys().map(|(sender, _)| *sender));
        senders.dedup();
        senders
    }

    /// Sends a sender's transaction with this nonce, if it waits. Says whether it has left the
    /// pool.
    async fn send(&self, mut member: Member, key @ (sender, _): (Address, u64)) -> bool {
        let (bytes, hash) = {
            let waiting = &mut self.0.lock().waiting;
            waiting.extract_if((sender, 0)..key, |_, _| true).for_each(drop);
            let Some(next) = waiting.get(&key) else { return false };
            (next.bytes.clone(), next.hash)
        };
        // One that is refused leaves too, as in geth.
        member.call(calls::send(bytes)).await.is_ok()
            && self.0.lock().waiting.extract_if(key..=key, |_, it| it.hash == hash).count() > 0
    }
}

fn full() -> Error {
    Error::refused(
        "txpool is full: it cannot hold more transactions that wait for earlier nonces; send each \
         account's transactions in nonce order",
    )
}

/// The missing transaction may come through any member, so this watches the group.
async fn drain(chain: Arc<Chain>, mut member: Member) {
    let mut applied = member.replica.follow().await;
    while let Some(applied) = applied.as_mut().filter(|it| it.has_changed().is_ok()) {
        let (begun, senders) = (Instant::now(), chain.pool.senders(Instant::now()));
        if senders.is_empty() {
            return;
        }
        applied.mark_unchanged();
        let nonces = member.call(rpc::nonces(senders.clone())).await.ok().and_then(|it| it.0.ok());
        let turns = senders.into_iter().zip(nonces.unwrap_or_default());
        if !join_all(turns.map(|key| chain.pool.send(member.clone(), key))).await.contains(&true) {
            // A look at many senders takes the group's time.
            sleep((begun.elapsed() * 10).clamp(PAUSE, IDLE_LOOK)).await;
            let _ = timeout(IDLE_LOOK, applied.changed()).await;
        }
    }
    *chain.pool.0.lock() = State::default();
}

impl Session {
    /// Puts a transaction whose nonce is above `next` into the pool.
    pub(super) async fn queue(&mut self, bytes: Data, next: u64) -> Result<B256, Error> {
        let signed = envelope(&bytes)?;
        if signed.nonce() > next.saturating_add(NONCES_AHEAD_MAX) {
            return Err(Error::refused(format!(
                "nonce too high: next nonce {next}; a transaction's nonce may be at most \
                 {NONCES_AHEAD_MAX} ahead"
            )));
        }
        let sender = rpc::sender(&signed).ok_or(Refusal::Signature)?;
        let (hash, fees) =
            (*signed.tx_hash(), [signed.max_fee_per_gas(), signed.priority_fee_or_price()]);
        let fee = U256::from(signed.max_fee_per_gas()) * U256::from(signed.gas_limit());
        if self.ask(calls::account(sender, None)).await?.balance
            < fee.saturating_add(signed.value())
        {
            return Err(Refusal::Funds.into());
        }
        let _memory = self.chain.memory.acquire(WAITING_BYTES + bytes.len()).map_err(|_| full())?;
        let waiting = Waiting { bytes, hash, fees, since: Instant::now(), _memory };
        if self.chain.pool.insert((sender, signed.nonce()), waiting)? {
            roadstead_env::rt::spawn(drain(Arc::clone(&self.chain), self.member.clone()));
        }
        Ok(hash)
    }

    /// The nonce behind those that wait without a gap.
    pub(super) async fn pending_nonce(&mut self, sender: Address) -> Result<u64, Error> {
        // The pool first: a transaction leaves it only when the group has it.
        let waiting = self.chain.pool.nonces(sender);
        Ok(behind(self.ask(calls::account(sender, None)).await?.nonce, &waiting))
    }
}

fn behind(next: u64, waiting: &[u64]) -> u64 {
    waiting.iter().fold(next, |next, nonce| next + u64::from(*nonce == next))
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_base::flow::AtomicQuota;

    #[test]
    fn the_pool_is_bounded_in_number_and_time() {
        let (pool, since, memory) =
            (Pool::default(), Instant::now(), AtomicQuota::new(0).account());
        let insert = |nonce| {
            let (bytes, hash, fees) = Default::default();
            pool.insert(
                (Address::ZERO, nonce),
                Waiting { bytes, hash, fees, since, _memory: memory.permit() },
            )
            .ok()
        };
        assert_eq!((0..5_000).filter_map(insert).count(), POOL_MAX);
        assert_eq!((pool.senders(since + LIFETIME / 2).len(), insert(0)), (1, Some(false)));
        assert_eq!((pool.senders(since + LIFETIME).len(), insert(0)), (0, Some(true)));
    }

    #[test]
    fn the_pending_nonce_ends_at_a_gap() {
        assert_eq!([2, 3, 4, 5].map(|next| behind(next, &[3, 4, 6])), [2, 5, 5, 5]);
    }
}
