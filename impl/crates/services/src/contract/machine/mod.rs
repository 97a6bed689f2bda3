//! The state machine of the service `contract`.

mod before_upgrade;
mod queries;

use self::queries::View;
use super::{
    B256, BYTES_MAX, Block, Data, FORMAT, Receipt, Refusal,
    calls::Request,
    chain::{self, Chain, Head},
    duplicates::Recent,
    events,
    evm::Place,
    genesis::Rules,
    history::{History, Values},
    rpc::At,
    signed,
    upgrade::{self, Upgraded},
};
use crate::initial::Initial;
use alloy_consensus::Transaction;
use alloy_primitives::keccak256;
use bytes::Bytes;
use roadstead_base::{
    call::{self, Stop, decode, encode},
    state_machine::{
        Command, Describes, Genesis, Predicate, StateMachine, StateMachineError, StateRead,
        StateWrite, Timed,
    },
};
use roadstead_env::clock::unix_time;
use serde::Serialize;
use std::time::Duration;

/// No way to write a command of nodes is longer.
const NODE_COMMAND_BYTES_MAX: usize = 16;

/// The state machine of the `contract` service. See the [module](super).
#[derive(Debug, Default)]
pub struct Contracts {
    rules: Rules,
    initial: Initial,
    /// What queries read until the first command: the same, after the upgrade that precedes every write.
    preview: Initial,
    head: Head,
    /// The latest block.
    latest: Place,
    history: History,
    recent: Recent,
}

impl Contracts {
    /// As a command sees the group.
    fn view<'a>(&'a self, state: &'a dyn StateRead) -> View<'a> {
        View { machine: self, state, now: self.head.time }
    }

    fn send(
        &mut self,
        bytes: &Data,
        state: &mut dyn StateWrite,
    ) -> Result<(B256, bool), Stop<Refusal>> {
        let (receipt, changes) = match self.view(state).evm(At::Next)?.transact(bytes) {
            Err(Stop::Refused(used @ Refusal::NonceLow(_))) => {
                let earlier =
                    Chain::latest(state).find(keccak256(bytes))?.and_then(|block| block.receipt);
                return earlier.map(|it| (it.hash, it.failure.is_none())).ok_or(used.into());
            }
            other => other?,
        };
        let sent = (receipt.hash, receipt.failure.is_none());
        let changes = chain::changes(state, &changes);
        self.append(Some(receipt), changes, state)?;
        Ok(sent)
    }

    fn append(
        &mut self,
        receipt: Option<Receipt>,
        changes: Values,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        let Head { number, hash: parent, time, .. } = self.head;
        let transaction = receipt.as_ref().map_or(&[][..], |it| &it.hash[..]);
        let hash = keccak256([&parent[..], &time.to_be_bytes(), transaction].concat());
        let block = Block { number: number + 1, hash, parent, time, receipt };
        if self.head.upgraded.is_some() {
            self.history.record(state, (block.number, time), &changes)?;
            events::index(state, &block);
        }
        chain::put_values(state, changes);
        (self.head, self.latest) = (chain::put_block(state, self.head, &block), Place::of(&block));
        Ok(())
    }

    fn blocks_due(&self, now: u64) -> u64 {
        let age = now.saturating_sub(self.latest.time);
        self.head.upgraded.map_or(0, |it| it.blocks_due(self.head.number, age))
    }

    fn seal(&mut self, state: &mut dyn StateWrite) -> Result<u64, StateMachineError> {
        let due = self.blocks_due(self.head.time);
        if let Some(upgraded) = self.head.upgraded.as_mut().filter(|_| due > 0) {
            upgraded.note_empty(self.head.number, due);
        }
        (0..due).try_for_each(|_| self.append(None, Values::new(), state))?;
        Ok(self.head.number)
    }

    /// Whether [`Request::Upgrade`] has something left to do.
    fn upgrades(&self) -> bool {
        self.head.upgraded.is_none_or(|it| it.indexed_from > 0)
    }
}

