//! The key-value store that comes with Roadstead, on one node without a disk, and a client that
//! speaks to its port.
//!
//! `cargo run --example kv_in_memory`

use roadstead::{
    GroupId, GroupOptions, Launcher, NodeId, NodeOptions,
    client::{Client, ClientOptions, Consistency, KvClient},
    service::kv::{PutRequest, RangeRequest},
};
use std::error::Error;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let listen = "127.0.0.1:0".parse()?; // any free port
    let node = Launcher::bind(listen, NodeOptions::in_memory(NodeId(1), listen)).await?;
    node.open_group_of_service(GroupOptions::raft(GroupId::DEFAULT, "kv", &[NodeId(1)]))
        .await?
        .into_group()?;

    // The client may be in any process that reaches the port.
    let client = Client::new(ClientOptions::of([node.local_addr().to_string()]));
    let kv = KvClient::new(client.group(GroupId::DEFAULT));
    kv.put(PutRequest::new("port/hamburg", "open")).await?;
    kv.put(PutRequest::new("port/bremen", "closed")).await?;
    assert_eq!(kv.get("port/hamburg").await?.as_deref(), Some(&b"open"[..]));

    let ports = kv.range(RangeRequest::prefix("port/"), Consistency::Linearizable).await?;
    for item in &ports.kvs {
        println!(
            "{} = {}",
            String::from_utf8_lossy(&item.key),
            String::from_utf8_lossy(&item.value)
        );
    }
    assert_eq!(ports.count, 2);
    Ok(())
}

#[test]
fn it_runs() -> Result<(), Box<dyn Error>> {
    main()
}
