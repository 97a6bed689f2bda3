//! Exports a replica's part of the state database, for a backup or to set it aside.

use crate::options::{NodeOptions, first_incarnation};
use bytes::Bytes;
use roadstead_applier::StateEpoch;
use roadstead_backup::{
    Export,
    archive::Span,
    file::{Header, Provenance},
};
use roadstead_base::restore::Origin;
use roadstead_env::{
    clock::unix_time,
    engine::{Read, Space, cursor},
};
use roadstead_kv::journal;
use roadstead_store::{GroupRecord, prefix};
use std::{ops::Range, sync::Arc};

/// Where a replica was in its history when it was saved. Nodes of 0.4 need it for their retention.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct Position {
    pub(crate) incarnation: u64,
    pub(crate) node: u32,
    pub(crate) local: u32,
    pub(crate) applied: u64,
}

/// An export, and where in its replica's history it was taken.
pub(crate) struct View {
    pub(crate) export: Export,
    /// Another pass over the same data, unless the group has its own database.
    pub(crate) second: Option<Export>,
    pub(crate) position: Position,
    pub(crate) journal: journal::Position,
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
pub(crate) fn narrow(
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
        let incarnation = first_incarnation(self, record).0;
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
