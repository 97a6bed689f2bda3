//! Nodes that lose their data directory, or get an older copy of it.
//!
//! A node that starts on such a directory without `--replaces` is *unaware*: nothing tells it from
//! one that is new or was only down, until it meets a peer that remembers what it has forgotten. From
//! then on it must know, and once its disk has had a round, also after a restart. The oracle decides
//! what is excused in between.

use super::{
    cluster::{Cluster, Event},
    disk::{Disk, Loss},
    plan::{Fault, FaultKind, MILLI, Micros, Plan, SECOND},
    rollbacks::Knowledge,
    tally::Check,
};
use clap::ValueEnum;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_spec::{
    GroupId, NodeId,
    wire::{Start, StoreId},
};
use roadstead_store::{Boots, Met};
use std::collections::{BTreeMap, BTreeSet};

/// An operator reads within this time that a node is refused.
const OPERATOR_MAX: Micros = 3 * SECOND;

/// One of so many seeds hides a rollback. That stays below the share that its excuses may have.
const HIDDEN_EVERY: u64 = 17;

/// How a node loses data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Forgetting {
    /// The node starts with an empty directory. If a peer rejects it, `--replaces` is used.
    Wipe,
    /// The node starts with an empty directory and `--replaces`.
    Replace,
    /// The node is killed, its directory is copied, and it restarts. Later it starts from the copy.
    OldCopy,
    /// Like `old-copy`, but the copy is made while the node is running.
    LiveCopy,
}

/// Where a node's data folder comes from.
#[derive(Clone, Debug, Default)]
pub(super) struct Origin {
    /// Part of its store id.
    pub(super) wipes: u32,
    /// It is made with `--replaces`.
    pub(super) replaces: bool,
    /// The lives that have run on it, and those that it knows to have lost.
    lives: BTreeSet<u64>,
    /// The life in whose middle it was copied.
    torn: Option<u64>,
    /// The lives of peers whose frames were read while it was in use.
    heard: BTreeSet<u64>,
}

/// What the simulation knows of a node, and the node may not.
#[derive(Debug, Default)]
pub(super) struct Past {
    pub(super) origin: Origin,
    lives: BTreeSet<u64>,
    /// Those that have said something to a peer, or answered a write or a read.
    pub(super) spoke: BTreeSet<u64>,
    /// The first of its stores that a peer has met.
    known_as: Option<u32>,
    /// It has forgotten a life that spoke, and its disk does not say so.
    is_unaware: bool,
    told: Option<Told>,
    /// The lives of peers that know better than the live copy on which it runs.
    known_by: BTreeSet<u64>,
}

impl Past {
    pub(super) fn begins_round(&mut self) {
        self.told.iter_mut().for_each(|it| it.is_writing = true);
    }

    /// What the node was told before the round must be durable now.
    pub(super) fn ends_round(&mut self) {
        if self.told.is_some_and(|it| it.is_writing) {
            self.knows_of_loss();
        }
    }

    /// Its disk says that it has lost data.
    fn knows_of_loss(&mut self) {
        self.is_unaware = false;
        (self.origin.lives, self.origin.torn) = (self.lives.clone(), None);
    }
}

/// An unaware node was refused.
#[derive(Clone, Copy, Debug)]
struct Told {
    /// Its disk has begun a round since.
    is_writing: bool,
    /// The boot that it went on with, if that is a new one.
    boot: Option<u64>,
}

/// The losses of a run.
#[derive(Debug, Default)]
pub(super) struct Losses {
    /// By the number of their fault.
    copies: BTreeMap<usize, (Disk, Origin)>,
    /// Of live copies, by the life that was copied and the number of their fault.
    pub(super) knowledge: BTreeMap<(u64, usize), Knowledge>,
    /// The life that drew the number of a start.
    lives: BTreeMap<(NodeId, u32), u64>,
    /// Nodes of which peers have met different stores.
    pub(super) disputed: BTreeSet<NodeId>,
    /// Folders that were lost.
    pub(super) count: u64,
    pub(super) set_aside: u64,
}

impl Losses {
    pub(super) fn life_of(&self, node: NodeId, start: Start) -> Option<u64> {
        self.lives.get(&(node, start.number)).copied()
    }
}

