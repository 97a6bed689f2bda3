//! Checks that the founders of a PBFT group agree on their keys. Otherwise some would add it, and
//! the others would refuse it or begin another group under its id.

use super::add::is_raft;
use crate::{admin::Admin, copies::ask_each, failure::Failure, output::list};
use roadstead_api::types::{Approvals, GroupSpec};
use roadstead_base::settings::HostPort;

/// Nodes that do not answer, or have the group, are not judged.
pub(crate) async fn check_keys(
    admin: &Admin,
    founders: &[(u32, HostPort)],
    spec: &GroupSpec,
) -> Result<(), Failure> {
    if is_raft(spec) {
        return Ok(());
    }
    let path = format!("/v1/groups/{}/approvals", spec.id);
    let mut said =
        ask_each::<Approvals>(admin, &founders.iter().cloned().collect(), &path).await.said;
    said.retain(|_, it| !it.configured.is_empty());
    for member in &spec.members {
        let own = said.get(member).and_then(|it| it.configured.get(member));
        let lacks = |it: &&Approvals| {
            it.configured.get(member).is_none_or(|key| own.is_some_and(|own| own != key))
        };
        let lacking = Vec::from_iter(said.values().filter(lacks).map(|it| it.node));
        if !lacking.is_empty() {
            return Err(Failure::refused(format!(
                "group {}: the key of node {member} is missing or different on node {}, so nothing \
                 was added; choose other --members, or configure a [[peer]] for node {member} on \
                 those nodes with key = \"{}\" and restart them one by one",
                spec.id,
                list(&lacking),
                own.map_or("ed25519:…", String::as_str),
            )));
        }
    }
    Ok(())
}
