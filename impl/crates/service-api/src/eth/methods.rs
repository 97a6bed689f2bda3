//! The Ethereum JSON-RPC methods. Every read is linearizable.

use super::{
    error::{Error, METHOD_NOT_FOUND},
    feed::Kind,
    objects,
    params::{Params, place},
    session::{Json, Session, json},
};
use alloy_primitives::U64;
use alloy_rpc_types_eth::{AccessListItem, AccessListResult, BlockId, FeeHistory};
use roadstead_base::call::Call;
use roadstead_services::contract::{
    About, Address, B256, Block, Filter, Refusal, U256, calls,
    rpc::{self, At},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;

/// Blocks of a history of fees. Source: geth.
const HISTORY_MAX: u64 = 1_024;

fn quantity(number: u64) -> Result<Json, Error> {
    json(U64::from(number))
}

impl Session {
    pub(super) async fn method(&mut self, method: &str, params: Params<'_>) -> Result<Json, Error> {
        let named = || match method.contains("Hash") {
            true => params.get(0).map(BlockId::hash),
            false => params.number(0).map(BlockId::Number),
        };
        match method {
            "web3_clientVersion" => json(concat!("roadstead/", env!("CARGO_PKG_VERSION"))),
            "net_version" => json(self.rules().await?.chain_id.to_string()),
            "net_listening" => json(true),
            "eth_syncing" => json(false),
            "eth_accounts" => json([(); 0]),
            "eth_coinbase" => json(Address::ZERO),
            "eth_chainId" => quantity(self.rules().await?.chain_id),
            "eth_blockNumber" => quantity(self.head().await?),
            "eth_gasPrice" | "eth_baseFee" => quantity(self.rules().await?.base_fee),
            "eth_blobBaseFee" => quantity(1),
            "eth_maxPriorityFeePerGas" => quantity(0),
            "eth_feeHistory" => json(self.fee_history(params).await?),

            "eth_getTransactionCount" if params.block(1)?.is_pending() => {
                quantity(self.pending_nonce(params.get(0)?).await?)
            }
            "eth_getTransactionCount" => {
                quantity(self.of_account(params, calls::account).await?.nonce)
            }
            "eth_getBalance" => json(self.of_account(params, calls::account).await?.balance),
            "eth_getCode" => json(self.of_account(params, calls::code).await?),
            "eth_getStorageAt" => {
                let (address, slot) = (params.get(0)?, params.slot(1)?);
                let word = |at: At| calls::storage(address, slot, at.state());
                json(B256::from(self.ask_at(params.block(2)?, word).await?))
            }
            "eth_call" => {
                let (unsigned, block) = (params.unsigned()?, params.block(1)?);
                if block.is_latest() {
                    // Or the time that contracts see would stop with the last transaction.
                    self.seal_if(|it| it.is_outdated).await?;
                }
                json(self.ask_at(block, |at| rpc::call(unsigned, at)).await?)
            }
            "eth_estimateGas" => {
                let mut unsigned = params.unsigned()?;
                // Some tools send 0 for "not known yet".
                unsigned.message.gas.take_if(|gas| *gas == 0);
                quantity(
                    self.ask_at(params.block(1)?, |at| rpc::estimate(unsigned, sent(at))).await?,
                )
            }
            "eth_createAccessList" => json(self.access_list(params).await?),
            "eth_sendRawTransaction" => json(self.send(params.get(0)?).await?),
            "debug_traceTransaction" => {
                let block = self.block_with(params.get(0)?).await?;
                let block = block.ok_or_else(|| Error::refused("transaction not found"))?;
                let (only_top_call, with_log) = params.tracer(1)?;
                let trace = self.ask(rpc::trace(block.number, only_top_call, with_log)).await?;
                RawValue::from_string(trace).map_err(Error::internal)
            }

            "eth_getTransactionByHash" => {
                // The pool first: a transaction leaves it only when the group has it.
                let waiting = self.chain.pool.find(params.get(0)?);
                match self.block_with(params.get(0)?).await? {
                    Some(block) => json(objects::transaction(&self.rules().await?, &block)),
                    None => json(waiting.map(|it| objects::placed(it, None))),
                }
            }
            "eth_getTransactionReceipt" => match self.block_with(params.get(0)?).await? {
                Some(block) => json(objects::receipt(&self.rules().await?, &block)),
                None => json(()),
            },
            "eth_getBlockByNumber" | "eth_getBlockByHash" => {
                let (id, is_full) = (named()?, params.flag(1)?);
                if id.is_latest() || id.is_safe() || id.is_finalized() {
                    self.head().await?;
                }
                self.show(id, |about, it| objects::block(about, it, is_full)).await
            }
            "eth_getBlockReceipts" => {
                self.show(params.block(0)?, |about, it| Vec::from_iter(objects::receipt(about, it)))
                    .await
            }
            "eth_getBlockTransactionCountByNumber" | "eth_getBlockTransactionCountByHash" => {
                self.show(named()?, |_, it| U64::from(it.receipt.is_some())).await
            }
            "eth_getTransactionByBlockNumberAndIndex" | "eth_getTransactionByBlockHashAndIndex" => {
                let is_first = params.get::<U64>(1)?.is_zero();
                self.show(named()?, |about, it| {
                    objects::transaction(about, it).filter(|_| is_first)
                })
                .await
            }

            "eth_getLogs" => {
                let filter = self.filter(params, 0).await?;
                json(self.logs(filter).await?)
            }
            "eth_newFilter" => {
                let filter = self.filter(params, 0).await?;
                json(self.new_filter(Kind::Logs(filter)).await?)
            }
            "eth_newBlockFilter" => json(self.new_filter(Kind::BlockHashes).await?),
            "eth_newPendingTransactionFilter" => {
                params.only_hashes(0)?;
                json(self.new_filter(Kind::TransactionHashes).await?)
            }
            "eth_getFilterChanges" => json(self.filter_changes(params.id()?).await?),
            "eth_getFilterLogs" => json(self.filter_logs(params.id()?).await?),
            "eth_uninstallFilter" => json(self.chain.filters.remove(params.id()?)),
            "eth_subscribe" => json(self.subscribe(params).await?),
            "eth_unsubscribe" => json(self.unsubscribe(params.id()?)?),
            _ => {
                let what = format!("the method {method:.64} does not exist/is not available");
                Err(Error::new(METHOD_NOT_FOUND, what))
            }
        }
    }

    async fn block(&mut self, id: BlockId) -> Result<Option<Block>, Error> {
        match id {
            BlockId::Number(number) => self.ask(calls::block(place(number).state())).await,
            BlockId::Hash(it) => {
                let found = self.ask(calls::find(it.block_hash)).await?;
                Ok(found.filter(|block| block.hash == it.block_hash))
            }
        }
    }

    async fn block_with(&mut self, transaction: B256) -> Result<Option<Block>, Error> {
        Ok(self.ask(calls::find(transaction)).await?.filter(|block| block.hash != transaction))
    }

    /// `null` if there is no such block.
    async fn show<T: Serialize>(
        &mut self,
        id: BlockId,
        show: impl FnOnce(&About, &Block) -> T,
    ) -> Result<Json, Error> {
        let (block, about) = (self.block(id).await?, self.rules().await?);
        json(block.map(|block| show(&about, &block)))
    }

    /// Asks about the state of a block.
    async fn ask_at<T: DeserializeOwned>(
        &mut self,
        id: BlockId,
        call: impl FnOnce(At) -> Call<T, Refusal>,
    ) -> Result<T, Error> {
        let unknown = || Error::refused("header not found");
        let at = match id {
            BlockId::Number(number) => place(number),
            BlockId::Hash(_) => At::Number(self.block(id).await?.ok_or_else(unknown)?.number),
        };
        match self.try_ask(call(at)).await? {
            Err(Refusal::NotLatest(latest)) if at.state() > Some(latest) => Err(unknown()),
            other => Ok(other?),
        }
    }

    async fn of_account<T: DeserializeOwned>(
        &mut self,
        params: Params<'_>,
        call: fn(Address, Option<u64>) -> Call<T, Refusal>,
    ) -> Result<T, Error> {
        let address = params.get(0)?;
        self.ask_at(params.block(1)?, |at| call(address, at.state())).await
    }

    pub(super) async fn filter(&mut self, params: Params<'_>, at: usize) -> Result<Filter, Error> {
        let (filter, hash) = params.filter(at)?;
        let Some(hash) = hash else { return Ok(filter) };
        let block =
            self.block(hash.into()).await?.ok_or_else(|| Error::refused("unknown block"))?;
        Ok(Filter { from: Some(block.number), to: Some(block.number), ..filter })
    }

    async fn access_list(&mut self, params: Params<'_>) -> Result<AccessListResult, Error> {
        let unsigned = params.unsigned()?;
        let call = |at| rpc::access_list(unsigned, sent(at));
        let (accessed, gas, error) = self.ask_at(params.block(1)?, call).await?;
        let item = |(address, storage_keys)| AccessListItem { address, storage_keys };
        let access_list = Vec::from_iter(accessed.into_iter().map(item)).into();
        Ok(AccessListResult { access_list, gas_used: U256::from(gas), error })
    }

    async fn fee_history(&mut self, params: Params<'_>) -> Result<FeeHistory, Error> {
        let (count, percentiles) = (params.get::<U64>(0)?.to::<u64>(), params.percentiles(2)?);
        let latest = self.latest().await?;
        let newest = place(params.number(1)?).state().unwrap_or(latest);
        if newest > latest {
            let why = format!("request beyond head block: requested {newest}, head {latest}");
            return Err(Error::refused(why));
        }
        let (mut next, mut blocks) =
            ((newest + 1).saturating_sub(count.min(HISTORY_MAX)), Vec::new());
        while next <= newest {
            let page = self.ask(rpc::blocks(next, newest)).await?;
            next = page.last().map_or(newest, |it| it.number) + 1;
            blocks.extend(page);
        }
        Ok(objects::fee_history(&self.rules().await?, &blocks, percentiles))
    }
}

/// A transaction that is prepared on the latest state runs in the next block.
fn sent(at: At) -> At {
    if at == At::Latest { At::Next } else { at }
}
