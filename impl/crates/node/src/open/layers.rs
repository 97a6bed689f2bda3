//! Connects the event loop to the layers above it.

use crate::{Handle, backup, hooks::Hooks, rpc::Method};
use roadstead_cluster::{ClusterHandle, Controllers, usage::Usage};
use roadstead_shard::ReplyTo;
use roadstead_spec::{
    GroupId,
    cluster::health::{TenantFacts, TenantLoad},
    tenant::TenantId,
};

pub(super) struct Layers {
    controllers: Controllers,
    cluster: ClusterHandle,
    handle: Handle,
}

impl Layers {
    pub(super) fn new(handle: Handle) -> Self {
        Self { controllers: Controllers::default(), cluster: handle.internal().cluster(), handle }
    }
}

impl Hooks for Layers {
    fn lead_catalog(&mut self, group: GroupId, leads: bool) {
        self.controllers.set(&self.cluster, group, leads);
    }

    fn serve(&self, method: Method, to: ReplyTo, arguments: &[u8]) -> bool {
        match method {
            Method::Cluster => {
                let Some(reply) = self.cluster.respond(arguments) else { return false };
                let node = self.handle.node().clone();
                roadstead_env::rt::spawn(
                    async move { node.respond_to_call(to, reply.await).await },
                );
                true
            }
            Method::Backup => backup::serve(self.handle.internal().backups(), to, arguments),
            _ => false,
        }
    }

    fn describe_tenant(&self, group: GroupId, tenant: TenantId, facts: &mut TenantFacts) {
        facts.load = self.handle.tenants.usage_of(tenant).as_ref().map(load);
        facts.restorable_at = self.handle.backups.restorable_at(group);
    }
}

fn load(usage: &Usage) -> TenantLoad {
    let mut load = TenantLoad::default();
    (load.connections, load.watches) = (usage.connections, usage.watches);
    (load.requests_per_second, load.throttled) = (usage.rate, usage.limited_by.is_some());
    load
}
