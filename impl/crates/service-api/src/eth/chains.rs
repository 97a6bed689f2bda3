//! What a node keeps in memory for the clients of each contract group. None of it is replicated.

use super::{filters::Filters, pool::Pool};
use crate::host::Writer;
use parking_lot::Mutex;
use roadstead_base::flow::{Account, AtomicQuota};
use roadstead_env::rt::time::Instant;
use roadstead_services::contract::B256;
use roadstead_spec::GroupId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::sync::Semaphore;

/// Filters and subscriptions of one group on one node.
pub(super) const FEEDS_MAX: usize = 1_024;
/// Time between two searches for what has expired.
const SWEEP: Duration = Duration::from_secs(10);

/// The chains of all contract groups that clients use.
pub struct Chains {
    /// By incarnation too: the blocks of a new group have nothing to do with an old filter.
    all: Mutex<BTreeMap<(GroupId, String), Arc<Chain>>>,
    swept: Mutex<Instant>,
    memory: AtomicQuota,
}

/// The filters and waiting transactions of one group.
pub struct Chain {
    /// The generation of the group on this node.
    pub generation: u64,
    pub(super) memory: Account,
    pub(super) feeds: Arc<Semaphore>,
    pub(super) filters: Filters,
    pub(super) pool: Pool,
    /// The transactions that requests are sending.
    pub(super) in_flight: Mutex<BTreeSet<B256>>,
    /// Numbers them. Requests share it, so that they need few sessions of the client table.
    pub(super) writer: OnceLock<Box<dyn Writer>>,
}

impl Chains {
    /// All that they keep is charged to `memory`.
    pub fn new(memory: AtomicQuota) -> Self {
        Self { all: Mutex::default(), swept: Mutex::new(Instant::now()), memory }
    }

    /// The chain of a group, which the first call creates.
    pub fn get(&self, group: GroupId, incarnation: String, generation: u64) -> Arc<Chain> {
        let (mut all, mut swept) = (self.all.lock(), self.swept.lock());
        if swept.elapsed() >= SWEEP {
            *swept = Instant::now();
            all.retain(|_, chain| chain.filters.expire(*swept) > 0 || Arc::strong_count(chain) > 1);
        }
        Arc::clone(all.entry((group, incarnation)).or_insert_with(|| {
            let (filters, pool, in_flight, writer) = Default::default();
            let (memory, feeds) = (self.memory.account(), Arc::new(Semaphore::new(FEEDS_MAX)));
            Arc::new(Chain { generation, memory, feeds, filters, pool, in_flight, writer })
        }))
    }
}
