//! `eth_sendRawTransaction`.
//!
//! A client with a stale nonce signs two equal payments into the same transaction. If both requests
//! got its hash, both would find its receipt, though one was paid. So by default
//! only the request that has the transaction executed or queued gets the hash. The others get the
//! errors of geth's `core/txpool`.

use super::{chains::Chain, error::Error, member::Sent, session::Session};
use crate::group::Unserved;
use alloy_consensus::Transaction;
use roadstead_base::response::NoAnswer;
use roadstead_services::contract::{B256, Data, Refusal, calls, envelope, rpc};
use std::sync::Arc;

/// Marks a transaction as being sent by a request to this node.
struct InFlight<'a>(&'a Chain, B256);

impl<'a> InFlight<'a> {
    /// `None` if another request is sending it.
    fn begin(chain: &'a Chain, hash: B256) -> Option<Self> {
        chain.in_flight.lock().insert(hash).then(|| Self(chain, hash))
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.in_flight.lock().remove(&self.1);
    }
}

impl Session {
    pub(super) async fn send(&mut self, bytes: Data) -> Result<B256, Error> {
        if !self.group.replica.refuses_duplicates(self.chain.generation) {
            return match self.try_ask(calls::send(bytes.clone())).await? {
                Err(Refusal::NonceHigh(next)) => self.queue(bytes, next).await,
                other => Ok(other?.0),
            };
        }
        let (chain, hash) = (Arc::clone(&self.chain), alloy_primitives::keccak256(&bytes));
        let in_flight = InFlight::begin(&chain, hash);
        let is_known = in_flight.is_none() || chain.pool.find(hash).is_some();
        if is_known {
            return Err(Error::refused("already known"));
        }
        let begun = self.begin_call()?;
        let sent = self.member.send(&chain, bytes.clone()).await;
        // The group checks signature, fees and gas before the nonce.
        let next = match self.end_call(begun, sent)? {
            Ok(Sent::Executed) => return Ok(hash),
            Ok(Sent::Either) => {
                let why = format!(
                    "transaction {hash} has been executed, either by this request or by an \
                     earlier one"
                );
                return Err(Unserved::from(NoAnswer::Unknown(why)).into());
            }
            Ok(Sent::Duplicate) => {
                let sender = rpc::sender(&envelope(&bytes)?).ok_or(Refusal::Signature)?;
                self.ask(calls::account(sender, None)).await?.nonce
            }
            Err(Refusal::NonceLow(next)) => next,
            Err(Refusal::NonceHigh(next)) => return self.queue(bytes, next).await,
            Err(other) => return Err(other.into()),
        };
        let (refusal, nonce) = (Refusal::NonceLow(next), envelope(&bytes)?.nonce());
        Err(Error::refused(format!("{refusal}, tx nonce {nonce}")))
    }
}
