//! Queries a group's replicas on all nodes and picks the newest. Replicas with one id need not be
//! one group: a node may still have an older generation, or the incarnation from before a recovery.

use super::admin::Admin;
use roadstead_api::types::{ErrorCode, GroupStatus, Role};
use roadstead_base::settings::HostPort;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use tokio::task::JoinSet;

/// The copy that knows most of the group that commands mean by the id of these copies.
pub(super) fn newest<'a>(copies: impl Iterator<Item = &'a GroupStatus>) -> Option<&'a GroupStatus> {
    copies.max_by_key(|it| (it.generation, it.role == Role::Leader, it.last_epoch, it.last))
}

/// The incarnation of the [`newest`] copy.
pub(super) fn current<'a>(copies: impl Iterator<Item = &'a GroupStatus>) -> Option<String> {
    newest(copies).map(|it| it.incarnation.clone())
}

/// What several nodes say to one question. A node that says that it lacks the group is in neither
/// part.
pub(super) struct Answers<T> {
    /// By node.
    pub(super) said: BTreeMap<u32, T>,
    /// The nodes that give no answer, or refuse to give one, ascending. They may have anything.
    pub(super) silent: Vec<u32>,
}

/// Asks all nodes at once.
pub(super) async fn ask_each<T: DeserializeOwned + Send + 'static>(
    admin: &Admin,
    nodes: &BTreeMap<u32, HostPort>,
    path: &str,
) -> Answers<T> {
    let mut questions = JoinSet::new();
    for (node, address) in nodes.clone() {
        let (admin, path) = (admin.clone(), path.to_owned());
        questions.spawn(async move { (node, admin.get(&address, &path).await) });
    }
    let mut answers = Answers { said: BTreeMap::new(), silent: Vec::new() };
    for (node, answer) in BTreeMap::from_iter(questions.join_all().await) {
        match answer {
            Ok(said) => drop(answers.said.insert(node, said)),
            Err(error) if error.code() == Some(ErrorCode::NoSuchGroup) => {}
            Err(_) => answers.silent.push(node),
        }
    }
    answers
}

/// Like [`ask_each`], but a hung node counts as silent without being asked. Do not poll with this:
/// it would never notice that the node is back.
pub(super) async fn ask_responsive<T: DeserializeOwned + Send + 'static>(
    admin: &Admin,
    nodes: &BTreeMap<u32, HostPort>,
    path: &str,
) -> Answers<T> {
    let (hung, others): (BTreeMap<_, _>, _) =
        nodes.clone().into_iter().partition(|(_, address)| admin.is_hung(address));
    let mut answers = ask_each(admin, &others, path).await;
    answers.silent.extend(hung.keys());
    answers.silent.sort_unstable();
    answers
}
