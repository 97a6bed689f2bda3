//! The storage layout of a contract group, and revm's read access to it.
//!
//! | key | value |
//! |---|---|
//! | `n` | the latest block and the time; behind them, what an [upgraded](super::upgrade) group has |
//! | `b` number | a block |
//! | `h` hash of a block or transaction | the block's number |
//! | `a` address | an account |
//! | `c` hash | code |
//! | `s` address, slot | a word that is not 0 |
//! | `u` number | the values that a recent block has [replaced](super::history) |
//! | `e` address, number | nothing: that block has [events](super::events) of that address |

use super::{
    Account, Address, B256, Block, Data, FORMAT, U256,
    history::{History, Values},
    upgrade::Upgraded,
};
use alloy_primitives::keccak256;
use bytes::Bytes;
use revm::{
    Database,
    database_interface::DBErrorMarker,
    primitives::KECCAK_EMPTY,
    state::{AccountInfo, Bytecode, EvmState},
};
use roadstead_base::{
    call::{decode, encode, load, stored},
    state_machine::{StateMachineError, StateRead, StateWrite},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    collections::BTreeMap,
    ops::{ControlFlow, RangeInclusive},
};

const HEAD: &[u8] = b"n";

/// What the next block builds on.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) number: u64,
    pub(super) hash: B256,
    pub(super) time: u64,
    /// Stored behind the rest.
    #[serde(skip)]
    pub(super) upgraded: Option<Upgraded>,
}

#[derive(Clone, Copy)]
pub(super) struct Chain<'a> {
    pub(super) state: &'a dyn StateRead,
    /// Accounts and storage are as this block has left them.
    pub(super) past: Option<(&'a History, u64)>,
}

impl<'a> Chain<'a> {
    pub(super) fn latest(state: &'a dyn StateRead) -> Self {
        Self { state, past: None }
    }

    pub(super) fn head(self) -> Result<Head, StateMachineError> {
        let Some(value) = self.state.get(HEAD)? else { return Ok(Head::default()) };
        match decode::<(Head, Upgraded)>(FORMAT, &value) {
            Some((head, upgraded)) => Ok(Head { upgraded: Some(upgraded), ..head }),
            None => stored(FORMAT, &value),
        }
    }

    pub(super) fn block(self, number: u64) -> Result<Option<Block>, StateMachineError> {
        load(FORMAT, self.state, &block_key(number))
    }

    /// With its stored bytes.
    pub(super) fn sized_block(
        self,
        number: u64,
    ) -> Result<Option<(Block, usize)>, StateMachineError> {
        let value = self.state.get(&block_key(number))?;
        value.map(|value| Ok((stored(FORMAT, &value)?, value.len()))).transpose()
    }

    /// Visits blocks in the same form.
    pub(super) fn blocks(
        self,
        numbers: RangeInclusive<u64>,
        visit: &mut dyn FnMut(Block, usize) -> ControlFlow<()>,
    ) -> Result<(), StateMachineError> {
        let (from, to) = (block_key(*numbers.start()), block_key(numbers.end().saturating_add(1)));
        self.state.scan(&from..&to, &mut |_, value| Ok(visit(stored(FORMAT, &value)?, value.len())))
    }

    pub(super) fn find(self, hash: B256) -> Result<Option<Block>, StateMachineError> {
        load(FORMAT, self.state, &key(b'h', hash))?.map_or(Ok(None), |number| self.block(number))
    }

    pub(super) fn account(self, address: Address) -> Result<Account, StateMachineError> {
        self.value(&key(b'a', address))
    }

    pub(super) fn code(self, hash: Option<B256>) -> Result<Data, StateMachineError> {
        let code = hash.map_or(Ok(None), |hash| self.state.get(&key(b'c', hash)))?;
        Ok(code.unwrap_or_default().into())
    }

    pub(super) fn word(self, address: Address, slot: U256) -> Result<U256, StateMachineError> {
        self.value(&word_key(address, slot))
    }

    fn value<T: Default + DeserializeOwned>(self, key: &[u8]) -> Result<T, StateMachineError> {
        let value = match self.past.and_then(|(history, block)| history.at(key, block)) {
            Some(replaced) => replaced.clone(),
            None => self.state.get(key)?,
        };
        value.map_or_else(|| Ok(T::default()), |value| stored(FORMAT, &value))
    }
}

/// The chain during one execution.
pub(super) struct Reader<'a> {
    chain: Chain<'a>,
    /// To ask for one of the last 256 costs hardly any gas, so each is read once only.
    hashes: BTreeMap<u64, B256>,
}

