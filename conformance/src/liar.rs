//! A node that lies. It runs production's code, so it knows all that a member knows, and what
//! leaves it is changed: it tells different things to different members, signs for what nobody
//! proposed, keeps silent, says old things again, orders old bundles again, sends wrong states, and
//! changes the members by itself. It also forges the votes of others, with only its own key.
//!
//! Small changes of real messages find more than made-up ones: Winter et al., "Randomized Testing
//! of Byzantine Fault Tolerant Algorithms" (OOPSLA 2023).

use bytes::Bytes;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use roadstead::{GroupOptions, keys::Keyring};
use roadstead_shard::pbft::{
    batch::{batch, bundle, pack, unpack},
    chain::then,
    seal::{Seal, Statement},
};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId, Term,
    pbft::{
        Certificate, ChainDigest, Message, Position,
        epoch::{Seat, Stage},
    },
    wire::{
        self, Header, MessageType, Version,
        body::{
            Ballot, Entries, EpochBody, Members, PbftBody, Resolution, Route, Signed,
            StateTransfer, Vote,
        },
        next_frame,
    },
};
use roadstead_store::{Entry, EntryKind, GroupRecord, Local, Protocol};
use std::{collections::BTreeMap, sync::Arc};

/// Old frames that are remembered, to be sent again.
const REMEMBERED: usize = 200;
/// Batches whose bundles are remembered, to be ordered again.
const BATCHES: usize = 12;

/// See the [module](self).
pub struct Liar {
    pub(crate) node: NodeId,
    seed: u64,
    rng: StdRng,
    seals: BTreeMap<GroupId, Seal>,
    /// Whole frames, by receiver.
    said: Vec<(NodeId, Vec<u8>)>,
    /// The bundles of recent proposals, by the entry before them.
    proposed: BTreeMap<GroupId, BTreeMap<Index, Vec<Entry>>>,
}

impl Liar {
    /// In these groups.
    pub fn new(node: NodeId, keys: &Arc<Keyring>, groups: Vec<GroupOptions>, seed: u64) -> Self {
        let seal = |options: GroupOptions| {
            let (local, protocol, incarnation) =
                (Local(1), Protocol::Pbft, options.incarnation(keys.cluster));
            let GroupOptions { group, generation, service, members, genesis, .. } = options;
            let record = GroupRecord {
                local,
                group,
                generation,
                incarnation,
                service,
                protocol,
                members,
                genesis,
            };
            Some((group, Seal::new(keys, node, &record).ok()?))
        };
        Self {
            node,
            seed,
            rng: StdRng::seed_from_u64(seed ^ 0x11a2),
            seals: groups.into_iter().filter_map(seal).collect(),
            said: Vec::new(),
            proposed: BTreeMap::new(),
        }
    }

    /// Follows the epochs of a group, to sign in the present one.
    fn follow(&mut self, group: GroupId, first: u64, certificates: &[Resolution]) {
        let Some(seal) = self.seals.get_mut(&group) else { return };
        for (epoch, certificate) in (first..).zip(certificates) {
            if let Some(next) =
                (epoch == seal.epoch().number).then(|| seal.next(certificate)).flatten()
            {
                *seal = next;
            }
        }
    }

    /// Reads the certificates and proposals in frames of any node.
    pub(crate) fn overhear(&mut self, frames: &[u8]) {
        let frames = unbatched(frames);
        let mut rest = &frames[..];
        while let Ok(Some(span)) = next_frame(Version::Extended, rest, &wire::Limits::default()) {
            let body = &rest[span.body.clone()];
            rest = &rest[span.len()..];
            let Header::Extended(header) = span.header else { continue };
            if let Ok((_, Members::InviteToEpoch(it))) = Members::decode(&header, body) {
                self.follow(header.group, 0, &it.epochs.certificates);
            }
            match PbftBody::decode(&header, body) {
                Ok((_, PbftBody::Epoch(EpochBody::Certificates(first, all)))) => {
                    self.follow(header.group, first, &all);
                }
                Ok((_, PbftBody::Signed { signed, entries })) => {
                    self.remember(header.group, &signed.message, entries);
                }
                _ => {}
            }
        }
    }

