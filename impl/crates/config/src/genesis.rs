//! A group's genesis: a file of which every member has a copy. The configuration names its hash, so
//! a copy that differs is refused before the port opens.

use roadstead_base::{
    hex,
    settings::{
        error::{ConfigError, Problem},
        section::Section,
    },
};
use sha2::{Digest, Sha256};
use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// Most bytes of a genesis. It is kept with the group's record.
pub const GENESIS_BYTES_MAX: usize = 32 << 10;

/// What `sha256sum` prints for a file with this text.
pub fn genesis_sha256(text: &str) -> String {
    hex::encode(&Sha256::digest(text))
}

/// The text of a file; of one that is too large, enough to see that.
#[doc(hidden)]
pub fn read_genesis(file: &Path) -> io::Result<String> {
    io::read_to_string(File::open(file)?.take(GENESIS_BYTES_MAX as u64 + 1))
}

/// The text that a `[[group]]` names; empty if it names none.
pub(super) fn of_group(group: &Section<'_>, folder: &Path) -> Result<String, ConfigError> {
    let file = group.string("genesis", "the path of a file")?;
    let expected = group.string("genesis_sha256", "64 hexadecimal digits")?;
    if file.is_none() && expected.is_none() {
        return Ok(String::new());
    }
    let file = folder.join(group.required("genesis", "\"genesis.toml\"", file)?);
    let refuse = |rule| {
        group.refuse("genesis", Problem::Conflict { value: file.display().to_string(), rule })
    };
    let text =
        read_genesis(&file).map_err(|error| refuse(format!("it cannot be read: {error}")))?;
    if text.len() > GENESIS_BYTES_MAX {
        return Err(refuse(format!("a genesis has at most {GENESIS_BYTES_MAX} bytes")));
    }
    let found = genesis_sha256(&text);
    let expected =
        group.required("genesis_sha256", format!("\"{found}\" on all members"), expected)?;
    if !found.eq_ignore_ascii_case(expected) {
        return Err(refuse(format!(
            "its SHA-256 is {found}, and genesis_sha256 is {expected}; copy the file from another \
             member"
        )));
    }
    Ok(text)
}
