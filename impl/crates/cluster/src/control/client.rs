//! The calls by which handlers and programs use the catalog, on any node.

use super::{
    ClusterHandle, adopt,
    message::{Call, Message, Reply, failure, send, unavailable},
};
use roadstead_api::{
    catalog::{Applied, Catalog, Progress},
    types::{ErrorBody, ErrorCode},
};
use roadstead_base::settings::HostPort;
use roadstead_env::rt::{
    retry::Retry,
    time::{Instant, sleep},
};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{CATALOG, Operator, Request},
    tenant::TENANT,
};
use std::{ops::RangeInclusive, time::Duration};

/// How long a call looks for a controller. It covers an election with the default timers.
pub(super) const FAILOVER: Duration = Duration::from_secs(8);
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the controller may take to notice a node that has just started.
pub(super) const DISCOVERY: Duration = Duration::from_secs(3);
/// What a write of one group's record takes besides the genesis.
const RECORD_OVERHEAD_BYTES: usize = 768;
const TEXT_BYTES_MAX: usize = 256;

impl ClusterHandle {
    /// Records a change in the catalog, through the controller.
    pub async fn change_cluster(
        &self,
        caller: &str,
        mut request: Request,
    ) -> Result<Applied, ErrorBody> {
        if let Request::SetBackup(change) = &mut request
            && change.id == 0
        {
            change.id = roadstead_env::random::seed() as u32;
        }
        self.check_request(&request)
            .await
            .map_err(|it| failure(ErrorCode::BadRequest, it, None))?;
        let (caller, change) = (shortened(caller), shortened(&describe(&request)));
        tracing::info!(caller, change, "requesting a change to the cluster catalog");
        let (call, begun) =
            (Call::Change { caller, change, request: Some(request) }, Instant::now());
        loop {
            match self.call_controller(call.clone(), FAILOVER).await? {
                Reply::Applied(applied) => return Ok(applied),
                Reply::Failed(why) => {
                    let may_pass = matches!(why.code, ErrorCode::Unavailable | ErrorCode::NotFound);
                    if !may_pass || begun.elapsed() >= DISCOVERY {
                        return Err(why);
                    }
                }
                _ => return Err(unavailable("the cluster controller sent a malformed response")),
            }
            sleep(DISCOVERY / 20).await;
        }
    }

    /// The controller's remaining work for these groups.
    pub async fn cluster_progress(
        &self,
        groups: RangeInclusive<GroupId>,
        timeout: Duration,
    ) -> Result<Progress, ErrorBody> {
        let (first, last) = groups.into_inner();
        match self.call_controller(Call::Progress { first, last }, timeout).await? {
            Reply::Progress(progress) => Ok(progress),
            _ => Err(unavailable("the cluster controller sent a malformed response")),
        }
    }

    /// Creates or rebuilds the catalog, and adds all unrecorded groups to it.
    pub async fn adopt_cluster(&self, caller: &str, rebuilds: bool) -> Result<Applied, ErrorBody> {
        let none = GroupId::DEFAULT..=GroupId::DEFAULT;
        if rebuilds && self.cluster_progress(none, FAILOVER).await.is_ok() {
            let hint = "nothing was changed; retry without --rebuild (library: `rebuilds`)";
            return Err(failure(
                ErrorCode::BadRequest,
                "the catalog has a quorum, so it does not need to be rebuilt",
                Some(hint),
            ));
        }
        if !rebuilds && self.require_catalog().await.is_ok() {
            return self.change_cluster(caller, Request::Adopt).await;
        }
        // A task, so that it finishes even if the caller goes away.
        let (handle, name) = (self.clone(), shortened(caller));
        let founding =
            roadstead_env::rt::spawn(async move { adopt::found(&handle, name, rebuilds).await });
        let founded = founding.await.map_err(|_| unavailable("the node is shutting down"))??;
        self.sync_copy(founded.head).await?;
        self.change_cluster(caller, Request::Adopt).await.map(|_| founded)
    }

    /// Keeps the catalog from undoing what an operator does to a peer directly.
    pub async fn record_address(&self, node: NodeId, address: Option<String>) {
        let is_listed = |it: &Catalog| it.intent.nodes().contains_key(&node);
        let is_leaving =
            self.catalog().read(|it| is_listed(it).then(|| it.intent.is_leaving(node)));
        let request = match (is_leaving.flatten(), address) {
            (Some(true), Some(address)) => Request::AddNode { node, address },
            (Some(false), None) => Request::RemoveNode { node, successor: None },
            _ => return,
        };
        let (caller, change) = (format!("node {}", self.catalog().node), describe(&request));
        let call = Call::Change { caller, change, request: Some(request) };
        if let Err(why) | Ok(Reply::Failed(why)) = self.call_controller(call, DISCOVERY / 3).await {
            tracing::warn!(
                %node,
                "failed to record a peer change in the cluster catalog, so the controller may undo \
                 the change: {}",
                why.error
            );
        }
    }

