//! What a node owes whoever waits for it. A client that is left waiting gets "unknown" at its
//! deadline, which no history contradicts. So the requests to Raft groups are followed through the
//! inputs and outputs of each turn, and the turn that learns an outcome must answer.

use super::probe::group_at;
use bytes::Bytes;
use roadstead::{
    api::types::Role,
    service::kv::{self, decode},
};
use roadstead_applier::{Done, Outcome};
use roadstead_node::probe::View;
use roadstead_shard::{Input, Operation, Outputs, ReplyTo, Request, Response};
use roadstead_spec::{
    GroupId, Index, NodeId,
    wire::{
        self, Header, MessageType, Version,
        body::{Consistency, Forward, ForwardResponse},
        next_frame,
    },
};
use roadstead_store::{Append, Protocol, Write};
use std::collections::{BTreeMap, BTreeSet};

/// How far a request has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// A write that only one client can have sent, so that its bytes tell where it goes.
    Arrived,
    /// Any other write; or a read that the leader may answer, in an order of its own.
    Untraced,
    /// The node has appended it as leader.
    Proposed(Index),
    /// It went to a leader, with this boot and number.
    Forwarded(NodeId, (u64, u64)),
    /// A linearizable read.
    Read,
    /// The node has learned this in the turn that is running.
    Due(&'static str),
}

#[derive(Debug)]
struct Waiter {
    node: NodeId,
    group: GroupId,
    command: Bytes,
    stage: Stage,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Owed {
    /// By node and token; tokens grow.
    waiters: BTreeMap<(NodeId, u64), Waiter>,
    /// The requests of clients. A node makes others for itself, which need not be unique.
    followed: BTreeSet<Bytes>,
    /// What any node has appended at an index.
    entries: BTreeMap<(GroupId, Index), Vec<Bytes>>,
}

impl Owed {
    pub(super) fn follow(&mut self, asked: &Operation) {
        self.followed.insert(asked.payload().clone());
    }

    /// A request is in a node's inbox.
    fn asked(&mut self, token: u64, node: NodeId, group: GroupId, asked: &Operation) {
        let stage = match asked {
            Operation::Query { consistency: Consistency::Stale, .. } => return,
            Operation::Query { .. } => Stage::Read,
            Operation::Write(command) => match decode::<kv::Request>(command) {
                Ok(kv::Request::DeleteRange(_)) => Stage::Untraced,
                _ => Stage::Arrived,
            },
            Operation::Numbered(_) => Stage::Untraced,
        };
        self.waiters
            .insert((node, token), Waiter { node, group, command: asked.payload().clone(), stage });
    }

    /// A node's process is gone.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.waiters.retain(|_, waiter| waiter.node != node);
    }

    /// A turn is about to take the inbox.
    pub(super) fn before_turn(&mut self, node: NodeId, view: View<'_>, inbox: &[Input]) {
        for input in inbox {
            match input {
                Input::Local {
                    group,
                    request: Request { operation, reply: ReplyTo::Local(token), .. },
                } if self.followed.contains(operation.payload())
                    && view
                        .registry
                        .group(*group)
                        .is_some_and(|it| it.protocol == Protocol::Raft) =>
                {
                    self.asked(*token, node, *group, operation);
                }
                Input::PeerDown(peer) | Input::AnswersLost(peer) => {
                    self.settle(
                        node,
                        "the connection with the leader broke",
                        |_, stage| matches!(stage, Stage::Forwarded(to, _) if to == *peer),
                    );
                }
                Input::PeerFrames { peer, frames } => {
                    for frame in frames {
                        if let Header::Extended(header) = frame.header
                            && header.message_type == MessageType::ForwardResponse
                            && let Ok((_, it)) = ForwardResponse::decode(&header, &frame.body)
                        {
                            let asked = Stage::Forwarded(*peer, (it.origin_boot, it.request));
                            self.settle(node, "the leader has responded", |group, stage| {
                                (group, stage) == (header.group, asked)
                            });
                        }
                    }
                }
                Input::Done(all) => {
                    for done in all {
                        if let Done::Group(key, Outcome::Applied { through, .. }) = done {
                            let (group, last) = (group_at(view, key.local), through.index);
                            self.settle_entries(node, group, "its entry is applied", |it| {
                                it <= last
                            });
                        }
                    }
                }
                _ => {}
            }
        }
    }

