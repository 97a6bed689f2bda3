//! Tells missing records from violations.
//!
//! A node writes a record before it acts on it, so nothing can depend on the tail that a kill tears
//! off. If another node's record or the next boot does, the file was truncated afterwards.

use crate::{
    files::{self, BootFile, Run},
    stream::End,
};
use roadstead_spec::{
    NodeId,
    trace::{Linked, Record, What},
};
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// Missing records that would explain a rejection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Gap {
    /// This file ends within a record.
    Truncated(String),
    /// This file ends between two records, as after any kill. The violation may well be real.
    Unfinished(String),
    /// A boot has no file.
    Missing {
        /// Whose.
        node: NodeId,
        /// Which.
        boot: u64,
    },
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated(file) => write!(f, "{file} is truncated"),
            Self::Unfinished(file) => {
                write!(f, "{file} has no clean shutdown, and may be truncated")
            }
            Self::Missing { node, boot } => {
                write!(f, "the trace of node {node}, boot {boot} is missing")
            }
        }
    }
}

/// What the records so far say about the files of a run.
#[derive(Debug)]
pub(crate) struct Gaps {
    run: Run,
    /// How each node's files have ended, in their order.
    ends: BTreeMap<NodeId, Vec<End>>,
    /// By node and peer: the peer's boot in their newest connection.
    peers: BTreeMap<(NodeId, NodeId), Option<u64>>,
}

impl Gaps {
    pub(crate) const fn new(run: Run) -> Self {
        Self { run, ends: BTreeMap::new(), peers: BTreeMap::new() }
    }

    pub(crate) fn see(&mut self, record: &Record) {
        if let What::Linked(Linked { peer, boot, .. }) = record.what {
            self.peers.insert((record.node, peer), boot);
        }
    }

    pub(crate) fn file_ends(&mut self, node: NodeId, end: End) {
        self.ends.entry(node).or_default().push(end);
    }

    /// The gap in which `sender` may have sent what `receiver` waits for.
    pub(crate) fn of_sender(&self, receiver: NodeId, sender: NodeId) -> Option<Gap> {
        let boot = (*self.peers.get(&(receiver, sender))?)?;
        match self.run.get(&sender)?.iter().rposition(|file| file.header.boot == boot) {
            Some(place) => self.at_end(sender, place),
            None => Some(Gap::Missing { node: sender, boot }),
        }
    }

    /// The gap in which a node may have written what it recovers in its file at `place`.
    pub(crate) fn before(&self, node: NodeId, place: usize) -> Option<Gap> {
        match skipped_boots(self.run.get(&node)?).find(|(before, ..)| *before == place) {
            Some((_, boot, _)) => Some(Gap::Missing { node, boot }),
            None => self.at_end(node, place.checked_sub(1)?),
        }
    }

    /// The gap at the end of a node's file, once it has been read.
    pub(crate) fn at_end(&self, node: NodeId, place: usize) -> Option<Gap> {
        let name = self.run.get(&node)?.get(place)?.name();
        match self.ends.get(&node)?.get(place)? {
            End::InOrder => None,
            End::Cut => Some(Gap::Unfinished(name)),
            End::Torn(_) => Some(Gap::Truncated(name)),
        }
    }

    /// A warning for each node and each range of boots without files.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let peers: BTreeSet<_> = self.peers.keys().map(|(_, peer)| peer).collect();
        let untraced = peers.into_iter().filter(|peer| !self.run.contains_key(peer));
        let mut warnings: Vec<_> = untraced
            .map(|node| format!("no trace of node {node}: its steps and messages are not checked"))
            .collect();
        for (node, boots) in &self.run {
            if let Some(first @ 2..) = boots.first().map(|file| file.header.boot) {
                warnings.push(format!("no trace of node {node} before boot {first}"));
            }
            warnings.extend(skipped_boots(boots).map(|(_, first, last)| {
                if first == last {
                    format!("no trace of node {node}, boot {first}")
                } else {
                    format!("no trace of node {node}, boots {first} to {last}")
                }
            }));
        }
        warnings
    }
}

/// The place of each file that follows boots without one, and the first and last of those.
fn skipped_boots(boots: &[BootFile]) -> impl Iterator<Item = (usize, u64, u64)> {
    let mut newest = boots.first().map_or(0, |file| file.header.boot);
    boots.iter().enumerate().filter_map(move |(place, file)| {
        let (boot, expected) = (file.header.boot, newest.saturating_add(1));
        // A node that learns that its data is an older copy counts one more start.
        newest = newest.max(boot).saturating_add(files::is_on_older_copy(boots, place).into());
        (boot > expected).then(|| (place, expected, boot - 1))
    })
}

/// The warning about a file that ends within a record.
pub(crate) fn torn(file: &str, bytes: u64) -> String {
    format!(
        "{file} ends with a torn record ({bytes} bytes, ignored): the node was killed during a \
         write, or the file is truncated"
    )
}
