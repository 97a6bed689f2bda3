//! Signs and verifies for one group. Members sign these bytes, never a frame, so that a signature
//! is valid for only one kind of message, group, view, position and member:
//!
//! ```text
//! "roadstead pbft 1" 16 · genesis 32 · kind 1 · signer 4 · view 8 · index 8 · digest 32 · other 32
//! ```
//!
//! Numbers are little-endian. What a kind does not need is zero. From epoch 1 on, the epoch's
//! [name](roadstead_base::epochs) stands in the place of the genesis.

use roadstead_base::{
    epochs::Epoch,
    keys::{Keyring, PublicKey, SecretKey},
};
use roadstead_spec::{
    Index, NodeId,
    pbft::{
        Certificate, Change, Message, Position, View,
        epoch::{BadRoster, Seat},
    },
    wire::body::{Ballot, Founding, Located, Resolution, Signature, StateDigest, Vote},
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
    Address = 10,
    ReadIndex = 11,
    Transfer = 12,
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

    /// "I dial this node at this address."
    pub(crate) fn address(Located { node, version, host_port, .. }: &Located) -> Self {
        let none = Self::new(Kind::Address, *version, Position::default());
        Self { index: node.0.into(), digest: Sha256::digest(host_port).into(), ..none }
    }

    /// The read index for the request of `reader` with this nonce.
    pub(crate) fn read_index(reader: NodeId, nonce: [u64; 2], index: Index) -> Self {
        let (at, mut other) = (Position { index, ..Position::default() }, [0; 32]);
        other[..16].copy_from_slice(nonce.map(u64::to_le_bytes).as_flattened());
        Self { other, ..Self::new(Kind::ReadIndex, reader.0.into(), at) }
    }

    /// The primary of `view` asks the members to move on to `target`.
    pub(crate) fn transfer(view: View, target: View) -> Self {
        Self { index: target.0, ..Self::new(Kind::Transfer, view.0, Position::default()) }
    }

    /// Commands of a node's clients: their digest, with the bundle's boot and number.
    pub fn bundle(boot: u64, number: u64, commands: [u8; 32]) -> Self {
        let none = Self::new(Kind::Bundle, boot, Position::default());
        Self { index: number, digest: commands, ..none }
    }
}

/// Why the founders of a group cannot sign.
#[derive(Debug, thiserror::Error)]
pub enum BadFounders {
    /// This one has no key.
    #[error(
        "member {0} has no key configured; run `roadstead keys show KEY_FILE` on that \
         node, and add the printed line to that member's [[peer]] in this node's \
         configuration"
    )]
    NoKey(NodeId),
    /// They are no valid roster.
    #[error(transparent)]
    Roster(#[from] BadRoster),
}

/// A group as it was created, with these keys of its founders.
///
/// # Errors
/// When a founder has no key, or another's.
pub fn founding(
    cluster: u128,
    record: &GroupRecord,
    key: impl Fn(NodeId) -> Option<PublicKey>,
) -> Result<Founding, BadFounders> {
    let seat = |&node| {
        key(node).map(|key| Seat { node, key: *key.as_bytes() }).ok_or(BadFounders::NoKey(node))
    };
    let seats = record.members.iter().map(seat).collect::<Result<Vec<_>, _>>()?;
    let founders = seats.try_into()?;
    let GroupRecord { group, generation, incarnation, .. } = *record;
    let (service, genesis) = (record.service.clone(), Sha256::digest(&record.genesis).into());
    Ok(Founding { cluster, group, generation, incarnation, service, genesis, founders })
}

fn genesis(founding: &Founding) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(DOMAIN);
    hash.update(founding.cluster.to_le_bytes());
    hash.update(founding.group.get().to_le_bytes());
    hash.update(founding.generation.to_le_bytes());
    hash.update((founding.service.len() as u64).to_le_bytes());
    hash.update(&founding.service);
    for Seat { node, key } in founding.founders.seats() {
        hash.update(node.0.to_le_bytes());
        hash.update(key);
    }
    hash.finalize().into()
}

/// The keys of one group's members, in one epoch.
#[derive(Debug)]
pub struct Signer {
    keys: Arc<Keyring>,
    own: SecretKey,
    seat: Seat,
    epoch: Epoch,
    /// Other nodes have keys, too, and theirs count for nothing here.
    members: Vec<(NodeId, PublicKey)>,
    /// Digest of the group, its members and their keys: members that were configured differently
    /// reject each other's signatures.
    genesis: [u8; 32],
    /// The log with which the epoch begins. A lock on it needs no signatures.
    pub(crate) base: Position,
}

impl Signer {
    /// The signer of `node` among the founders of this group.
    ///
    /// # Errors
    /// When a member has no key.
    pub fn new(
        keys: &Arc<Keyring>,
        node: NodeId,
        record: &GroupRecord,
    ) -> Result<Self, BadFounders> {
        let founding = founding(keys.cluster, record, |node| keys.nodes.get(&node).copied())?;
        Ok(Self::in_epoch(keys, (node, keys.own.clone()), &founding, Epoch::first(&founding)))
    }

    pub(crate) fn in_epoch(
        keys: &Arc<Keyring>,
        own: (NodeId, SecretKey),
        of: &Founding,
        epoch: Epoch,
    ) -> Self {
        let genesis = if epoch.number == 0 { genesis(of) } else { epoch.name };
        Self::with(keys, own, genesis, epoch)
    }

    fn with(
        keys: &Arc<Keyring>,
        (node, own): (NodeId, SecretKey),
        genesis: [u8; 32],
        epoch: Epoch,
    ) -> Self {
        let member = |it: &Seat| Some((it.node, PublicKey::from_bytes(&it.key)?));
        let members = epoch.members.seats().iter().filter_map(member).collect();
        let seat = Seat { node, key: *own.public().as_bytes() };
        Self { keys: Arc::clone(keys), own, seat, base: epoch.base, epoch, members, genesis }
    }

    /// For a group whose epoch 0 begins with this log.
    pub(crate) fn behind(self, base: Position) -> Self {
        if self.epoch.number == 0 { Self { base, ..self } } else { self }
    }

    /// The same key in the next epoch, if this is a valid certificate of the present one.
    pub fn next(&self, certificate: &Resolution) -> Option<Self> {
        let epoch = self.epoch.follow(std::slice::from_ref(certificate))?;
        Some(Self::with(&self.keys, (self.seat.node, self.own.clone()), epoch.name, epoch))
    }

    /// Its epoch.
    pub const fn epoch(&self) -> &Epoch {
        &self.epoch
    }

    /// This node, with the key that it signs with. The epoch need not have it.
    pub const fn seat(&self) -> Seat {
        self.seat
    }

    pub(crate) const fn keys(&self) -> &Arc<Keyring> {
        &self.keys
    }

    pub(crate) const fn secret(&self) -> &SecretKey {
        &self.own
    }

    pub(crate) fn bytes(&self, by: NodeId, statement: &Statement) -> [u8; 133] {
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
        self.own.sign(&self.bytes(self.seat.node, statement))
    }

    /// The same for a ballot.
    pub fn sign_ballot(&self, ballot: &Ballot) -> Signature {
        self.epoch.sign(&self.own, self.seat.node, ballot)
    }

    /// Whether `by` is a member, and signed this.
    pub fn has_signed(&self, by: NodeId, statement: &Statement, signature: &Signature) -> bool {
        let member = self.members.iter().find(|(node, _)| *node == by);
        member
            .is_some_and(|(_, key)| self.keys.verify()(key, &self.bytes(by, statement), signature))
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
