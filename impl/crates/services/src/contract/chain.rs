//! The storage layout of a contract group, and revm's read access to it.
//!
//! | key | value |
//! |---|---|
//! | `n` | the latest block, and the time |
//! | `b` number | a block |
//! | `h` hash of a block or transaction | the block's number |
//! | `a` address | an account |
//! | `c` hash | code |
//! | `s` address, slot | a word that is not 0 |

use super::{
    Account, Address, B256, BYTES_MAX, Block, Data, Event, FORMAT, Filter, Found, Refusal, U256,
};
use bytes::Bytes;
use revm::{
    Database,
    database_interface::DBErrorMarker,
    primitives::KECCAK_EMPTY,
    state::{AccountInfo, Bytecode, EvmState},
};
use roadstead_base::{
    call::{Stop, encode, load, stored},
    state_machine::{StateMachineError, StateRead, StateWrite},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::ControlFlow};

const HEAD: &[u8] = b"n";
/// Bytes of blocks that one search for events reads: some 70,000 transfers of a token.
const SEARCH_BYTES_MAX: usize = 32 << 20;
/// Bytes of the events that it finds.
const FOUND_BYTES_MAX: usize = 2 * BYTES_MAX;

/// What the next block builds on.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) number: u64,
    pub(super) hash: B256,
    pub(super) time: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Chain<'a>(pub(super) &'a dyn StateRead);

impl Chain<'_> {
    pub(super) fn head(self) -> Result<Head, StateMachineError> {
        Ok(load(FORMAT, self.0, HEAD)?.unwrap_or_default())
    }

    pub(super) fn block(self, number: u64) -> Result<Option<Block>, StateMachineError> {
        load(FORMAT, self.0, &block_key(number))
    }

    pub(super) fn find(self, hash: B256) -> Result<Option<Block>, StateMachineError> {
        load(FORMAT, self.0, &key(b'h', hash))?.map_or(Ok(None), |number| self.block(number))
    }

    pub(super) fn account(self, address: Address) -> Result<Account, StateMachineError> {
        Ok(load(FORMAT, self.0, &key(b'a', address))?.unwrap_or_default())
    }

    pub(super) fn code(self, hash: Option<B256>) -> Result<Data, StateMachineError> {
        let code = hash.map_or(Ok(None), |hash| self.0.get(&key(b'c', hash)))?;
        Ok(code.unwrap_or_default().into())
    }

    pub(super) fn word(self, address: Address, slot: U256) -> Result<U256, StateMachineError> {
        Ok(load(FORMAT, self.0, &word_key(address, slot))?.unwrap_or_default())
    }

    pub(super) fn events(self, filter: &Filter, latest: u64) -> Result<Vec<Found>, Stop<Refusal>> {
        let (from, to) = (filter.from.unwrap_or(latest), filter.to.unwrap_or(latest).min(latest));
        let (mut found, mut found_bytes, mut read_bytes, mut fitted) = (Vec::new(), 0, 0, None);
        self.0.scan(&block_key(from)..&block_key(to + 1), &mut |_, value| {
            let block: Block = stored(FORMAT, &value)?;
            let admitted = block.events().filter(|it| admits(filter, &it.event));
            found.extend(admitted.inspect(|it| found_bytes += it.event.bytes()));
            read_bytes += value.len();
            if read_bytes > SEARCH_BYTES_MAX || found_bytes > FOUND_BYTES_MAX {
                fitted = Some(block.number.saturating_sub(1));
                return Ok(ControlFlow::Break(()));
            }
            Ok(ControlFlow::Continue(()))
        })?;
        fitted.map_or(Ok(found), |through| Err(Refusal::Range(through).into()))
    }
}

fn admits(filter: &Filter, event: &Event) -> bool {
    (filter.addresses.is_empty() || filter.addresses.contains(&event.address))
        && filter.topics.len() <= event.topics.len()
        && filter
            .topics
            .iter()
            .zip(&event.topics)
            .all(|(set, it)| set.is_empty() || set.contains(it))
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
    state.put(HEAD.into(), encode(FORMAT, &head));
}

/// Appends a block.
pub(super) fn put_block(state: &mut dyn StateWrite, block: &Block) -> Head {
    state.put(block_key(block.number), encode(FORMAT, block));
    for hash in block.receipt.iter().map(|it| it.hash).chain([block.hash]) {
        state.put(key(b'h', hash), encode(FORMAT, &block.number));
    }
    let head = Head { number: block.number, hash: block.hash, time: block.time };
    put_head(state, head);
    head
}

pub(super) fn put_account(state: &mut dyn StateWrite, address: Address, account: Account) {
    put_unless_default(state, key(b'a', address), &account);
}

/// Writes what a transaction has changed. Keys differ, or have equal values, so the order in which
/// revm's hash maps give them does not matter.
pub(super) fn put_changes(state: &mut dyn StateWrite, changes: &EvmState) {
    for (address, account) in changes.iter().filter(|(_, account)| account.is_touched()) {
        if account.is_selfdestructed() {
            // It was created by the same transaction, so it has no storage here.
            put_account(state, *address, Account::default());
            continue;
        }
        let info = &account.info;
        let code = Some(info.code_hash).filter(|_| !info.is_code_hash_empty_or_zero());
        put_account(state, *address, Account { balance: info.balance, nonce: info.nonce, code });
        if let (Some(hash), Some(code), true) = (code, &info.code, account.is_created()) {
            state.put(key(b'c', hash), code.original_bytes().into());
        }
        for (slot, word) in account.changed_storage_slots() {
            put_unless_default(state, word_key(*address, *slot), &word.present_value());
        }
    }
}

fn put_unless_default<T: Default + PartialEq + Serialize>(
    state: &mut dyn StateWrite,
    key: Bytes,
    value: &T,
) {
    if *value == T::default() { state.delete(key) } else { state.put(key, encode(FORMAT, value)) }
}

fn key(kind: u8, name: impl AsRef<[u8]>) -> Bytes {
    [&[kind], name.as_ref()].concat().into()
}

fn block_key(number: u64) -> Bytes {
    key(b'b', number.to_be_bytes())
}

fn word_key(address: Address, slot: U256) -> Bytes {
    [b"s", &address[..], &slot.to_be_bytes::<32>()].concat().into()
}
