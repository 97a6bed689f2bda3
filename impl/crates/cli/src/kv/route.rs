//! Chooses the group for a `kv` command that names none.
//!
//! It is the one that the nodes route its keys to, and group 1 where there is none. That group also
//! serves a read over several routes, and may hold keys from before they were routed elsewhere.

use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use tokio::{task::JoinSet, time::timeout};

use super::Target;
use crate::{
    admin::{Admin, AdminError},
    block_on,
    failure::Failure,
    output::Output,
};
use roadstead_base::{
    api_types::{ErrorCode, Routed},
    hex,
};
use roadstead_client::{Consistency, KvClient};
use roadstead_kv::RangeRequest;
use roadstead_spec::GroupId;

/// The group of requests that the routes give no single group.
pub(super) const DEFAULT_GROUP: i32 = 1;
/// Time between two questions while no node answers.
const RETRY: Duration = Duration::from_millis(100);
/// How long group 1 may hold up a command for another group, only for the sake of a warning.
const LOOK_TIMEOUT: Duration = Duration::from_secs(1);

/// Where some keys are.
pub(super) struct At<'a> {
    pub(super) target: &'a Target,
    /// Each a key and an end, as in a request.
    pub(super) ranges: Vec<(Bytes, Bytes)>,
    pub(super) output: Output,
}

/// What the user or the routes say of the keys.
pub(super) enum Place {
    /// All belong to this group.
    Group(i32),
    /// They belong to several, as this refusal of a node says.
    Several(AdminError),
}

impl At<'_> {
    /// Carries out one request in the group of all its keys. A transaction over several groups is
    /// refused: group 1 would compare and write keys that other commands look for elsewhere.
    pub(super) fn ask<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        request: impl FnOnce(KvClient) -> F,
    ) -> Result<T, Failure>
    where
        Failure: From<E>,
    {
        block_on(async { Ok(request(self.client(self.only_group().await?)?).await?) })
    }

    /// The same for a request that looks for keys. It warns of those that it cannot find.
    pub(super) fn find<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        request: impl FnOnce(KvClient) -> F,
    ) -> Result<T, Failure>
    where
        Failure: From<E>,
    {
        block_on(async { self.find_at(Place::Group(self.only_group().await?), request).await })
    }

    /// Refuses keys of several groups: a deletion in one would leave some behind, and end with 0.
    async fn only_group(&self) -> Result<i32, Failure> {
        match self.place().await? {
            Place::Group(group) => Ok(group),
            Place::Several(refusal) => Err(refusal.into()),
        }
    }

    /// [`Self::find`] at a known place. Of several groups, group 1 is asked.
    pub(super) async fn find_at<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        place: Place,
        request: impl FnOnce(KvClient) -> F,
    ) -> Result<T, Failure>
    where
        Failure: From<E>,
    {
        let group = match place {
            Place::Group(group) => {
                self.warn_of_left_behind(group).await;
                group
            }
            Place::Several(refusal) => {
                self.output.warn(&format!(
                    "{refusal}; only group {DEFAULT_GROUP} is read; select another with --group"
                ));
                DEFAULT_GROUP
            }
        };
        Ok(request(self.client(group)?).await?)
    }

    async fn warn_of_left_behind(&self, group: i32) {
        for range in &self.ranges {
            if self.target.group.is_none() && self.is_left_behind(range, group).await {
                self.output.warn(&format!(
                    "the nodes route these keys to group {group}, but group {DEFAULT_GROUP} holds \
                     one or more of them; add --group {DEFAULT_GROUP} to reach those"
                ));
            }
        }
    }

    pub(super) fn client(&self, group: i32) -> Result<KvClient, Failure> {
        let group = GroupId::new(group).ok_or_else(|| {
            Failure::Usage("--group: a group id must be in the range 0 to 2147483647".to_owned())
        })?;
        self.target.client(group)
    }

    /// Whether group 1 holds a key of a range that is routed to another group. No answer counts as
    /// no: that group need not exist.
    pub(super) async fn is_left_behind(&self, range: &(Bytes, Bytes), routed_to: i32) -> bool {
        if routed_to == DEFAULT_GROUP {
            return false;
        }
        let Ok(kv) = self.client(DEFAULT_GROUP) else { return false };
        let (key, range_end) = range.clone();
        let count = RangeRequest { key, range_end, count_only: true, ..RangeRequest::default() };
        let found = timeout(LOOK_TIMEOUT, kv.range(count, Consistency::Linearizable)).await;
        matches!(found, Ok(Ok(found)) if found.count > 0)
    }

    pub(super) async fn place(&self) -> Result<Place, Failure> {
        if let Some(group) = self.target.group {
            return Ok(Place::Group(group));
        }
        Ok(match self.question::<Routed>("/v1/route").await? {
            Ok(routed) => Place::Group(routed.group),
            // The ranges are well formed, so there is only one reason for this.
            Err(error) if error.code() == Some(ErrorCode::BadRequest) => Place::Several(error),
            Err(error) => {
                if error.code() == Some(ErrorCode::NotFound) {
                    self.output.warn(&format!(
                        "no endpoint reports how keys are routed (none serves etcd's API); group \
                         {DEFAULT_GROUP} is used, unless you select another with --group"
                    ));
                }
                Place::Group(DEFAULT_GROUP)
            }
        })
    }

    /// Asks the nodes about the ranges. As any request, the question waits for a node that is about
    /// to start. The inner error is a refusal that another node would repeat.
    pub(super) async fn question<T: DeserializeOwned + Send + 'static>(
        &self,
        path: &str,
    ) -> Result<Result<T, AdminError>, Failure> {
        let range = |(key, end): &(Bytes, Bytes)| {
            format!("range={},{}", hex::encode(key), hex::encode(end))
        };
        let path = format!("{path}?{}", Vec::from_iter(self.ranges.iter().map(range)).join("&"));
        let endpoints = &self.target.endpoints;
        let (admin, deadline) = (Admin::reader(endpoints)?, Instant::now() + endpoints.timeout);
        loop {
            match self.first_answer(&admin, &path).await {
                Ok(answer) => return Ok(answer),
                Err(failure) if Instant::now() + RETRY >= deadline => return Err(failure),
                Err(_) => {
                    endpoints.check_tls()?;
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    /// Asks all nodes at once, since one may not answer. That a node lacks the path counts only when
    /// no other has it, or the group would depend on who is faster. An error: why nobody answers.
    async fn first_answer<T: DeserializeOwned + Send + 'static>(
        &self,
        admin: &Admin,
        path: &str,
    ) -> Result<Result<T, AdminError>, Failure> {
        let mut questions = JoinSet::new();
        for endpoint in self.target.endpoints.nodes() {
            let (admin, path) = (admin.clone(), path.to_owned());
            questions.spawn(async move { admin.get::<T>(&endpoint, &path).await });
        }
        let (mut reasons, mut lacking, mut disputed) = (Vec::new(), None, None);
        while let Some(answered) = questions.join_next().await {
            match answered {
                Ok(Ok(answer)) => return Ok(Ok(answer)),
                Ok(Err(error)) => match error.code() {
                    Some(ErrorCode::NoSuchGroup | ErrorCode::BadRequest) => return Ok(Err(error)),
                    Some(ErrorCode::NotFound) => lacking = Some(error),
                    Some(ErrorCode::Unavailable) => disputed = Some(error),
                    _ => reasons.push(error.to_string()),
                },
                Err(_) => {}
            }
        }
        match disputed {
            Some(error) => Err(error.into()),
            None => lacking.map(Err).ok_or_else(|| self.target.endpoints.nobody(&reasons)),
        }
    }
}
