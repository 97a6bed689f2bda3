//! The log entry that turns on recent states, the index of events, empty blocks and the CREATE2
//! deployer. It precedes the first write of a new group. Stored logs have entries before it, which
//! are executed and stored without all this.

use super::{
    Account, Address,
    chain::{self, Chain},
    events,
};
use alloy_primitives::{address, hex};
use roadstead_base::state_machine::{StateMachineError, StateWrite};
use serde::{Deserialize, Serialize};

/// Arachnid's deterministic deployment proxy (public domain), where Foundry expects it. Other
/// chains get it by a transaction without a chain id, which anybody could replay here from
/// elsewhere.
const DEPLOYER: Address = address!("4e59b44847b379578588920cA78FbF26c0B4956C");
const DEPLOYER_CODE: &[u8] = &hex!(
    "7fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffe0"
    "3601600081602082378035828234f58015156039578182fd5b8082525050506014600cf3"
);

/// Empty blocks that follow a transaction at one per second.
const CONFIRMATIONS: u64 = 32;
/// Seconds between later ones. Source: Ethereum's slots.
pub(super) const SLOT_SECONDS: u64 = 12;

pub(super) fn put_deployer(state: &mut dyn StateWrite) -> Result<(), StateMachineError> {
    let deployer = Chain::latest(state).account(DEPLOYER)?;
    if deployer.code.is_none() {
        let code = chain::put_code(state, DEPLOYER_CODE.into());
        chain::put_values(
            state,
            [chain::account(DEPLOYER, Account { nonce: 1, code, ..deployer })],
        );
    }
    Ok(())
}

/// Stored with the head, from that entry on.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Upgraded {
    /// The index of events has the blocks from this one on.
    pub(super) indexed_from: u64,
    /// The last run of empty blocks: the block before it, and its last.
    empty: (u64, u64),
}

impl Upgraded {
    /// Upgrades the group if `before` is `None`, and indexes some earlier blocks.
    pub(super) fn step(
        before: Option<Self>,
        latest: u64,
        state: &mut dyn StateWrite,
    ) -> Result<Self, StateMachineError> {
        put_deployer(state)?;
        let mut now = before.unwrap_or(Self { indexed_from: latest + 1, empty: (0, 0) });
        now.indexed_from = events::backfill(state, now.indexed_from)?;
        Ok(now)
    }

    fn last_transaction(&self, latest: u64) -> u64 {
        if self.empty.1 == latest { self.empty.0 } else { latest }
    }

    /// Empty blocks that are due behind the latest, which is so many seconds old. A chain without a
    /// transaction gets none: it must stay unused, to take a backup.
    pub(super) fn blocks_due(&self, latest: u64, age: u64) -> u64 {
        match latest - self.last_transaction(latest) {
            _ if latest == 0 => 0,
            // Times are whole seconds, so a block of age 1 may have just been made.
            0 => age.saturating_sub(1).min(CONFIRMATIONS),
            empty @ ..CONFIRMATIONS => age.min(CONFIRMATIONS - empty),
            _ => u64::from(age >= SLOT_SECONDS),
        }
    }

    /// Notes that so many empty blocks are added behind the latest.
    pub(super) fn note_empty(&mut self, latest: u64, count: u64) {
        self.empty = (self.last_transaction(latest), latest + count);
    }
}
