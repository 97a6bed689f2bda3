//! Checks the signatures of a message. That needs nothing of its group's state, so any thread may
//! do it.

use super::{
    batch::{is_batch, unpack},
    signer::{Signer, Statement},
};
use bytes::Bytes;
use roadstead_applier::GroupKey;
use roadstead_spec::{
    NodeId,
    pbft::{Certificate, Change, Message, epoch},
    wire::body::{Signature, Signed},
};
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
    pub(crate) from: NodeId,
    pub(crate) signer: Arc<Signer>,
    pub(crate) quorum: usize,
    pub(crate) signed: Signed,
    /// The entries of a proposal.
    pub(crate) packed: Bytes,
    pub(crate) frame_bytes: usize,
}

/// A [`Check`] that is done.
#[derive(Debug)]
pub struct Checked {
    pub(crate) check: Check,
    /// Those that come with the message; `None` if a signature is wrong, or the batch is invalid.
    pub(crate) entries: Option<Vec<Entry>>,
}

impl Check {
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
    pub(crate) fn takes(&mut self, check: &Check) -> bool {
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

/// Verifies the signatures of a message and of the certificates in it: the core relies on that. A
/// certificate needs valid signatures of `quorum` members; invalid ones beside them are ignored.
pub(crate) fn is_proved(signer: &Signer, quorum: usize, signed: &Signed) -> bool {
    let Signed { by, message, signature, lock: votes, changes: signatures } = signed;
    let is_locked = |lock: Certificate| {
        let prepare = Message::Prepare { view: lock.view, at: lock.at };
        let first = epoch::first(signer.epoch().number, signer.base);
        lock == first.lock || signer.count(&Statement::of(&prepare), votes) >= quorum
    };
    if !signer.has_signed(*by, &Statement::of(message), signature) {
        return false;
    }
    match message {
        Message::ViewChange { lock, .. } => is_locked(*lock),
        Message::NewView { view, changes } => {
            let is_signed = |(change, signature): (&Change, &Signature)| {
                signer.has_signed(change.by, &Statement::change(view.0, change.lock), signature)
            };
            changes.len() == signatures.len()
                && changes.iter().zip(signatures).all(is_signed)
                // The view begins at the highest lock; the others change nothing.
                && changes.iter().map(|change| change.lock).max().is_some_and(is_locked)
        }
        _ => true,
    }
}
