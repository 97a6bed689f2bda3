//! Proposes the orders of a restore, which only a node may do.

use crate::{
    Internal,
    handle::{Command, Handle},
    open::first_incarnation,
    readers::ReadHandler,
    router::{self, Retry},
};
use bytes::Bytes;
use roadstead_backup::{Fault, Restorable, Target};
use roadstead_base::{
    response::{Rejection, Response},
    restore::{Begin, Hash, Message, Order, Origin, Progress, Status},
    state_machine::Genesis,
};
use roadstead_shard::Operation;
use roadstead_spec::{
    GroupId, Incarnation, tenant::TENANT, version::Release, wire::body::Consistency,
};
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
        let message = match (order.clone(), self.handle.catalog_version() == Release::CURRENT) {
            (order, true) => Message::OrderKeepingHistory { order, founding },
            (order, false) => Message::Order { order, founding },
        };
        let status = self.step(Operation::Write(message.encode()), Status::decode).await?;
        self.await_unreserved(status).await;
        Ok(status)
    }

    async fn await_unreserved(&self, status: Status) {
        // Otherwise this member might still reject clients when the command has ended.
        let mut retry = Retry::within(CATCH_UP_TIME);
        while status.has_begun
            && !self.handle.try_unreserve(self.group).await
            && retry.pause().await
        {}
    }

    async fn fits(&self, begin: Option<&Begin>) -> Result<Origin, Fault> {
        let (group, service, origin) =
            (self.group, self.service.clone(), begin.and_then(|it| it.origin.clone()));
        let fits = self.handle.ask(|reply| Command::Fits { group, service, origin, reply }).await;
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

impl Internal<'_> {
    /// The status of the local replica, if it responds.
    pub async fn restore_status(self, group: GroupId) -> Option<Status> {
        let bytes = Message::Status { id: Hash::default() }.encode();
        let target = router::Target {
            as_node: true,
            ..router::Target::new(group, CATCH_UP_TIME).without_waiting()
        };
        let outcome =
            self.send(target, Operation::Query { bytes, consistency: Consistency::Stale });
        Status::decode(&Response::from(outcome.await).answer().ok()?)
    }
}

impl ReadHandler<'_> {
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