impl Plan {
    /// One to three losses, from the first moment on. Mostly they hit one node; always, if the
    /// groups tolerate no more.
    pub(super) fn add_losses(&mut self, ways: &[Forgetting]) {
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x6c6f_7365);
        self.keep_all_nodes();
        let any = |rng: &mut StdRng| NodeId(rng.random_range(1..=self.nodes));
        let first = self.founder.filter(|_| rng.random_bool(0.7)).unwrap_or_else(|| any(&mut rng));
        let second = if self.tolerates_only_one_node() { first } else { any(&mut rng) };
        let mut faults = Vec::new();
        for _ in 0..rng.random_range(1..=3) {
            let node = if rng.random_bool(0.7) { first } else { second };
            let way = ways[rng.random_range(0..ways.len())];
            let (at, lasts) = if matches!(way, Forgetting::OldCopy | Forgetting::LiveCopy) {
                // Often a copy from the time in which a founder was alone.
                let latest = if rng.random() { 2 * SECOND } else { self.faults_until - 2 * SECOND };
                let at = rng.random_range(0..latest);
                (at, rng.random_range(20 * MILLI..self.faults_until - at))
            } else {
                (rng.random_range(0..self.faults_until), rng.random_range(0..SECOND))
            };
            faults.push(Fault { at, lasts, node, kind: FaultKind::Loses(way) });
            // It meets nobody for a while, or not everybody; or it has just heard, and is killed.
            let (at, other) = (at + lasts, NodeId(node.0 % self.nodes + 1));
            let (at, kind) = match rng.random_range(0..6) {
                0 => (at, FaultKind::Isolated),
                1 => (at, FaultKind::Partition { other }),
                2 => {
                    let at = at + rng.random_range(0..SECOND / 2);
                    faults.push(Fault { at, lasts: MILLI, node, kind: FaultKind::Kill });
                    (at, FaultKind::Isolated)
                }
                _ => continue,
            };
            faults.push(Fault { at, lasts: rng.random_range(0..2 * SECOND), node, kind });
        }
        if self.seed % HIDDEN_EVERY == HIDDEN_EVERY - 1 && !self.tolerates_only_one_node() {
            faults.extend(self.hide_rollback(&faults));
        }
        self.faults.extend(faults);
    }

    /// Faults that keep all witnesses from a restored copy, which random ones hardly ever do. Enough
    /// nodes for a quorum with it miss all that it forgets, and the others are then cut off.
    fn hide_rollback(&self, losses: &[Fault]) -> Vec<Fault> {
        let copies = [Forgetting::OldCopy, Forgetting::LiveCopy].map(FaultKind::Loses);
        let Some(copy) = losses.iter().find(|it| copies.contains(&it.kind)) else {
            return Vec::new();
        };
        let others = self.members().into_iter().filter(|node| *node != copy.node);
        Vec::from_iter(others.zip(0..).map(|(node, number)| {
            let (at, lasts, kind) = if number < self.nodes / 2 {
                (copy.at, copy.lasts + MILLI, FaultKind::Kill)
            } else {
                (copy.at + copy.lasts, 5 * SECOND / 2, FaultKind::Isolated)
            };
            Fault { at, lasts, node, kind }
        }))
    }

    /// Whether a node loses data at some time.
    pub(super) fn forgets(&self, node: NodeId) -> bool {
        self.faults.iter().any(|it| it.node == node && matches!(it.kind, FaultKind::Loses(_)))
    }
}

impl Cluster {
    /// The fault begins.
    pub(super) fn begin_loss(&mut self, number: usize, id: NodeId, way: Forgetting) {
        if way != Forgetting::LiveCopy {
            self.crash(id, Loss::Process);
        }
        match way {
            Forgetting::OldCopy | Forgetting::LiveCopy => {
                let node = &self.nodes[id.0 as usize - 1];
                let torn = node.life.as_ref().map(|life| life.number).or(node.past.origin.torn);
                let origin = Origin { torn, ..node.past.origin.clone() };
                let disk = node.disk.after(Loss::Process, &mut self.rng);
                if let Some(life) = &node.life {
                    self.losses.knowledge.insert((life.number, number), Knowledge::default());
                }
                self.evidence.checker.copy(id, number);
                self.losses.copies.insert(number, (disk, origin));
                self.start_soon(id);
            }
            Forgetting::Wipe => {
                self.node(id).kept_down += 1;
                let origin = Origin { wipes: self.losses.count as u32 + 1, ..Origin::default() };
                if self.may_start_unaware(id, &origin) {
                    self.exchange(id, Disk::new(self.plan.bug), origin, None);
                } else {
                    self.replace(id);
                }
            }
            Forgetting::Replace => {
                self.node(id).kept_down += 1;
                self.replace(id);
            }
        }
    }

