//! `roadstead group list`.

use crate::{
    admin::Admin,
    block_on,
    copies::{ask_each, newest},
    endpoints::Endpoints,
    failure::Failure,
    nodes::addresses,
    output::{Output, lines, table},
};
use roadstead_base::api_types::{GroupList, GroupStatus};
use serde::Serialize;
use std::collections::BTreeMap;

/// What `--json` prints.
#[derive(Serialize)]
struct Listed {
    /// Of the first endpoint that answers.
    #[serde(flatten)]
    here: GroupList,
    /// The groups that only other nodes have, each as the member that knows most sees it.
    elsewhere: Vec<GroupStatus>,
}

pub(super) fn run(endpoints: &Endpoints, output: Output) -> Result<(), Failure> {
    let admin = Admin::reader(endpoints)?;
    let listed = block_on(async {
        let (_, here): (_, GroupList) = admin.get_any(endpoints, "/v1/groups").await?;
        let mut others = addresses(&admin, endpoints).await?;
        others.remove(&here.node);
        let others = ask_each::<GroupList>(&admin, &others, "/v1/groups").await;
        output.warn_of_silent(&others.silent, "groups that no other node has are not listed");
        let mut copies = BTreeMap::<i32, Vec<GroupStatus>>::new();
        for copy in others.said.into_values().flat_map(|list| list.groups) {
            if here.groups.binary_search_by_key(&copy.id, |it| it.id).is_err() {
                copies.entry(copy.id).or_default().push(copy);
            }
        }
        let elsewhere = copies.values().filter_map(|it| newest(it.iter()).cloned()).collect();
        Ok(Listed { here, elsewhere })
    })?;
    output.value(&listed, text)
}

fn text(Listed { here, elsewhere }: &Listed) -> String {
    let roles = here.groups.iter().map(|it| (it, format!("{:?}", it.role).to_lowercase()));
    let mut rows = Vec::from_iter(roles.chain(elsewhere.iter().map(|it| (it, "-".to_owned()))));
    rows.sort_by_key(|(group, _)| group.id);
    let mut table =
        table(&[">GROUP", ">GENERATION", "SERVICE", "PROTOCOL", "MEMBERS", "LEADER", "ROLE HERE"]);
    for (group, role) in rows {
        let members: Vec<String> = group.members.iter().map(ToString::to_string).collect();
        table.add_row([
            group.id.to_string(),
            group.generation.to_string(),
            group.service.clone(),
            group.consensus_protocol.clone(),
            members.join(","),
            group.leader.map_or("none".to_owned(), |leader| format!("node {leader}")),
            role,
        ]);
    }
    let further = match elsewhere.len() {
        0 => String::new(),
        count => format!(", {count} only on other nodes"),
    };
    format!("{} groups on node {}{further}\n{}", here.groups.len(), here.node, lines(&table))
}
