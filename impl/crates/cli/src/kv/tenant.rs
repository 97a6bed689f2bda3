//! Keeps `kv` commands inside the tenant whose `env` file the shell has sourced.

use super::{Command, Target};
use crate::{block_on, failure::Failure};
use roadstead_command::tenant::{Connection, Tenant};

/// Refuses the commands that would use the native protocol, and so reach another group.
pub(super) fn check(command: &Command) -> Result<(), Failure> {
    match (Tenant::of_environment(), command) {
        (None, _)
        | (_, Command::Put(_) | Command::Get(_) | Command::Range(_) | Command::Del(_)) => Ok(()),
        (Some(tenant), _) => Err(tenant
            .refuse("only `kv put`, `get`, `range` and `del` work there; etcdctl does the rest")),
    }
}

/// Makes a call in the tenant; `None` if the shell has none.
pub(super) fn call<T>(
    target: &Target,
    call: impl AsyncFnOnce(Connection) -> Result<T, Failure>,
) -> Option<Result<T, Failure>> {
    let tenant = Tenant::of_environment()?;
    Some(block_on(async {
        if target.group.is_some() {
            return Err(tenant.refuse("--group does not apply there"));
        }
        call(tenant.connect(&target.writer.endpoints, &target.writer.user).await?).await
    }))
}