    /// Checks what the pure function cannot know.
    async fn check_request(&self, request: &Request) -> Result<(), String> {
        match request {
            Request::AddGroups(new) if new.service == CATALOG || new.generation == 0 => {
                Err("a group must use one of the node's services, and its generation must be at \
                     least 1"
                    .to_owned())
            }
            Request::AddGroups(new) if new.service != TENANT => {
                let escaped = serde_json::to_string(&new.genesis).unwrap_or_default();
                if escaped.len() + RECORD_OVERHEAD_BYTES > self.catalog().entry_bytes_max {
                    return Err(
                        "the group's catalog record does not fit into a log entry; shorten its \
                         genesis (initial state), or raise limits.max_entry_bytes"
                            .to_owned(),
                    );
                }
                let refusal = self.node.check_group(new.first, &new.service, &new.genesis).await;
                refusal.map_or(Ok(()), |why| Err(why.to_string()))
            }
            Request::AddNode { address, .. } => {
                address.parse::<HostPort>().map(drop).map_err(|why| why.to_string())
            }
            Request::SetOperator { name, operator } => {
                check_operator(name, operator.as_ref().and_then(Operator::password))
            }
            Request::SetBackup(change) => {
                if change.to.as_ref().is_some_and(|it| !it.starts_with('/') && it.contains('@')) {
                    return Err("the URL of backups must not contain credentials".to_owned());
                }
                let mut recipients = change.recipients.iter().flatten();
                recipients
                    .try_for_each(|it| roadstead_backup::archive::check_recipient(it))
                    .map_err(|why| why.to_string())
            }
            Request::Close { operators } => {
                operators.iter().try_for_each(|it| check_operator(it, None))
            }
            _ => Ok(()),
        }
    }

    pub(super) async fn call_controller(
        &self,
        call: Call,
        timeout: Duration,
    ) -> Result<Reply, ErrorBody> {
        self.require_catalog().await?;
        let is_change = matches!(call, Call::Change { .. } | Call::Tenant(_));
        let limit = if is_change && timeout >= FAILOVER { CALL_TIMEOUT } else { timeout };
        let (mut retry, mut code) = (Retry::within(timeout), ErrorCode::Unavailable);
        loop {
            let leader = self.shared.leader.lock().unwrap_or(self.catalog().node);
            match send(self, leader, Message::Call(call.clone()), limit).await {
                Reply::Silence if is_change => code = ErrorCode::OutcomeUnknown,
                Reply::NoController | Reply::Silence | Reply::NotConnected => {}
                reply => return Ok(reply),
            }
            if !retry.pause().await {
                let error = "the catalog has no quorum, or this node cannot reach its leader";
                let hint = "if a change was sent, it may still take effect; reads and writes do \
                    not need the catalog (cluster metadata); start the catalog's voters and retry, \
                    or if a majority is permanently lost, run `roadstead cluster adopt --rebuild` \
                    (library: `Handle::adopt_cluster`)";
                return Err(failure(code, error, Some(hint)));
            }
        }
    }

    /// Adds a change that bypassed the catalog to its audit log, if it has a quorum. Does not wait.
    pub fn audit(&self, caller: &str, change: &str) {
        let (handle, caller, change) = (self.clone(), shortened(caller), shortened(change));
        let call = Call::Change { caller, change, request: None };
        roadstead_env::rt::spawn(async move { handle.call_controller(call, FAILOVER).await });
    }
}

/// The request for the audit log, without secrets and bulk.
fn describe(request: &Request) -> String {
    let mut request = request.clone();
    match &mut request {
        Request::AddGroups(new) => new.genesis.clear(),
        Request::SetOperator {
            operator: Some(Operator::Password(hash) | Operator::ReadOnlyPassword(hash)),
            ..
        } => hash.clear(),
        _ => {}
    }
    serde_json::to_string(&request).unwrap_or_default()
}

fn check_operator(name: &str, hash: Option<&str>) -> Result<(), String> {
    if hash.is_some_and(|it| name.contains(':') || !is_bcrypt(it) || it.contains(char::is_control))
    {
        Err("an operator with a password needs a name without a colon, and a bcrypt hash with a \
             cost of 4 to 16"
            .to_owned())
    } else if !(1..=TEXT_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
        Err(format!(
            "an operator's name must have 1 to {TEXT_BYTES_MAX} bytes, and no control characters"
        ))
    } else {
        Ok(())
    }
}

/// A higher cost would let anybody who knows the name block all logins.
fn is_bcrypt(hash: &str) -> bool {
    matches!(Vec::from_iter(hash.split('$'))[..], ["", "2a" | "2b" | "2y", cost, rest]
        if rest.len() == 53 && matches!(cost.parse(), Ok(4..=16u8)))
}

pub(super) fn shortened(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}
