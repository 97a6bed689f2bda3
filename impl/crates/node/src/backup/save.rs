//! Reads all data of a group as it is at one moment.

use super::retention::Position;
use crate::{
    handle::{Command, Handle},
    open,
    readers::ReadHandler,
};
use roadstead_applier::database::Export;
use roadstead_backup::{
    Fault,
    file::{Header, Record, Writer},
};
use roadstead_base::{
    api_types::GroupState,
    engine::{Cursor, Space, cursor},
    env::{
        clock::{thread_cpu_time, unix_time},
        worker,
    },
    response::Response,
    restore::{self, Message, Origin, Progress},
};
use roadstead_rt::time::{Instant, sleep};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, wire::body::Consistency};
use roadstead_store::prefix::{self, Prefix};
use std::{
    io::{self, Write},
    sync::Arc,
    time::Duration,
};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// How long a member may take to show all that its group has acknowledged.
const CATCH_UP_TIME: Duration = Duration::from_secs(4);
const LOOK_AGAIN: Duration = Duration::from_millis(100);
/// The reading thread rests for this many times what it has computed, so that clients keep most of
/// a small machine.
const REST: u32 = 3;

/// A group's data at one moment.
pub(crate) struct View {
    header: Header,
    items: Items,
    /// The current incarnation, where the header has the first; and the local number.
    replica: (u64, u32),
}

enum Items {
    /// In the state database.
    Stored(Cursor, Prefix),
    /// In the group's own database.
    Exported(Box<Export>),
}

impl Items {
    /// The outer error is that of `visit`, the inner one that of reading.
    fn scan(
        self,
        mut visit: impl FnMut(&[u8], &[u8]) -> io::Result<()>,
    ) -> io::Result<Result<(), String>> {
        let (items, prefix) = match self {
            Self::Stored(items, prefix) => (items, prefix),
            Self::Exported(export) => return export.scan(visit),
        };
        for item in items {
            match item {
                Ok((key, value)) => visit(prefix.strip(&key).unwrap_or(&key), &value)?,
                Err(error) => return Ok(Err(error.to_string())),
            }
        }
        Ok(Ok(()))
    }
}

/// A group that is about to be saved.
pub struct Saving {
    view: View,
    /// Whether clients have ever written to it.
    pub(super) is_used: bool,
    node: Handle,
    _turn: OwnedSemaphorePermit,
}

impl Handle {
    /// Takes a view of this node's member of a group. A linearizable one has all that the group has
    /// acknowledged before.
    #[doc(hidden)]
    pub async fn save(&self, group: GroupId, consistency: Consistency) -> Result<Saving, Fault> {
        let failed = |why: String| Fault::Transient(format!("group {group}: {why}"));
        let busy = || failed("the node is busy with other backups, or stops".to_owned());
        let turn = Arc::clone(&self.backups.savings).try_acquire_owned().map_err(|_| busy())?;
        let (begun, bytes) = (Instant::now(), Message::Ask { id: [0; 32] }.encode());
        let (least, answer) =
            match self.request(group, Operation::Query { bytes, consistency }, CATCH_UP_TIME).await
            {
                Response::Answered { applied, answer, .. } => (applied, answer),
                Response::Rejected(why) => return Err(failed(why.to_string())),
                Response::Committed { .. } | Response::Unknown { .. } => return Err(busy()),
            };
        let is_used = Progress::decode(&answer) != Some(Progress::NotBegun);
        // The leader answers for a member that lags.
        loop {
            let export = self.export(group).await.map_err(|it| Fault::Transient(it.to_string()))?;
            let view = self
                .ask(|reply| Command::View { group, export: export.map(Box::new), reply })
                .await
                .unwrap_or_else(|| Err(busy()))?;
            if view.header.applied >= least.0 || consistency == Consistency::Stale {
                return Ok(Saving { view, is_used, node: self.clone(), _turn: turn });
            } else if begun.elapsed() >= CATCH_UP_TIME {
                return Err(failed("this member lags behind the others".to_owned()));
            }
            sleep(LOOK_AGAIN).await;
        }
    }
}

impl ReadHandler<'_> {
    pub(crate) fn view(
        &self,
        group: GroupId,
        export: Option<Box<Export>>,
        reply: oneshot::Sender<Result<View, Fault>>,
    ) {
        let failed = move |why: String| Fault::Transient(format!("group {group}: {why}"));
        let (Some(record), Some(status)) = (self.registry.group(group), self.shard.status(group))
        else {
            return drop(reply.send(Err(failed("it is not on this node".to_owned()))));
        };
        match status.state {
            GroupState::Running => {}
            GroupState::Failed { reason } => return drop(reply.send(Err(failed(reason)))),
            _ => return drop(reply.send(Err(failed("this member is not whole".to_owned())))),
        }
        let incarnation = open::first_incarnation(self.options, record).0;
        let mut header = Header {
            group: group.get(),
            generation: record.generation,
            service: status.service,
            protocol: status.consensus_protocol,
            members: status.members,
            origin: Origin { incarnation, genesis: record.genesis.clone() },
            node: self.options.node.0,
            applied: 0,
            saved_at: unix_time().as_secs(),
        };
        let replica = (record.incarnation.0, record.local.0);
        if let Some(mut export) = export {
            header.applied = export.applied.0;
            header.origin = export.origin.take().unwrap_or(header.origin);
            return drop(reply.send(Ok(View { header, items: Items::Exported(export), replica })));
        }
        let has_database = self.shard.with_database(group).is_some();
        let (local, state) = (record.local, self.readers.state_of(record));
        let view = move || {
            let (database, epoch) = state().map_err(|error| Fault::Transient(error.to_string()))?;
            let standing = roadstead_applier::standing(&*database, local, epoch)
                .map_err(|error| failed(error.to_string()))?;
            // Only a group that is being restored has no export of its database.
            if standing.is_closed || has_database {
                return Err(failed(restore::CLOSED.to_owned()));
            }
            header.applied = standing.applied.0;
            header.origin = standing.origin.unwrap_or(header.origin);
            let prefix = prefix::state_data(local, epoch.0);
            let items = cursor(database, Space::State, prefix.as_slice()..&prefix.end());
            Ok(View { header, items: Items::Stored(items, prefix), replica })
        };
        // If it is refused its caller hears it from the reply, which is dropped with it.
        let _ = self.readers.background.run(move || drop(reply.send(view())));
    }
}

impl Saving {
    pub(super) const fn position(&self) -> Position {
        let (incarnation, local) = self.view.replica;
        Position { incarnation, local, applied: self.view.header.applied }
    }

    /// Adds the group to a backup, or a gap if it cannot be read. Says whether it is whole. It
    /// blocks for long, so it needs a thread of its own.
    ///
    /// # Errors
    /// Those of `to`.
    pub fn write_to(self, to: &mut Writer<impl Write>) -> io::Result<bool> {
        let View { header, items, .. } = self.view;
        let (group, mut rested) = (header.group, thread_cpu_time());
        to.record(&Record::Group(header))?;
        let read = items.scan(|key, value| {
            if to.item(key, value)? {
                if self.node.commands.is_closed() {
                    return Err(io::Error::other("the node has stopped"));
                }
                worker::sleep(thread_cpu_time().saturating_sub(rested) * REST);
                rested = thread_cpu_time();
            }
            Ok(())
        })?;
        let Err(error) = read else { return to.end_group().map(|()| true) };
        to.record(&Record::Abandoned)?;
        to.record(&Record::Gap(format!("group {group}: {error}"))).map(|()| false)
    }
}