    fn remember(&mut self, group: GroupId, message: &Message, entries: &[u8]) {
        if let Message::PrePrepare { prev, .. } = message
            && let Ok(mut entries) = unpack(&Bytes::copy_from_slice(entries))
            && entries.get(1).is_some_and(|it| it.kind == EntryKind::Bundle)
        {
            let proposed = self.proposed.entry(group).or_default();
            proposed.insert(prev.index, entries.split_off(1));
            if proposed.len() > BATCHES {
                proposed.pop_first();
            }
        }
    }

    /// In every second turn as the primary, proposes faithfully for a while, and then earlier bundles.
    /// All members get the same valid batch and commit it, so only the applier's deduplication
    /// prevents a second execution.
    fn encode_replay(&self, route: &Route, said: &PbftBody<'_>, out: &mut Vec<u8>) -> Option<()> {
        let PbftBody::Signed { signed, .. } = said else { return None };
        let Message::PrePrepare { view, prev, .. } = signed.message else { return None };
        let turn = self.seed ^ (view.0 / 4) ^ route.group.get() as u64;
        let proposed =
            self.proposed.get(&route.group).filter(|_| turn.count_ones().is_multiple_of(2))?;
        if proposed.len() < BATCHES || !prev.digest.0[0].is_multiple_of(4) {
            return said.encode(route, out).ok();
        }
        let bundles = proposed.range(..prev.index).flat_map(|(_, it)| it.clone()).collect();
        let (message, packed) = proposal(view, prev, &batch(prev, view, bundles));
        let signature = self.seals.get(&route.group)?.sign(&Statement::of(&message));
        let signed = Signed { message, signature, ..signed.clone() };
        PbftBody::Signed { signed, entries: &packed }.encode(route, out).ok()
    }

    /// Changes what goes to one member.
    pub(crate) fn twist(&mut self, to: NodeId, frames: &[u8]) -> Vec<u8> {
        self.overhear(frames);
        let (mut out, mut rest) = (Vec::new(), Bytes::from(unbatched(frames)));
        while let Ok(Some(span)) = next_frame(Version::Extended, &rest, &wire::Limits::default()) {
            let (frame, body) = (rest.slice(..span.len()), rest.slice(span.body.clone()));
            rest = rest.slice(span.len()..);
            let Header::Extended(header) = span.header else { continue };
            match PbftBody::decode(&header, &body) {
                Ok((incarnation, said)) if header.message_type == MessageType::Pbft => {
                    self.lie(to, (header.group, incarnation), &said, &frame, &mut out);
                }
                _ => out.extend_from_slice(&frame),
            }
        }
        out
    }

    fn lie(
        &mut self,
        to: NodeId,
        (group, incarnation): (GroupId, Incarnation),
        said: &PbftBody<'_>,
        frame: &[u8],
        out: &mut Vec<u8>,
    ) {
        self.said.push((to, frame.to_vec()));
        if self.said.len() > REMEMBERED {
            self.said.remove(0);
        }
        if self.rng.random_ratio(1, 10)
            && let Some((_, old)) = self
                .said
                .iter()
                .filter(|(of, _)| *of == to)
                .collect::<Vec<_>>()
                .choose(&mut self.rng)
        {
            out.extend_from_slice(old);
        }
        let route = Route { from: self.node, to, group, incarnation };
        if self.encode_replay(&route, said, out).is_some() {
            return;
        }
        match self.rng.random_range(0..10) {
            0 => {} // silence
            1..=5 => out.extend_from_slice(frame),
            _ => {
                if self.encode_another(&route, said, out).is_none() {
                    out.extend_from_slice(frame);
                }
            }
        }
    }

