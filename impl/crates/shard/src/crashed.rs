//! Replicas whose state may be older than one that they have acknowledged or served before the node
//! started. Their clients' stale reads are linearizable until they reach their
//! [floor](roadstead_spec::crash).
//!
//! The node's own reads pass: they describe the replica, or save it when no quorum is left.

use crate::io::{Operation, Origin, Request};
use roadstead_spec::{Index, wire::body::Consistency};
use roadstead_store::prefix::Local;
use std::collections::BTreeMap;

/// Each of these replicas, with its floor once that is known.
#[derive(Debug, Default)]
pub(crate) struct Crashed(BTreeMap<Local, Option<Index>>);

impl Crashed {
    pub(crate) fn new(replicas: impl IntoIterator<Item = Local>) -> Self {
        Self(replicas.into_iter().map(|it| (it, None)).collect())
    }

    pub(crate) fn replicas(&self) -> impl Iterator<Item = Local> {
        self.0.keys().copied()
    }

    /// Forgets a replica once the applier, which has entries through `given`, has its floor.
    pub(crate) fn update(&mut self, local: Local, given: Index, floor: impl Fn() -> Option<Index>) {
        let Some(known) = self.0.get_mut(&local) else { return };
        // Each floor suffices, and under load the latest one may never be reached.
        *known = known.iter().copied().chain(floor()).min();
        if known.is_some_and(|floor| floor <= given) {
            self.0.remove(&local);
        }
    }

    pub(crate) fn strengthen(&self, local: Local, origin: Origin, request: &mut Request) {
        if let Operation::Query { consistency, .. } = &mut request.operation
            && origin == Origin::Client
            && self.0.contains_key(&local)
        {
            *consistency = Consistency::Linearizable;
        }
    }
}
