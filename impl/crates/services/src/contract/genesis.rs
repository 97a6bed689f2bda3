//! The genesis of a contract group: its chain rules and initial ether balances.

use super::{Address, U256};
use crate::genesis::{Number, parse};
use revm::primitives::hardfork::SpecId;
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;

/// Most gas that a genesis may allow. It bounds the time and the memory of one execution. Source:
/// EIP-7825.
pub const GAS_MAX: u64 = 1 << 24;
/// What the cheapest transaction takes.
const GAS_MIN: u64 = 21_000;

const EXAMPLE: &str =
    "a contract group needs a genesis with lines such as chain_id = 7401 and hard_fork = \"osaka\"";

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rules {
    #[serde(deserialize_with = "number")]
    pub(super) chain_id: u64,
    hard_fork: HardFork,
    gas_limit: Option<Number<u64>>,
    #[serde(default, deserialize_with = "number")]
    pub(super) base_fee: u64,
    #[serde(default, deserialize_with = "number")]
    pub(super) timestamp: u64,
    #[serde(default)]
    pub(super) balances: BTreeMap<Address, Number<U256>>,
}

fn number<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    Ok(Number::deserialize(from)?.0)
}

/// In earlier ones a single instruction may delete any amount of storage (EIP-6780).
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum HardFork {
    Cancun,
    Prague,
    #[default]
    Osaka,
}

impl Rules {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let rules: Self = parse(text, EXAMPLE)?;
        if !(GAS_MIN..=GAS_MAX).contains(&rules.gas_limit()) {
            return Err(format!("gas_limit is {GAS_MIN} to {GAS_MAX}"));
        }
        let all = rules.balances.values().try_fold(U256::ZERO, |sum, it| sum.checked_add(it.0));
        all.map(|_| rules).ok_or_else(|| "the sum of all balances must fit 256 bits".to_owned())
    }

    pub(super) fn gas_limit(&self) -> u64 {
        self.gas_limit.map_or(GAS_MAX, |it| it.0)
    }

    pub(super) const fn spec(&self) -> SpecId {
        match self.hard_fork {
            HardFork::Cancun => SpecId::CANCUN,
            HardFork::Prague => SpecId::PRAGUE,
            HardFork::Osaka => SpecId::OSAKA,
        }
    }
}
