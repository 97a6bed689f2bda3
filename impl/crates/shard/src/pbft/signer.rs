//! Signs and verifies for one group. Members sign these bytes, never a frame, so that a signature
//! is valid for only one kind of message, group, view, position and member:
//!
//! ```text
//! "roadstead pbft 1" 16 · genesis 32 · kind 1 · signer 4 · view 8 · index 8 · digest 32 · other 32
//! ```
//!
//! Numbers are little-endian. What a kind does not need is zero.

use bytes::Bytes;
use roadstead_base::{keys::Keyring, signing};
use roadstead_spec::{
    GroupId, NodeId,
    pbft::{Certificate, Change, Message, Position, View},
    wire::body::{Signature, StateDigest, Vote},
};
use roadstead_store::GroupRecord;
use sha2::{Digest, Sha256};
use std::sync::Arc;

const DOMAIN: &[u8; 16] = b"roadstead pbft 1";

/// What a signature is for. The numbers are signed: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Propose = 1,
    Prepare = 2,
    Commit = 3,
    Complaint = 4,
    ViewChange = 5,
    NewView = 6,
    Committed = 7,
    Bundle = 8,
    Checkpoint = 9,
}

/// What a member signs, apart from its id and its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Statement {
    kind: Kind,
    view: u64,
    index: u64,
    digest: [u8; 32],
    other: [u8; 32],
}

impl Statement {
    fn new(kind: Kind, view: u64, at: Position) -> Self {
        Self { kind, view, index: at.index.0, digest: at.digest.0, other: [0; 32] }
    }

    /// What the sender of a message signs.
    pub fn of(message: &Message) -> Self {
        let view = message.view().0;
        match message {
            Message::PrePrepare { prev, end, .. } => {
                Self { other: prev.digest.0, ..Self::new(Kind::Propose, view, *end) }
            }
            Message::Prepare { at, .. } => Self::new(Kind::Prepare, view, *at),
            Message::Commit { at, .. } => Self::new(Kind::Commit, view, *at),
            Message::Complaint { .. } => Self::new(Kind::Complaint, view, Position::default()),
            Message::ViewChange { lock, .. } => Self::change(view, *lock),
            Message::NewView { changes, .. } => {
                let mut hash = Sha256::new();
                for Change { by, lock } in changes {
                    hash.update(by.0.to_le_bytes());
                    hash.update(lock.view.0.to_le_bytes());
                    hash.update(lock.at.index.0.to_le_bytes());
                    hash.update(lock.at.digest.0);
                }
                let none = Self::new(Kind::NewView, view, Position::default());
                Self { digest: hash.finalize().into(), ..none }
            }
        }
    }

    /// A VIEW-CHANGE for `view`.
    pub fn change(view: u64, lock: Certificate) -> Self {
        let mut other = [0; 32];
        other[..8].copy_from_slice(&lock.view.0.to_le_bytes());
        Self { other, ..Self::new(Kind::ViewChange, view, lock.at) }
    }

    /// "I have committed the log through here."
    pub fn committed(at: Position) -> Self {
        Self::new(Kind::Committed, 0, at)
    }

    /// A CHECKPOINT: the digest of the state after the entry `at`, which was proposed in `view`.
    pub fn checkpoint(at: Position, view: View, state: StateDigest) -> Self {
        let both = Sha256::new_with_prefix(state.bytes.to_le_bytes()).chain_update(state.hash);
        Self { other: both.finalize().into(), ..Self::new(Kind::Checkpoint, view.0, at) }
    }

    /// Commands of a node's clients: their digest, with the bundle's boot and number.
    pub fn bundle(boot: u64, number: u64, commands: [u8; 32]) -> Self {
        let none = Self::new(Kind::Bundle, boot, Position::default());
        Self { index: number, digest: commands, ..none }
    }
}

/// The keys of one group's members.
#[derive(Debug)]
pub struct Signer {
    keys: Arc<Keyring>,
    node: NodeId,
    /// Other nodes have keys, too, and theirs count for nothing here.
    members: Vec<NodeId>,
    /// Digest of the group, its members and their keys: members that were configured differently
    /// reject each other's signatures.
    genesis: [u8; 32],
}

impl Signer {
    /// The signer of `node` in this group.
    ///
    /// # Errors
    /// When a member has no key.
    pub fn new(keys: &Arc<Keyring>, node: NodeId, record: &GroupRecord) -> Result<Self, String> {
        let mut hash = Sha256::new();
        hash.update(DOMAIN);
        hash.update(keys.cluster.to_le_bytes());
        hash.update(record.group.get().to_le_bytes());
        hash.update(record.generation.to_le_bytes());
        hash.update((record.service.len() as u64).to_le_bytes());
        hash.update(&record.service);
        for member in &record.members {
            let key = keys.nodes.get(member).ok_or_else(|| {
                format!(
                    "member {member} has no key; add the line that `roadstead keys show` prints \
                     there to its [[peer]]"
                )
            })?;
            hash.update(member.0.to_le_bytes());
            hash.update(key.as_bytes());
        }
        Ok(Self {
            keys: Arc::clone(keys),
            node,
            members: record.members.clone(),
            genesis: hash.finalize().into(),
        })
    }

    pub(super) fn bytes(&self, by: NodeId, statement: &Statement) -> [u8; 133] {
        let Statement { kind, view, index, digest, other } = statement;
        let parts: [&[u8]; 8] = [
            DOMAIN,
            &self.genesis,
            &[*kind as u8],
            &by.0.to_le_bytes(),
            &view.to_le_bytes(),
            &index.to_le_bytes(),
            digest,
            other,
        ];
        let mut bytes = [0; 133];
        bytes.iter_mut().zip(parts.into_iter().flatten()).for_each(|(to, from)| *to = *from);
        bytes
    }

    /// This node's signature.
    pub fn sign(&self, statement: &Statement) -> Signature {
        self.keys.own.sign(&self.bytes(self.node, statement))
    }

    /// See [`signing::sign_receipt`].
    pub(super) fn sign_receipt(&self, group: GroupId, request: &[u8], receipt: Bytes) -> Bytes {
        signing::sign_receipt(&self.keys.own, group, request, receipt)
    }

    /// Whether `by` is a member, and signed this.
    pub fn has_signed(&self, by: NodeId, statement: &Statement, signature: &Signature) -> bool {
        self.members.contains(&by)
            && self.keys.has_signed(by, &self.bytes(by, statement), signature)
    }

    /// How many different members signed this. Bad signatures beside good ones change nothing.
    pub fn count(&self, statement: &Statement, votes: &[Vote]) -> usize {
        let mut counted: Vec<NodeId> = Vec::new();
        for vote in votes {
            if !counted.contains(&vote.by) && self.has_signed(vote.by, statement, &vote.signature) {
                counted.push(vote.by);
            }
        }
        counted.len()
    }
}
