//! Proposes the orders of a restore, which only a node may do.

use crate::{command::Command, handle::Handle};
use bytes::Bytes;
use roadstead_backup::{Fault, Restorable, Target};
use roadstead_base::{
    response::{Rejection, Response},
    restore::{Begin, Hash, Message, Order, Origin, Progress, Status},
};
use roadstead_env::rt::retry::Retry;
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, version::Release, wire::body::Consistency};
use std::time::Duration;

/// How long one step may take. The caller repeats it.
const STEP_TIME: Duration = Duration::from_secs(4);
/// How long a member waits for its own replica to apply an order.
const CATCH_UP_TIME: Duration = Duration::from_secs(1);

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
        self.fits(Some(begin)).await?;
        self.step(linearizable(&Message::Ask { id: begin.id() }), Progress::decode).await
    }

    /// Proposes an order in this member's name.
    ///
    /// # Errors
    /// If the group cannot take it, or the outcome is unknown.
    pub async fn propose(&self, order: &Order) -> Result<Status, Fault> {
        let founding = Some(self.fits(order.begin()).await?)
            .filter(|_| matches!(order, Order::Replace { .. }));
        let message = match (order.clone(), self.handle.catalog().version() == Release::CURRENT) {
            (order, true) => Message::OrderKeepingHistory { order, founding },
            (order, false) => Message::Order { order, founding },
        };
        let status = self.step(Operation::Write(message.encode()), Status::decode).await?;
        self.await_unreserved(status).await;
        Ok(status)
    }

    async fn await_unreserved(&self, status: Status) {
        // Otherwise this member might still reject clients when the command has ended.
        let (backups, mut retry) = (self.handle.internal().backups(), Retry::within(CATCH_UP_TIME));
        while status.has_begun && !backups.try_unreserve(self.group).await && retry.pause().await {}
    }

    async fn fits(&self, begin: Option<&Begin>) -> Result<Origin, Fault> {
        let (group, service, origin) =
            (self.group, self.service.clone(), begin.and_then(|it| it.origin.clone()));
        let fits =
            self.handle.node().ask(|reply| Command::Fits { group, service, origin, reply }).await;
        fits.unwrap_or_else(|| Err(Fault::Transient(Rejection::ShuttingDown.to_string())))
    }

    async fn step<T>(
        &self,
        operation: Operation,
        decode: fn(&[u8]) -> Option<T>,
    ) -> Result<T, Fault> {
        let named = |why: &dyn std::fmt::Display| format!("group {}: {why}", self.group);
        match self.handle.request(self.group, operation, STEP_TIME).await {
            Response::Committed { answer, .. } | Response::Answered { answer, .. } => {
                decode(&answer)
                    .ok_or_else(|| Fault::Final(named(&"malformed response to a restore")))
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
        Ok(self.propose(&Order::Begin(begin.clone())).await?.progress)
    }

    async fn write(&self, piece: Bytes) -> Result<Progress, Fault> {
        self.step(Operation::Write(piece), Progress::decode).await
    }
}

impl Restorable for Restoring {
    fn exists(&self) -> bool {
        true
    }

    async fn create(&self) -> Result<(), Fault> {
        self.fits(None).await.map(drop)
    }

    async fn validate(&self, begin: &Begin) -> Result<(), Fault> {
        self.fits(Some(begin)).await.map(drop)
    }

    async fn status(&self, id: Hash) -> Result<Status, Fault> {
        self.step(linearizable(&Message::Status { id }), Status::decode).await
    }

    async fn advance(&self, id: Hash) -> Result<Status, Fault> {
        self.step(Operation::Write(Message::Advance { id }.encode()), Status::decode).await
    }

    async fn order(&self, order: &Order) -> Result<(), Fault> {
        self.propose(order).await.map(drop)
    }
}

fn linearizable(query: &Message) -> Operation {
    Operation::Query { bytes: query.encode(), consistency: Consistency::Linearizable }
}
