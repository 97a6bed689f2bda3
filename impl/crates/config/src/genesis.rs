//! A group's genesis: a file of which every member has a copy. The configuration names its hash, so
//! a copy that differs is refused before the port opens.

use crate::{
    schema::Group,
    values::{conflict, path, required},
};
use roadstead_base::{input, settings::Invalid};
use sha2::{Digest, Sha256};
use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// The maximum size of a genesis file in bytes. The genesis is stored in the group's metadata.
pub const GENESIS_BYTES_MAX: usize = 32 << 10;

/// Returns the hexadecimal SHA-256 of `text`, as `sha256sum` prints it.
pub fn genesis_sha256(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}

/// The text of a file, byte for byte, since its hash counts; of one that is too large, enough to
/// see that.
pub fn read_genesis(file: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(file)?.take(GENESIS_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > GENESIS_BYTES_MAX {
        return Ok(String::from_utf8_lossy(&bytes).into_owned());
    }
    input::utf_8(bytes)
}

/// The text that a `[[group]]` names; empty if it names none.
pub(super) fn of_group(group: &Group, folder: &Path) -> Result<String, Invalid> {
    let (file, expected) =
        (path("genesis", &group.genesis, folder)?, group.genesis_sha256.as_ref());
    if file.is_none() && expected.is_none() {
        return Ok(String::new());
    }
    let file = required("genesis", "\"genesis.toml\"", file)?;
    let refuse = |rule: String| conflict("genesis", file.display(), rule);
    let text = read_genesis(&file)
        .map_err(|error| refuse(format!("the genesis file cannot be read: {error}")))?;
    if text.len() > GENESIS_BYTES_MAX {
        return Err(refuse(format!(
            "the genesis file is too large: at most {GENESIS_BYTES_MAX} bytes are allowed"
        )));
    }
    let found = genesis_sha256(&text);
    let expected = required("genesis_sha256", format!("\"{found}\" on all members"), expected)?;
    if !found.eq_ignore_ascii_case(expected.trim()) {
        return Err(refuse(format!(
            "the genesis file's SHA-256 is {found}, but genesis_sha256 is {expected}; copy the \
             file from another member, byte for byte: an editor may change line endings"
        )));
    }
    Ok(text)
}