    /// The turn is over.
    ///
    /// # Errors
    /// An answer that it owes and did not give, or that is another request's.
    pub(super) fn after_turn(
        &mut self,
        node: NodeId,
        view: View<'_>,
        outputs: &Outputs,
    ) -> Result<(), String> {
        for submission in &outputs.submissions {
            let group = group_at(view, submission.local);
            match &submission.write {
                Write::Persist { truncate_from, append, .. } => {
                    if let Some(from) = truncate_from {
                        self.settle_entries(node, group, "its entry is truncated", |it| {
                            it >= *from
                        });
                    }
                    if let Some((group, append)) = group.zip(append.as_ref()) {
                        self.appended(node, view, group, append);
                    }
                }
                Write::Install { at, keep_suffix, .. } => {
                    let is_gone = |index| !keep_suffix || index <= at.index;
                    self.settle_entries(node, group, "a snapshot replaced its entry", is_gone);
                }
                _ => {}
            }
        }
        if self.waiters.values().any(|it| it.node == node) {
            for ((to, _), frames) in &outputs.peers {
                self.sent(node, *to, &wire::unbatch(frames).map_err(|it| it.to_string())?);
            }
        }
        for (token, response) in &outputs.local {
            self.answered((node, *token), response)?;
        }
        self.waiters.values().try_for_each(|waiter| match waiter.stage {
            Stage::Due(why) => {
                Err(format!("a client of group {} gets no response, although {why}", waiter.group))
            }
            _ => Ok(()),
        })
    }

    fn appended(&mut self, node: NodeId, view: View<'_>, group: GroupId, append: &Append) {
        for (index, entry) in (append.first.0..).map(Index).zip(&append.entries) {
            let known = self.entries.entry((group, index)).or_default();
            if !known.contains(&entry.payload) {
                known.push(entry.payload.clone());
            }
            // A write that went to a leader with the legacy header comes back as its entry.
            let is_own = || {
                let status = view.shard.reports().status(group);
                status.is_some_and(|it| it.role == Role::Leader && it.epoch == entry.term.0)
            };
            if let Some(waiter) = self.arrived(node, &entry.payload).filter(|_| is_own()) {
                waiter.stage = Stage::Proposed(index);
            }
        }
    }

    fn sent(&mut self, node: NodeId, to: NodeId, mut frames: &[u8]) {
        while let Ok(Some(span)) = next_frame(Version::Extended, frames, &wire::Limits::default()) {
            if let Header::Extended(header) = span.header
                && header.message_type == MessageType::Relay
            {
                // The bytes of a read do not tell whose it is.
                let read = (node, header.group, Stage::Read);
                let reads = self.waiters.values_mut();
                reads
                    .filter(|it| (it.node, it.group, it.stage) == read)
                    .for_each(|it| it.stage = Stage::Untraced);
            }
            if let Header::Extended(header) = span.header
                && header.message_type == MessageType::Forward
                && let Ok((_, forward)) = Forward::decode(&header, &frames[span.body.clone()])
                && let Some(waiter) = self.arrived(node, forward.command)
            {
                waiter.stage = Stage::Forwarded(to, (forward.origin_boot, forward.request));
            }
            frames = &frames[span.len()..];
        }
    }

    fn answered(&mut self, token: (NodeId, u64), response: &Response) -> Result<(), String> {
        let Some(Waiter { node, group, command, stage }) = self.waiters.remove(&token) else {
            return Ok(());
        };
        match response {
            Response::Committed { index, .. }
                if !self.entries.get(&(group, *index)).is_some_and(|it| it.contains(&command)) =>
            {
                return Err(format!(
                    "a client of group {group} is told that its write is entry {index}, but that \
                     entry is a different write"
                ));
            }
            // What confirms a read confirms all that came before it.
            Response::Answered { .. } if stage == Stage::Read => {
                let earlier = self.waiters.range_mut(..token).map(|(_, waiter)| waiter);
                earlier
                    .filter(|it| (it.node, it.group, it.stage) == (node, group, Stage::Read))
                    .for_each(|it| it.stage = Stage::Due("a later read got one"));
            }
            _ => {}
        }
        Ok(())
    }

    fn arrived(&mut self, node: NodeId, command: &[u8]) -> Option<&mut Waiter> {
        let mut waiters = self.waiters.values_mut();
        waiters.find(|it| it.node == node && it.stage == Stage::Arrived && it.command == command)
    }

    fn settle_entries(
        &mut self,
        node: NodeId,
        group: Option<GroupId>,
        why: &'static str,
        is_such: impl Fn(Index) -> bool,
    ) {
        self.settle(node, why, |of, stage| {
            Some(of) == group && matches!(stage, Stage::Proposed(index) if is_such(index))
        });
    }

    fn settle(
        &mut self,
        node: NodeId,
        why: &'static str,
        is_such: impl Fn(GroupId, Stage) -> bool,
    ) {
        let such = self.waiters.values_mut().filter(|it| it.node == node);
        such.filter(|it| is_such(it.group, it.stage)).for_each(|it| it.stage = Stage::Due(why));
    }
}
