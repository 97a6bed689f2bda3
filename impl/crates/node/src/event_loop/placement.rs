//! Passes the commands of the catalog's controller to the handlers.

use super::EventLoop;
use crate::command::ClusterCommand;
use roadstead_spec::cluster::may_adopt;
use std::sync::Arc;
use tokio::sync::oneshot;

impl EventLoop {
    pub(super) fn cluster_command(&mut self, command: ClusterCommand) {
        let catalog = Arc::clone(&self.catalog);
        match command {
            ClusterCommand::Inventory(since, reply) => {
                // A poll follows each change of the catalog.
                self.port.set_version(catalog.version());
                self.record_catalog();
                self.follow_purges();
                let _ = reply.send(Box::new(self.status_view().inventory(since)));
            }
            ClusterCommand::Act(action, reply) => {
                let record = catalog.read(|it| it.intent.groups().get(&action.group).cloned());
                let replica = self.status_view().replica(action.group);
                self.group_handler().act(action, record.flatten(), replica, reply);
            }
            ClusterCommand::Found(options, heard, reply) => {
                if heard.is_none_or(|it| may_adopt(&it, &self.status_view().node_report())) {
                    self.group_handler().found(options, reply);
                }
            }
            ClusterCommand::Check(options, reply) => {
                _ = reply.send(self.group_handler().check(&options))
            }
            ClusterCommand::AddPeers { returned } => {
                self.peer_handler().add_peers(&catalog, &returned)
            }
            ClusterCommand::Forget(node) => self.peer_handler().forget(&catalog, node),
        }
    }

    /// Notes in the log that this node has a copy of the catalog, because the copy's file can be lost.
    pub(crate) fn record_catalog(&mut self) {
        if self.catalog.read(|_| ()).is_some()
            && let Some(change) = self.registry.plan_catalog()
        {
            self.workers.submit_change(change);
        }
    }

    /// Acts on the purges in this node's copy of the catalog. Called with each poll of the
    /// controller, and so at least once a second.
    fn follow_purges(&mut self) {
        for group in self.purge_handler().due() {
            // If the group is still being opened, the next call removes it.
            self.group_handler().remove(group, oneshot::channel().0);
        }
        self.purge_handler().erase_purged();
    }
}
