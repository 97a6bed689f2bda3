//! Begins a restore, which only a node may propose.

use crate::{
    handle::{Command, Handle},
    readers::ReadHandler,
};
use bytes::Bytes;
use roadstead_backup::{Fault, Target};
use roadstead_base::{
    response::{Rejection, Response},
    restore::{Begin, Message, Origin, Progress},
    state_machine::Genesis,
};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, Incarnation, wire::body::Consistency};
use std::time::Duration;

/// How long one step may take. The caller repeats it.
const STEP_TIME: Duration = Duration::from_secs(4);

/// A group of this node that is to get the data of a service.
#[derive(Clone, Debug)]
pub struct Restoring {
    /// The node.
    pub handle: Handle,
    /// The group.
    pub group: GroupId,
    /// The service that the data is of.
    pub service: String,
}

impl Restoring {
    /// How far this restore is, if the group can take it. Nothing changes.
    ///
    /// # Errors
    /// Why it cannot, or why that is not known.
    pub async fn check(&self, begin: &Begin) -> Result<Progress, Fault> {
        let (group, service, origin) = (self.group, self.service.clone(), begin.origin.clone());
        let fits = self.handle.ask(|reply| Command::Fits { group, service, origin, reply }).await;
        fits.unwrap_or_else(|| Err(Fault::Transient(Rejection::ShuttingDown.to_string())))?;
        let bytes = Message::Ask { id: begin.id() }.encode();
        self.step(Operation::Query { bytes, consistency: Consistency::Linearizable }).await
    }

    async fn step(&self, operation: Operation) -> Result<Progress, Fault> {
        let named = |why: &dyn std::fmt::Display| format!("group {}: {why}", self.group);
        match self.handle.request(self.group, operation, STEP_TIME).await {
            Response::Committed { answer, .. } | Response::Answered { answer, .. } => {
                Progress::decode(&answer).ok_or_else(|| {
                    Fault::Unsupported(named(&"its leader runs an earlier release; upgrade it"))
                })
            }
            Response::Rejected(why @ (Rejection::Malformed(_) | Rejection::PeerIsLegacy(_))) => {
                Err(Fault::Unsupported(named(&why)))
            }
            Response::Rejected(why @ (Rejection::TooLarge { .. } | Rejection::NoSpace { .. })) => {
                Err(Fault::Final(named(&why)))
            }
            Response::Rejected(why) => Err(Fault::Transient(named(&why))),
            Response::Unknown { why } => Err(Fault::Transient(named(&why))),
        }
    }
}

impl Target for Restoring {
    fn group(&self) -> i32 {
        self.group.get()
    }

    async fn begin(&self, begin: &Begin) -> Result<Progress, Fault> {
        self.check(begin).await?;
        self.write(Message::Begin(begin.clone()).encode()).await
    }

    async fn write(&self, piece: Bytes) -> Result<Progress, Fault> {
        self.step(Operation::Write(piece)).await
    }
}

impl ReadHandler<'_> {
    /// A state machine that refused the data or its genesis would stop the group on all members.
    pub(crate) fn fits(
        &self,
        group: GroupId,
        service: &str,
        origin: Option<&Origin>,
    ) -> Result<(), Fault> {
        let refuse = |why: String| Err(Fault::Final(format!("group {group}: {why}")));
        let Some(record) = self.registry.group(group) else {
            return Err(Fault::Transient(format!("group {group} is not on this node")));
        };
        if record.service != service {
            return refuse(format!(
                "it is of the service {:?}, and the backup of {service:?}",
                record.service
            ));
        }
        let Some(origin) = origin.filter(|it| it.genesis != record.genesis) else { return Ok(()) };
        let Some(mut machine) = self.options.services.make(service) else {
            return refuse(
                "it has another genesis than the backup; add it with that one".to_owned(),
            );
        };
        let genesis =
            Genesis { incarnation: Incarnation(origin.incarnation), text: &origin.genesis };
        machine.genesis(&genesis).or_else(|why| refuse(format!("the backup's genesis: {why}")))
    }
}