    /// Says something else in the place of this; `None` if there is nothing else to say.
    fn encode_another(
        &mut self,
        route: &Route,
        said: &PbftBody<'_>,
        out: &mut Vec<u8>,
    ) -> Option<()> {
        let seal = self.seals.get(&route.group)?;
        let other = [self.rng.random::<u8>(); 32];
        match said {
            PbftBody::Signed { signed, .. } if self.rng.random_ratio(1, 4) => {
                let signed = forged(&mut self.rng, seal, signed.clone())?;
                PbftBody::Signed { signed, entries: &[] }.encode(route, out)
            }
            PbftBody::Signed { signed, entries } => {
                let (message, packed) =
                    another_message(&mut self.rng, seal, self.node, signed, entries)?;
                let signature = seal.sign(&Statement::of(&message));
                let signed = Signed { message, signature, ..signed.clone() };
                PbftBody::Signed { signed, entries: &packed }.encode(route, out)
            }
            PbftBody::Standing(standing) => {
                let mut standing = *standing;
                standing.committed = Index(self.rng.random_range(0..1 << 40));
                standing.first = Index(self.rng.random_range(0..standing.committed.0 + 2));
                standing.wants_checkpoint = self.rng.random();
                PbftBody::Standing(standing).encode(route, out)
            }
            PbftBody::Entries(Entries { after, wanted, committed, entries }) => {
                let changed = flipped(&mut self.rng, entries);
                let committed = committed.map(|(at, _)| {
                    let at = Position { digest: ChainDigest(other), ..at };
                    (at, seal.sign(&Statement::committed(at)))
                });
                let (after, wanted) = (*after, *wanted);
                PbftBody::Entries(Entries { after, wanted, committed, entries: &changed })
                    .encode(route, out)
            }
            PbftBody::Checkpoint(checkpoint) => {
                let mut checkpoint = *checkpoint;
                checkpoint.state.hash = other;
                checkpoint.signature = seal.sign(&Statement::checkpoint(
                    checkpoint.at,
                    checkpoint.view,
                    checkpoint.state,
                ));
                PbftBody::Checkpoint(checkpoint).encode(route, out)
            }
            PbftBody::State(StateTransfer::Piece { number, sequence, done, items }) => {
                let items = &flipped(&mut self.rng, items);
                let (number, sequence, done) = (*number, *sequence, *done);
                PbftBody::State(StateTransfer::Piece { number, sequence, done, items })
                    .encode(route, out)
            }
            PbftBody::Epoch(_) => PbftBody::Epoch(coup(&mut self.rng, seal)?).encode(route, out),
            _ => return None,
        }
        .ok()
    }
}

fn unbatched(frames: &[u8]) -> Vec<u8> {
    wire::unbatch(frames).expect("a node sends well-formed frames")
}

/// Members with keys of the liar's choice, for which it signs in everybody's name.
fn coup(rng: &mut StdRng, seal: &Seal) -> Option<EpochBody> {
    let (epoch, own) = (seal.epoch(), seal.seat());
    let seats = epoch.members.seats().iter();
    let next = Vec::from_iter(
        seats.map(|it| if *it == own { own } else { Seat { key: rng.random(), ..*it } }),
    );
    let stage = *[Stage::Approve, Stage::Release, Stage::End(epoch.base)].choose(rng)?;
    let ballot = Ballot { stage, next: next.try_into().ok()? };
    let signature = seal.sign_ballot(&ballot);
    let votes = epoch
        .members
        .nodes()
        .into_iter()
        .chain([own.node; 3])
        .map(|by| Vote { by, signature })
        .collect();
    Some(match stage {
        Stage::Release => EpochBody::Change(epoch.number, Resolution { ballot, votes }),
        Stage::End(_) => EpochBody::Certificates(epoch.number, vec![Resolution { ballot, votes }]),
        _ => EpochBody::Ballots {
            epoch: epoch.number,
            name: epoch.name,
            ballots: vec![(ballot, signature)],
        },
    })
}

