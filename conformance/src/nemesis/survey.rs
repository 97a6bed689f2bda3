//! What all nodes say of their replicas. The controller moves these, so only a group itself can tell
//! where they should be.

use super::{admin, target::Target};
use roadstead::api::types::GroupStatus;

/// The replicas of each node that responded, with its id.
#[derive(Debug)]
pub(super) struct Survey(Vec<(u32, GroupStatus)>);

impl Survey {
    /// `targets` are those of all nodes, in the order of their ids.
    pub(super) async fn of(targets: &[Target]) -> Self {
        let mut all = Vec::new();
        for (node, target) in (1..).zip(targets) {
            all.extend(admin::replicas(*target).await.into_iter().map(|status| (node, status)));
        }
        Self(all)
    }

    pub(super) fn replicas(&self, group: i32) -> impl Iterator<Item = (u32, &GroupStatus)> {
        self.0.iter().filter(move |(_, it)| it.id == group).map(|(node, it)| (*node, it))
    }

    pub(super) fn replica(&self, group: i32, node: u32) -> Option<&GroupStatus> {
        self.replicas(group).find(|it| it.0 == node).map(|it| it.1)
    }

    /// The replica that knows of the most committed entries.
    pub(super) fn newest(&self, group: i32) -> Option<&GroupStatus> {
        self.replicas(group).map(|it| it.1).max_by_key(|it| it.commit)
    }

    /// Whether a group has so many voters, and each of its members but `except` fulfils a condition.
    pub(super) fn has_members(
        &self,
        (group, voters): (i32, usize),
        except: Option<u32>,
        holds: impl Fn(&GroupStatus) -> bool,
    ) -> bool {
        self.newest(group).is_some_and(|newest| {
            let mut members = newest.everybody().into_iter().filter(|it| Some(*it) != except);
            newest.members.len() == voters
                && members.all(|node| self.replica(group, node).is_some_and(&holds))
        })
    }
}
