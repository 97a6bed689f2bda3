//! Blocks, transactions, receipts and logs as Ethereum's clients expect them. There is no trie of
//! the state, so its root is 0.

use alloy_consensus::{
    self as consensus, EMPTY_ROOT_HASH, ReceiptEnvelope, Transaction as _, TxEnvelope,
    proofs::{calculate_receipt_root, calculate_transaction_root},
    transaction::Recovered,
};
use alloy_rpc_types_eth::{
    self as rpc, BlockTransactions, FeeHistory, Header, Log, Transaction, TransactionReceipt,
};
use roadstead_services::contract::{About, B256, Block, Found, U256, envelope};
use serde::Serialize;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Receipt {
    #[serde(flatten)]
    standard: TransactionReceipt,
    revert_reason: Option<String>,
}

fn signed(block: &Block) -> Option<TxEnvelope> {
    envelope(&block.receipt.as_ref()?.transaction).ok()
}

fn gas_used(block: &Block) -> u64 {
    block.receipt.as_ref().map_or(0, |it| it.gas_used)
}

pub(super) fn block(about: &About, block: &Block, is_full: bool) -> rpc::Block {
    let transactions = Vec::from_iter(signed(block));
    let receipt = receipt(about, block).map(|it| it.standard.inner.map_logs(|log| log.inner));
    let inner = consensus::Header {
        parent_hash: block.parent,
        number: block.number,
        timestamp: block.time,
        gas_limit: about.gas_limit,
        gas_used: gas_used(block),
        base_fee_per_gas: Some(about.base_fee),
        mix_hash: block.parent,
        logs_bloom: receipt.as_ref().map(|it| *it.logs_bloom()).unwrap_or_default(),
        state_root: B256::ZERO,
        transactions_root: calculate_transaction_root(&transactions),
        receipts_root: calculate_receipt_root(receipt.as_slice()),
        withdrawals_root: Some(EMPTY_ROOT_HASH),
        blob_gas_used: Some(0),
        excess_blob_gas: Some(0),
        parent_beacon_block_root: Some(B256::ZERO),
        ..consensus::Header::default()
    };
    let body = consensus::BlockBody {
        transactions,
        ommers: Vec::new(),
        withdrawals: Some(Default::default()),
    };
    let size = Some(U256::from(consensus::Block::rlp_length_for(&inner, &body)));
    rpc::Block {
        header: Header { hash: block.hash, inner, total_difficulty: None, size },
        transactions: if is_full {
            BlockTransactions::Full(Vec::from_iter(transaction(about, block)))
        } else {
            BlockTransactions::Hashes(block.receipt.iter().map(|it| it.hash).collect())
        },
        uncles: Vec::new(),
        withdrawals: body.withdrawals,
    }
}

pub(super) fn transaction(about: &About, block: &Block) -> Option<Transaction> {
    let inner = Recovered::new_unchecked(signed(block)?, block.receipt.as_ref()?.from);
    Some(placed(inner, Some((about, block))))
}

/// Without a block it waits in the pool.
pub(super) fn placed(inner: Recovered<TxEnvelope>, at: Option<(&About, &Block)>) -> Transaction {
    let (about, block) = at.unzip();
    Transaction {
        block_hash: block.map(|it| it.hash),
        block_number: block.map(|it| it.number),
        block_timestamp: block.map(|it| it.time),
        transaction_index: block.map(|_| 0),
        effective_gas_price: Some(inner.effective_gas_price(about.map(|it| it.base_fee))),
        inner,
    }
}

pub(super) fn receipt(about: &About, block: &Block) -> Option<Receipt> {
    let (receipt, signed) = (block.receipt.as_ref()?, signed(block)?);
    let logs = Vec::from_iter(block.events().map(|found| log(found, block.time)));
    let (status, cumulative_gas_used) = (receipt.failure.is_none().into(), receipt.gas_used);
    let inner = consensus::Receipt { status, cumulative_gas_used, logs }.with_bloom();
    let standard = TransactionReceipt {
        inner: ReceiptEnvelope::from_typed(signed.tx_type(), inner),
        transaction_hash: receipt.hash,
        transaction_index: Some(0),
        block_hash: Some(block.hash),
        block_number: Some(block.number),
        gas_used: receipt.gas_used,
        effective_gas_price: signed.effective_gas_price(Some(about.base_fee)),
        blob_gas_used: None,
        blob_gas_price: None,
        from: receipt.from,
        to: signed.to(),
        // Also if the deployment has failed.
        contract_address: signed.is_create().then(|| receipt.from.create(signed.nonce())),
    };
    Some(Receipt { standard, revert_reason: receipt.failure.clone() })
}

pub(super) fn log(
    Found { block: (number, hash), transaction, index, event }: Found,
    time: u64,
) -> Log {
    Log {
        inner: alloy_primitives::Log::new_unchecked(event.address, event.topics, event.data),
        block_hash: Some(hash),
        block_number: Some(number),
        block_timestamp: Some(time),
        transaction_hash: Some(transaction),
        transaction_index: Some(0),
        log_index: Some(index),
        removed: false,
    }
}

/// A block has one transaction at most, so all its percentiles are the same.
pub(super) fn fee_history(about: &About, blocks: &[Block], percentiles: usize) -> FeeHistory {
    let tip = |block| signed(block)?.effective_tip_per_gas(about.base_fee);
    let ratio = |block| gas_used(block) as f64 / about.gas_limit as f64;
    FeeHistory {
        oldest_block: blocks.first().map_or(0, |it| it.number),
        base_fee_per_gas: vec![about.base_fee.into(); blocks.len() + 1],
        gas_used_ratio: blocks.iter().map(ratio).collect(),
        base_fee_per_blob_gas: vec![1; blocks.len() + 1],
        blob_gas_used_ratio: vec![0.0; blocks.len()],
        reward: Some(blocks.iter().map(|it| vec![tip(it).unwrap_or(0); percentiles]).collect()),
    }
}
