//! A node's claims, as JSON for its peers and in its data directory.

use super::rules::Claim;
use crate::keyspace::{Keyspace, value_at};
use bytes::Bytes;
use roadstead_base::{env::fs, hex};
use roadstead_rt::worker;
use std::{collections::BTreeMap, io, path::Path};

pub(super) const FILE_NAME: &str = "routes.json";

/// By the first key of each segment. A segment ends where the next one begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Claims(pub(super) BTreeMap<Bytes, Claim>);

impl FromIterator<(Bytes, Claim)> for Claims {
    /// Merges neighbours that are equal.
    fn from_iter<I: IntoIterator<Item = (Bytes, Claim)>>(segments: I) -> Self {
        let (mut segments, mut last) = (BTreeMap::from_iter(segments), Claim::default());
        segments.retain(|_, claim| std::mem::replace(&mut last, *claim) != *claim);
        Self(segments)
    }
}

impl Claims {
    pub(super) fn at(&self, key: &[u8]) -> Claim {
        value_at(&self.0, key).unwrap_or_default()
    }

    /// After a start with these routes.
    pub(super) fn configured(&self, keyspace: &Keyspace) -> Self {
        let routes = keyspace.segments();
        let claim = |key: &Bytes| self.at(key).configured(value_at(routes, key).flatten());
        self.0.keys().chain(routes.keys()).map(|key| (key.clone(), claim(key))).collect()
    }

    pub(super) fn encode(&self) -> Bytes {
        let segments = BTreeMap::from_iter(self.0.iter().map(|(key, it)| (hex::encode(key), it)));
        serde_json::to_vec(&segments).unwrap_or_default().into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let segments: BTreeMap<String, Claim> = serde_json::from_slice(bytes).ok()?;
        segments.into_iter().map(|(key, claim)| Some((hex::decode(&key)?, claim))).collect()
    }

    /// Blocks, so it is for the start of a node. Without a file the node learns from its peers.
    pub(super) fn load(directory: &Path) -> Self {
        let read = fs::read(directory.join(FILE_NAME));
        let read = read.and_then(|it| Self::decode(&it).ok_or(io::ErrorKind::InvalidData.into()));
        read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(%error, "failed to read {FILE_NAME}; fetching the key routes from the peers instead");
            }
            Self::default()
        })
    }

    /// Replaces the file durably, on a thread of its own.
    pub(super) async fn save(&self, directory: &Path) -> io::Result<()> {
        let (bytes, directory) = (self.encode(), directory.to_owned());
        let (writer, result) =
            worker::run("routes", move || fs::replace(&directory, FILE_NAME, &bytes))?;
        // A write must not outlive its node, or it could overtake one of the next start.
        let _writer = writer.joined();
        result.await.map_err(io::Error::other)?
    }
}
