//! Snapshots: the state becomes durable, and the log behind it goes. There is nothing to implement
//! in the state machine.
//!
//! `cargo run --example snapshots`

use bytes::Bytes;
use roadstead::{
    Command, Group, GroupId, GroupOptions, Launcher, NodeId, NodeOptions, StateMachine,
    StateMachineError, StateRead, StateWrite, config::Limits,
};
use std::{error::Error, path::Path, time::Duration};

/// Adds up numbers.
struct Sum;

impl StateMachine for Sum {
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            let sum = number(&self.query(b"", state)?) + number(&command.payload);
            state.put(Bytes::from_static(b"sum"), Bytes::from(sum.to_string()));
            answers.push(Bytes::new());
        }
        Ok(())
    }

    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(state.get(b"sum")?.unwrap_or_default())
    }
}

fn number(text: &[u8]) -> u64 {
    std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

async fn start(folder: &Path) -> Result<(Launcher, Group), Box<dyn Error>> {
    let listen = "127.0.0.1:0".parse()?;
    // By default a group takes a snapshot every 100,000 entries and keeps 10,000 for members that
    // were away.
    let limits = Limits { snapshot_keep_entries: 0, ..Limits::default() };
    let node = Launcher::bind(
        listen,
        NodeOptions { limits, ..NodeOptions::new(NodeId(1), listen, folder) },
    )
    .await?;
    let options = GroupOptions::raft(GroupId::DEFAULT, "sum", &[NodeId(1)]);
    let group = node.open_group(options, || Sum).await?.into_group()?;
    Ok((node, group))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let (node, group) = start(folder.path()).await?;
    for command in 1..=10 {
        group.write(command.to_string()).await.answer()?;
    }
    println!("the snapshot covers the log through entry {}", group.snapshot().await?);
    node.shutdown(Duration::from_secs(1)).await?;

    let (_node, group) = start(folder.path()).await?;
    let status = group.status().await.ok_or("the group is there")?;
    println!("the log begins at entry {}, and the sum is still there", status.first);
    assert!(status.first > 10);
    assert_eq!(group.query("").await.answer()?, "55");
    Ok(())
}

#[test]
fn it_runs() -> Result<(), Box<dyn Error>> {
    main()
}
