//! Identifiers of tenants and of their certificates. People and JSON see them in hexadecimal.

use alloc::string::String;
use core::{fmt, str::FromStr};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

/// Distinguishes tenants that have had the same name at different times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TenantId(Hex<8>);

impl TenantId {
    /// Creates an id from a random number.
    pub const fn new(random: u64) -> Self {
        Self(Hex(random.to_be_bytes()))
    }

    /// The id as a number.
    pub const fn get(self) -> u64 {
        u64::from_be_bytes(self.0.0)
    }
}

impl fmt::Display for TenantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl FromStr for TenantId {
    type Err = InvalidHex;

    fn from_str(text: &str) -> Result<Self, InvalidHex> {
        text.parse().map(Self)
    }
}

/// The SHA-256 hash of a certificate's DER encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Fingerprint(Hex<32>);

impl Fingerprint {
    /// The hash.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0.0
    }
}

impl From<[u8; 32]> for Fingerprint {
    fn from(hash: [u8; 32]) -> Self {
        Self(Hex(hash))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl FromStr for Fingerprint {
    type Err = InvalidHex;

    /// Also accepts the output of `openssl x509 -noout -fingerprint -sha256`.
    fn from_str(text: &str) -> Result<Self, InvalidHex> {
        let labelled =
            text.split_once('=').filter(|it| it.0.eq_ignore_ascii_case("sha256 fingerprint"));
        labelled.map_or(text, |(_, digits)| digits).parse().map(Self)
    }
}

/// The error for a string that is not a valid [`TenantId`] or [`Fingerprint`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {digits} hexadecimal digits")]
pub struct InvalidHex {
    digits: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Hex<const N: usize>([u8; N]);

impl<const N: usize> fmt::Debug for Hex<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl<const N: usize> FromStr for Hex<N> {
    type Err = InvalidHex;

    fn from_str(text: &str) -> Result<Self, InvalidHex> {
        let invalid = InvalidHex { digits: 2 * N };
        let mut digits = text.chars().filter(|it| *it != ':');
        let mut next = || u8::try_from(digits.next()?.to_digit(16)?).ok();
        let mut bytes = [0; N];
        for byte in &mut bytes {
            *byte = (next().ok_or(invalid)? << 4) | next().ok_or(invalid)?;
        }
        digits.next().map_or(Ok(Self(bytes)), |_| Err(invalid))
    }
}

impl<const N: usize> Serialize for Hex<N>
where
    [u8; N]: Serialize,
{
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if to.is_human_readable() {
            to.collect_str(&format_args!("{self:?}"))
        } else {
            self.0.serialize(to)
        }
    }
}

impl<'de, const N: usize> Deserialize<'de> for Hex<N>
where
    [u8; N]: Deserialize<'de>,
{
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        if from.is_human_readable() {
            String::deserialize(from)?.parse().map_err(D::Error::custom)
        } else {
            Deserialize::deserialize(from).map(Self)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    #[test]
    fn a_fingerprint_is_read_as_openssl_prints_it() {
        let (plain, colons) = ("0a".repeat(32), ["0A"; 32].join(":"));
        for text in [&plain, &colons, &format!("sha256 Fingerprint={colons}")] {
            assert_eq!(text.parse(), Ok(Fingerprint::from([10; 32])));
        }
        for text in ["", &plain[1..], &format!("{plain}g"), &plain.replace('0', "+")] {
            assert_eq!(text.parse::<Fingerprint>(), Err(InvalidHex { digits: 64 }));
        }
    }

    #[test]
    fn an_id_is_text_in_json_and_bytes_in_the_log() {
        let (id, json) = (TenantId::new(0x1ff), r#""00000000000001ff""#);
        assert_eq!(serde_json::to_string(&id).unwrap(), json);
        assert_eq!(serde_json::from_str::<TenantId>(json).unwrap(), id);
        assert_eq!(postcard::from_bytes(&[0, 0, 0, 0, 0, 0, 1, 0xff]), Ok(id));
    }
}
