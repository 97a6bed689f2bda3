//! The copies of a group on the nodes of a cluster. Copies with one id need not be one group: a
//! node may still have an older generation, or the incarnation from before a recovery.

use super::admin::Admin;
use crate::{
    api::types::{GroupStatus, Role},
    config::HostPort,
};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use tokio::task::JoinSet;

/// The incarnation that commands mean by the id of these copies.
pub(super) fn current<'a>(copies: impl Iterator<Item = &'a GroupStatus>) -> Option<String> {
    let rank = |it: &&GroupStatus| (it.generation, it.role == Role::Leader, it.last_epoch, it.last);
    copies.max_by_key(rank).map(|it| it.incarnation.clone())
}

/// Asks all nodes at once, and leaves out those that refuse or do not answer.
pub(super) async fn ask_each<T: DeserializeOwned + Send + 'static>(
    admin: &Admin,
    nodes: &BTreeMap<u32, HostPort>,
    path: &str,
) -> BTreeMap<u32, T> {
    let mut questions = JoinSet::new();
    for (node, address) in nodes.clone() {
        let (admin, path) = (admin.clone(), path.to_owned());
        questions.spawn(async move { Some((node, admin.get(&address, &path).await.ok()?)) });
    }
    questions.join_all().await.into_iter().flatten().collect()
}
