//! Keys and values as a user writes and reads them. They are bytes: any may be written in
//! hexadecimal.

use bytes::Bytes;

use crate::failure::Failure;
use roadstead_command::terminal;

/// How bytes are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    /// As they are.
    Text,
    /// Two digits a byte.
    Hex,
}

impl Encoding {
    /// The bytes of an argument.
    pub(super) fn read(self, text: &str) -> Result<Bytes, Failure> {
        match self {
            Self::Text => Ok(Bytes::copy_from_slice(text.as_bytes())),
            Self::Hex => hex::decode(text).map(Bytes::from).map_err(|_| {
                Failure::Usage(format!(
                    "--hex: {text:?} is not an even number of hexadecimal digits"
                ))
            }),
        }
    }

    /// The bytes of a key, which may not be empty.
    pub(super) fn read_key(self, text: &str) -> Result<Bytes, Failure> {
        if text.is_empty() {
            return Err(Failure::Usage(
                "the key must not be empty; for all keys use `roadstead kv range`".to_owned(),
            ));
        }
        self.read(text)
    }

    /// The bytes as text output has them.
    pub(super) fn write(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Self::Text => terminal::field(&std::io::stdout(), bytes).into_owned(),
            Self::Hex => hex::encode(bytes).into_bytes(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Encoding;

    #[test]
    fn hexadecimal_reads_back_and_nothing_else_is_taken_for_it() {
        assert_eq!(Encoding::Hex.read("00fFa1").unwrap().as_ref(), [0, 0xff, 0xa1]);
        for bad in ["0", "0g", "é", " 0", "+0"] {
            assert!(Encoding::Hex.read(bad).is_err(), "{bad:?}");
        }
        assert!(Encoding::Text.read_key("").is_err());
    }
}
