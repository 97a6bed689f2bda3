//! The admission in the data directory.

use roadstead_command::failure::Failure;
use roadstead_config::{NodeConfig, join::Admission};
use roadstead_env::fs;
use roadstead_store::{Expected, Store, format::FolderLock};
use std::{io, path::Path};

const FILE: &str = "joined.json";

/// What the cluster told a node when it joined, if it did.
pub fn read(dir: &Path) -> Result<Option<Admission>, Failure> {
    let file = dir.join(FILE);
    match fs::read(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::of_file(&file, &error)),
        Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(|error| {
            let why = format!(
                "{error}; delete this file, and start this node while the rest of the cluster is \
                 running"
            );
            Failure::of_file(&file, &why)
        }),
    }
}

/// Creates the directory if it is missing.
pub(crate) fn lock(dir: &Path) -> Result<FolderLock, Failure> {
    fs::create_private_dir(dir).map_err(|error| Failure::of_file(dir, &error))?;
    FolderLock::take(dir).map_err(|error| Failure::failed(error.to_string()))
}

pub(crate) fn write(dir: &Path, admission: &Admission) -> Result<(), Failure> {
    let _lock = lock(dir)?;
    let bytes = serde_json::to_vec_pretty(admission).map_err(io::Error::from);
    let written = bytes.and_then(|it| fs::replace(dir, FILE, &it));
    written.map_err(|error| Failure::of_file(&dir.join(FILE), &error))
}

/// Creates a fenced store with the id of the lost one.
pub(crate) fn replace_store(config: &NodeConfig, store: &str) -> Result<(), Failure> {
    let store = u128::from_str_radix(store, 16).map_err(|_| {
        Failure::failed(format!("the cluster sent a malformed store id: {store:?}"))
    })?;
    let expected = Expected { cluster: config.cluster.0, node: config.node };
    Store::replace(&config.data, expected, store)
        .map_err(|it| Failure::of_store(it.exit_code(), &it))
}
