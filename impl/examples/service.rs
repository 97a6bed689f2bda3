//! A service of your own, by name. The node opens its groups at each start, and
//! `roadstead group add` can add more once the cluster has a catalog.
//!
//! `cargo run --example service`

use bytes::Bytes;
use roadstead::{
    Command, GroupId, GroupOptions, Launcher, NodeId, NodeOptions, StateMachine, StateMachineError,
    StateRead, StateWrite, node::Services,
};
use std::{error::Error, path::Path, time::Duration};

/// Hands out numbers, each once.
struct Sequence;

impl StateMachine for Sequence {
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for _ in commands {
            let next = self.query(b"", state)?;
            state.put(Bytes::from_static(b"last"), next.clone());
            answers.push(next);
        }
        Ok(())
    }

    /// The number that comes next.
    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        let last = state.get(b"last")?.unwrap_or_default();
        let last: u64 =
            std::str::from_utf8(&last).ok().and_then(|text| text.parse().ok()).unwrap_or(0);
        Ok(Bytes::from((last + 1).to_string()))
    }
}

async fn start(folder: &Path) -> Result<Launcher, Box<dyn Error>> {
    let listen = "127.0.0.1:0".parse()?;
    let services = Services::default().with("sequence", || Box::new(Sequence));
    Ok(Launcher::bind(
        listen,
        NodeOptions { services, ..NodeOptions::new(NodeId(1), listen, folder) },
    )
    .await?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let node = start(folder.path()).await?;
    let group = node
        .open_group_of_service(GroupOptions::raft(GroupId::DEFAULT, "sequence", &[NodeId(1)]))
        .await?
        .into_group()?;
    assert_eq!(group.write("").await.answer()?, "1");
    assert_eq!(group.write("").await.answer()?, "2");
    node.shutdown(Duration::from_secs(1)).await?;

    // The node reopens the groups of registered services by itself.
    let node = start(folder.path()).await?;
    let group = node.group(GroupId::DEFAULT).await.ok_or("the group is there after a restart")?;
    assert_eq!(group.write("").await.answer()?, "3");
    println!("three numbers in two runs of the node");
    Ok(())
}

#[test]
fn it_runs() -> Result<(), Box<dyn Error>> {
    main()
}
