//! Lets the simulation watch what passes between the parts of a real node, and tamper with it.
//! Its oracles need the former, and its Byzantine members and injected bugs the latter.

use crate::event_loop::EventLoop;
use roadstead_net::port::PortEvent;
use roadstead_shard::{Input, Outputs, Shard};
use roadstead_store::{Backlog, Registry, Store, storage::RoundProbe};
use std::{cell::RefCell, rc::Weak};

/// Called by the event loop. No call may block.
pub trait Probe: RoundProbe {
    /// The store has recovered.
    fn opened(&self, store: &Store);
    /// Whether the node reports its watermarks. A Byzantine one would not give itself away.
    fn reports_watermarks(&self) -> bool;
    /// All groups are open, and the port accepts connections.
    fn running(&self, inspector: Inspector);
    /// The loop is about to handle an event of the port.
    fn port_event(&self, node: View<'_>, event: &PortEvent);
    /// The shard is about to take these inputs.
    fn before_turn(&self, node: View<'_>, inbox: &mut Vec<Input>, backlog: &mut Backlog);
    /// The loop is about to carry out these outputs.
    fn after_turn(&self, node: View<'_>, outputs: &mut Outputs);
}

/// The state of a node.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct View<'a> {
    /// Its groups.
    pub shard: &'a Shard,
    /// What it knows about groups and peers, including changes that are not durable yet.
    pub registry: &'a Registry,
}

/// Reads a node's state without waking it.
#[derive(Clone, Debug)]
pub struct Inspector(pub(crate) Weak<RefCell<EventLoop>>);

impl Inspector {
    /// `None` during a turn, and once the loop has ended.
    pub fn read<T>(&self, read: impl FnOnce(View<'_>) -> T) -> Option<T> {
        Some(read(self.0.upgrade()?.try_borrow().ok()?.inspect()))
    }
}

impl EventLoop {
    pub(crate) const fn inspect(&self) -> View<'_> {
        View { shard: &self.shard, registry: &self.registry }
    }
}
