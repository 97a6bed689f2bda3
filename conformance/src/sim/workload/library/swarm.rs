//! Each seed runs a random subset of the activities, so that a run is cheap and each one is intense.

use crate::sim::{plan::Plan, workload::with_cluster};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_spec::NodeId;

#[derive(Clone, Copy, Debug)]
pub(super) enum Activity {
    /// The program brings the `Database`, and the node's services have the state machine.
    OwnDatabase,
    LargeValues,
    /// Requests come in bursts, which share a batch.
    Bursts,
    /// Exactly-once writes are sent again much later.
    Tickets,
    Snapshots,
    Watches,
    Inspection,
    NativeClients,
    Defects,
    Schedule,
    Restores,
    KvRestores,
    /// Programs use a group that some nodes lack.
    Proxies,
    /// One client uses that group through members that are cut off from the leader.
    Detours,
    Members,
    NuRaft,
}

impl Activity {
    const fn percent(self) -> u32 {
        match self {
            Self::OwnDatabase | Self::LargeValues | Self::Tickets | Self::Restores => 50,
            Self::Bursts
            | Self::Snapshots
            | Self::Watches
            | Self::NativeClients
            | Self::Detours => 40,
            Self::Inspection | Self::Defects | Self::Proxies => 30,
            Self::Schedule | Self::KvRestores | Self::Members | Self::NuRaft => 20,
        }
    }

    fn rng(self, plan: &Plan) -> StdRng {
        StdRng::seed_from_u64(plan.seed ^ ((self as u64 + 1) << 56))
    }

    pub(super) fn is_in(self, plan: &Plan) -> bool {
        plan.has_programs && self.rng(plan).random_ratio(self.percent(), 100)
    }

    pub(super) fn is_on(self) -> bool {
        with_cluster(|it| self.is_in(&it.plan))
    }

    /// For an activity of a single node: which of the first three has it.
    pub(super) fn node(self, plan: &Plan) -> Option<NodeId> {
        self.is_in(plan).then(|| NodeId(self.rng(plan).random::<u32>() % 3 + 1))
    }
}
