//! Takes a view of a replica for a backup, and checks whether it can take a restore.

use super::ReadHandler;
use crate::{
    export::{Position, View, narrow, stored_export},
    options::first_incarnation,
};
use roadstead_api::types::GroupState;
use roadstead_backup::{Export, Fault, archive::Span};
use roadstead_base::{
    restore::{self, Origin},
    state_machine::Genesis,
};
use roadstead_env::engine::Read;
use roadstead_kv::journal;
use roadstead_spec::{GroupId, Incarnation, tenant::TENANT};
use std::sync::Arc;
use tokio::sync::oneshot;

impl ReadHandler<'_> {
    pub(crate) fn view(
        &self,
        group: GroupId,
        image: Option<Box<roadstead_applier::Export>>,
        span: Option<Span>,
        reply: oneshot::Sender<Result<View, Fault>>,
    ) {
        let failed = move |why: String| Fault::Transient(format!("group {group}: {why}"));
        let (Some(record), Some(status)) =
            (self.registry.group(group), self.shard.reports().status(group))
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
        let has_database = self.shard.reports().with_database(group).is_some();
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

    /// A state machine that refused the data or its genesis would stop the group on all members.
    /// Returns what the group was created with.
    pub(crate) fn fits(
        &self,
        group: GroupId,
        service: &str,
        origin: Option<&Origin>,
    ) -> Result<Origin, Fault> {
        let refuse = |why: String| Err(Fault::Final(format!("group {group}: {why}")));
        let Some(record) = self.registry.group(group) else {
            return Err(Fault::Transient(format!("group {group} is not on this node")));
        };
        if record.service != service {
            return refuse(format!(
                "the group runs the service {:?}, but the backup is for the service {service:?}",
                record.service
            ));
        }
        let own = Origin {
            incarnation: first_incarnation(self.options, record).0,
            genesis: record.genesis.clone(),
        };
        let Some(origin) = origin.filter(|it| it.genesis != record.genesis) else { return Ok(own) };
        if service == TENANT {
            return refuse(
                "the backup has a different genesis (initial state), and a tenant's genesis \
                 cannot be replaced; use `roadstead tenant restore`"
                    .to_owned(),
            );
        }
        let Some(mut machine) = self.options.services.make_for(record.group, service) else {
            return refuse(
                "the group's genesis (initial state) differs from the backup's; create the group \
                 with the backup's genesis"
                    .to_owned(),
            );
        };
        let genesis =
            Genesis { incarnation: Incarnation(origin.incarnation), text: &origin.genesis };
        machine.genesis(&genesis).map(|()| own).or_else(|why| {
            refuse(format!("the backup's genesis (initial state) is invalid: {why}"))
        })
    }
}
