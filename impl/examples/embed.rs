//! A guest book that survives restarts: a node inside this program, with a state machine of its
//! own.
//!
//! `cargo run --example embed -- DIR NAME` adds a name and prints the book. Run it again: the
//! book has grown.

use bytes::Bytes;
use roadstead::{
    Command, GroupId, GroupOptions, Launcher, NodeId, NodeOptions, StateMachine, StateMachineError,
    StateRead, StateWrite,
};
use std::{error::Error, ops::ControlFlow, path::Path, time::Duration};

/// Guest n is stored under the key n: 8 bytes, big-endian. The number of guests is kept in memory.
#[derive(Debug, Default)]
struct GuestBook {
    guests: u64,
}

impl StateMachine for GuestBook {
    /// Rebuilds what is kept in memory: at the start, and again when a snapshot has replaced the
    /// data.
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.guests = 0;
        state.scan(b""..b"", &mut |_, _| {
            self.guests += 1;
            Ok(ControlFlow::Continue(()))
        })
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            self.guests += 1;
            state.put(Bytes::copy_from_slice(&self.guests.to_be_bytes()), command.payload.clone());
            answers.push(Bytes::from(format!("guest {}", self.guests)));
        }
        Ok(())
    }

    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        let mut book = Vec::new();
        state.scan(b""..b"", &mut |_, name| {
            book.extend_from_slice(&name);
            book.push(b'\n');
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(book.into())
    }
}

/// Starts a node, writes a name, reads the guest book and stops the node.
async fn visit(dir: &Path, name: &str) -> Result<String, Box<dyn Error>> {
    let listen = "127.0.0.1:0".parse()?; // any free port; the nodes of a cluster need fixed ones
    let node = Launcher::bind(listen, NodeOptions::new(NodeId(1), listen, dir)).await?;
    let options = GroupOptions::raft(GroupId::DEFAULT, "guest-book", &[NodeId(1)]);
    let group = node.open_group(options, GuestBook::default).await?.into_group()?;
    group.write(name.to_owned()).await.answer()?;
    let book = group.query("").await.answer()?;
    node.shutdown(Duration::from_secs(1)).await?;
    Ok(String::from_utf8_lossy(&book).into_owned())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, dir, name] = &arguments[..] else { return Err("usage: embed DIR NAME".into()) };
    print!("{}", visit(Path::new(dir), name).await?);
    Ok(())
}

#[tokio::test]
async fn the_address_book_survives_a_restart() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    assert_eq!(visit(folder.path(), "Ada").await?, "Ada\n");
    assert_eq!(visit(folder.path(), "Barbara").await?, "Ada\nBarbara\n");
    Ok(())
}
