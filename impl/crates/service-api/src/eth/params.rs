//! Parses the positional parameters of JSON-RPC calls.

use super::{error::Error, feed::Id};
use alloy_primitives::U64;
use alloy_rpc_types_eth::{BlockId, BlockNumberOrTag, TransactionRequest};
use roadstead_services::contract::{
    B256, BYTES_MAX, Filter, Message, Refusal, U256,
    rpc::{self, At, Unsigned},
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;

/// Topics of an event.
const TOPICS: usize = 4;
/// Of a history of fees. Source: geth.
const PERCENTILES_MAX: usize = 100;

/// By position. One that is missing is `null`.
#[derive(Clone, Copy)]
pub(super) struct Params<'a>(pub(super) &'a Value);

impl<'a> Params<'a> {
    pub(super) fn get<T: DeserializeOwned>(self, at: usize) -> Result<T, Error> {
        let read = read(&self.0[at], &format!("argument {at}"));
        let missing = || Error::invalid(format!("missing value for required argument {at}"));
        read.map_err(|error| if self.0[at].is_null() { missing() } else { error })
    }

    pub(super) fn flag(self, at: usize) -> Result<bool, Error> {
        Ok(self.get::<Option<bool>>(at)?.unwrap_or(false))
    }

    /// Refuses the flag that asks for whole transactions.
    pub(super) fn only_hashes(self, at: usize) -> Result<(), Error> {
        let why = "full transaction objects are not supported here, only hashes; fetch the transactions \
             with eth_getTransactionByHash";
        if self.flag(at)? { Err(Error::invalid(why)) } else { Ok(()) }
    }

    /// Another server's id may have any form. No feed has the id 0.
    pub(super) fn id(self) -> Result<Id, Error> {
        Ok(self.get::<String>(0)?.parse().unwrap_or_default())
    }

    pub(super) fn slot(self, at: usize) -> Result<U256, Error> {
        let digits = self.0[at].as_str().and_then(|it| it.strip_prefix("0x"));
        if digits.is_some_and(|it| it.len() > 64) {
            return Err(Error::invalid("storage key too long (want at most 32 bytes)"));
        }
        self.get(at)
    }

    /// By number, tag or hash (EIP-1898).
    pub(super) fn block(self, at: usize) -> Result<BlockId, Error> {
        let id = self.get::<Option<BlockId>>(at).map(Option::unwrap_or_default);
        id.or_else(|error| number(&self.0[at]).map(BlockId::Number).map_err(|_| error))
    }

    pub(super) fn number(self, at: usize) -> Result<BlockNumberOrTag, Error> {
        number(&self.0[at])
    }

