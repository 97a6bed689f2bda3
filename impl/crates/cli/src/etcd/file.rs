//! Translates etcd's configuration file into flags. Source: `configYAML` in etcd's
//! `embed/config.go`.

use super::{
    flags::Setting,
    known::{Fate, fate, is_for_security},
    yaml::{self, Node},
};
use roadstead_base::input;
use std::{io, path::Path};

/// The nested mappings, with the prefix that their keys have as flags.
const SECTIONS: [(&str, &str); 3] = [
    ("client-transport-security", ""),
    ("peer-transport-security", "peer-"),
    ("discovery-config", "discovery-"),
];

/// Whoever reports it adds the file's name.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Yaml(#[from] yaml::Error),
    #[error(
        "expected YAML with lines such as `name: a`; if the file has lines such as `ETCD_NAME=a`, \
         load it with systemd's EnvironmentFile= instead of --config-file"
    )]
    NotSettings,
    #[error("{0} must be a mapping")]
    NotMapping(String),
    #[error("{0} must be a value or a list of values")]
    NotValue(String),
}

pub(super) fn read(file: &Path) -> Result<Vec<Setting>, Error> {
    let document = yaml::parse(&input::read_text(file)?)?;
    let top = entries(&document).ok_or(Error::NotSettings)?;
    let (file, mut settings) = (file.display(), Vec::new());
    for (key, value) in top {
        let Some((_, prefix)) = SECTIONS.iter().find(|(name, _)| *name == fold(key)) else {
            settings.push(setting(fold(key), value, format!("{key} in {file}"))?);
            continue;
        };
        for (inner, value) in entries(value).ok_or_else(|| Error::NotMapping(key.clone()))? {
            let path = format!("{key}.{inner}");
            let named = format!("{path} in {file}");
            settings.push(setting(
                nested_flag(prefix, &fold(inner)).unwrap_or(path),
                value,
                named,
            )?);
        }
    }
    Ok(settings)
}

/// Go's JSON decoder matches keys under Unicode case folding.
fn fold(key: &str) -> String {
    key.to_uppercase().to_lowercase()
}

/// The entries that are not null; `None` if the node is not a mapping.
fn entries(node: &Node) -> Option<Vec<(&String, &Node)>> {
    match node {
        Node::Null => Some(Vec::new()),
        Node::Mapping(all) => Some(all.iter().filter(|(_, it)| **it != Node::Null).collect()),
        _ => None,
    }
}

fn nested_flag(prefix: &str, key: &str) -> Option<String> {
    let flag = match (prefix, key) {
        ("", "crl-file") => "client-crl-file".to_owned(),
        ("peer-", "peer-crl-file") => key.to_owned(),
        ("", "allowed-cn" | "allowed-hostname") => format!("client-cert-{key}"),
        (_, "allowed-cn" | "allowed-hostname") => format!("{prefix}cert-{key}"),
        _ => format!("{prefix}{key}"),
    };
    // etcd ignores a `listen-client-urls` that is indented into a section, so it opens no port.
    (fate(&flag) != Some(Fate::Used) || is_for_security(&flag)).then_some(flag)
}

fn setting(flag: String, value: &Node, named: String) -> Result<Setting, Error> {
    let text = |node: &Node| match node {
        Node::Scalar(text) => Ok(text.clone()),
        Node::Null => Ok(String::new()),
        _ if fate(&flag) == Some(Fate::Used) => Err(Error::NotValue(flag.clone())),
        _ => Ok("{…}".to_owned()),
    };
    if let Node::Sequence(items) = value {
        let items = items.iter().map(text).collect::<Result<Vec<_>, _>>()?;
        return Ok(Setting { flag, value: items.join(","), items, named });
    }
    let mut value = text(value)?;
    // The file has nanoseconds where a flag has a unit.
    if flag.ends_with("notify-interval")
        && let Some(number) = yaml::integer(&value)
    {
        value = format!("{number}ns");
    }
    Ok(Setting::new(flag, &value, named))
}
