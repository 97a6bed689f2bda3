//! Checks the signatures of a message. That needs nothing of its group's state, so any thread may
//! do it.

use super::{
    batch::{is_batch, unpack},
    core::Core,
    signer::Signer,
    votes::is_proved,
};
use bytes::Bytes;
use roadstead_applier::GroupKey;
use roadstead_spec::{NodeId, pbft::Message, wire::body::Signed};
use roadstead_store::entry::Entry;
use std::{collections::BTreeMap, sync::Arc};

/// Bytes of one peer's messages that other threads have. The event loop checks further ones itself,
/// which slows the peer down.
const PEER_BYTES_MAX: usize = 4 << 20;
/// What a message takes beside its frame.
const MESSAGE_BYTES: usize = 1 << 10;

/// A message whose signatures are not checked yet.
#[derive(Debug)]
pub struct Check {
    /// Its group. Messages of one group should come back in their order: one that overtakes the
    /// message before it may be dropped, and must then be sent again.
    pub key: GroupKey,
    pub(super) from: NodeId,
    pub(super) signer: Arc<Signer>,
    pub(super) quorum: usize,
    pub(super) signed: Signed,
    /// The entries of a proposal.
    pub(super) packed: Bytes,
    pub(super) frame_bytes: usize,
}

/// A [`Check`] that is done.
#[derive(Debug)]
pub struct Checked {
    pub(crate) check: Check,
    /// Those that come with the message; `None` if a signature is wrong, or the batch is invalid.
    pub(super) entries: Option<Vec<Entry>>,
}

impl Check {
    /// For a message without entries that came from its signer.
    pub(super) fn of(core: &Core, signed: Signed) -> Self {
        let (key, signer, quorum) = (core.key, Arc::clone(&core.signer), core.quorum());
        Self { key, from: signed.by, signer, quorum, signed, packed: Bytes::new(), frame_bytes: 0 }
    }

    /// Does it.
    pub fn run(self) -> Checked {
        Checked { entries: self.entries(), check: self }
    }

    fn entries(&self) -> Option<Vec<Entry>> {
        if !is_proved(&self.signer, self.quorum, &self.signed) {
            return None;
        }
        let Message::PrePrepare { view, prev, .. } = self.signed.message else {
            return Some(Vec::new());
        };
        unpack(&self.packed)
            .ok()
            .filter(|entries| is_batch(&self.signer, self.signed.by, prev, view, entries))
    }
}

/// The checks that other threads have.
#[derive(Debug, Default)]
pub(crate) struct Lent {
    pub(crate) has_threads: bool,
    bytes: BTreeMap<NodeId, usize>,
}

impl Lent {
    /// Whether another thread gets this check. Then it must come [back](Self::returned).
    pub(super) fn takes(&mut self, check: &Check) -> bool {
        if !self.has_threads {
            return false;
        }
        let bytes = self.bytes.entry(check.from).or_default();
        let has_room = *bytes < PEER_BYTES_MAX;
        if has_room {
            *bytes += MESSAGE_BYTES + check.frame_bytes;
        }
        has_room
    }

    pub(crate) fn returned(&mut self, check: &Check) {
        let bytes = self.bytes.entry(check.from).or_default();
        *bytes = bytes.saturating_sub(MESSAGE_BYTES + check.frame_bytes);
    }
}
