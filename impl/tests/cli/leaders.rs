//! A leader may change between a command's look at a group and its request for a transfer.

use crate::admin::{ADD, cluster, roadstead};
use roadstead::api::types::NextLeader;
use std::{collections::VecDeque, process::Output};

const COMMANDS: [&str; 3] = ["group lead 9 --to 1", "node drain 2", "group balance --leaders-only"];

/// Who leads among played nodes.
#[derive(Default)]
pub(crate) struct Leadership {
    pub(crate) leader: Option<u32>,
    /// One of these leads just before each request for a transfer arrives.
    coming: VecDeque<Option<u32>>,
    /// What the leader answers in place of a transfer.
    refusal: Option<&'static str>,
    /// The nodes that got a request.
    asked: Vec<u32>,
}

impl Leadership {
    pub(crate) fn of(leader: u32) -> Self {
        Self { leader: Some(leader), ..Self::default() }
    }

    pub(crate) fn transfer(&mut self, asked: u32, body: &[u8]) -> Result<u32, &'static str> {
        self.asked.push(asked);
        self.leader = self.coming.pop_front().unwrap_or(self.leader);
        if self.leader != Some(asked) {
            return Err("this node does not lead the group");
        }
        let NextLeader { to } = serde_json::from_slice(body).unwrap();
        self.refusal.map_or_else(|| Ok(*self.leader.insert(to)), Err)
    }
}

/// The command's output, and the nodes that it has asked for a transfer.
fn run(command: &str, leadership: Leadership) -> (Output, Vec<u32>) {
    let node = cluster().remove(0);
    roadstead(&node, ADD);
    *node.leadership.lock().unwrap() = leadership;
    let output = roadstead(&node, &Vec::from_iter(command.split(' ')));
    (output, node.leadership.lock().unwrap().asked.clone())
}

#[test]
fn the_next_leader_is_asked_also_after_an_election() {
    for command in COMMANDS {
        let coming = [None, Some(3)].into();
        let (output, asked) = run(command, Leadership { coming, ..Leadership::of(2) });
        assert!(output.status.success(), "{command}: {output:?}");
        assert_eq!(asked, [2, 2, 3], "{command}");
    }
}

#[test]
fn a_leader_that_refuses_is_not_asked_again() {
    for command in COMMANDS {
        let refusal = Some("node 1 is stopping");
        let (output, asked) = run(command, Leadership { refusal, ..Leadership::of(2) });
        let explains = String::from_utf8_lossy(&output.stderr).contains("node 1 is stopping");
        assert!(output.status.code() == Some(1) && explains, "{command}: {output:?}");
        assert_eq!(asked, [2], "{command}");
    }
}
