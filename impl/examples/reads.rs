//! Two kinds of reads: linearizable ones see every acknowledged write, stale ones ask nobody else.
//!
//! `cargo run --example reads`

mod nodes;

use bytes::Bytes;
use roadstead::{
    Command, GroupId, GroupOptions, NodeId, StateMachine, StateMachineError, StateRead, StateWrite,
};
use std::error::Error;

/// Remembers the last command.
struct Register;

impl StateMachine for Register {
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            state.put(Bytes::from_static(b"value"), command.payload.clone());
            answers.push(Bytes::new());
        }
        Ok(())
    }

    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(state.get(b"value")?.unwrap_or_default())
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = nodes::three_nodes().await?;
    let options =
        GroupOptions::raft(GroupId::DEFAULT, "register", &[NodeId(1), NodeId(2), NodeId(3)]);
    let mut members = Vec::new();
    for node in &nodes {
        members.push(node.open_group(options.clone(), || Register).await?.into_group()?);
    }

    members[0].write("new").await.answer()?;
    for member in &members {
        // Waits until the leader has confirmed that it leads, and until this member has applied the
        // write.
        assert_eq!(member.query("").await.answer()?, "new");
    }

    members[0].write("newer").await.answer()?;
    let stale = members[2].query_stale("").await.answer()?; // the state of node 3, as it is now
    println!("node 3 has {stale:?}, and will have \"newer\" soon");
    assert!(stale == "new" || stale == "newer");
    Ok(())
}

#[test]
fn it_runs() -> Result<(), Box<dyn Error>> {
    main()
}
