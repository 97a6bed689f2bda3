//! Why a group stops on this node.

use crate::signing::signer::BadFounders;
use roadstead_spec::{pbft, raft};
use roadstead_store::RESET;

/// Why a group stops that was recovered without this node.
pub(crate) const SUPERSEDED: &str = "the group lost its quorum, and was recovered without this member; `roadstead group members \
     ID add NODE` replaces this stale replica with the group's data, and `roadstead group remove \
     ID --only-on NODE` deletes it";

/// Why the group has stopped.
pub(crate) const MET_NURAFT: &str = "this member has stopped because a NuRaft server tried to act as its leader, which is not \
     supported; do not replace any more servers. If this is a NuRaft cluster, stop this node and \
     put its NuRaft server back. To continue without NuRaft, losing the writes that only NuRaft \
     servers hold, restart all Roadstead members with `header = \"extended\"`";

/// Why a group has stopped on this node.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Halt {
    #[error("{}", SUPERSEDED)]
    Superseded,
    #[error("{}", MET_NURAFT)]
    MetNuRaft,
    #[error(transparent)]
    NotStarted(#[from] NotStarted),
    #[error("{0}")]
    Other(String),
}

impl From<String> for Halt {
    fn from(message: String) -> Self {
        Self::Other(message)
    }
}

/// Why a member cannot start from what it has stored.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotStarted {
    #[error("{0}")]
    Params(#[from] raft::BadParams),
    #[error("{0}")]
    Shape(#[from] raft::BadShape),
    #[error("{0}; to repair it, {RESET}")]
    State(#[from] raft::Unrecoverable),
    #[error("{0}")]
    PbftParams(#[from] pbft::BadParams),
    #[error("{0}")]
    PbftState(#[from] pbft::Unrecoverable),
    #[error("{0}")]
    Founders(#[from] BadFounders),
    #[error(
        "this node has no key, and a pbft group needs one: run `roadstead keys new n1.key`, \
         and write `key = \"n1.key\"` into the configuration (library: `NodeOptions::keys`)"
    )]
    NoKey,
    #[error(
        "failed to decode the group's stored membership ({0}); use the version of \
         roadstead that wrote the data directory"
    )]
    Membership(postcard::Error),
    #[error(
        "failed to decode this member's stored PBFT voting state ({0}); use the \
         version of roadstead that wrote the data directory"
    )]
    Record(postcard::Error),
    #[error("the group's log has lost data: it does not match its stored digests")]
    Digests,
    #[error("the group's log ends before the last entry that its state machine applied")]
    LogTooShort,
}
