//! What passes between a call of `open_group` and the event loop.

use crate::options::{Factory, GroupError, GroupOptions};
use roadstead_spec::{
    Incarnation, NodeId,
    opening::{Holding, Identity},
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::oneshot;

/// One attempt to open a group.
pub(crate) struct Attempt {
    pub(crate) options: GroupOptions,
    pub(crate) factory: Option<Factory>,
    pub(crate) round: Option<Round>,
}

/// One query to each peer, and the responses.
pub(crate) struct Round {
    /// The event loop has a weak reference, so the claim also ends if the call is cancelled.
    pub(crate) claim: Arc<Identity>,
    pub(crate) had_replica: bool,
    pub(crate) responses: BTreeMap<NodeId, Option<Holding>>,
}

/// How far an attempt got.
pub(crate) enum Step {
    Open,
    Joining,
    Removed,
    Deleted,
    /// Another caller or an invitation is opening the group. An unused factory comes back.
    Busy(Option<Factory>),
    Opening(oneshot::Receiver<Result<Incarnation, GroupError>>),
    /// The next round, and the required peers that did not respond in the previous one.
    Ask(Round, Vec<NodeId>),
}
