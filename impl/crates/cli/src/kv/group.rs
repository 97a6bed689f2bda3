//! Chooses the group for a `kv` command that names none: the nodes' default group, or else group 1.

use super::Target;
use crate::{admin::Admin, block_on, failure::Failure};
use futures_util::{StreamExt, stream::FuturesUnordered};
use roadstead_api::types::{DefaultGroup, ErrorCode};
use roadstead_client::KvClient;
use roadstead_spec::GroupId;
use std::time::{Duration, Instant};

const FALLBACK: i32 = 1;
/// Time between two questions while no node answers.
const RETRY: Duration = Duration::from_millis(100);

impl Target {
    /// Carries out a request in the command's group.
    pub(super) fn ask<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        request: impl FnOnce(KvClient) -> F,
    ) -> Result<T, Failure>
    where
        Failure: From<E>,
    {
        block_on(async {
            let group = GroupId::new(self.group().await?)
                .ok_or_else(|| Failure::failed("a node returned an invalid group id"))?;
            Ok(request(self.client(group)?).await?)
        })
    }

    /// As any request, the question waits for a node that is about to start.
    async fn group(&self) -> Result<i32, Failure> {
        if let Some(group) = self.group {
            return Ok(group);
        }
        let admin = Admin::reader(&self.writer.endpoints)?;
        let deadline = Instant::now() + self.writer.endpoints.timeout;
        loop {
            match self.default_group(&admin).await {
                Err(_) if Instant::now() + RETRY < deadline => self.writer.endpoints.check_tls()?,
                outcome => return outcome,
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Asks all nodes at once, since one may not answer. That a node has no default group counts only
    /// when no other has one, or the group would depend on who is faster.
    async fn default_group(&self, admin: &Admin) -> Result<i32, Failure> {
        let nodes = self.writer.endpoints.nodes();
        let ask = |node| admin.get::<DefaultGroup>(node, "/v1/route");
        let mut answers = FuturesUnordered::from_iter(nodes.iter().map(ask));
        let (mut reasons, mut fallback) = (Vec::new(), None);
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(DefaultGroup { group }) => return Ok(group),
                Err(error) => match error.code() {
                    Some(ErrorCode::NoSuchGroup | ErrorCode::NotFound) => fallback = Some(FALLBACK),
                    _ => reasons.push(error.to_string()),
                },
            }
        }
        fallback.ok_or_else(|| self.writer.endpoints.nobody(&reasons))
    }
}
