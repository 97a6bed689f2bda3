//! `--version` of a program that is named `etcd`. Installers parse its first line.

use crate::{failure::Failure, output::Output};
use roadstead_config::EtcdConfig;
use std::ffi::OsString;

pub(crate) fn is_requested(arguments: &[OsString]) -> bool {
    let mut flags = arguments.iter().filter_map(|it| it.to_str()?.strip_prefix('-'));
    flags.any(|it| matches!(it.trim_start_matches('-'), "version" | "version=true"))
}

pub(crate) fn print() -> Result<(), Failure> {
    // Scripts also search for "Version", so only the first line has that word.
    let text = format!("etcd Version: {}\nroadstead {}\n", EtcdConfig::VERSION, *crate::VERSION);
    Output { json: false }.answer(|| serde_json::Value::Null, || text.into_bytes())
}
