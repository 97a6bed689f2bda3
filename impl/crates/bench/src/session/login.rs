//! Logs in to a server of etcd's API.

use super::etcd::GROUP;
use roadstead_command::failure::Failure;
use roadstead_net::access::Credentials;
use roadstead_proto::etcdserverpb::{AuthenticateRequest, auth_client::AuthClient};
use std::time::Duration;
use tonic::{Code, Request, metadata::AsciiMetadataValue, transport::Channel};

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
