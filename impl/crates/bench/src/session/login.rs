//! Logs in to a server of etcd's API.

use super::etcd::GROUP;
use roadstead_command::failure::Failure;
use roadstead_net::access::Credentials;
use roadstead_proto::etcdserverpb::{AuthenticateRequest, auth_client::AuthClient};
use std::{sync::Arc, time::Duration};
use tokio::sync::RwLock;
use tonic::{Code, Request, metadata::AsciiMetadataValue, transport::Channel};

/// A user's login to one group, shared by the clients of that group.
#[derive(Debug)]
pub(super) struct Login {
    channel: Channel,
    user: Credentials,
    group: Option<AsciiMetadataValue>,
    timeout: Duration,
    token: RwLock<Option<AsciiMetadataValue>>,
}

impl Login {
    pub(super) fn new(
        channel: &Channel,
        user: &Credentials,
        group: Option<AsciiMetadataValue>,
        timeout: Duration,
        token: Option<AsciiMetadataValue>,
    ) -> Arc<Self> {
        let (channel, user, token) = (channel.clone(), user.clone(), RwLock::new(token));
        Arc::new(Self { channel, user, group, timeout, token })
    }

    pub(super) async fn current(&self) -> Option<AsciiMetadataValue> {
        self.token.read().await.clone()
    }

    /// Logs in again, unless another client has replaced the rejected token. Returns the new token.
    pub(super) async fn renew(
        &self,
        rejected: Option<AsciiMetadataValue>,
    ) -> Result<Option<AsciiMetadataValue>, Failure> {
        let mut current = self.token.write().await;
        if *current == rejected {
            *current = token(&self.channel, &self.user, self.group.as_ref(), self.timeout).await?;
        }
        Ok(current.clone())
    }
}

/// A token for the requests to a group; `None` if authentication is disabled.
pub(super) async fn token(
    channel: &Channel,
    Credentials { user, password }: &Credentials,
    group: Option<&AsciiMetadataValue>,
    timeout: Duration,
) -> Result<Option<AsciiMetadataValue>, Failure> {
    let failed = |why: &str| Failure::refused(format!("failed to log in as {user}: {why}"));
    let mut request =
        Request::new(AuthenticateRequest { name: user.clone(), password: password.clone() });
    request.set_timeout(timeout);
    if let Some(group) = group {
        request.metadata_mut().insert(GROUP, group.clone());
    }
    match AuthClient::new(channel.clone()).authenticate(request).await {
        Ok(response) => {
            response.get_ref().token.parse().map(Some).map_err(|_| failed("malformed token"))
        }
        Err(status) if status.code() == Code::FailedPrecondition => Ok(None),
        Err(status) => Err(failed(status.message())),
    }
}
