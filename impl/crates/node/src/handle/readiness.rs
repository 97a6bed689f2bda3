//! Decides whether this node is ready, and whether it is excluded from its cluster: either it knows
//! that it has left, or its peers reject it.

use crate::{Internal, conditions::Conditions};
use roadstead_shard::Condition;
use roadstead_spec::GroupId;
use std::mem::replace;
use tokio::sync::watch;

impl Internal<'_> {
    /// The condition of this node's member of a group, at least as new as any answer of it.
    pub fn condition(self, group: GroupId) -> Option<Condition> {
        self.0.node().condition(group)
    }

    /// Whether this node has a replica of the group that has not known a leader yet.
    pub fn awaits_first_leader(self, group: GroupId) -> bool {
        self.0.node().conditions.awaits_first_leader(group)
    }

    /// Whether [`Conditions::unready`] finds nothing, or the node is a spare.
    pub fn is_ready(self) -> bool {
        self.is_spare() || self.0.node().conditions.lock().unready().is_none()
    }

    /// Whether the node has no replica, but belongs to a cluster whose controller may give it some.
    /// It serves through its peers.
    pub fn is_spare(self) -> bool {
        let is_empty = self.0.node().conditions.lock().has_no_member();
        is_empty && self.0.node().has_spares() && !self.0.catalog().is_leaving()
    }

    /// Whether the node has no replica, because it was taken out of its groups or of the cluster.
    pub fn has_left(self) -> bool {
        self.0.node().has_left()
    }

    /// The group that serves etcd's clients.
    pub fn default_group(self) -> Option<GroupId> {
        self.0.node().conditions.lock().default_group()
    }

    /// Those of all members.
    pub fn conditions(self) -> Conditions {
        self.0.node().conditions.lock().clone()
    }

    /// Whether the peers reject this node, so that it will never find a leader for `group`; with
    /// `None`, for any group. A group that the node leads on its own needs no peer.
    pub fn is_rejected(self, group: Option<GroupId>) -> bool {
        let peers_reject = *self.0.rejection.borrow();
        peers_reject && !self.0.node().conditions.is_led_by(self.0.catalog().node, group)
    }

    /// Follows whether the node can serve nothing until an operator adds it. The watch ends when
    /// all receivers are dropped.
    pub fn watch_exclusion(self) -> watch::Receiver<bool> {
        let (mut conditions, mut rejection) =
            (self.0.node().conditions.subscribe(), self.0.rejection.subscribe());
        let (mut catalog, node) = (self.watch_catalog(), self.0.clone());
        let (sender, receiver) = watch::channel(false);
        // The node may have been removed before it started.
        catalog.mark_changed();
        roadstead_env::rt::spawn(async move {
            loop {
                tokio::select! {
                    biased;
                    () = sender.closed() => return,
                    _ = conditions.changed() => {}
                    _ = rejection.changed() => {}
                    _ = catalog.changed() => {}
                }
                let is_excluded = node.internal().has_left() || node.internal().is_rejected(None);
                if sender.send_if_modified(|it| replace(it, is_excluded) != is_excluded) {
                    if is_excluded {
                        tracing::warn!(
                            "refusing gRPC connections, because this node was removed from the \
                             cluster or has not been added yet; stop it, or add it"
                        );
                    } else {
                        tracing::info!("accepting gRPC connections again");
                    }
                }
            }
        });
        receiver
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::{detached, head, id, led_by, node_record, run};
    use roadstead_shard::Trouble;
    use std::time::Duration;

    #[test]
    fn an_exclusion_follows_conditions_the_catalog_and_the_peers() {
        run(async {
            let handle = detached();
            let mut exclusion = handle.internal().watch_exclusion();
            let mut next = async || {
                let limit = Duration::from_secs(60);
                roadstead_env::rt::time::timeout(limit, exclusion.changed())
                    .await
                    .unwrap()
                    .unwrap();
                *exclusion.borrow()
            };
            handle.set_condition(1, Some(led_by(None, Some(Trouble::Removed))));
            assert!(next().await);
            handle.set_catalog(head(1, 1), [node_record(0, "active")]);
            assert!(!next().await);
            handle.rejection.send_replace(true);
            assert!(next().await);
            handle.set_condition(2, Some(led_by(Some(handle.catalog().node.0), None)));
            assert!(!next().await);
        });
    }

    #[test]
    fn a_rejection_spares_only_the_groups_that_this_node_leads() {
        let handle = detached();
        let rejected = || {
            [Some(id(1)), Some(id(2)), Some(id(3)), None]
                .map(|it| handle.internal().is_rejected(it))
        };
        handle.set_condition(1, Some(led_by(None, None)));
        assert_eq!(rejected(), [false; 4]);
        handle.rejection.send_replace(true);
        assert_eq!(rejected(), [true; 4]);
        handle.set_condition(2, Some(led_by(Some(handle.catalog().node.0), None)));
        assert_eq!(rejected(), [true, false, true, false]);
        handle
            .set_condition(2, Some(led_by(Some(handle.catalog().node.0), Some(Trouble::Removed))));
        assert_eq!(rejected(), [true; 4]);
    }
}
