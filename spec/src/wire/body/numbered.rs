//! A command that is executed once ([`crate::sessions`]), and its answer. Between client and
//! applier both travel as opaque bytes.

use super::{Signature, as_bytes, get, put};
use crate::{EntryId, sessions::Stamp, wire::error::BodyError};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// Hashes of a path at most.
pub const PATH_MAX: u8 = 8;
/// Room for what stands beside a command or an answer.
const HEAD_BYTES_MAX: usize = 128;

/// The payload of an entry of kind [`super::EntryKind::Numbered`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Numbered<'a> {
    /// Names it.
    pub stamp: Stamp,
    /// For stamp and command, if the stamp names a key.
    pub signature: Option<Signature>,
    /// For the state machine.
    #[serde(borrow, serialize_with = "as_bytes")]
    pub command: &'a [u8],
}

/// What became of a [`Numbered`] command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Receipt<'a> {
    /// It was executed in this entry, now or before, with this answer.
    Answer(EntryId, #[serde(borrow, serialize_with = "as_bytes")] &'a [u8]),
    /// The same, but only the SHA-256 of the answer is left.
    Digest(EntryId, [u8; 32]),
    /// This attempt was not executed. Nobody knows whether an earlier one was.
    Expired,
}

impl<'a> Numbered<'a> {
    /// As it travels.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self, self.command.len())
    }

    /// Reads what [`Self::to_bytes`] made.
    ///
    /// # Errors
    /// When the bytes are something else.
    pub fn from_bytes(bytes: &'a [u8]) -> Result<Self, BodyError> {
        Self::split(bytes).map(|(numbered, _)| numbered)
    }

    /// The same, with the path that follows a command whose signature is for the root of a Merkle
    /// tree: its hashes, and their number in one byte.
    ///
    /// # Errors
    /// When the bytes are something else.
    pub fn split(bytes: &'a [u8]) -> Result<(Self, Option<&'a Path>), BodyError> {
        let (numbered, rest): (Self, _) = postcard::take_from_bytes(bytes)?;
        match split_path(rest) {
            _ if rest.is_empty() => Ok((numbered, None)),
            Some(([], path)) if numbered.signature.is_some() => Ok((numbered, Some(path))),
            _ => Err(BodyError::Trailing(rest.len())),
        }
    }
}

impl<'a> Receipt<'a> {
    /// As it travels.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self, if let Self::Answer(_, answer) = self { answer.len() } else { 0 })
    }

    /// Reads what [`Self::to_bytes`] made.
    ///
    /// # Errors
    /// When the bytes are something else.
    pub fn from_bytes(bytes: &'a [u8]) -> Result<Self, BodyError> {
        get(bytes)
    }
}

/// The hashes beside the way from a leaf to the root.
pub type Path = [[u8; 32]];

/// What stands before the path with which these bytes end, and that path.
pub fn split_path(bytes: &[u8]) -> Option<(&[u8], &Path)> {
    let (&hashes, rest) = bytes.split_last().filter(|(hashes, _)| **hashes <= PATH_MAX)?;
    let (before, path) = rest.split_at(rest.len().checked_sub(32 * usize::from(hashes))?);
    Some((before, path.as_chunks().0))
}

fn encode(value: &impl Serialize, bytes: usize) -> Vec<u8> {
    let mut out = Vec::with_capacity(bytes + HEAD_BYTES_MAX);
    // Numbers and bytes always encode.
    let _ = put(value, &mut out);
    out
}
