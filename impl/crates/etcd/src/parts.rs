//! Puts the parts of the API together, for a node or for one connection of a tenant.

use super::{
    asked::Asked,
    cluster::{Dialled, Members},
    connection::Quotas,
    flags,
    groups::Groups,
    history,
    kv::Keys,
    maintenance::Maintenance,
    methods,
    passwords::Passwords,
    quota,
    settings::Settings,
    startup::Startup,
    upkeep,
    users::replace_key,
    watch::Watches,
};
use roadstead_http::metrics::EtcdMeter;
use roadstead_node::{Handle, NodeOptions};
use roadstead_spec::GroupId;
use std::sync::Arc;
use tonic::Status;

/// The state of the API on one node. Clones share it.
#[derive(Clone, Debug)]
pub struct Etcd {
    pub(super) groups: Arc<Groups>,
    pub(super) quotas: Quotas,
    pub(super) meter: Arc<EtcdMeter>,
    pub(super) startup: Startup,
    pub(super) keys: Keys,
    pub(super) watches: Watches,
    pub(super) members: Members,
    pub(super) maintenance: Maintenance,
}

impl Etcd {
    /// For a node with these options. Its background tasks end when no call or clone is left.
    pub fn new(handle: Handle, options: &NodeOptions) -> Self {
        let (default_group, config) = (options.default_group(), &options.etcd);
        handle.internal().cluster().reserve_groups(default_group);
        default_group.inspect(|it| handle.internal().set_default_group(*it));
        let (groups, settings) = (&Arc::new(Groups::new(handle, options)), Settings::new(config));
        let quotas = groups.handle.internal().quotas();
        let etcd = Self {
            groups: Arc::clone(groups),
            startup: Startup::begin(options.timers.request_timeout),
            quotas: Quotas {
                calls: quotas.etcd_calls.clone(),
                watches: quotas.watches.clone(),
                passwords: Arc::new(Passwords::new(config.bcrypt_cost)),
            },
            keys: Keys::new(groups),
            watches: Watches::new(groups, config.progress_interval()),
            meter: Arc::new(methods::meter(config.quota_bytes)),
            members: Members::new(groups, options),
            maintenance: Maintenance::new(groups, settings),
        };
        upkeep::start(groups);
        flags::start(groups, config);
        quota::start(groups, settings);
        history::keep(groups, settings, &options.data);
        etcd
    }

    /// A whole etcd for a tenant's `groups`. Each part decides what it shares with the node's.
    pub(super) fn for_tenant(&self, groups: &Arc<Groups>, dialled: Option<Dialled>) -> Self {
        Self {
            groups: Arc::clone(groups),
            quotas: self.quotas.clone(),
            meter: Arc::clone(&self.meter),
            startup: self.startup,
            keys: Keys::new(groups),
            watches: self.watches.for_tenant(groups),
            members: self.members.for_tenant(groups, dialled),
            maintenance: self.maintenance.for_tenant(groups),
        }
    }

    /// What the metrics with etcd's names are made of.
    pub fn meter(&self) -> Arc<EtcdMeter> {
        Arc::clone(&self.meter)
    }

    /// Before a login: a token of a key that is about to be replaced would end within seconds.
    pub async fn replace_due_key(&self, group: GroupId) -> Result<(), Status> {
        replace_key(&self.groups, &Asked::by_this_node(), group, false).await
    }
}
