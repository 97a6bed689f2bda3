//! A leader may change between a command's look at a group and its request for a transfer.

use crate::admin::{add, cluster, roadstead};
use roadstead::api::types::{ErrorCode, NextLeader};
use std::process::Output;

/// Who leads among played nodes.
#[derive(Default)]
pub(crate) struct Leadership {
    leader: u32,
    term: u64,
    /// It is elected when the first request for a transfer arrives.
    next: Option<u32>,
    /// The former leader has left the group by then.
    is_removed: bool,
    /// For so many looks at the group nobody leads.
    leaderless: usize,
    /// What the leader answers in place of a transfer.
    refusal: Option<&'static str>,
    /// The nodes that got a request.
    asked: Vec<u32>,
}

impl Leadership {
    pub(crate) fn of(leader: u32) -> Self {
        Self { leader, term: 1, ..Self::default() }
    }

    pub(crate) fn look(&mut self) -> (Option<u32>, u64) {
        self.leaderless = self.leaderless.saturating_sub(1);
        ((self.leaderless == 0).then_some(self.leader), self.term)
    }

    pub(crate) fn transfer(
        &mut self,
        asked: u32,
        body: &[u8],
    ) -> Result<u32, (ErrorCode, &'static str)> {
        self.asked.push(asked);
        if let Some(next) = self.next.take() {
            (self.leader, self.term, self.leaderless) = (next, self.term + 1, 5);
            if self.is_removed {
                return Err((ErrorCode::NoSuchGroup, "the group is not on this node"));
            }
        }
        if self.leader != asked || self.leaderless > 0 {
            return Err((ErrorCode::Unavailable, "this node does not lead the group"));
        }
        let NextLeader { to } = serde_json::from_slice(body).unwrap();
        self.refusal.map_or(Ok(to), |why| Err((ErrorCode::Unavailable, why)))
    }
}

/// The output of `group lead`, and the nodes that it has asked for a transfer.
fn run(leadership: Leadership) -> (Output, Vec<u32>) {
    let nodes = cluster();
    add(&nodes);
    *nodes[0].leadership.lock().unwrap() = leadership;
    let output = roadstead(&nodes[0], &["group", "lead", "9", "--to", "1"]);
    (output, nodes[0].leadership.lock().unwrap().asked.clone())
}

#[test]
fn the_next_leader_is_asked_also_if_it_is_the_same_node() {
    for next in [3, 2] {
        let (output, asked) = run(Leadership { next: Some(next), ..Leadership::of(2) });
        assert!(output.status.success(), "{output:?}");
        assert_eq!(asked, [2, next]);
    }
}

#[test]
fn the_successor_of_a_removed_leader_is_asked() {
    let (output, asked) = run(Leadership { next: Some(3), is_removed: true, ..Leadership::of(2) });
    assert!(output.status.success(), "{output:?}");
    assert_eq!(asked, [2, 3]);
}

#[test]
fn a_leader_that_refuses_is_not_asked_again() {
    let (output, asked) =
        run(Leadership { refusal: Some("node 1 is stopping"), ..Leadership::of(2) });
    let explains = String::from_utf8_lossy(&output.stderr).contains("node 1 is stopping");
    assert!(output.status.code() == Some(1) && explains, "{output:?}");
    assert_eq!(asked, [2]);
}