    /// The fault ends: the node starts on the other folder.
    pub(super) fn end_loss(&mut self, number: usize, id: NodeId) {
        let Some((disk, origin)) = self.losses.copies.remove(&number) else { return self.back(id) };
        self.crash(id, Loss::Process);
        let knowledge = origin.torn.and_then(|life| self.losses.knowledge.remove(&(life, number)));
        if self.may_start_unaware(id, &origin) {
            self.exchange(id, disk, origin, Some(number));
            self.node(id).past.known_by = knowledge.unwrap_or_default().lives;
        } else {
            self.replace(id);
        }
        self.start_soon(id);
    }

    /// The oracle does not follow the controller's groups, so they have no excuses. They need none
    /// if every peer is a witness of the loss, and stays one across its restarts.
    fn may_start_unaware(&self, id: NodeId, origin: &Origin) -> bool {
        let is_witness = |peer| {
            let heard = &self.peek(peer).past.origin.heard;
            self.peek(id).past.lives.difference(&origin.lives).any(|it| heard.contains(it))
        };
        !self.plan.has_controller
            || self.plan.members().into_iter().all(|peer| peer == id || is_witness(peer))
    }

    /// An operator does what the refusal of a wiped folder advises.
    pub(super) fn follow_advice(&mut self, id: NodeId) {
        let past = &self.node(id).past;
        if past.known_as.is_some_and(|known| known != past.origin.wipes) {
            self.crash(id, Loss::Process);
            self.replace(id);
            self.start_soon(id);
        }
    }

    fn replace(&mut self, id: NodeId) {
        let past = &self.node(id).past;
        let wipes = past.known_as.unwrap_or(past.origin.wipes);
        let origin = Origin { wipes, replaces: true, ..Origin::default() };
        self.exchange(id, Disk::new(self.plan.bug), origin, None);
        self.node(id).past.knows_of_loss();
    }

    fn exchange(&mut self, id: NodeId, disk: Disk, origin: Origin, copy: Option<usize>) {
        self.evidence.restore(id, copy);
        self.losses.count += 1;
        self.oracle.lose(id);
        self.survey.forget(id);
        let node = self.node(id);
        node.disk = disk;
        node.past.known_by.clear();
        let has = |life: &u64| origin.lives.contains(life) && origin.torn != Some(*life);
        node.past.is_unaware = !node.past.spoke.iter().all(has);
        (node.past.origin, node.past.told) = (origin, None);
        if !node.past.origin.replaces {
            self.tally.decide(Check::Detection, 0);
        }
    }

    /// A life begins, on a disk that may have what the one before was told.
    pub(super) fn begins_on_folder(&mut self, id: NodeId, boot: u64) {
        self.running(id).boot = boot;
        let life = self.running(id).number;
        let past = &mut self.node(id).past;
        past.lives.insert(life);
        past.origin.lives.insert(life);
        if past.told.take().and_then(|told| told.boot).is_some_and(|told| boot > told) {
            past.knows_of_loss();
        }
    }

    /// Before each turn. A node that learns of a loss may go on under a new start.
    pub(super) fn note_start(&mut self, id: NodeId, boots: &Boots) {
        let (life, first) = (self.running(id).number, self.running(id).boot);
        self.losses.lives.insert((id, boots.starts.back(0)), life);
        // A copy that was made while a life opened its store may already have that life's start.
        let earlier = (1..).map(|it| boots.starts.back(it)).take_while(|it| *it != 0);
        let mut earlier = earlier.filter_map(|it| self.losses.lives.get(&(id, it)));
        let origin = &mut self.nodes[id.0 as usize - 1].past.origin;
        origin.lives.extend(origin.torn.filter(|torn| earlier.any(|it| it == torn)));
        if let Some(told) = &mut self.node(id).past.told
            && boots.boot != first
        {
            told.boot.get_or_insert(boots.boot);
        }
    }

