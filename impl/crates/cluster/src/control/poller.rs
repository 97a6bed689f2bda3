//! Follows one node's inventory for the controller.

use super::{
    ClusterHandle,
    agent::HOLD,
    controller::Event,
    message::{Controller, Message, Reply, send},
};
use crate::catalog::{Cursor, Inventory};
use roadstead_env::rt::time::sleep;
use roadstead_spec::NodeId;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

const TIMEOUT: Duration = HOLD.saturating_add(Duration::from_secs(3));
/// Changes within this time travel together.
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_AFTER_SILENCE: Duration = Duration::from_millis(250);
/// Twice the most groups that a node can have. A peer that lies could go on forever.
const REPLICAS_MAX: usize = 2_000_000;

/// All that has changed on a node since a cursor. Fails if the node has restarted since.
pub(super) async fn fetch(
    handle: &ClusterHandle,
    node: NodeId,
    from: Option<Controller>,
    mut since: Cursor,
) -> Result<Box<Inventory>, Reply> {
    let mut replicas = Vec::new();
    while replicas.len() < REPLICAS_MAX {
        let mut page = match send(handle, node, Message::Poll { from, since }, TIMEOUT).await {
            Reply::Inventory(page) => page,
            other => return Err(other),
        };
        if since != Cursor::default() && page.cursor.session != since.session {
            break;
        }
        let is_last = !page.has_more || page.replicas.is_empty();
        replicas.append(&mut page.replicas);
        if is_last {
            page.replicas = replicas;
            return Ok(page);
        }
        since = page.cursor;
    }
    Err(Reply::Silence)
}

pub(super) async fn run(
    handle: ClusterHandle,
    node: NodeId,
    controller: watch::Receiver<Controller>,
    events: mpsc::Sender<Event>,
) {
    let (mut since, mut was_silent) = (Cursor::default(), false);
    while controller.has_changed().is_ok() {
        let from = *controller.borrow();
        let inventory = fetch(&handle, node, Some(from), since).await.ok();
        let is_silent = inventory.is_none();
        since = inventory.as_ref().map(|it| it.cursor).unwrap_or_default();
        if !(is_silent && was_silent) {
            let _ = events.send(Event::Polled(node, inventory)).await;
        }
        was_silent = is_silent;
        sleep(if is_silent { PAUSE_AFTER_SILENCE } else { PAUSE }).await;
    }
}
