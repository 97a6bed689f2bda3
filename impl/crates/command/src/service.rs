//! What the commands of all services share: target group options, client setup and error mapping.

use super::{
    endpoints::{Endpoints, Writer, members},
    failure::Failure,
};
use roadstead_api::types::{ErrorBody, ErrorCode};
use roadstead_client::{
    CallFailure, Client, ClientOptions, Rejected, ServiceClient, VerifyingClient,
};
use roadstead_kv::{AuthError, KvError};
use roadstead_spec::{GroupId, cluster::FIRST_TENANT_GROUP};
use std::{
    any::Any,
    path::{Path, PathBuf},
};

/// A group of a cluster.
#[derive(clap::Args, Clone, Debug)]
pub struct Target {
    /// Group id
    #[arg(long, default_value = "1", value_parser = group)]
    group: GroupId,
    /// Accept only responses signed by enough members of a PBFT group, whose addresses and keys are
    /// read from this node configuration
    #[arg(long, value_name = "FILE")]
    verify: Option<PathBuf>,
    #[command(flatten)]
    connection: Writer,
}

impl Target {
    pub fn client(&self) -> Result<ServiceClient, Failure> {
        client(&self.connection.endpoints, self.group, self.verify.as_deref())
    }
}

/// Reads the name of a service.
pub fn name(word: &str) -> Result<&'static str, String> {
    roadstead_services::known(word)
        .ok_or_else(|| format!("expected {}", roadstead_services::allowed()))
}

fn group(text: &str) -> Result<GroupId, &'static str> {
    text.parse()
        .ok()
        .and_then(GroupId::new)
        .ok_or("a group id must be in the range 0 to 2147483647")
}

pub fn client(
    endpoints: &Endpoints,
    group: GroupId,
    verify: Option<&Path>,
) -> Result<ServiceClient, Failure> {
    let options = ClientOptions {
        timeout: endpoints.timeout,
        tls: endpoints.tls()?,
        ..ClientOptions::of(endpoints.nodes().iter().map(ToString::to_string))
    };
    Ok(match verify {
        Some(file) => {
            ServiceClient::Verified(VerifyingClient::new(group, members(file, group)?, &options))
        }
        None => {
            endpoints.check_tls()?;
            ServiceClient::OneNode(Client::new(options).group(group))
        }
    })
}

impl<E: std::error::Error + 'static> From<CallFailure<E>> for Failure {
    /// The failure's text says what to do; the code tells programs whether to try again.
    fn from(failure: CallFailure<E>) -> Self {
        let code = match &failure {
            CallFailure::Unknown(_) => ErrorCode::OutcomeUnknown,
            CallFailure::Rejected(
                Rejected::TimedOut { .. }
                | Rejected::DeadlineExceeded { .. }
                | Rejected::PeerIsLegacy { .. },
            ) => ErrorCode::Unavailable,
            CallFailure::Rejected(Rejected::NoSuchGroup { .. }) => ErrorCode::NoSuchGroup,
            CallFailure::Rejected(Rejected::NoSpace { .. }) => ErrorCode::NoSpace,
            CallFailure::Rejected(
                Rejected::TooLarge { .. }
                | Rejected::AnswerTooLarge { .. }
                | Rejected::Malformed { .. }
                | Rejected::NoEndpoints,
            )
            | CallFailure::Refused(_)
            | CallFailure::OtherService(_) => ErrorCode::BadRequest,
        };
        let hint = match &failure {
            CallFailure::Refused(why)
                if (why as &dyn Any).downcast_ref()
                    == Some(&KvError::Auth(AuthError::NoUserName)) =>
            {
                Some(
                    "authentication is enabled; add --user NAME:PASSWORD, or a user's certificate \
                     (--cert, --key)",
                )
            }
            CallFailure::Rejected(Rejected::NoSuchGroup { group })
                if *group >= FIRST_TENANT_GROUP =>
            {
                Some(
                    "a group id cannot reach a tenant; source the `env` file that `roadstead \
                     tenant create` wrote, and omit --group",
                )
            }
            _ => None,
        };
        Self::Failed(ErrorBody { error: failure.to_string(), code, hint: hint.map(str::to_owned) })
    }
}
