//! Reaches a group of a running cluster for a restore, through the admin API.

use crate::admin::{Admin, AdminError, Method};
use bytes::Bytes;
use futures_util::future::join_all;
use roadstead_api::types::{ErrorCode, GroupChanged, GroupSpec, GroupStatus};
use roadstead_backup::{Fault, Restorable, Target};
use roadstead_base::{
    restore::{Asked, Begin, Hash, Message, Order, OrderRequest, Progress, Reached, Status},
    settings::HostPort,
};
use roadstead_client::{Consistency, GroupClient, Outcome, Rejected};
use serde::{Serialize, de::DeserializeOwned};
use std::cell::Cell;

pub(crate) struct Remote {
    pub(super) admin: Admin,
    pub(super) client: GroupClient,
    pub(super) service: String,
    pub(super) is_pbft: bool,
    /// The restored users may end the caller's rights as an operator, so the data goes to the group as
    /// from an anonymous client.
    pub(super) is_open: bool,
    /// Those that respond.
    pub(super) members: Vec<(u32, HostPort)>,
    /// Unless they all have the group.
    pub(super) to_add: Option<GroupSpec>,
    /// The position in `members` of the node that receives the next step.
    pub(super) current: Cell<usize>,
}

impl Remote {
    /// Sends a request to all members, and returns at least one response.
    async fn post_to_all<T: DeserializeOwned>(
        &self,
        route: &str,
        body: &impl Serialize,
    ) -> Result<Vec<T>, Fault> {
        let path = format!("/v1/groups/{}/{route}", self.group());
        let sent = self.members.iter().map(|(_, endpoint)| self.admin.post(endpoint, &path, body));
        let (mut responses, mut faults) = (Vec::new(), Vec::new());
        for response in join_all(sent).await {
            match response {
                Ok(response) => responses.push(response),
                Err(error) => faults.push(fault(&error)),
            }
        }
        if !responses.is_empty() {
            return Ok(responses);
        }
        let most_lasting = faults.into_iter().min_by_key(|it| matches!(it, Fault::Transient(_)));
        Err(most_lasting.unwrap_or_else(|| self.silent()))
    }

    /// A new replica opens when its node sees that an order has taken effect. In a PBFT group, the
    /// first members to consent do not see that, so they are asked again.
    async fn propose<T: DeserializeOwned>(
        &self,
        route: &str,
        body: &impl Serialize,
    ) -> Result<Vec<T>, Fault> {
        if self.is_pbft {
            self.post_to_all::<T>(route, body).await?;
        }
        self.post_to_all(route, body).await
    }

    fn asked(&self, begin: &Begin, check_only: bool) -> Asked {
        Asked { service: self.service.clone(), begin: begin.clone(), check_only }
    }

    async fn replicate<T>(
        &self,
        command: Bytes,
        decode: fn(&[u8]) -> Option<T>,
    ) -> Result<T, Fault> {
        match self.client.write(command).await {
            Outcome::Committed { answer, .. } => decode(&answer).ok_or_else(|| self.malformed()),
            Outcome::Rejected { reason } => Err(rejected(&reason)),
            Outcome::Unknown { .. } => Err(self.silent()),
        }
    }

    /// After a failure, the next attempt goes to another member.
    async fn post_step(&self, message: Bytes) -> Result<Status, Fault> {
        let (path, at) = (format!("/v1/groups/{}/restore/steps", self.group()), self.current.get());
        let (_, endpoint) = self.members.get(at).ok_or_else(|| self.silent())?;
        self.admin.send(Method::POST, endpoint, &path, message).await.map_err(|error| {
            self.current.set((at + 1) % self.members.len());
            fault(&error)
        })
    }

    fn silent(&self) -> Fault {
        Fault::Transient(format!("group {} does not respond", self.group()))
    }

    fn malformed(&self) -> Fault {
        Fault::Final(format!("group {}: malformed response to a restore", self.group()))
    }
}

impl Target for Remote {
    fn group(&self) -> i32 {
        self.client.id().get()
    }

    async fn begin(&self, begin: &Begin) -> Result<Progress, Fault> {
        let responses = self.propose::<Reached>("restore", &self.asked(begin, false)).await?;
        let begun = responses.iter().map(|it| it.progress).find(|it| *it != Progress::NotBegun);
        Ok(begun.unwrap_or(Progress::NotBegun))
    }

    async fn write(&self, piece: Bytes) -> Result<Progress, Fault> {
        if !self.is_open {
            return Ok(self.post_step(piece).await?.progress);
        }
        self.replicate(piece, Progress::decode).await
    }
}

impl Restorable for Remote {
    fn exists(&self) -> bool {
        self.to_add.is_none()
    }

    async fn create(&self) -> Result<(), Fault> {
        let Some(spec) = &self.to_add else { return Ok(()) };
        let path = format!("/v1/groups/{}", spec.id);
        let create = async |(_, endpoint): &(u32, HostPort)| {
            let found = self.admin.get::<GroupStatus>(endpoint, &path).await;
            if found.is_ok_and(|it| crate::group::same(&it, spec)) {
                return Ok(());
            }
            let added = self.admin.post::<GroupChanged>(endpoint, "/v1/groups?closed=true", spec);
            added.await.map(drop).map_err(|error| match (error.code(), fault(&error)) {
                (
                    None
                    | Some(ErrorCode::Unavailable | ErrorCode::Busy | ErrorCode::OutcomeUnknown),
                    transient,
                ) => transient,
                (_, why) => Fault::Final(format!("failed to create group {}: {why}", spec.id)),
            })
        };
        join_all(self.members.iter().map(create)).await.into_iter().collect()
    }

    async fn validate(&self, begin: &Begin) -> Result<(), Fault> {
        self.post_to_all::<Reached>("restore", &self.asked(begin, true)).await.map(drop)
    }

    async fn status(&self, id: Hash) -> Result<Status, Fault> {
        let message = Message::Status { id }.encode();
        if !self.is_open {
            return self.post_step(message).await;
        }
        let response = self.client.query(message, Consistency::Linearizable).await;
        Status::decode(&response.map_err(|why| rejected(&why))?.bytes)
            .ok_or_else(|| self.malformed())
    }

    async fn advance(&self, id: Hash) -> Result<Status, Fault> {
        let message = Message::Advance { id }.encode();
        if !self.is_open {
            return self.post_step(message).await;
        }
        self.replicate(message, Status::decode).await
    }

    async fn order(&self, order: &Order) -> Result<(), Fault> {
        let needs_owner = self.is_pbft && !matches!(order, Order::Begin(_));
        let route = if needs_owner { "restore/approvals" } else { "restore/orders" };
        let request = OrderRequest { service: self.service.clone(), order: order.clone() };
        self.propose::<Status>(route, &request).await.map(drop)
    }
}

fn rejected(why: &Rejected) -> Fault {
    match why {
        Rejected::TimedOut { .. } | Rejected::DeadlineExceeded { .. } => {
            Fault::Transient(why.to_string())
        }
        _ => Fault::Final(why.to_string()),
    }
}

fn fault(error: &AdminError) -> Fault {
    let hint =
        if let AdminError::Refused { body, .. } = error { body.hint.as_deref() } else { None };
    let why = hint.map_or_else(|| error.to_string(), |hint| format!("{error}; {hint}"));
    match error.code() {
        Some(ErrorCode::Forbidden) => Fault::Unsupported(why),
        Some(ErrorCode::BadRequest | ErrorCode::NotFound) => Fault::Final(why),
        _ => Fault::Transient(why),
    }
}
