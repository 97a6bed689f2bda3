//! Parses the address of a system under test: `PROTOCOL://HOST:PORT,…?OPTION=VALUE&…`.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use roadstead_base::settings::{HostPort, NotHostPort};

/// How requests are made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Protocol {
    /// This project's own, over one pipelined connection.
    Native,
    /// etcd's v3 API over gRPC, of whoever speaks it.
    Etcd,
}

impl Protocol {
    /// As in a target's address.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::Etcd => "etcd",
        }
    }
}

/// A target as the user names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Target {
    /// How it is spoken to.
    pub(super) protocol: Protocol,
    /// Its nodes; empty: those of `--endpoints`.
    pub(super) endpoints: Vec<HostPort>,
    /// Options that are its own, as name and value.
    pub(super) overrides: Vec<(String, String)>,
}

/// A target with the name under which a comparison speaks of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NamedTarget {
    /// Short.
    pub(super) name: String,
    /// Whom it means.
    pub(super) target: Target,
}

/// Why a text is not the address of a target.
#[derive(Debug, thiserror::Error)]
pub(super) enum TargetError {
    #[error(
        "this program was built without the feature `etcd`; rebuild with that feature, or use \
         native://"
    )]
    WithoutEtcd,
    #[error("unknown protocol `{0}`; use native://HOST:PORT,… or etcd://HOST:PORT,…")]
    Protocol(String),
    #[error("`{0}`: {1}")]
    Node(String, NotHostPort),
    #[error("invalid target option `{0}`; expected OPTION=VALUE after the `?`")]
    Option(String),
    #[error(
        "target `{0}` has no name; use NAME=PROTOCOL://HOST:PORT,…, such as \
         etcd=etcd://127.0.0.1:2379"
    )]
    Unnamed(String),
}

impl FromStr for Target {
    type Err = TargetError;

    fn from_str(text: &str) -> Result<Self, TargetError> {
        let (address, options) = text.split_once('?').unwrap_or((text, ""));
        let (protocol, nodes) = address.split_once("://").unwrap_or((address, ""));
        let protocol = match protocol {
            "native" => Protocol::Native,
            "etcd" if cfg!(feature = "etcd") => Protocol::Etcd,
            "etcd" => return Err(TargetError::WithoutEtcd),
            other => return Err(TargetError::Protocol(other.to_owned())),
        };
        let endpoints = nodes.split(',').filter(|node| !node.is_empty());
        let endpoints = endpoints.map(|node| {
            node.parse::<HostPort>().map_err(|why| TargetError::Node(node.to_owned(), why))
        });
        let overrides = options.split('&').filter(|option| !option.is_empty()).map(|option| {
            let (name, value) =
                option.split_once('=').ok_or_else(|| TargetError::Option(option.to_owned()))?;
            Ok((name.to_owned(), value.to_owned()))
        });
        Ok(Self {
            protocol,
            endpoints: endpoints.collect::<Result<_, TargetError>>()?,
            overrides: overrides.collect::<Result<_, TargetError>>()?,
        })
    }
}

impl FromStr for NamedTarget {
    type Err = TargetError;

    fn from_str(text: &str) -> Result<Self, TargetError> {
        let (name, target) = text
            .split_once('=')
            .filter(|(name, _)| !name.is_empty() && !name.contains(['/', ':', '?']))
            .ok_or_else(|| TargetError::Unnamed(text.to_owned()))?;
        Ok(Self { name: name.to_owned(), target: target.parse()? })
    }
}

#[cfg(test)]
mod tests {
    use super::{NamedTarget, Protocol, Target};

    #[test]
    fn addresses_are_read() {
        let named: NamedTarget =
            "five=native://127.0.0.1:7400,localhost:7401?groups=5&clients=1,64".parse().unwrap();
        assert_eq!((named.name.as_str(), named.target.protocol), ("five", Protocol::Native));
        let endpoints: Vec<String> =
            named.target.endpoints.iter().map(ToString::to_string).collect();
        assert_eq!(endpoints, ["127.0.0.1:7400", "localhost:7401"]);
        let pairs: Vec<(&str, &str)> = named
            .target
            .overrides
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        assert_eq!(pairs, [("groups", "5"), ("clients", "1,64")]);
        assert!("native".parse::<Target>().unwrap().endpoints.is_empty());
    }

    #[test]
    fn wrong_addresses_are_refused_with_what_to_write() {
        for (text, part) in [
            ("http://127.0.0.1:1", "unknown protocol `http`; use native://"),
            ("native://nowhere", "`nowhere`"),
            ("native://127.0.0.1:1?groups", "expected OPTION=VALUE"),
        ] {
            let error = text.parse::<Target>().unwrap_err().to_string();
            assert!(error.contains(part), "{text}: {error}");
        }
        for text in
            ["native://127.0.0.1:1", "=native://127.0.0.1:1", "native://127.0.0.1:1?groups=5"]
        {
            assert!(
                text.parse::<NamedTarget>().unwrap_err().to_string().contains("has no name"),
                "{text}"
            );
        }
    }
}
