//! The Ethereum JSON-RPC methods. Every read is linearizable.

use super::{
    Error, Group, METHOD_NOT_FOUND, REFUSED,
    objects::{self, quantity},
    params::Params,
};
use alloy_primitives::U64;
use roadstead_base::call::Call;
use roadstead_services::contract::{About, B256, Block, Refusal, calls};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Blocks of a history of fees, and percentiles of each.
const HISTORY_MAX: u64 = 16;
const PERCENTILES_MAX: usize = 100;

pub(super) async fn call(group: &Group, method: &str, params: Params<'_>) -> Result<Value, Error> {
    let about = || ask(group, calls::about());
    let account = || async { ask(group, calls::account(params.get(0)?, params.block(1)?)).await };
    Ok(match method {
        "web3_clientVersion" => json!(concat!("roadstead/", env!("CARGO_PKG_VERSION"))),
        "net_version" => json!(about().await?.chain_id.to_string()),
        "eth_syncing" => json!(false),
        "eth_accounts" => json!([]),
        "eth_chainId" => quantity(about().await?.chain_id),
        "eth_blockNumber" => quantity(about().await?.latest),
        "eth_gasPrice" => quantity(about().await?.base_fee),
        "eth_maxPriorityFeePerGas" => quantity(0_u8),
        "eth_feeHistory" => fee_history(group, params).await?,
        "eth_getBalance" => json!(account().await?.balance),
        "eth_getTransactionCount" => quantity(account().await?.nonce),
        "eth_getCode" => json!(ask(group, calls::code(params.get(0)?, params.block(1)?)).await?),
        "eth_getStorageAt" => {
            let word = calls::storage(params.get(0)?, params.get(1)?, params.block(2)?);
            json!(B256::from(ask(group, word).await?))
        }
        "eth_call" => json!(ask(group, calls::call(params.message()?, params.block(1)?)).await?),
        "eth_estimateGas" => {
            quantity(ask(group, calls::estimate(params.message()?, params.block(1)?)).await?)
        }
        "eth_sendRawTransaction" => json!(ask(group, calls::send(params.get(0)?)).await?.0),
        "eth_getTransactionByHash" => {
            transaction(group, params.get(0)?, objects::transaction).await?
        }
        "eth_getTransactionReceipt" => transaction(group, params.get(0)?, objects::receipt).await?,
        "eth_getBlockByNumber" => {
            block(group, ask(group, calls::block(params.block(0)?)).await?, params).await?
        }
        "eth_getBlockByHash" => block(group, by_hash(group, params.get(0)?).await?, params).await?,
        "eth_getLogs" => logs(group, params).await?,
        _ => {
            let what = format!("the method {method:.64} does not exist/is not available");
            return Err(Error::new(METHOD_NOT_FOUND, what));
        }
    })
}

async fn ask<T: DeserializeOwned>(group: &Group, call: Call<T, Refusal>) -> Result<T, Error> {
    Ok(group.call(call).await??)
}

async fn by_hash(group: &Group, hash: B256) -> Result<Option<Block>, Error> {
    Ok(ask(group, calls::find(hash)).await?.filter(|block| block.hash == hash))
}

async fn block(group: &Group, found: Option<Block>, params: Params<'_>) -> Result<Value, Error> {
    let is_full = params.get::<Option<bool>>(1)?.unwrap_or(false);
    let about = ask(group, calls::about()).await?;
    Ok(found.map(|block| objects::block(&about, &block, is_full)).into())
}

async fn transaction(
    group: &Group,
    hash: B256,
    show: fn(&About, &Block) -> Option<Value>,
) -> Result<Value, Error> {
    let found = ask(group, calls::find(hash)).await?.filter(|block| block.hash != hash);
    let Some(block) = found else { return Ok(Value::Null) };
    group.spend(block.events().count() * objects::LOG_BYTES)?;
    Ok(show(&ask(group, calls::about()).await?, &block).into())
}

async fn logs(group: &Group, params: Params<'_>) -> Result<Value, Error> {
    let (mut filter, hash) = params.filter()?;
    if let Some(hash) = hash {
        let block =
            by_hash(group, hash).await?.ok_or_else(|| Error::new(REFUSED, "unknown block"))?;
        (filter.from, filter.to) = (Some(block.number), Some(block.number));
    }
    let found = ask(group, calls::events(filter)).await?;
    group.spend(found.len() * objects::LOG_BYTES)?;
    Ok(found.into_iter().map(objects::log).collect())
}

/// The base fee never changes, and a tip buys nothing: so none is reported.
async fn fee_history(group: &Group, params: Params<'_>) -> Result<Value, Error> {
    let about = ask(group, calls::about()).await?;
    let newest = params.block(1)?.unwrap_or(about.latest).min(about.latest);
    let oldest = (newest + 1).saturating_sub(params.get::<U64>(0)?.to::<u64>().min(HISTORY_MAX));
    let percentiles =
        params.get::<Option<Vec<f64>>>(2)?.map_or(0, |it| it.len().min(PERCENTILES_MAX));
    let mut used = Vec::new();
    for number in oldest..=newest {
        let receipt = ask(group, calls::block(Some(number))).await?.and_then(|block| block.receipt);
        used.push(receipt.map_or(0, |it| it.gas_used) as f64 / about.gas_limit as f64);
    }
    Ok(json!({
        "oldestBlock": quantity(oldest),
        "baseFeePerGas": vec![quantity(about.base_fee); used.len() + 1],
        "gasUsedRatio": used,
        "reward": vec![vec!["0x0"; percentiles]; used.len()],
    }))
}
