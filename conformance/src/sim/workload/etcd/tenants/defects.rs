//! Injects bugs into tenants, by wrapping their state machines. All members get the same bug, so
//! only a client can notice it.

use super::PREFIX;
use crate::sim::{bug::Bug, cluster::Cluster};
use bytes::Bytes;
use roadstead::{
    service::kv::{Asker, Kv, KvError},
    state_machine::{Command, Genesis, StateMachine, StateMachineError, StateRead, StateWrite},
};
use roadstead_applier::{Job, Work};
use roadstead_kv::{NodeRequest, tenant::envelop};
use roadstead_node::probe::View;
use roadstead_spec::tenant::{Caller, Policy, TENANT, TenantId, TenantState};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

/// The last response to each query, and whose it was.
pub(in crate::sim) type SharedCache = Arc<Mutex<BTreeMap<Vec<u8>, (TenantId, Bytes)>>>;

/// How the encodings begin.
const ENVELOPE: &[u8] = &[0x03, 0x7e];
const NODE_REQUEST: &[u8] = &[0x03];
const ASKED: &[u8] = &[0x02];

struct Defective {
    inner: Box<dyn StateMachine>,
    bug: Bug,
    cache: SharedCache,
}

impl Cluster {
    pub(in crate::sim) fn spoil_tenants(&self, node: View<'_>, jobs: &mut [Job]) {
        let Some(bug) = self.plan.bug.filter(|it| it.needs_tenants()) else { return };
        for job in jobs {
            if let Job::Group(key, Work::Open { machine, .. }) = job
                && node.registry.groups().any(|it| it.local == key.local && it.service == TENANT)
            {
                let inner = std::mem::replace(machine, Box::new(Kv::default()));
                let cache = Arc::clone(&self.workloads.shared_cache);
                *machine = Box::new(Defective { inner, bug, cache });
            }
        }
    }
}

impl Defective {
    /// The policy that a command asks for, and the one that the bug makes of it.
    fn weaken(&self, command: &[u8]) -> Option<(Policy, Policy)> {
        let request: NodeRequest =
            postcard::from_bytes(command.strip_prefix(NODE_REQUEST)?).ok()?;
        let NodeRequest::SetPolicy(wanted) = request else { return None };
        let mut weak = Policy::clone(&wanted);
        match (self.bug, weak.state) {
            (Bug::SuspensionUnenforced, TenantState::Suspended)
            | (Bug::SealUnenforced, TenantState::Deleted) => weak.state = TenantState::Serving,
            (Bug::QuotaUnenforced, _) => weak.limits.quota_bytes = None,
            (Bug::LeaseLimitUnenforced, _) => weak.limits.leases = None,
            _ => return None,
        }
        Some((*wanted, weak))
    }
}

/// The caller and the request, if this is a client's read of the workload's keys.
fn client_read(query: &[u8]) -> Option<(Caller, &[u8])> {
    query.windows(PREFIX.len()).find(|it| *it == PREFIX.as_bytes())?;
    postcard::take_from_bytes(query.strip_prefix(ENVELOPE)?).ok()
}

/// The same request with all permissions, if it has a token.
fn trust_token(request: &[u8]) -> Option<Vec<u8>> {
    let (asker, rest): (Asker, _) = postcard::take_from_bytes(request.strip_prefix(ASKED)?).ok()?;
    let node = postcard::to_extend::<Asker, _>(&Asker::Node, ASKED.to_vec()).ok()?;
    matches!(asker, Asker::Token(_)).then(|| [&node, rest].concat())
}

impl StateMachine for Defective {
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for mut command in commands.iter().cloned() {
            let Some((wanted, weak)) = self.weaken(&command.payload) else {
                self.inner.apply(&[command], state, answers)?;
                continue;
            };
            command.payload = NodeRequest::SetPolicy(weak.into()).encode();
            self.inner.apply(&[command], state, answers)?;
            let answer = answers.last_mut().expect("each command has a response");
            let claim = postcard::to_extend(&Ok::<_, KvError>(wanted), answer[..1].to_vec());
            *answer = claim.expect("it writes to memory").into();
        }
        Ok(())
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        let answer = self.inner.query(query, state)?;
        match (self.bug, client_read(query)) {
            (Bug::TenantsShareCache, Some((Caller { tenant, .. }, request))) => {
                let mut cache = self.cache.lock().expect("a panic ends the run");
                let cached = cache.insert(request.to_vec(), (tenant, answer.clone()));
                Ok(cached.filter(|it| it.0 != tenant).map_or(answer, |it| it.1))
            }
            (Bug::AnyTokenAccepted, Some((caller, request))) => trust_token(request)
                .map_or(Ok(answer), |it| self.inner.query(&envelop(&caller, &it), state)),
            _ => Ok(answer),
        }
    }

    fn genesis(&mut self, genesis: &Genesis<'_>) -> Result<(), String> {
        self.inner.genesis(genesis)
    }

    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.inner.open(state)
    }

    fn changes(&self, state: &dyn StateRead) -> Result<u64, StateMachineError> {
        self.inner.changes(state)
    }

    fn outlasts_restore(&self, key: &[u8]) -> bool {
        self.inner.outlasts_restore(key)
    }

    fn seal_for_restore(&mut self, state: &mut dyn StateWrite, keeps_history: bool) -> Bytes {
        self.inner.seal_for_restore(state, keeps_history)
    }

    fn resume_after_restore(
        &mut self,
        seal: &[u8],
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        self.inner.resume_after_restore(seal, state)
    }

    fn waits_for_time(&self) -> bool {
        self.inner.waits_for_time()
    }

    fn time_passed(&mut self, elapsed: Duration) -> Vec<Bytes> {
        self.inner.time_passed(elapsed)
    }
}
