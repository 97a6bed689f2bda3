//! Takes the [`Export`] of a local replica.

use super::Requester;
use crate::{
    Internal,
    handle::{Command, Handle},
    open,
    options::NodeOptions,
    readers::ReadHandler,
};
use bytes::Bytes;
use roadstead_applier::StateEpoch;
use roadstead_backup::{
    Export, Fault,
    archive::Span,
    file::{Header, Provenance, Record, Writer},
};
use roadstead_base::{
    api_types::GroupState,
    engine::{Read, Space, cursor},
    env::clock::unix_time,
    response::Response,
    restore::{self, Origin, Progress},
};
use roadstead_kv::journal;
use roadstead_rt::time::{Instant, sleep};
use roadstead_spec::{GroupId, tenant::TENANT, wire::body::Consistency};
use roadstead_store::{GroupRecord, prefix};
use std::{
    io::{self, Write},
    ops::Range,
    sync::Arc,
    time::Duration,
};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// How long a member may take to show all that its group has acknowledged.
const CATCH_UP_TIME: Duration = Duration::from_secs(4);
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// Where a replica was in its history when it was saved. Nodes of 0.4 need it for their retention.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub(super) struct Position {
    incarnation: u64,
    node: u32,
    local: u32,
    applied: u64,
}

/// An export, and where in its replica's history it was taken.
pub(crate) struct View {
    export: Export,
    /// Another pass over the same data, unless the group has its own database.
    second: Option<Export>,
    position: Position,
    journal: journal::Position,
}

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

