//! The reads of a contract group.

use super::{Contracts, answer};
use crate::contract::{
    About, Block, Filter, Refusal,
    calls::{OfState, Request},
    chain::Chain,
    events,
    evm::{Evm, Place},
    rpc::{At, Page, Query, Status},
    upgrade::SLOT_SECONDS,
};
use bytes::Bytes;
use roadstead_base::{
    call::Stop,
    state_machine::{StateMachineError, StateRead},
};
use std::ops::ControlFlow;

/// An answer with blocks ends at so many bytes.
const BLOCKS_BYTES: usize = 256 << 10;

/// A group at one moment.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) machine: &'a Contracts,
    pub(super) state: &'a dyn StateRead,
    /// The time of the next block.
    pub(super) now: u64,
}

impl<'a> View<'a> {
    pub(super) fn chain(self, at: Option<u64>) -> Result<Chain<'a>, Stop<Refusal>> {
        let Contracts { head, history, .. } = self.machine;
        match at.filter(|at| *at != head.number) {
            None => Ok(Chain::latest(self.state)),
            Some(at) if (history.oldest(head.number)..head.number).contains(&at) => {
                Ok(Chain { state: self.state, past: Some((history, at)) })
            }
            Some(_) => Err(Refusal::NotLatest(head.number).into()),
        }
    }

    fn block(self, number: u64) -> Result<Block, Stop<Refusal>> {
        let block = Chain::latest(self.state).block(number)?;
        block.ok_or(Refusal::NotLatest(self.machine.head.number).into())
    }

    pub(super) fn evm(self, at: At) -> Result<Evm<'a>, Stop<Refusal>> {
        let Contracts { rules, head, latest, .. } = self.machine;
        let place = match at {
            At::Latest => *latest,
            At::Next => Place { number: head.number + 1, time: self.now, parent: head.hash },
            At::Number(number) => Place::of(&self.block(number)?),
        };
        Ok(Evm { rules, place, chain: self.chain(at.state())? })
    }

    fn about(self) -> About {
        let Contracts { rules, head, .. } = self.machine;
        let (chain_id, base_fee) = (rules.chain_id, rules.base_fee);
        About { chain_id, gas_limit: rules.gas_limit(), base_fee, latest: head.number }
    }

    fn search(self, filter: &Filter) -> Result<Page, StateMachineError> {
        let indexed_from = self.machine.head.upgraded.map_or(u64::MAX, |it| it.indexed_from);
        events::search(Chain::latest(self.state), filter, self.machine.head.number, indexed_from)
    }

    /// These may also come through the log.
    pub(super) fn read(
        self,
        request: Result<Request, Refusal>,
    ) -> Result<Bytes, StateMachineError> {
        let (chain, latest) = (Chain::latest(self.state), self.machine.head.number);
        let refuse = |why: Refusal| answer::<()>(Err(why.into()));
        match request {
            Ok(Request::About) => answer(Ok(self.about())),
            Ok(Request::Block(at)) => answer(Ok(chain.block(at.unwrap_or(latest))?)),
            Ok(Request::Find(hash)) => answer(Ok(chain.find(hash)?)),
            Ok(Request::Events(filter)) => {
                let Page { found, through } = self.search(&filter)?;
                if through < filter.to.unwrap_or(latest).min(latest) {
                    return refuse(Refusal::Range(through));
                }
                answer(Ok(Vec::from_iter(found.into_iter().map(|(found, _)| found))))
            }
            Ok(Request::At(at, question)) => {
                self.of_state(at, question).or_else(|stop| answer::<()>(Err(stop)))
            }
            Ok(_) => refuse(Refusal::Malformed),
            Err(why) => refuse(why),
        }
    }

    fn of_state(self, at: Option<u64>, question: OfState) -> Result<Bytes, Stop<Refusal>> {
        let chain = self.chain(at)?;
        let evm = || self.evm(at.map_or(At::Next, At::Number));
        Ok(match question {
            OfState::Account(address) => answer(Ok(chain.account(address)?)),
            OfState::Code(address) => answer(Ok(chain.code(chain.account(address)?.code)?)),
            OfState::Storage(address, slot) => answer(Ok(chain.word(address, slot)?)),
            OfState::Call(message) => answer(evm()?.call(&message.into())),
            OfState::Estimate(message) => answer(evm()?.estimate(&message.into())),
        }?)
    }

    pub(super) fn rpc(self, query: Query) -> Result<Bytes, StateMachineError> {
        let chain = Chain::latest(self.state);
        match query {
            Query::Status => {
                let is_block_due = self.machine.blocks_due(self.now) > 0;
                let is_old = self.now.saturating_sub(self.machine.latest.time) >= SLOT_SECONDS;
                let (about, is_upgraded) = (self.about(), self.machine.head.upgraded.is_some());
                answer(Ok(Status {
                    about,
                    is_upgraded,
                    is_block_due,
                    is_outdated: is_block_due && is_old,
                }))
            }
            Query::Blocks(from, to) => {
                let (mut blocks, mut sum) = (Vec::new(), 0);
                chain.blocks(from..=to, &mut |block, bytes| {
                    blocks.push(block);
                    sum += bytes;
                    if sum < BLOCKS_BYTES {
                        ControlFlow::Continue(())
                    } else {
                        ControlFlow::Break(())
                    }
                })?;
                answer(Ok(blocks))
            }
            Query::IsDuplicate(entry) => answer(Ok(self.machine.recent.is_duplicate(entry))),
            Query::Search(filter) => answer(Ok(self.search(&filter)?)),
            Query::Nonces(accounts) => {
                let nonces = accounts.into_iter().map(|it| Ok(chain.account(it)?.nonce));
                answer::<Vec<u64>>(nonces.collect())
            }
            Query::Call(it, at) => answer(self.evm(at).and_then(|evm| evm.call(&it))),
            Query::Estimate(it, at) => answer(self.evm(at).and_then(|evm| evm.estimate(&it))),
            Query::AccessList(it, at) => answer(self.evm(at).and_then(|evm| evm.access_list(&it))),
            Query::Trace { block, only_top_call, with_log } => {
                answer(self.block(block).and_then(|block| {
                    let chain = self.chain(Some(block.number.saturating_sub(1)))?;
                    let evm = Evm { rules: &self.machine.rules, place: Place::of(&block), chain };
                    let receipt = block.receipt.ok_or(Refusal::Malformed)?;
                    evm.trace(&receipt.transaction, only_top_call, with_log)
                }))
            }
        }
    }
}
