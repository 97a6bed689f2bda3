//! The cluster version: the newest release whose messages and stored data all nodes understand.
//!
//! A node uses nothing that is newer than the cluster version, so it can go back to that release. A
//! catalog [records the version](crate::cluster::raise_version), and then it never falls. Without a
//! catalog it is the [`lowest`] that the peers announce.

use alloc::string::{String, ToString};
use core::{fmt, str::FromStr};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The major and minor number of a release, such as `0.5`. Patch releases do not differ on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Release([u8; 2]);

/// The low half of a node's feature bits. Release 0.4 has no release number: it sends these bits, and
/// does not use with a peer what the peer's bits lack.
const MARK_OF_0_4: u64 = 0xda30_fff9;

impl Release {
    /// This release.
    pub const CURRENT: Self = Self([0, 5]);
    /// The one before, which is the oldest that can share a cluster with this one.
    pub const PREVIOUS: Self = Self([0, 4]);

    /// The feature bits of a node of this release that lets the cluster version rise to `limit`.
    pub const fn announce(self, limit: Self) -> u64 {
        let (Self([a, b]), Self([c, d])) = (self, limit);
        u64::from_le_bytes([0, 0, 0, 0, a, b, c, d]) | MARK_OF_0_4
    }

    /// The release and the limit in a node's feature bits; `None` for a release before 0.4.
    pub const fn announced(features: u64) -> Option<(Self, Self)> {
        match features.to_le_bytes() {
            _ if features & MARK_OF_0_4 != MARK_OF_0_4 => None,
            [.., 0, 0, 0, 0] => Some((Self([0, 4]), Self([0, 4]))),
            [.., a, b, c, d] => Some((Self([a, b]), Self([c, d]))),
        }
    }
}

/// The version that nodes with these limits can use. A node that has not reported its limit may run
/// the previous release.
pub fn lowest(limits: impl IntoIterator<Item = Option<Release>>) -> Release {
    let limits = limits.into_iter().map(|it| it.unwrap_or(Release::PREVIOUS));
    limits.fold(Release::CURRENT, Release::min)
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self([major, minor]) = self;
        write!(f, "{major}.{minor}")
    }
}

/// A text that is not a [`Release`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("expected a major and a minor number, such as \"{}\"", Release::PREVIOUS)]
#[non_exhaustive]
pub struct InvalidRelease;

impl FromStr for Release {
    type Err = InvalidRelease;

    fn from_str(text: &str) -> Result<Self, InvalidRelease> {
        let (major, minor) = text.split_once('.').ok_or(InvalidRelease)?;
        let number = |it: &str| it.parse().map_err(|_| InvalidRelease);
        Ok(Self([number(major)?, number(minor)?]))
    }
}

impl TryFrom<String> for Release {
    type Error = InvalidRelease;

    fn try_from(text: String) -> Result<Self, InvalidRelease> {
        text.parse()
    }
}

impl From<Release> for String {
    fn from(release: Release) -> Self {
        release.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Release as R;

    #[test]
    fn the_current_release_is_that_of_the_package() {
        let (release, _patch) = env!("CARGO_PKG_VERSION").rsplit_once('.').unwrap();
        assert_eq!(release.parse(), Ok(R::CURRENT));
    }

    #[test]
    fn feature_bits_name_the_release_and_its_limit() {
        let features = R::CURRENT.announce(R::PREVIOUS);
        assert_eq!(R::announced(features), Some((R::CURRENT, R::PREVIOUS)));
        assert_eq!(R::announced(0xda30_fff9), Some((R([0, 4]), R([0, 4]))));
        for before_0_4 in [0, 0x01f9, 0xfff9] {
            assert_eq!(R::announced(before_0_4), None);
        }
    }

    #[test]
    fn the_lowest_limit_decides_and_an_unknown_one_counts_as_the_previous_release() {
        let (now, later) = (Some(R::CURRENT), Some(R([1, 0])));
        assert_eq!(lowest([now, later]), R::CURRENT);
        assert_eq!(lowest([later]), R::CURRENT);
        assert_eq!(lowest([now, Some(R::PREVIOUS)]), R::PREVIOUS);
        assert_eq!(lowest([now, None]), R::PREVIOUS);
    }

    #[test]
    fn releases_are_ordered_as_numbers_and_have_two_of_them() {
        assert!("0.10".parse::<R>().unwrap() > "0.9".parse().unwrap());
        for text in ["", "5", "0.5.0", "v0.5", "0.256"] {
            assert_eq!(text.parse::<R>(), Err(InvalidRelease));
        }
    }
}