    fn object(self, at: usize) -> Result<&'a Value, Error> {
        let wrong = || Error::invalid(format!("invalid argument {at}: expected an object"));
        Some(&self.0[at]).filter(|it| it.is_object()).ok_or_else(wrong)
    }

    pub(super) fn unsigned(self) -> Result<Unsigned, Error> {
        let is_empty = |it: &Value| it.is_null() || it.as_object().is_some_and(|it| it.is_empty());
        if !is_empty(&self.0[2]) || !is_empty(&self.0[3]) {
            return Err(Error::invalid(
                "state overrides are not supported, and neither are block overrides",
            ));
        }
        let it: TransactionRequest = read(self.object(0)?, "argument 0")?;
        let has_blobs = it.blob_versioned_hashes.is_some_and(|it| !it.is_empty());
        let delegates = it.authorization_list.is_some_and(|it| !it.is_empty());
        if has_blobs || delegates || it.transaction_type > Some(2) {
            return Err(Refusal::Type.into());
        } else if it.gas_price.is_some()
            && it.max_fee_per_gas.or(it.max_priority_fee_per_gas).is_some()
        {
            let why = "both gasPrice and (maxFeePerGas or maxPriorityFeePerGas) specified";
            return Err(Error::refused(why));
        }
        let accessed = it.access_list.unwrap_or_default().0.into_iter();
        let max_fee = it.gas_price.or(it.max_fee_per_gas);
        Ok(Unsigned {
            message: Message {
                from: it.from.unwrap_or_default(),
                to: it.to.and_then(|to| to.into_to()),
                value: it.value.unwrap_or_default(),
                data: it.input.try_into_unique_input().map_err(Error::invalid)?.unwrap_or_default(),
                gas: it.gas,
            },
            max_fee: max_fee.unwrap_or(0),
            max_tip: max_fee.and(it.gas_price.or(it.max_priority_fee_per_gas)).unwrap_or(0),
            accessed: accessed.map(|it| (it.address, it.storage_keys)).collect(),
            chain_id: it.chain_id,
        })
    }

    /// And the one block to look at, if it is named by its hash. alloy's filter forgets how many
    /// topics were given, and an event with fewer must not match.
    pub(super) fn filter(self, at: usize) -> Result<(Filter, Option<B256>), Error> {
        let it = self.object(at)?;
        let topics = read::<Option<Vec<Value>>>(&it["topics"], "topics")?.unwrap_or_default();
        let hash: Option<B256> = read(&it["blockHash"], "blockHash")?;
        // `null` among the alternatives admits all.
        let topic =
            |it| Ok(Option::from_iter(set::<Option<B256>>(it, "topic")?).unwrap_or_default());
        let filter = Filter {
            from: place(number(&it["fromBlock"])?).state(),
            to: place(number(&it["toBlock"])?).state(),
            addresses: set(&it["address"], "address")?,
            topics: topics.iter().map(topic).collect::<Result<_, Error>>()?,
        };
        let widest = Filter { from: Some(u64::MAX), to: Some(u64::MAX), ..filter.clone() };
        Err(Error::invalid(
            if hash.is_some() && !(it["fromBlock"].is_null() && it["toBlock"].is_null()) {
                "cannot specify both BlockHash and FromBlock/ToBlock, choose one or the other"
            } else if filter.from.zip(filter.to).is_some_and(|(from, to)| from > to) {
                "invalid block range params"
            } else if topics.len() > TOPICS {
                "exceed max topics"
            } else if rpc::search(widest).bytes.len() > BYTES_MAX {
                "exceed max addresses or topics; split the filter"
            } else {
                return Ok((filter, hash));
            },
        ))
    }

    /// How many there are.
    pub(super) fn percentiles(self, at: usize) -> Result<usize, Error> {
        let all = self.get::<Option<Vec<f64>>>(at)?.unwrap_or_default();
        let are_valid = all.is_sorted() && all.iter().all(|it| (0.0..=100.0).contains(it));
        if !are_valid || all.len() > PERCENTILES_MAX {
            return Err(Error::invalid(format!(
                "invalid reward percentile: specify at most {PERCENTILES_MAX} values from 0 to \
                 100, in ascending order"
            )));
        }
        Ok(all.len())
    }

    /// `onlyTopCall` and `withLog` of the call tracer.
    pub(super) fn tracer(self, at: usize) -> Result<(bool, bool), Error> {
        if self.0[at]["tracer"] != "callTracer" {
            return Err(Error::invalid(r#"the only tracer is {"tracer": "callTracer"}"#));
        }
        let flag = |name| read::<Option<bool>>(&self.0[at]["tracerConfig"][name], name);
        Ok((flag("onlyTopCall")?.unwrap_or(false), flag("withLog")?.unwrap_or(false)))
    }
}

/// Every block is final at once, so `safe` and `finalized` are the latest.
pub(super) fn place(number: BlockNumberOrTag) -> At {
    match number {
        BlockNumberOrTag::Number(number) => At::Number(number),
        BlockNumberOrTag::Earliest => At::Number(0),
        BlockNumberOrTag::Pending => At::Next,
        _ => At::Latest,
    }
}

/// A decimal number is taken, too.
fn number(value: &Value) -> Result<BlockNumberOrTag, Error> {
    let tag = read::<Option<BlockNumberOrTag>>(value, "block").map(Option::unwrap_or_default);
    tag.or_else(|error| read::<U64>(value, "block").map(Into::into).map_err(|_| error))
}

/// None, one, or a list.
fn set<T: DeserializeOwned + Ord>(value: &Value, name: &str) -> Result<BTreeSet<T>, Error> {
    if value.is_array() {
        read(value, name)
    } else {
        read::<Option<T>>(value, name).map(BTreeSet::from_iter)
    }
}

fn read<T: DeserializeOwned>(value: &Value, name: &str) -> Result<T, Error> {
    T::deserialize(value).map_err(|error| Error::invalid(format!("invalid {name}: {error}")))
}