/// A message that claims what other members have not signed.
fn forged(rng: &mut StdRng, seal: &Seal, mut signed: Signed) -> Option<Signed> {
    let (members, digest) = (seal.epoch().members.nodes(), ChainDigest(rng.random()));
    match &mut signed.message {
        Message::Prepare { at, .. } | Message::Commit { at, .. } => {
            (at.digest, signed.by) = (digest, *members.choose(rng)?);
        }
        Message::Complaint { view } => (view.0, signed.by) = (view.0 + 1, *members.choose(rng)?),
        Message::ViewChange { lock, .. } => {
            lock.at = Position { index: lock.at.index.plus(50), digest };
            let prepare = Message::Prepare { view: lock.view, at: lock.at };
            let signature = seal.sign(&Statement::of(&prepare));
            let voters = if rng.random() { members } else { vec![signed.by; members.len()] };
            signed.lock = voters.into_iter().map(|by| Vote { by, signature }).collect();
        }
        Message::NewView { changes, .. } => {
            changes.iter_mut().for_each(|it| it.lock = Certificate::default());
        }
        Message::PrePrepare { .. } => return None,
    }
    Some(Signed { signature: seal.sign(&Statement::of(&signed.message)), ..signed })
}

/// The same with one bit changed.
fn flipped(rng: &mut StdRng, bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    if !bytes.is_empty() {
        let at = rng.random_range(0..bytes.len());
        bytes[at] ^= 1 << rng.random_range(0..8);
    }
    bytes
}

fn proposal(view: Term, prev: Position, entries: &[Entry]) -> (Message, Bytes) {
    let digest = entries.iter().fold(prev.digest, then);
    let end = Position { index: prev.index.plus(entries.len() as u64), digest };
    (Message::PrePrepare { view, prev, end }, pack(entries))
}

/// Another message of the same kind, that a member may have to believe.
fn another_message(
    rng: &mut StdRng,
    seal: &Seal,
    node: NodeId,
    signed: &Signed,
    entries: &[u8],
) -> Option<(Message, Bytes)> {
    let elsewhere = |rng: &mut StdRng, at: Position| {
        let index = Index(at.index.0.saturating_add_signed(rng.random_range(-1..=1)));
        let digest = if rng.random() { at.digest } else { ChainDigest([rng.random::<u8>(); 32]) };
        Position { index, digest }
    };
    let near =
        |rng: &mut StdRng, view: Term| Term(view.0.saturating_add_signed(rng.random_range(-1..=1)));
    let message = match signed.message.clone() {
        Message::PrePrepare { view, prev, .. } => {
            // Another batch for the same place: the same without its last bundles, or one of its
            // own.
            let mut entries = unpack(&Bytes::copy_from_slice(entries)).ok()?;
            if rng.random() {
                let number = (rng.random_range(1..9), rng.random());
                let lies = [EntryKind::Command, EntryKind::Numbered].map(|it| (it, "a lie".into()));
                let own = bundle(seal, node, number, lies);
                entries = batch(prev, view, own);
            } else {
                entries.pop();
            }
            return Some(proposal(view, prev, &entries));
        }
        Message::Prepare { view, at } => {
            Message::Prepare { view: near(rng, view), at: elsewhere(rng, at) }
        }
        Message::Commit { view, at } => {
            Message::Commit { view: near(rng, view), at: elsewhere(rng, at) }
        }
        Message::Complaint { view } => Message::Complaint { view: near(rng, view) },
        Message::ViewChange { view, .. } => {
            Message::ViewChange { view: near(rng, view), lock: Certificate::default() }
        }
        Message::NewView { view, mut changes } => {
            changes.pop();
            Message::NewView { view, changes }
        }
    };
    Some((message, Bytes::new()))
}
