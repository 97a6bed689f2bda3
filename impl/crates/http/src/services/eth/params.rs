//! Parses the positional parameters of JSON-RPC calls.

use super::{Error, INVALID_PARAMS};
use alloy_primitives::U64;
use roadstead_services::contract::{B256, Data, Filter, Message};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;

/// By position. One that is missing is `null`.
#[derive(Clone, Copy)]
pub(super) struct Params<'a>(pub(super) &'a Value);

impl Params<'_> {
    pub(super) fn get<T: DeserializeOwned>(self, at: usize) -> Result<T, Error> {
        read(&self.0[at], &format!("argument {at}"))
    }

    pub(super) fn block(self, at: usize) -> Result<Option<u64>, Error> {
        block(&self.0[at])
    }

    pub(super) fn message(self) -> Result<Message, Error> {
        if !self.0[2].is_null() {
            return Err(Error::new(INVALID_PARAMS, "state overrides are not supported"));
        }
        let data = self.field::<Data>("input")?.or(self.field("data")?);
        Ok(Message {
            from: self.field("from")?.unwrap_or_default(),
            to: self.field("to")?,
            value: self.field("value")?.unwrap_or_default(),
            data: data.unwrap_or_default(),
            gas: self.field::<U64>("gas")?.map(|gas| gas.to()),
        })
    }

    /// And the one block to look at, if it is named by its hash.
    pub(super) fn filter(self) -> Result<(Filter, Option<B256>), Error> {
        let topics: Vec<Value> = self.field("topics")?.unwrap_or_default();
        let filter = Filter {
            from: block(&self.0[0]["fromBlock"])?,
            to: block(&self.0[0]["toBlock"])?,
            addresses: set(&self.0[0]["address"], "address")?,
            topics: topics.iter().map(|topic| set(topic, "topic")).collect::<Result<_, _>>()?,
        };
        Ok((filter, self.field("blockHash")?))
    }

    /// Of the first parameter.
    fn field<T: DeserializeOwned>(self, name: &str) -> Result<Option<T>, Error> {
        if !self.0[0].is_object() {
            return Err(Error::new(INVALID_PARAMS, "invalid argument 0: expected an object"));
        }
        read(&self.0[0][name], name)
    }
}

/// Every block is final at once, so all these words mean the latest.
fn block(value: &Value) -> Result<Option<u64>, Error> {
    match value.as_str() {
        Some("latest" | "pending" | "safe" | "finalized") => Ok(None),
        Some("earliest") => Ok(Some(0)),
        _ => Ok(read::<Option<U64>>(value, "block")?.map(|number| number.to())),
    }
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
    T::deserialize(value)
        .map_err(|error| Error::new(INVALID_PARAMS, format!("invalid {name}: {error}")))
}
