//! A setting whose type states its range.

use serde::de::{Deserialize, Deserializer, Error, Unexpected, Visitor};
use std::fmt;

/// A whole number within `MIN..=MAX`, or `None` if it is not set.
#[derive(Clone, Copy, Debug, Default)]
pub struct Number<const MIN: u64, const MAX: u64>(pub Option<u64>);

impl<'de, const MIN: u64, const MAX: u64> Deserialize<'de> for Number<MIN, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_u64(Self(None))
    }
}

impl<const MIN: u64, const MAX: u64> Visitor<'_> for Number<MIN, MAX> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a whole number, {MIN} to {MAX}")
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Self, E> {
        let refusal = || E::invalid_value(Unexpected::Unsigned(number), &self);
        (MIN..=MAX).contains(&number).then_some(Self(Some(number))).ok_or_else(refusal)
    }
}
