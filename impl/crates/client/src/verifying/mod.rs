//! A client of a PBFT group that trusts no single member. Castro & Liskov 1999, §4.1.
//!
//! It signs a numbered command and gives it to f + 1 members. Each of them has it ordered, the
//! client table lets it be executed once, and each signs the result. An answer counts when f + 1
//! have signed the same (I-B6). When one is silent or disagrees, the next one is asked. The client
//! never needs to know the primary.

mod members;
mod tally;

pub use members::{BadMembers, Members};

use super::{
    Client, ClientOptions, GroupClient, Outcome, Rejected, request::End, sessions::Sessions,
    target::Target,
};
use bytes::Bytes;
use roadstead_spec::{GroupId, Index, wire::body::Operation};
use std::{sync::Arc, time::Duration};
use tally::Tally;
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};

/// After each wait of `timeout / HEDGE_PARTS`, the request is sent to one more member.
const HEDGE_PARTS: u32 = 8;

/// One PBFT group, for commands whose answers are verified. Clones share their connections.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// # mod roadstead { pub use {roadstead_client as client, roadstead_spec::GroupId}; }
/// use roadstead::client::{ClientOptions, KvClient, Members, VerifyingClient};
///
/// let group = roadstead::GroupId::new(1).unwrap();
/// let members = Members::parse(&std::fs::read_to_string("node.toml")?, group)?;
/// let kv = KvClient::verifying(VerifyingClient::new(group, members, &ClientOptions::default()));
/// println!("{:?}", kv.get("greeting").await?);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct VerifyingClient(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    group: GroupId,
    timeout: Duration,
    members: Members,
    /// One for each member, in their order.
    clients: Vec<GroupClient>,
    /// Who is asked first.
    first: Target,
    sessions: Sessions,
}

impl VerifyingClient {
    /// It connects when a request needs it to. The endpoints of `options` are not used.
    pub fn new(group: GroupId, members: Members, options: &ClientOptions) -> Self {
        let client = |(address, _): &(String, _)| {
            Client::with(
                ClientOptions { endpoints: vec![address.clone()], ..options.clone() },
                None,
            )
            .group(group)
        };
        Self(Arc::new(Shared {
            group,
            timeout: options.timeout,
            clients: members.all().iter().map(client).collect(),
            members,
            first: Target::new(),
            sessions: Sessions::signing(),
        }))
    }

    /// The group.
    pub fn id(&self) -> GroupId {
        self.0.group
    }

    /// A client of each member.
    pub(super) fn members(&self) -> &[GroupClient] {
        &self.0.clients
    }

    /// Has a command executed once. There are no verified queries: members would answer them from
    /// different states. To read, send a command that changes nothing.
    pub async fn write(&self, command: impl AsRef<[u8]>) -> Outcome {
        let (shared, deadline) = (&*self.0, Instant::now() + self.0.timeout);
        let floor = match shared.floor(deadline).await {
            Ok(floor) => floor,
            Err(reason) => return Outcome::Rejected { reason },
        };
        let (slot, request) = shared.sessions.number(floor, command.as_ref());
        let outcome = shared.ask(request.into(), deadline).await;
        match outcome {
            Outcome::Committed { index, .. } => shared.sessions.executed(slot, index),
            Outcome::Rejected { .. } | Outcome::Unknown { .. } => shared.sessions.set_floor(None),
        }
        outcome
    }
}

impl Shared {
    /// The median of what 2f + 1 members say lies between the words of two that do not lie.
    async fn floor(&self, deadline: Instant) -> Result<Index, Rejected> {
        if let Some(floor) = self.sessions.floor() {
            return Ok(floor);
        }
        let mut asked = JoinSet::new();
        for client in self.clients.clone() {
            asked.spawn(async move { client.request(Operation::Floor, deadline).await });
        }
        let (faults, mut floors) = (self.members.faults(), Vec::new());
        let mut failure = Rejected::unnumbered(self.group);
        while floors.len() <= 2 * faults {
            match asked.join_next().await {
                Some(Ok(End::Answered(answer))) => floors.push(answer.applied),
                Some(Ok(End::Rejected(reason))) => failure = reason,
                Some(_) => {}
                None => return Err(failure),
            }
        }
        floors.sort_unstable();
        Ok(floors[faults])
    }

    /// No refusal is believed from here on: a member that lies can keep the request for later.
    async fn ask(&self, request: Bytes, deadline: Instant) -> Outcome {
        let first = self.first.position(self.clients.len()).unwrap_or_default();
        let mut unasked = (first..self.clients.len()).chain(0..first);
        let mut tally = Tally::new(self.group, &self.members, request.clone());
        let (mut asked, mut silent) = (JoinSet::new(), 0);
        loop {
            for member in
                unasked.by_ref().take((tally.missing() + silent).saturating_sub(asked.len()))
            {
                let (client, request) = (self.clients[member].clone(), request.clone());
                asked.spawn(async move {
                    (member, client.request(Operation::Numbered(&request), deadline).await)
                });
            }
            let missing = tally.missing();
            match timeout(self.timeout / HEDGE_PARTS, asked.join_next()).await {
                Ok(Some(Ok((member, end)))) => tally.hear(member, end.into()),
                Err(_) if missing > 0 => silent += 1,
                Ok(_) | Err(_) => return tally.outcome(),
            }
            if tally.is_answered() {
                return tally.outcome();
            }
            if tally.missing() == missing {
                self.first.rotate(first, self.clients.len());
            }
        }
    }
}
