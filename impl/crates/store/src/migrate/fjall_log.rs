//! The log database of formats 1 to 3: a fjall database with the keyspaces `meta` and `log`.

use super::trees::Trees;
use crate::{format::FormatError, state_engine::error};
use roadstead_env::{
    engine::{EngineError, Space},
    fs,
};
use std::path::Path;

/// Whether the directory holds such a database. Without this file, fjall would create one.
pub(super) fn exists(log: &Path) -> Result<bool, FormatError> {
    fs::exists(log.join("version")).map_err(FormatError::io("read", log))
}

pub(super) fn open(log: &Path) -> Result<Trees, EngineError> {
    Trees::of_fjall(log, &[(Space::Meta, "meta"), (Space::Log, "log")])
        .map_err(|source| error("open", log, source))
}
