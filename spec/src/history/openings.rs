//! A list of openings. Nearly every append carries exactly one, which needs no allocation.

use super::Opening;
use alloc::{vec, vec::Vec};
use core::{fmt, ops::Deref};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{SeqAccess, Visitor},
};

/// Encoded as a sequence. Each list has one representation, so the derived equality is right.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(super) enum Openings {
    #[default]
    None,
    One(Opening),
    /// At least two.
    Many(Vec<Opening>),
}

impl Openings {
    pub(super) fn push(&mut self, opening: Opening) {
        match self {
            Self::None => *self = Self::One(opening),
            Self::One(first) => *self = Self::Many(vec![*first, opening]),
            Self::Many(all) => all.push(opening),
        }
    }

    pub(super) fn remove(&mut self, place: usize) {
        *self = self.iter().take(place).chain(self.iter().skip(place + 1)).copied().collect();
    }

    pub(super) fn retain(&mut self, stays: impl Fn(&Opening) -> bool) {
        if !self.iter().all(&stays) {
            *self = self.iter().copied().filter(stays).collect();
        }
    }
}

impl Deref for Openings {
    type Target = [Opening];

    #[inline]
    fn deref(&self) -> &[Opening] {
        match self {
            Self::None => &[],
            Self::One(only) => core::slice::from_ref(only),
            Self::Many(all) => all,
        }
    }
}

impl FromIterator<Opening> for Openings {
    fn from_iter<I: IntoIterator<Item = Opening>>(openings: I) -> Self {
        let mut all = Self::None;
        openings.into_iter().for_each(|opening| all.push(opening));
        all
    }
}

impl fmt::Debug for Openings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

impl Serialize for Openings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Openings {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self::None)
    }
}

impl<'de> Visitor<'de> for Openings {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence of openings")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut sequence: A) -> Result<Self, A::Error> {
        while let Some(opening) = sequence.next_element()? {
            self.push(opening);
        }
        Ok(self)
    }
}
