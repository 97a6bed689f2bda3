//! A group grows from one member to three, and its founder leaves.
//!
//! `cargo run --example members`

mod nodes;

use roadstead::{GroupId, GroupOptions, NodeId, node::Role};
use std::error::Error;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = nodes::three_nodes().await?;
    let id = GroupId::new(1).ok_or("an id")?;
    // All nodes have the service `kv`, so they can join without opening the group first.
    let group = nodes[0]
        .open_group_of_service(GroupOptions::raft(id, "kv", &[NodeId(1)]))
        .await?
        .into_group()?;
    group.leadership().await?;

    let mut events = nodes[2].handle().events().await.ok_or("node 3 runs")?;
    let members = group.members().await?;
    group.change_members(members.with_voter(NodeId(2)).with_voter(NodeId(3))).await?;
    while events.next().await.is_some_and(|state| state.role != Role::Follower) {}

    group.transfer_leadership(NodeId(3)).await?;
    let group = nodes[2].group(id).await.ok_or("node 3 has the group")?;
    group.leadership().await?;
    group.change_members(group.members().await?.without(NodeId(1))).await?;
    assert_eq!(group.members().await?.voters(), [NodeId(2), NodeId(3)]);
    println!("{:?}", group.watch().await?.get());
    Ok(())
}

#[test]
fn it_runs() -> Result<(), Box<dyn Error>> {
    main()
}
