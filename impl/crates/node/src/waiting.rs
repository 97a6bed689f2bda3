//! Tracks the operations on groups and on the registry that have begun and not completed.

use crate::{command::Added, options::GroupError};
use roadstead_applier::GroupKey;
use roadstead_base::state_machine::StateMachine;
use roadstead_shard::Millis;
use roadstead_spec::{GroupId, Incarnation, Index, NodeId, opening::Identity};
use roadstead_store::{GroupRecord, OpenedGroup};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Weak,
};
use tokio::sync::oneshot;

/// Who waits for what besides requests.
#[derive(Default)]
pub(super) struct Waiting {
    /// Groups that are being opened.
    pub(super) opening: BTreeSet<GroupId>,
    /// The ids that calls of `open_group` have claimed.
    pub(super) claims: BTreeMap<GroupId, Weak<Identity>>,
    /// The configured groups that peers have yet to confirm.
    pub(super) founding: super::founding::Founding,
    /// Registry changes on their way to the disk.
    pub(super) changes: BTreeMap<u64, Change>,
    /// Groups that are added: told when they are open.
    pub(super) added: BTreeMap<GroupId, (Incarnation, Added)>,
    /// Groups whose data is to be set aside.
    pub(super) set_aside: BTreeMap<GroupId, Diverged>,
    /// Snapshots that somebody asked for: told when the log is compacted behind them.
    pub(super) snapshots: Vec<(GroupId, oneshot::Sender<Result<Index, GroupError>>)>,
}

pub(super) enum Change {
    /// What a peer introduced itself as: its frames count from now on.
    Peer(NodeId),
    /// This folder is an older copy: peers are told so from now on.
    Forgot,
    /// Raft groups have believed that: this peer is shown this start from now on.
    Fenced {
        peer: NodeId,
        boot: u64,
    },
    /// A group begins again without the data under `old`.
    Reset {
        old: GroupKey,
        group: Box<OpenedGroup>,
    },
    Add {
        record: GroupRecord,
        machine: Option<Box<dyn StateMachine>>,
        is_new: bool,
    },
    /// A group that this node joins or recovers.
    Open(Box<OpenedGroup>),
    Address(oneshot::Sender<bool>),
    /// The owner's approval of a purge.
    Approval(oneshot::Sender<bool>),
    Remove {
        key: GroupKey,
        reply: Added,
    },
}

impl Waiting {
    pub(super) fn opened(&mut self, group: GroupId, failed: Option<String>) {
        self.opening.remove(&group);
        if let Some(reason) = &failed {
            self.snapshot_over(group, &Err(GroupError::Failed { group, reason: reason.clone() }));
        }
        if let Some((incarnation, reply)) = self.added.remove(&group) {
            let _ = reply.send(match failed {
                None => Ok(incarnation),
                Some(reason) => Err(GroupError::Failed { group, reason }),
            });
        }
    }

    /// Tells everybody who asked for a snapshot of the group what became of it.
    pub(super) fn snapshot_over(&mut self, group: GroupId, outcome: &Result<Index, GroupError>) {
        for (_, reply) in self.snapshots.extract_if(.., |(other, _)| *other == group) {
            let _ = reply.send(outcome.clone());
        }
    }
}

/// A diverged member whose data is not in a file yet.
pub(crate) struct Diverged {
    pub(crate) key: GroupKey,
    /// When the next attempt begins; never while one is running.
    pub(crate) due: Millis,
    /// The last pause after a failure.
    pub(crate) pause_ms: u64,
}

impl Diverged {
    pub(crate) const fn new(key: GroupKey) -> Self {
        Self { key, due: Millis(0), pause_ms: 0 }
    }
}
