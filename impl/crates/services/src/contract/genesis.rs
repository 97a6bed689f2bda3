//! The genesis of a contract group: its chain rules, and its first accounts.

use super::{Account, Address, Data, U256, chain};
use crate::genesis::{Number, parse};
use revm::primitives::hardfork::SpecId;
use roadstead_base::state_machine::StateWrite;
use serde::{Deserialize, Deserializer, de::Error as _};
use std::{collections::BTreeMap, fmt::Display, str::FromStr};

/// The highest gas limit that a genesis may set. It bounds the time and the memory of one
/// execution. Source: EIP-7825.
pub const GAS_MAX: u64 = 1 << 24;
/// What the cheapest transaction takes.
pub(super) const GAS_MIN: u64 = 21_000;

const EXAMPLE: &str = "a contract group needs a genesis file with lines such as chain_id = 7401 and hard_fork = \
     \"osaka\"";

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
    balances: BTreeMap<Address, Number<U256>>,
    #[serde(default, deserialize_with = "distinct")]
    contracts: BTreeMap<Address, Contract>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Contract {
    #[serde(deserialize_with = "code")]
    code: Data,
    #[serde(default, deserialize_with = "distinct")]
    storage: BTreeMap<Word, Word>,
}

/// Decimal, or hexadecimal behind `0x`. Leading zeros look like a word that has lost its `0x`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Word(U256);

impl FromStr for Word {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_unclear = matches!(text.as_bytes(), [] | [b'0', b'0'..=b'9', ..]);
        text.parse().ok().filter(|_| !is_unclear).map(Self).ok_or(
            "expected a decimal number without leading zeros, or 0x followed by a 256-bit word in \
             hexadecimal",
        )
    }
}

impl<'de> Deserialize<'de> for Word {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Number::<String>::deserialize(from)?.0.parse().map_err(D::Error::custom)
    }
}

/// A table in which no key has two spellings.
fn distinct<'de, D, K, V>(from: D) -> Result<BTreeMap<K, V>, D::Error>
where
    D: Deserializer<'de>,
    K: FromStr<Err: Display> + Ord,
    V: Deserialize<'de>,
{
    let mut table = BTreeMap::new();
    for (text, value) in BTreeMap::<String, V>::deserialize(from)? {
        let key =
            text.trim().parse().map_err(|why| D::Error::custom(format!("{text:?}: {why}")))?;
        if table.insert(key, value).is_some() {
            return Err(D::Error::custom(format!("duplicate entry {text:?}; remove one")));
        }
    }
    Ok(table)
}

/// Hexadecimal, on any number of lines.
fn code<'de, D: Deserializer<'de>>(from: D) -> Result<Data, D::Error> {
    let digits = String::from_iter(String::deserialize(from)?.split_whitespace());
    digits.parse().map_err(|why| D::Error::custom(format!("the code is not hexadecimal: {why}")))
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
            return Err(format!("gas_limit must be between {GAS_MIN} and {GAS_MAX}"));
        }
        let all = rules.balances.values().try_fold(U256::ZERO, |sum, it| sum.checked_add(it.0));
        all.map(|_| rules).ok_or_else(|| "the sum of all balances must fit in 256 bits".to_owned())
    }

    pub(super) fn put_accounts(&self, state: &mut dyn StateWrite) {
        let mut accounts = BTreeMap::<Address, Account>::new();
        for (&address, balance) in &self.balances {
            accounts.entry(address).or_default().balance = balance.0;
        }
        for (&address, Contract { code, storage }) in &self.contracts {
            let account = accounts.entry(address).or_default();
            // A contract begins with nonce 1 (EIP-161).
            (account.nonce, account.code) = (1, chain::put_code(state, code.clone().into()));
            chain::put_values(
                state,
                storage.iter().map(|(slot, it)| chain::word(address, slot.0, it.0)),
            );
        }
        chain::put_values(
            state,
            accounts.into_iter().map(|(address, it)| chain::account(address, it)),
        );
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