impl<'a> From<Chain<'a>> for Reader<'a> {
    fn from(chain: Chain<'a>) -> Self {
        Self { chain, hashes: BTreeMap::new() }
    }
}

/// The state could not be read. revm asks that such an error has a trait of its own.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub(super) struct Unreadable(#[from] pub(super) StateMachineError);

impl DBErrorMarker for Unreadable {}

impl Database for Reader<'_> {
    type Error = Unreadable;

    fn basic(&mut self, address: Address) -> Result<Option<AccountInfo>, Self::Error> {
        let account = Some(self.chain.account(address)?).filter(|it| *it != Account::default());
        Ok(account.map(|Account { balance, nonce, code }| {
            let code_hash = code.unwrap_or(KECCAK_EMPTY);
            AccountInfo { balance, nonce, code_hash, code: None, ..AccountInfo::default() }
        }))
    }

    fn code_by_hash(&mut self, hash: B256) -> Result<Bytecode, Self::Error> {
        Ok(Bytecode::new_legacy(self.chain.code(Some(hash))?))
    }

    fn storage(&mut self, address: Address, slot: U256) -> Result<U256, Self::Error> {
        Ok(self.chain.word(address, slot)?)
    }

    fn block_hash(&mut self, number: u64) -> Result<B256, Self::Error> {
        if let Some(hash) = self.hashes.get(&number) {
            return Ok(*hash);
        }
        let hash = self.chain.block(number)?.map_or(B256::ZERO, |block| block.hash);
        self.hashes.insert(number, hash);
        Ok(hash)
    }
}

pub(super) fn put_head(state: &mut dyn StateWrite, head: Head) {
    let value = match head.upgraded {
        Some(upgraded) => encode(FORMAT, &(head, upgraded)),
        None => encode(FORMAT, &head),
    };
    state.put(HEAD.into(), value);
}

/// Appends a block.
pub(super) fn put_block(state: &mut dyn StateWrite, before: Head, block: &Block) -> Head {
    state.put(block_key(block.number), encode(FORMAT, block));
    for hash in block.receipt.iter().map(|it| it.hash).chain([block.hash]) {
        state.put(key(b'h', hash), encode(FORMAT, &block.number));
    }
    let head = Head { number: block.number, hash: block.hash, time: block.time, ..before };
    put_head(state, head);
    head
}

/// Returns its hash, unless it is empty. Code is never changed or deleted.
pub(super) fn put_code(state: &mut dyn StateWrite, code: Bytes) -> Option<B256> {
    let hash = (!code.is_empty()).then(|| keccak256(&code))?;
    state.put(key(b'c', hash), code);
    Some(hash)
}

/// A key with its new value.
type Item = (Bytes, Option<Bytes>);

pub(super) fn put_values(state: &mut dyn StateWrite, values: impl IntoIterator<Item = Item>) {
    for (key, value) in values {
        match value {
            Some(value) => state.put(key, value),
            None => state.delete(key),
        }
    }
}

/// Writes the code that a transaction has deployed, and returns its other changes.
pub(super) fn changes(state: &mut dyn StateWrite, changed: &EvmState) -> Values {
    let mut values = Values::new();
    for (&address, it) in changed.iter().filter(|(_, account)| account.is_touched()) {
        if it.is_selfdestructed() {
            // It was created by the same transaction, so it has no storage here.
            values.extend([account(address, Account::default())]);
            continue;
        }
        let info = &it.info;
        let code = Some(info.code_hash).filter(|_| !info.is_code_hash_empty_or_zero());
        values
            .extend([account(address, Account { balance: info.balance, nonce: info.nonce, code })]);
        if let Some(code) = info.code.as_ref().filter(|_| code.is_some() && it.is_created()) {
            put_code(state, code.original_bytes().into());
        }
        let slots = it.changed_storage_slots();
        values.extend(slots.map(|(slot, value)| word(address, *slot, value.present_value())));
    }
    values
}

pub(super) fn account(address: Address, account: Account) -> Item {
    (key(b'a', address), unless_default(&account))
}

pub(super) fn word(address: Address, slot: U256, word: U256) -> Item {
    (word_key(address, slot), unless_default(&word))
}

fn unless_default<T: Default + PartialEq + Serialize>(value: &T) -> Option<Bytes> {
    (*value != T::default()).then(|| encode(FORMAT, value))
}

pub(super) fn key(kind: u8, name: impl AsRef<[u8]>) -> Bytes {
    [&[kind], name.as_ref()].concat().into()
}

fn block_key(number: u64) -> Bytes {
    key(b'b', number.to_be_bytes())
}

fn word_key(address: Address, slot: U256) -> Bytes {
    [b"s", &address[..], &slot.to_be_bytes::<32>()].concat().into()
}