impl Handle {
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
        let turn = self.backups.turns(requester).try_acquire_owned().map_err(|_| busy())?;
        let (begun, query) = (Instant::now(), crate::router::neutral_query(consistency));
        let is_stale = consistency == Consistency::Stale;
        let response = if is_stale {
            self.internal().request_as_node(None, group, query, CATCH_UP_TIME).await
        } else {
            self.request(group, query, CATCH_UP_TIME).await
        };
        let (least, answer) = match response {
            Response::Answered { applied, answer, .. } => (applied, answer),
            Response::Rejected(why) => return Err(failed(why.to_string())),
            Response::Committed { .. } | Response::Unknown { .. } => return Err(busy()),
        };
        let is_used = Progress::decode(&answer) != Some(Progress::NotBegun);
        // The leader answers for a member that lags.
        loop {
            let export = self.export(group).await.map_err(|it| Fault::Transient(it.to_string()))?;
            let View { mut export, second, position, journal } = self
                .ask(|reply| Command::View { group, export: export.map(Box::new), span, reply })
                .await
                .unwrap_or_else(|| Err(busy()))?;
            if position.applied >= least.0 || is_stale {
                export.provenance.iter_mut().for_each(|it| it.is_stale = is_stale);
                let turn = Arc::new(turn);
                let guard = |export| guarded(export, self.clone(), Arc::clone(&turn));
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
}

impl Internal<'_> {
    /// Takes a view of this node's member of a group. A linearizable one has all that the group has
    /// acknowledged before.
    pub async fn save(self, group: GroupId, consistency: Consistency) -> Result<Saving, Fault> {
        self.0.save_for(Requester::Operator, group, consistency).await.map(|(saving, _)| saving)
    }

    /// The same for a client, with a second export of that view unless the group has its own database.
    pub async fn save_twice(
        self,
        group: GroupId,
        consistency: Consistency,
    ) -> Result<(Saving, Option<Export>), Fault> {
        self.0.save_for(Requester::Client, group, consistency).await
    }
}

/// Holds a turn until the export has been read, and ends it when the node stops.
fn guarded(export: Export, node: Handle, turn: Arc<OwnedSemaphorePermit>) -> Export {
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

/// Exports a replica's part of the state database, and says whether a restore has closed it.
pub(crate) fn stored_export(
    mut header: Header,
    record: &GroupRecord,
    (database, epoch): (impl Into<Arc<dyn Read + Send + Sync>>, StateEpoch),
) -> Result<(Export, bool), String> {
    let database = database.into();
    let standing = roadstead_applier::standing(&*database, record.local, epoch)
        .map_err(|error| error.to_string())?;
    header.applied = standing.applied.0;
    header.origin = standing.origin.unwrap_or(header.origin);
    let items = stored_items(record, (database, epoch), None);
    Ok((Export::of_items(header, items), standing.is_closed))
}

type State = (Arc<dyn Read + Send + Sync>, StateEpoch);

/// A replica's keys and values in a range, or all of them.
fn stored_items(
    record: &GroupRecord,
    (database, epoch): State,
    range: Option<Range<&[u8]>>,
) -> Box<dyn Iterator<Item = Result<(Bytes, Bytes), String>> + Send> {
    let prefix = prefix::state_data(record.local, epoch.0);
    let key = |key: &[u8]| [prefix.as_slice(), key].concat();
    let all = || (key(&[]), roadstead_applier::data_end(prefix).to_vec());
    let (start, end) = range.map_or_else(all, |it| (key(it.start), key(it.end)));
    Box::new(cursor(database, Space::State, &start[..]..&end[..]).map(move |item| {
        let (key, value) = item.map_err(|error| error.to_string())?;
        Ok((key.slice(prefix.as_slice().len()..), value))
    }))
}

/// Finds a tenant's position in its journal, and narrows its export to a span.
fn narrow(
    export: Export,
    span: Span,
    record: &GroupRecord,
    state: &State,
) -> Result<(Export, journal::Position), String> {
    let scan = |range: Range<&[u8]>| stored_items(record, state.clone(), Some(range));
    let Span::Changes(from, to) = span else { return Ok((export, journal::locate(&scan, None)?)) };
    let position = journal::locate(&scan, Some(from))?;
    let ranges = position.continues.then(|| journal::between(from, to.unwrap_or(position.mark)));
    let ranges = ranges.into_iter().flatten().filter(|it| !it.is_empty());
    let cursors = Vec::from_iter(ranges.map(|it| scan(&it.start[..]..&it.end[..])));
    Ok((Export::of_items(export.header, cursors.into_iter().flatten()), position))
}

impl NodeOptions {
    /// Describes a stale export of a replica, as far as its record can.
    pub(crate) fn export_header(
        &self,
        record: &GroupRecord,
        members: Vec<u32>,
    ) -> (Header, Provenance) {
        let incarnation = open::first_incarnation(self, record).0;
        let header = Header {
            group: record.group.get(),
            generation: record.generation,
            service: record.service.clone(),
            protocol: record.protocol.name().to_owned(),
            members,
            origin: Origin { incarnation, genesis: record.genesis.clone() },
            node: self.node.0,
            applied: 0,
            saved_at: unix_time().as_secs(),
        };
        let mut provenance = Provenance::new(self.cluster, record.incarnation.0, true);
        provenance.founders.extend(record.members.iter().map(|it| it.0));
        (header, provenance)
    }
}

impl ReadHandler<'_> {
    pub(crate) fn view(
        &self,
        group: GroupId,
        image: Option<Box<roadstead_applier::Export>>,
        span: Option<Span>,
        reply: oneshot::Sender<Result<View, Fault>>,
    ) {
        let failed = move |why: String| Fault::Transient(format!("group {group}: {why}"));
        let (Some(record), Some(status)) = (self.registry.group(group), self.shard.status(group))
        else {
            return drop(reply.send(Err(failed("the group is not on this node".to_owned()))));
        };
        match status.state {
            GroupState::Running => {}
            GroupState::Failed { reason } => return drop(reply.send(Err(failed(reason)))),
            _ => {
                return drop(
                    reply
                        .send(Err(failed("the replica is recovering or being removed".to_owned()))),
                );
            }
        }
        let (mut header, provenance) = self.options.export_header(record, status.members);
        let (incarnation, node, local) = (record.incarnation.0, header.node, record.local.0);
        let view_of = move |export: Export| View {
            position: Position { incarnation, node, local, applied: export.header.applied },
            export: export.with_provenance(Some(provenance)),
            second: None,
            journal: journal::Position::default(),
        };
        if let Some(mut image) = image {
            header.applied = image.applied.0;
            header.origin = image.origin.take().unwrap_or(header.origin);
            return drop(reply.send(Ok(view_of(Export::new(header, |visit| image.scan(visit))))));
        }
        let has_database = self.shard.with_database(group).is_some();
        let (state, record) = (self.readers.state_of(record), record.clone());
        let view = move || {
            let (state, epoch) = state().map_err(|error| Fault::Transient(error.to_string()))?;
            let state: Arc<dyn Read + Send + Sync> = state.into();
            let pass = || stored_export(header.clone(), &record, (Arc::clone(&state), epoch));
            let (export, is_closed) = pass().map_err(failed)?;
            // Only a group that is being restored has no image of its database.
            if is_closed || has_database {
                return Err(failed(restore::CLOSED.to_owned()));
            }
            match span {
                Some(span) if record.service == TENANT => {
                    let narrowed = narrow(export, span, &record, &(Arc::clone(&state), epoch));
                    let (export, journal) = narrowed.map_err(failed)?;
                    return Ok(View { journal, ..view_of(export) });
                }
                Some(_) => return Ok(view_of(export)),
                None => {}
            }
            Ok(View { second: Some(pass().map_err(failed)?.0), ..view_of(export) })
        };
        // If it is refused its caller hears it from the reply, which is dropped with it.
        let _ = self.readers.background.run(move || drop(reply.send(view())));
    }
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
