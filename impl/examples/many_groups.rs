//! A hundred groups on three nodes: one key-value store per tenant, each with a log and a leader of
//! its own.
//!
//! `cargo run --example many_groups`

mod nodes;

use roadstead::{
    GroupId, GroupOptions, NodeId,
    client::{Client, ClientOptions, KvClient},
    service::kv::PutRequest,
};
use std::{collections::BTreeMap, error::Error};
use tokio::task::JoinSet;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = nodes::three_nodes().await?;
    let tenants: Vec<GroupId> = (1..=100).filter_map(GroupId::new).collect();
    for node in &nodes {
        for &tenant in &tenants {
            let members = [NodeId(1), NodeId(2), NodeId(3)];
            node.open_group_of_service(GroupOptions::raft(tenant, "kv", &members))
                .await?
                .into_group()?;
        }
    }

    // One client for all groups. It finds the leader of each, over one connection per node.
    let client =
        Client::new(ClientOptions::of(nodes.iter().map(|node| node.local_addr().to_string())));
    let mut writes = JoinSet::new();
    for &tenant in &tenants {
        let kv = KvClient::new(client.group(tenant));
        writes.spawn(
            async move { kv.put(PutRequest::new("name", format!("tenant {tenant}"))).await },
        );
    }
    while let Some(written) = writes.join_next().await {
        written??;
    }

    let mut leads = BTreeMap::new();
    for group in nodes[0].groups().await {
        *leads.entry(group.leader).or_insert(0) += 1;
    }
    println!("groups led by each node: {leads:?}");
    assert_eq!(leads.values().sum::<usize>(), tenants.len());
    Ok(())
}

#[test]
fn it_runs() -> Result<(), Box<dyn Error>> {
    main()
}
