//! The state machine of the service `contract`.

use super::{
    About, Account, B256, BYTES_MAX, Block, Data, FORMAT, Refusal,
    calls::{OfState, Request},
    chain::{self, Chain, Head},
    evm::Evm,
    genesis::Rules,
    signed,
};
use crate::{genesis::Number, initial::Initial};
use alloy_consensus::Transaction;
use alloy_primitives::keccak256;
use bytes::Bytes;
use roadstead_base::{
    call,
    call::{Stop, decode, encode},
    state_machine::{
        Command, Describes, Genesis, Predicate, StateMachine, StateMachineError, StateRead,
        StateWrite,
    },
};
use serde::Serialize;
use std::time::{Duration, SystemTime};

/// No way to write [`Request::Time`] is longer.
const TIME_BYTES_MAX: usize = 16;

/// See the [module](super).
#[derive(Debug, Default)]
pub struct Contracts {
    rules: Rules,
    initial: Initial,
    head: Head,
}

impl Contracts {
    fn evm<'a>(&'a self, state: &'a dyn StateRead) -> Evm<'a> {
        Evm { rules: &self.rules, head: self.head, chain: Chain(state) }
    }

    fn send(
        &mut self,
        bytes: &Data,
        state: &mut dyn StateWrite,
    ) -> Result<(B256, bool), Stop<Refusal>> {
        let (receipt, changes) = match self.evm(state).transact(bytes) {
            Err(Stop::Refused(used @ Refusal::NonceLow(_))) => {
                let earlier = Chain(state).find(keccak256(bytes))?.and_then(|block| block.receipt);
                return earlier.map(|it| (it.hash, it.failure.is_none())).ok_or(used.into());
            }
            other => other?,
        };
        let sent = (receipt.hash, receipt.failure.is_none());
        let Head { number, hash: parent, time } = self.head;
        let hash = keccak256([&parent[..], &time.to_be_bytes(), &receipt.hash[..]].concat());
        let block = Block { number: number + 1, hash, parent, time, receipt: Some(receipt) };
        chain::put_changes(state, &changes);
        self.head = chain::put_block(state, &block);
        Ok(sent)
    }

    fn read(
        &self,
        request: Result<Request, Refusal>,
        state: &dyn StateRead,
    ) -> Result<Bytes, StateMachineError> {
        let (chain, latest) = (Chain(state), self.head.number);
        let refuse = |why: Refusal| answer::<()>(Err(why.into()));
        match request {
            Ok(Request::About) => {
                let Rules { chain_id, base_fee, .. } = self.rules;
                answer(Ok(About { chain_id, gas_limit: self.rules.gas_limit(), base_fee, latest }))
            }
            Ok(Request::Block(at)) => answer(Ok(chain.block(at.unwrap_or(latest))?)),
            Ok(Request::Find(hash)) => answer(Ok(chain.find(hash)?)),
            Ok(Request::Events(filter)) => answer(chain.events(&filter, latest)),
            Ok(Request::At(Some(at), _)) if at != latest => refuse(Refusal::NotLatest(latest)),
            Ok(Request::At(_, question)) => match question {
                OfState::Account(address) => answer(Ok(chain.account(address)?)),
                OfState::Code(address) => answer(Ok(chain.code(chain.account(address)?.code)?)),
                OfState::Storage(address, slot) => answer(Ok(chain.word(address, slot)?)),
                OfState::Call(message) => answer(self.evm(state).call(&message)),
                OfState::Estimate(message) => answer(self.evm(state).estimate(&message)),
            },
            Ok(Request::Time(_) | Request::Send(_)) => refuse(Refusal::Malformed),
            Err(why) => refuse(why),
        }
    }
}

impl StateMachine for Contracts {
    fn genesis(&mut self, genesis: &Genesis<'_>) -> Result<(), String> {
        self.rules = Rules::parse(genesis.text)?;
        self.initial = Initial::default();
        for (&address, &Number(balance)) in &self.rules.balances {
            chain::put_account(
                &mut self.initial,
                address,
                Account { balance, ..Account::default() },
            );
        }
        let (hash, time) = (genesis.id().into(), self.rules.timestamp);
        let first = Block { number: 0, hash, parent: B256::ZERO, time, receipt: None };
        chain::put_block(&mut self.initial, &first);
        Ok(())
    }

    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.initial.open(state)?;
        self.head = Chain(self.initial.or(state)).head()?;
        Ok(())
    }

    fn changes(&self, _: &dyn StateRead) -> Result<u64, StateMachineError> {
        Ok(self.head.number)
    }

    fn is_for_nodes(&self) -> Predicate {
        |bytes| bytes.len() <= TIME_BYTES_MAX && matches!(request(bytes), Ok(Request::Time(_)))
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
                Ok(Request::Send(transaction)) => answer(self.send(&transaction, state))?,
                Ok(Request::Time(now)) => {
                    self.head.time = self.head.time.max(now);
                    chain::put_head(state, self.head);
                    Bytes::new()
                }
                other if command.awaited => self.read(other, state)?,
                _ => Bytes::new(),
            });
        }
        Ok(())
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        self.read(request(query), self.initial.or(state))
    }

    fn waits_for_time(&self) -> bool {
        true
    }

    #[expect(clippy::disallowed_methods, reason = "contracts ask for the date; it never goes back")]
    fn time_passed(&mut self, _: Duration) -> Vec<Bytes> {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        Vec::from_iter((now > self.head.time).then(|| encode(FORMAT, &Request::Time(now))))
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
            _ => Some("read".to_owned()),
        }
    }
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