    /// Whether a node cannot know that it has forgotten something.
    pub(super) fn is_unaware(&self, id: NodeId) -> bool {
        let past = &self.nodes[id.0 as usize - 1].past;
        past.is_unaware && past.told.is_none()
    }

    /// A peer says that a node has lost data. Whatever the node makes of that, it is
    /// excused no longer.
    pub(super) fn tell_of_loss(&mut self, id: NodeId, by: NodeId) {
        if !self.plan.forgets(id) && !self.plan.lies(id) {
            return self.violated(Some(id), format!("node {by} says that node {id} has lost data"));
        }
        if self.is_unaware(id) {
            self.tally.decide(Check::Detection, 1);
        }
        self.survey.forget(id);
        self.node(id).past.told.get_or_insert(Told { is_writing: false, boot: None });
        let moment = self.now + self.rng.random_range(0..=OPERATOR_MAX);
        self.at(moment, Event::Advice(id));
    }

    /// A member finds that its history is not the group's. Only a loss can bring that about.
    pub(super) fn yields(&mut self, id: NodeId, group: GroupId) {
        let has_lost = self.oracle.group(group).is_some_and(|it| it.has_rollback(id));
        if !has_lost && !self.is_excused(group, |it| it.may_yield(id)) {
            let why =
                format!("node {id} has lost nothing, but discards its history of group {group}");
            return self.violated(Some(id), why);
        }
        self.running(id).yielding.insert(group);
        self.survey.forget(id);
    }

    /// A node has accepted the introduction of a peer's life. It must not remember more of that
    /// peer than the peer does.
    pub(super) fn meets(
        &mut self,
        id: NodeId,
        (peer, life): (NodeId, u64),
        store: StoreId,
        before: Option<Met>,
    ) {
        let before = before.and_then(|it| self.losses.life_of(peer, it.start));
        let past = &mut self.node(peer).past;
        let wipes = (store.0 >> 96) as u32;
        let is_other = *past.known_as.get_or_insert(wipes) != wipes;
        let is_forgotten = before.is_some_and(|before| !past.origin.lives.contains(&before));
        // An introduction may arrive after the folder that made it is gone.
        let is_current = past.lives.last() == Some(&life) && past.origin.lives.contains(&life);
        if past.is_unaware && is_current && is_forgotten {
            let why = format!("node {id} remembers what node {peer} has forgotten, and accepts it");
            self.violated(Some(id), why);
        }
        self.losses.disputed.extend(is_other.then_some(peer));
    }

    /// A node's life has accepted the control connection of a peer's life.
    pub(super) fn accepts_offer(&mut self, id: NodeId, (peer, theirs): (NodeId, u64)) {
        let is_current = self.life(peer, theirs).is_some()
            && self.inspect(peer, |it| Some(it.registry.boots().has_lost_data())) == Some(false);
        let life = self.running(id).number;
        if is_current && self.node(peer).past.known_by.contains(&life) {
            let why =
                format!("node {id} has heard of writes that node {peer} has lost, and accepts it");
            self.violated(Some(id), why);
        }
    }

    /// Frames reach a node's shard, so the node has had time to remember their sender.
    pub(super) fn hears(&mut self, id: NodeId, sender: Option<u64>) {
        self.node(id).past.origin.heard.extend(sender);
    }

    /// Whether `peer` has read frames from a time that the disk of node `id` lacks.
    pub(super) fn knows_better(&self, peer: NodeId, id: NodeId) -> bool {
        let (peer, past) = (self.peek(peer), &self.peek(id).past);
        peer.life.as_ref().is_some_and(|life| past.known_by.contains(&life.number))
            || past
                .lives
                .difference(&past.origin.lives)
                .any(|it| peer.past.origin.heard.contains(it))
    }

    /// Whether a group may have stopped on a node.
    pub(super) fn may_stop(&self, id: NodeId, group: GroupId) -> bool {
        self.peek(id).life.as_ref().is_some_and(|life| life.yielding.contains(&group))
    }
}
