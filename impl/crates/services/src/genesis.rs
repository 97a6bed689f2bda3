//! What the geneses of all services share: how their text is read, and the check for slips.

use serde::{Deserialize, Deserializer, de::DeserializeOwned, de::Error as _};
use std::{collections::BTreeMap, str::FromStr};
use toml::de::{DeTable, DeValue};

/// Reads TOML. An error names its line, and ends with `example`.
pub(super) fn parse<T: DeserializeOwned>(text: &str, example: &str) -> Result<T, String> {
    toml::from_str(text).map_err(|error| {
        let span = error.span().filter(|span| span.start > 0);
        let line = span.map(|span| format!("line {}: ", line(text, span.start)));
        format!("{}{}; {example}", line.unwrap_or_default(), error.message())
    })
}

fn line(text: &str, position: usize) -> usize {
    1 + text.bytes().take(position).filter(|byte| *byte == b'\n').count()
}

/// A number, in quotes or not. TOML's own end at 2^63.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Number<T>(pub(super) T);

impl<'de, T: FromStr> Deserialize<'de> for Number<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Digits;
        impl serde::de::Visitor<'_> for Digits {
            type Value = String;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a whole number (put large numbers in quotes, with all their digits)")
            }
            fn visit_str<E>(self, text: &str) -> Result<String, E> {
                Ok(text.trim().to_owned())
            }
            fn visit_i64<E>(self, number: i64) -> Result<String, E> {
                Ok(number.to_string())
            }
            fn visit_u64<E>(self, number: u64) -> Result<String, E> {
                Ok(number.to_string())
            }
            fn visit_i128<E>(self, number: i128) -> Result<String, E> {
                Ok(number.to_string())
            }
            fn visit_u128<E>(self, number: u128) -> Result<String, E> {
                Ok(number.to_string())
            }
        }
        let text = from.deserialize_any(Digits)?;
        let refusal =
            |_| D::Error::custom(format!("{text:?} is not a whole number in the allowed range"));
        text.parse().map(Self).map_err(refusal)
    }
}

/// Refuses a genesis of `contract` that names an account twice, in two spellings: one balance
/// would be dropped. It is for new groups. One that has begun with such a text must go on opening.
pub fn check_new_genesis(service: &str, text: &str) -> Result<(), String> {
    let table = DeTable::parse(text).ok().filter(|_| service == "contract");
    let balances = table.as_ref().and_then(|table| table.get_ref().get("balances"));
    let Some(DeValue::Table(balances)) = balances.map(|it| it.get_ref()) else { return Ok(()) };
    let mut lines = BTreeMap::new();
    for name in balances.keys() {
        let (account, here) = (name.get_ref().to_lowercase(), line(text, name.span().start));
        if let Some(other) = lines.insert(account.trim_start_matches("0x").to_owned(), here) {
            let (first, second) = (other.min(here), other.max(here));
            return Err(format!(
                "lines {first} and {second} both set the balance of {account}; give it one balance"
            ));
        }
    }
    Ok(())
}
