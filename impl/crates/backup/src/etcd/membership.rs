//! The members that a snapshot of etcd records, and whether that record can be trusted.
//!
//! Before 3.6, etcd takes its membership from the v2 store, which a snapshot does not contain. The
//! bucket `members` is a copy that can be stale: it may keep removed members, and 3.5.1 to 3.5.19
//! do not write promotions to it. Since 3.5, a snapshot also has Raft's configuration.

use crate::{Error, damaged};
use bytes::Bytes;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// A member of an etcd cluster.
#[derive(Debug, Deserialize)]
#[non_exhaustive]
pub struct EtcdMember {
    id: u64,
    /// Its `--name`; empty until it has started.
    #[serde(default)]
    name: String,
    /// Where the other members reach it.
    #[serde(rename = "peerURLs")]
    pub peer_urls: Vec<String>,
    /// Whether the snapshot lists it as a learner.
    #[serde(default, rename = "isLearner")]
    pub is_learner: bool,
}

/// The member list of a snapshot.
#[derive(Debug)]
#[non_exhaustive]
pub struct EtcdMembership {
    /// Voters and learners.
    pub members: Vec<EtcdMember>,
    /// Why the list may differ from the cluster's real one.
    pub doubt: Option<&'static str>,
}

/// etcd's `raftpb.ConfState`.
#[derive(Default, Deserialize, PartialEq)]
#[serde(default)]
struct ConfState {
    voters: BTreeSet<u64>,
    learners: BTreeSet<u64>,
}

type Bucket = BTreeMap<Bytes, Bytes>;

impl EtcdMembership {
    pub(super) fn read(listed: &Bucket, removed: &Bucket, meta: &Bucket) -> Result<Self, Error> {
        let members: Result<Vec<EtcdMember>, _> =
            listed.values().map(|json| serde_json::from_slice(json)).collect();
        let members = members.map_err(|_| damaged("a member record cannot be decoded"))?;
        let ids = |learners| {
            members.iter().filter(|it| it.is_learner == learners).map(|it| it.id).collect()
        };
        let expected = ConfState { voters: ids(false), learners: ids(true) };
        let raft_agrees = meta
            .get(&b"confState"[..])
            .map(|json| serde_json::from_slice(json).is_ok_and(|it: ConfState| it == expected));
        let doubt = if expected.voters.is_empty() {
            Some("has no voter")
        } else if raft_agrees == Some(false) {
            Some("differs from its Raft configuration")
        } else if raft_agrees.is_none() && !expected.learners.is_empty() {
            Some("has a learner that may have been promoted")
        } else if listed.keys().any(|id| removed.contains_key(id)) {
            Some("has a member that was removed")
        } else if members.iter().any(|it| it.name.is_empty() && !it.is_learner) {
            Some("has a voter that never started")
        } else {
            None
        };
        Ok(Self { members, doubt })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bucket(entries: &[(&'static str, &'static str)]) -> Bucket {
        entries.iter().map(|&(key, value)| (key.into(), value.into())).collect()
    }

    #[test]
    fn a_member_list_is_trusted_only_if_nothing_contradicts_it() {
        let first = ("1", r#"{"id":1,"name":"a","peerURLs":["http://a:1"]}"#);
        let voter = ("2", r#"{"id":2,"name":"b","peerURLs":["http://b:1"]}"#);
        let learner = ("2", r#"{"id":2,"name":"b","peerURLs":["http://b:1"],"isLearner":true}"#);
        let unstarted = ("2", r#"{"id":2,"peerURLs":["http://b:1"]}"#);
        let is_trusted = |members: &[_], removed: &[_], raft: Option<&'static str>| {
            let meta = bucket(raft.map(|it| ("confState", it)).as_slice());
            EtcdMembership::read(&bucket(members), &bucket(removed), &meta).unwrap().doubt.is_none()
        };
        let both_vote = Some(r#"{"voters":[2,1],"auto_leave":false}"#);
        assert!(is_trusted(&[first, voter], &[], both_vote));
        assert!(is_trusted(&[first, voter], &[("3", "removed")], None));
        assert!(is_trusted(&[first, learner], &[], Some(r#"{"voters":[1],"learners":[2]}"#)));
        assert!(!is_trusted(&[first, learner], &[], both_vote));
        assert!(!is_trusted(&[first, learner], &[], None));
        assert!(!is_trusted(&[first], &[], both_vote));
        assert!(!is_trusted(&[first, voter], &[], Some(r#"{"voters":[1]}"#)));
        assert!(!is_trusted(&[first, voter], &[("2", "removed")], None));
        assert!(!is_trusted(&[first, unstarted], &[], both_vote));
        assert!(!is_trusted(&[], &[], None));
    }
}
