//! Sizes a node's queues and caches by `memory_bytes`, or else by its cgroup's memory limit.

use roadstead_base::memory::{self, Fitted};
use roadstead_config::cgroup::MemoryLimit;
use roadstead_env as env;
use roadstead_node::NodeOptions;
use tracing::{info, warn};

pub(crate) fn apply_budget(options: &mut NodeOptions) {
    // A simulation must not depend on the machine that runs it.
    let limit = env::simulator().is_none().then(|| MemoryLimit::read("/".as_ref())).flatten();
    let Some(fitted) = fit(options, limit) else { return };
    options.limits = fitted.limits;
    options.engines.set_sizes(fitted.databases);
    // Half of what the budget leaves: the rest is for key indexes, and answers that are being built.
    let share =
        limit.filter(|_| options.memory_bytes.is_none()).map(|it| it.share(options.cgroup_nodes));
    let spare = share.map_or(0, |it| it.saturating_sub(fitted.bytes)).max(fitted.bytes);
    options.client_memory_bytes = usize::try_from(spare / 2).unwrap_or(usize::MAX);
}

fn fit(options: &NodeOptions, limit: Option<MemoryLimit>) -> Option<Fitted> {
    let peers = options.peers.len() as u64;
    let usual = memory::bound(&options.limits, peers);
    let derived =
        limit.map(|it| it.budget(usual.replication + usual.databases, options.cgroup_nodes));
    let budget = options.memory_bytes.or(derived)?;
    let fitted = memory::fit(&options.limits, peers, budget);
    let (memory_bytes, cgroup_limit) = (fitted.bytes, limit.map(MemoryLimit::bytes));
    match options.memory_bytes {
        Some(_) if memory_bytes > budget => {
            warn!(
                "memory_bytes is {budget}, but the node needs at least {memory_bytes} bytes; \
                 raise memory_bytes"
            )
        }
        Some(_) if cgroup_limit.is_some_and(|limit| limit <= budget) => warn!(
            memory_bytes,
            cgroup_limit,
            "memory_bytes is not below the cgroup's memory limit, so the node may be killed under \
             load; raise the limit, or remove memory_bytes"
        ),
        Some(_) => {}
        None if memory_bytes > budget => warn!(
            memory_bytes,
            cgroup_limit,
            "the cgroup's memory limit is low, so the node may be killed under load even with its \
             smallest buffers; raise the limit to at least {} MiB per node",
            (2 * memory_bytes).div_ceil(1 << 20)
        ),
        None => info!(memory_bytes, cgroup_limit, "memory budget derived from the cgroup's limit"),
    }
    Some(fitted)
}
