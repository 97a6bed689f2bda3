//! Authenticates a `kv` client. It sends no credentials until a group says that users are enabled.

use super::{Consistency, GroupClient, KvFailure, ServiceClient};
use parking_lot::RwLock;
use roadstead_kv::{Asker, KvError, LoginAnswer};
use roadstead_net::access::Credentials;
use std::sync::Arc;

/// Shared by the clones of a client.
#[derive(Default)]
pub(super) struct Login {
    credentials: Option<Credentials>,
    asker: RwLock<Option<Arc<Asker>>>,
    /// Held while logging in, so that many requests have one password checked.
    turn: tokio::sync::Mutex<()>,
}

impl std::fmt::Debug for Login {
    /// Without the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Login").field(&self.credentials).finish()
    }
}

impl Login {
    pub(super) fn with(credentials: Credentials) -> Self {
        Self { credentials: Some(credentials), ..Self::default() }
    }

    pub(super) fn asker(&self) -> Option<Arc<Asker>> {
        self.asker.read().clone()
    }

    /// Who asks after `refused` was not recognized; `None` if this client can name nobody else.
    pub(super) async fn renew(
        &self,
        via: &ServiceClient,
        refused: Option<&Asker>,
        consistency: Consistency,
    ) -> Result<Option<Arc<Asker>>, KvFailure> {
        let _turn = self.turn.lock().await;
        let known = self.asker();
        if known.as_deref() != refused {
            return Ok(known);
        }
        let nodes = match via {
            ServiceClient::OneNode(group) => std::slice::from_ref(group),
            ServiceClient::Verified(group) => &group.members().await[..],
        };
        let asker = match &self.credentials {
            Some(credentials) => token(nodes, credentials, consistency).await?.map(Asker::Token),
            None => nodes.first().and_then(GroupClient::certified_user).map(Asker::Certificate),
        };
        let asker = asker.map(Arc::new);
        self.asker.write().clone_from(&asker);
        Ok(asker)
    }
}

/// From the first that gives one.
async fn token(
    nodes: &[GroupClient],
    credentials: &Credentials,
    consistency: Consistency,
) -> Result<Option<String>, KvFailure> {
    let (query, mut failure) = (postcard::to_allocvec(credentials).unwrap_or_default(), None);
    for node in nodes {
        let login = GroupClient { logs_in: true, ..node.clone() };
        let answer = login.query(&query, consistency).await;
        failure = Some(match answer.map(|it| postcard::from_bytes::<LoginAnswer>(&it.bytes)) {
            Ok(Ok(Ok(token))) => return Ok(Some(token)),
            Ok(Ok(Err(why))) => KvFailure::Refused(KvError::Auth(why)),
            Ok(Err(_)) => KvFailure::OtherService(node.id()),
            Err(rejected) => rejected.into(),
        });
    }
    failure.map_or(Ok(None), Err)
}

impl GroupClient {
    fn certified_user(&self) -> Option<String> {
        Some(self.shared.nodes.options.tls.as_ref()?.user()?.to_owned())
    }
}
