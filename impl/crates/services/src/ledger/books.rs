//! The storage layout of a ledger.
//!
//! | key | value |
//! |---|---|
//! | `n` | how many transactions there are |
//! | `t` id | the transaction |
//! | `a` number | its id |
//! | `h` asset, number | its id |
//! | `u` owner, asset, output | the output, until it is spent |

use super::{FORMAT, Id, OutputId, Owner, PAGE_MAX, Recorded, Refusal, Unspent};
use roadstead_base::{
    call::{Stop, encode, load, stored},
    state_machine::{StateMachineError, StateRead, StateWrite},
};
use serde::de::DeserializeOwned;
use std::ops::ControlFlow;

const COUNT: &[u8] = b"n";
/// A list ends with the transaction that makes it this large.
const PAGE_BYTES: usize = 128 << 10;

pub(super) struct Books<'a>(pub(super) &'a dyn StateRead);

impl Books<'_> {
    pub(super) fn count(&self) -> Result<u64, StateMachineError> {
        Ok(load(FORMAT, self.0, COUNT)?.unwrap_or(0))
    }

    pub(super) fn transaction(&self, id: Id) -> Result<Option<Recorded>, StateMachineError> {
        load(FORMAT, self.0, &transaction_key(id))
    }

    pub(super) fn require_asset(&self, asset: Id) -> Result<(), Stop<Refusal>> {
        match self.transaction(asset)? {
            Some(first) if first.asset() == asset => Ok(()),
            _ => Err(Refusal::UnknownAsset(asset).into()),
        }
    }

    pub(super) fn is_unspent(
        &self,
        owner: Owner,
        asset: Id,
        id: OutputId,
    ) -> Result<bool, StateMachineError> {
        Ok(self.0.get(&unspent_key(owner, asset, id))?.is_some())
    }

    pub(super) fn list(
        &self,
        asset: Option<Id>,
        after: u64,
        limit: u32,
    ) -> Result<Vec<Recorded>, Stop<Refusal>> {
        asset.map_or(Ok(()), |asset| self.require_asset(asset))?;
        let (mut found, mut bytes) = (Vec::new(), 0);
        for id in self.page(&order_key(asset, after), &order_key(asset, u64::MAX), limit)? {
            let value = self.0.get(&transaction_key(id))?.unwrap_or_default();
            found.push(stored(FORMAT, &value)?);
            bytes += value.len();
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok(found)
    }

    pub(super) fn unspent(
        &self,
        owner: Owner,
        asset: Option<Id>,
        after: Option<OutputId>,
    ) -> Result<Vec<Unspent>, Stop<Refusal>> {
        asset.map_or(Ok(()), |asset| self.require_asset(asset))?;
        let edge = |byte, index| {
            let id = Id([byte; 32]);
            unspent_key(owner, asset.unwrap_or(id), OutputId { transaction: id, index })
        };
        let mut start = edge(0, 0);
        if let Some(after) = after {
            let of = self.transaction(after.transaction)?.ok_or(Refusal::UnknownInput(after))?;
            start = start.max(unspent_key(owner, of.asset(), after));
        }
        Ok(self.page(&start, &edge(u8::MAX, u16::MAX), PAGE_MAX)?)
    }

    /// Values between two keys, without those of the two.
    fn page<T: DeserializeOwned>(
        &self,
        after: &[u8],
        before: &[u8],
        limit: u32,
    ) -> Result<Vec<T>, StateMachineError> {
        let mut found = Vec::new();
        self.0.scan(&[after, &[0]].concat()..before, &mut |_, value| {
            if found.len() >= limit.min(PAGE_MAX) as usize {
                return Ok(ControlFlow::Break(()));
            }
            found.push(stored(FORMAT, &value)?);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(found)
    }
}

/// Writes a valid transaction, whose inputs have these owners.
pub(super) fn record(state: &mut dyn StateWrite, recorded: &Recorded, owners: &[Owner]) {
    let (Recorded { number, id, transaction }, asset) = (recorded, recorded.asset());
    state.put(COUNT.into(), encode(FORMAT, number));
    state.put(transaction_key(*id).into(), encode(FORMAT, recorded));
    for asset in [None, Some(asset)] {
        state.put(order_key(asset, *number).into(), encode(FORMAT, id));
    }
    for (input, owner) in transaction.body.inputs().iter().zip(owners) {
        state.delete(unspent_key(*owner, asset, *input).into());
    }
    for (output, index) in transaction.body.outputs.iter().zip(0..) {
        let id = OutputId { transaction: *id, index };
        let unspent = Unspent { id, asset, amount: output.amount };
        state.put(unspent_key(output.owner, asset, id).into(), encode(FORMAT, &unspent));
    }
}

fn transaction_key(id: Id) -> Vec<u8> {
    [b"t", &id.0[..]].concat()
}

fn order_key(asset: Option<Id>, number: u64) -> Vec<u8> {
    match asset {
        None => [b"a", &number.to_be_bytes()[..]].concat(),
        Some(asset) => [b"h", &asset.0[..], &number.to_be_bytes()].concat(),
    }
}

fn unspent_key(owner: Owner, asset: Id, id: OutputId) -> Vec<u8> {
    [b"u", &owner.0[..], &asset.0, &id.transaction.0, &id.index.to_be_bytes()].concat()
}
