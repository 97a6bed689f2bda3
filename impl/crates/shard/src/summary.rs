//! A member in a few numbers. Unlike a status it has no text, so a node can report on thousands of
//! groups every few seconds.

use crate::{
    condition::{Trouble, rekey_advice},
    intake::Intake,
    meter::Load,
    timers::Millis,
};
use roadstead_spec::{
    Incarnation, Index, NodeId, Term,
    cluster::health::{Fault, ReplicaFacts},
};
use serde::{Deserialize, Serialize};

/// One member, as it sees itself. Peers get it in postcard, so its fields never change.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    /// The group.
    pub id: i32,
    /// Its generation.
    pub generation: u64,
    /// Its incarnation.
    pub incarnation: u64,
    /// Whether its protocol is PBFT, and not Raft.
    pub is_pbft: bool,
    /// Who votes, ascending.
    pub voters: Vec<u32>,
    /// Who only gets the log, ascending.
    pub learners: Vec<u32>,
    /// The leader that this member knows.
    pub leader: Option<u32>,
    /// Raft's term, PBFT's view.
    pub epoch: u64,
    /// Last index known to be on a quorum.
    pub commit: u64,
    /// Last index that the state machine has.
    pub applied: u64,
    /// Why the member applies nothing new.
    pub trouble: Option<Trouble>,
    /// It leads, and refuses writes because disks run full.
    pub lacks_space: bool,
    /// It holds proof that a member lies.
    pub has_liar: bool,
    /// Writes that it has acknowledged.
    pub writes: Load,
    /// Queries that it has answered.
    pub reads: Load,
    /// What its state machine holds, if that reports it.
    pub size: Option<Size>,
}

/// See [`roadstead_base::state_machine::SizeGauge`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Size {
    /// Keys.
    pub keys: u64,
    /// Their bytes.
    pub bytes: u64,
}

impl Summary {
    /// Requests a second, lately.
    pub fn per_second(&self) -> f32 {
        self.writes.per_second + self.reads.per_second
    }

    /// Their mean time in seconds; 0 if there were none.
    pub fn mean_seconds(&self) -> f32 {
        let waited = |load: Load| load.per_second * load.mean_seconds;
        (waited(self.writes) + waited(self.reads)) / self.per_second().max(f32::MIN_POSITIVE)
    }

    /// What the verdict on health needs of it.
    pub fn facts(&self, node: NodeId) -> ReplicaFacts {
        let mut it = ReplicaFacts::default();
        (it.node, it.is_pbft) = (node, self.is_pbft);
        (it.generation, it.incarnation) = (self.generation, Incarnation(self.incarnation));
        it.voters = self.voters.iter().copied().map(NodeId).collect();
        it.leader = self.leader.map(NodeId);
        (it.term, it.commit) = (Term(self.epoch), Index(self.commit));
        it.fault = self.lacks_space.then_some(Fault::NoSpace).or(self.trouble.map(Into::into));
        it.reason = self.trouble.map(|trouble| self.explain(node, trouble));
        it.has_equivocation = self.has_liar;
        it
    }

    fn explain(&self, node: NodeId, trouble: Trouble) -> String {
        // A replica that is still opening its data reports no view.
        let is_pbft_voter = self.is_pbft && self.epoch > 0 && self.voters.contains(&node.0);
        if is_pbft_voter && trouble == Trouble::Recovering {
            rekey_advice(node)
        } else {
            trouble.to_string()
        }
    }

    pub(crate) fn set_load(&mut self, intake: &Intake, now: Millis) {
        (self.writes, self.reads) = (intake.written.load(now), intake.read.load(now));
    }
}
