//! Why a group stops on this node.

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
    #[error("{0}")]
    Other(String),
}

impl From<String> for Halt {
    fn from(message: String) -> Self {
        Self::Other(message)
    }
}
