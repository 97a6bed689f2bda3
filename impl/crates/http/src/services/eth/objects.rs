//! Blocks, transactions, receipts and logs as the JSON objects that Ethereum clients expect. There
//! are no tries, so roots are 0.

use alloy_consensus::{EMPTY_OMMER_ROOT_HASH, Transaction, Typed2718};
use alloy_primitives::{B64, Bloom};
use roadstead_services::contract::{About, Address, B256, Block, Found, envelope};
use serde_json::{Value, json};

/// Memory of one [`log`], without its data.
pub(super) const LOG_BYTES: usize = 2 << 10;

pub(super) fn quantity(number: impl Into<u128>) -> Value {
    format!("{:#x}", number.into()).into()
}

pub(super) fn block(about: &About, block: &Block, is_full: bool) -> Value {
    let receipt = block.receipt.as_ref();
    let inside = if is_full { transaction(about, block) } else { receipt.map(|it| json!(it.hash)) };
    json!({
        "number": quantity(block.number),
        "hash": block.hash,
        "parentHash": block.parent,
        "timestamp": quantity(block.time),
        "gasLimit": quantity(about.gas_limit),
        "gasUsed": quantity(receipt.map_or(0, |it| it.gas_used)),
        "baseFeePerGas": quantity(about.base_fee),
        "transactions": inside.as_slice(),
        "size": quantity(receipt.map_or(0, |it| it.transaction.len() as u64)),
        "logsBloom": bloom(block),
        "mixHash": block.parent,
        "miner": Address::ZERO,
        "nonce": B64::ZERO,
        "difficulty": "0x0",
        "extraData": "0x",
        "uncles": [],
        "sha3Uncles": EMPTY_OMMER_ROOT_HASH,
        "stateRoot": B256::ZERO,
        "transactionsRoot": B256::ZERO,
        "receiptsRoot": B256::ZERO,
    })
}

pub(super) fn transaction(about: &About, block: &Block) -> Option<Value> {
    let receipt = block.receipt.as_ref()?;
    let signed = envelope(&receipt.transaction).ok()?;
    let parity = u128::from(signed.signature().v());
    // EIP-155.
    let v = if signed.is_legacy() { parity + 35 + 2 * u128::from(about.chain_id) } else { parity };
    let mut object = json!({
        "hash": receipt.hash,
        "blockNumber": quantity(block.number),
        "blockHash": block.hash,
        "transactionIndex": "0x0",
        "type": quantity(signed.ty()),
        "chainId": quantity(about.chain_id),
        "from": receipt.from,
        "to": signed.to(),
        "nonce": quantity(signed.nonce()),
        "value": signed.value(),
        "input": signed.input(),
        "gas": quantity(signed.gas_limit()),
        "gasPrice": quantity(signed.effective_gas_price(Some(about.base_fee))),
        "r": signed.signature().r(),
        "s": signed.signature().s(),
        "v": quantity(v),
    });
    if let Some(list) = signed.access_list() {
        let items =
            list.iter().map(|it| json!({"address": it.address, "storageKeys": it.storage_keys}));
        object["accessList"] = items.collect();
        object["yParity"] = quantity(parity);
    }
    if let Some(tip) = signed.max_priority_fee_per_gas() {
        object["maxPriorityFeePerGas"] = quantity(tip);
        object["maxFeePerGas"] = quantity(signed.max_fee_per_gas());
    }
    Some(object)
}

pub(super) fn receipt(about: &About, block: &Block) -> Option<Value> {
    let receipt = block.receipt.as_ref()?;
    let signed = envelope(&receipt.transaction).ok()?;
    Some(json!({
        "transactionHash": receipt.hash,
        "blockNumber": quantity(block.number),
        "blockHash": block.hash,
        "transactionIndex": "0x0",
        "type": quantity(signed.ty()),
        "from": receipt.from,
        "to": signed.to(),
        "contractAddress": receipt.created,
        "status": quantity(receipt.failure.is_none()),
        "revertReason": receipt.failure,
        "gasUsed": quantity(receipt.gas_used),
        "cumulativeGasUsed": quantity(receipt.gas_used),
        "effectiveGasPrice": quantity(signed.effective_gas_price(Some(about.base_fee))),
        "logs": block.events().map(log).collect::<Value>(),
        "logsBloom": bloom(block),
    }))
}

pub(super) fn log(Found { block: (number, hash), transaction, index, event }: Found) -> Value {
    json!({
        "address": event.address,
        "topics": event.topics,
        "data": event.data,
        "blockNumber": quantity(number),
        "blockHash": hash,
        "transactionHash": transaction,
        "transactionIndex": "0x0",
        "logIndex": quantity(index),
        "removed": false,
    })
}

fn bloom(block: &Block) -> Bloom {
    let mut bloom = Bloom::ZERO;
    block.events().for_each(|found| bloom.accrue_raw_log(found.event.address, &found.event.topics));
    bloom
}