impl StateMachine for Contracts {
    fn genesis(&mut self, genesis: &Genesis<'_>) -> Result<(), String> {
        self.rules = Rules::parse(genesis.text)?;
        self.initial = Initial::default();
        self.rules.put_accounts(&mut self.initial);
        let (hash, time) = (genesis.id().into(), self.rules.timestamp);
        let first = Block { number: 0, hash, parent: B256::ZERO, time, receipt: None };
        chain::put_block(&mut self.initial, Head::default(), &first);
        self.preview = self.initial.clone();
        upgrade::put_deployer(&mut self.preview).map_err(|error| error.to_string())
    }

    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.initial.open(state)?;
        let chain = Chain::latest(self.initial.or(state));
        self.head = chain.head()?;
        self.latest = chain.block(self.head.number)?.as_ref().map(Place::of).unwrap_or_default();
        self.history = History::load(state)?;
        self.recent = Recent::default();
        Ok(())
    }

    fn changes(&self, _: &dyn StateRead) -> Result<u64, StateMachineError> {
        Ok(self.head.number)
    }

    fn is_for_nodes(&self) -> Predicate {
        |bytes| matches!(short(bytes), Some(Request::Time(_) | Request::Upgrade | Request::Seal))
    }

    fn prelude(&self) -> fn(&[u8], bool) -> Option<Bytes> {
        |_, is_first| is_first.then(|| encode(FORMAT, &Request::Upgrade))
    }

    fn timed(&self) -> Option<Timed> {
        let time = |bytes: &[u8]| match short(bytes)? {
            Request::Time(time) => Some(time),
            _ => None,
        };
        Some(Timed { time, ..Timed::default() })
    }

    fn clock(&self) -> Option<fn(u64) -> Bytes> {
        Some(|time| encode(FORMAT, &Request::Time(time)))
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        self.initial.write_once(state);
        for command in commands {
            answers.push(match request(&command.payload) {
                Ok(Request::Send(transaction)) => {
                    let (before, sent) = (self.head.number, self.send(&transaction, state));
                    self.recent.note(command.id.index, sent.is_ok() && self.head.number == before);
                    answer(sent)?
                }
                Ok(Request::Time(now)) => {
                    self.head.time = self.head.time.max(now);
                    chain::put_head(state, self.head);
                    self.history.forget(state, self.head.time);
                    Bytes::new()
                }
                Ok(Request::Upgrade) => {
                    self.head.upgraded =
                        Some(Upgraded::step(self.head.upgraded, self.head.number, state)?);
                    chain::put_head(state, self.head);
                    answer(Ok(()))?
                }
                Ok(Request::Seal) if self.head.upgraded.is_some() => answer(Ok(self.seal(state)?))?,
                Ok(Request::At(at, question))
                    if command.awaited && self.head.upgraded.is_none() =>
                {
                    before_upgrade::read(self.view(state), at, question)?
                }
                other if command.awaited => self.view(state).read(other)?,
                _ => Bytes::new(),
            });
        }
        Ok(())
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        let mut view = self.view(if self.initial.is_written() { state } else { &self.preview });
        view.now = view.now.max(now());
        match request(query) {
            Ok(Request::Rpc(query)) => view.rpc(query),
            other => view.read(other),
        }
    }

    fn waits_for_time(&self) -> bool {
        self.upgrades() || self.history.expiry().is_some()
    }

    fn has_background_work(&self) -> bool {
        self.upgrades()
    }

    fn time_passed(&mut self, _: Duration) -> Vec<Bytes> {
        let now = now();
        let needs_time = self.history.expiry().is_some_and(|at| at <= now);
        let due =
            [needs_time.then_some(Request::Time(now)), self.upgrades().then_some(Request::Upgrade)];
        due.iter().flatten().map(|command| encode(FORMAT, command)).collect()
    }

    fn is_slow(&self) -> bool {
        true
    }

    fn describes(&self) -> Describes {
        |bytes| match request(bytes).ok()? {
            Request::Time(now) => Some(format!("time {now}")),
            Request::Send(transaction) => {
                let signed = signed::envelope(&transaction).ok()?;
                let what = signed.to().map_or("deploy".to_owned(), |to| format!("send to {to}"));
                Some(format!("{what}, nonce {}, hash {}", signed.nonce(), signed.tx_hash()))
            }
            Request::Upgrade => Some("upgrade".to_owned()),
            Request::Seal => Some("empty blocks".to_owned()),
            _ => Some("read".to_owned()),
        }
    }
}

/// This node's clock, for queries and to notice that a time is due. The shard replaces a proposed
/// time with that of a quorum.
fn now() -> u64 {
    unix_time().as_secs()
}

/// For the event loop, which must not decode transactions.
fn short(bytes: &[u8]) -> Option<Request> {
    (bytes.len() <= NODE_COMMAND_BYTES_MAX).then(|| decode(FORMAT, bytes))?
}

fn request(bytes: &[u8]) -> Result<Request, Refusal> {
    if bytes.len() > BYTES_MAX {
        return Err(Refusal::TooLarge);
    }
    decode(FORMAT, bytes).ok_or(Refusal::Malformed)
}

fn answer<T: Serialize>(result: Result<T, Stop<Refusal>>) -> Result<Bytes, StateMachineError> {
    call::answer(FORMAT, result)
}
