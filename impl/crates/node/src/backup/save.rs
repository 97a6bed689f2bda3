//! Takes the [`Export`] of a local replica.

use super::{Backups, Requester};
use crate::{
    command::Command,
    export::{Position, View},
    local_node::LocalNode,
};
use roadstead_backup::{
    Export, Fault,
    file::{Record, Writer},
};
use roadstead_base::{
    response::Response,
    restore::{self, Progress},
};
use roadstead_env::rt::time::{Instant, sleep};
use roadstead_kv::journal;
use roadstead_spec::{GroupId, wire::body::Consistency};
use std::{
    io::{self, Write},
    sync::Arc,
    time::Duration,
};
use tokio::sync::OwnedSemaphorePermit;

/// How long a member may take to show all that its group has acknowledged.
const CATCH_UP_TIME: Duration = Duration::from_secs(4);
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// A group that is about to be saved.
#[derive(Debug)]
pub struct Saving {
    /// Its data.
    pub export: Export,
    /// Whether clients have ever written to it.
    pub(super) is_used: bool,
    pub(super) position: Position,
    /// Known only for the archiver.
    pub(super) journal: journal::Position,
}

impl Backups {
    pub(super) async fn save_for(
        &self,
        requester: Requester,
        group: GroupId,
        consistency: Consistency,
    ) -> Result<(Saving, Option<Export>), Fault> {
        let failed = |why: String| Fault::Transient(format!("group {group}: {why}"));
        let busy = || failed("the node is busy with other backups, or is shutting down".to_owned());
        // A replica that was created for a restore would pass for an empty group.
        if !self.try_unreserve(group).await {
            return Err(failed(restore::CLOSED.to_owned()));
        }
        let span = if let Requester::Archiver(span) = requester { Some(span) } else { None };
        let turn = self.shared.turns(requester).try_acquire_owned().map_err(|_| busy())?;
        let (begun, query) = (Instant::now(), crate::router::neutral_query(consistency));
        let is_stale = consistency == Consistency::Stale;
        let response = if is_stale {
            self.node().request_as_node(None, group, query, CATCH_UP_TIME).await
        } else {
            self.node().submit(group, query, CATCH_UP_TIME).await.into()
        };
        let (least, answer) = match response {
            Response::Answered { applied, answer, .. } => (applied, answer),
            Response::Rejected(why) => return Err(failed(why.to_string())),
            Response::Committed { .. } | Response::Unknown { .. } => return Err(busy()),
        };
        let is_used = Progress::decode(&answer) != Some(Progress::NotBegun);
        // The leader answers for a member that lags.
        loop {
            let export =
                self.node().export(group).await.map_err(|it| Fault::Transient(it.to_string()))?;
            let View { mut export, second, position, journal } = self
                .node()
                .ask(|reply| Command::View { group, export: export.map(Box::new), span, reply })
                .await
                .unwrap_or_else(|| Err(busy()))?;
            if position.applied >= least.0 || is_stale {
                export.provenance.iter_mut().for_each(|it| it.is_stale = is_stale);
                let turn = Arc::new(turn);
                let guard = |export| guarded(export, self.node().clone(), Arc::clone(&turn));
                return Ok((
                    Saving { export: guard(export), is_used, position, journal },
                    second.map(guard),
                ));
            } else if begun.elapsed() >= CATCH_UP_TIME {
                return Err(failed("this member lags behind the others".to_owned()));
            }
            sleep(LOOK_AGAIN).await;
        }
    }

    /// Takes a view of this node's member of a group. A linearizable one has all that the group has
    /// acknowledged before.
    pub async fn save(&self, group: GroupId, consistency: Consistency) -> Result<Saving, Fault> {
        self.save_for(Requester::Operator, group, consistency).await.map(|(saving, _)| saving)
    }

    /// The same for a client, with a second export of that view unless the group has its own database.
    pub async fn save_twice(
        &self,
        group: GroupId,
        consistency: Consistency,
    ) -> Result<(Saving, Option<Export>), Fault> {
        self.save_for(Requester::Client, group, consistency).await
    }
}

/// Holds a turn until the export has been read, and ends it when the node stops.
fn guarded(export: Export, node: LocalNode, turn: Arc<OwnedSemaphorePermit>) -> Export {
    let provenance = export.provenance.clone();
    let guarded = Export::new(export.header.clone(), move |visit| {
        let _turn = turn;
        export.scan(&mut |key, value| match node.commands.is_closed() {
            true => Err(io::Error::other("the node has stopped")),
            false => visit(key, value),
        })
    });
    guarded.with_provenance(provenance)
}

impl Saving {
    /// Adds the group to a backup, or a gap if it cannot be read. Says whether it is whole. It
    /// blocks for long, so it needs a thread of its own.
    ///
    /// # Errors
    /// Those of `to`.
    pub fn write_to(self, to: &mut Writer<impl Write>) -> io::Result<bool> {
        let group = self.export.header.group;
        let Err(error) = to.group(self.export)? else { return Ok(true) };
        to.record(&Record::Gap(format!("group {group}: {error}"))).map(|()| false)
    }
}
