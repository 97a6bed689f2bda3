//! `roadstead tenant`. Each change is one idempotent request to `/v1/tenants`.

mod api;
mod backup;
mod cert;
mod create;
mod credentials;
mod delete;
mod directory;
mod env;
mod from_group;
mod history;
mod pem;
mod point;
mod settings;
mod show;
mod undelete;

use self::api::Tenants;
use crate::{block_on, endpoints::Writer, failure::Failure, output::Output};
use roadstead_api::tenants::TenantResponse;
use roadstead_spec::tenant::{TenantId, TenantName};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    Create(create::Args),
    List(show::List),
    /// Show a tenant's state, usage, limits and certificates
    #[command(after_help = "Example:\n  roadstead tenant show acme")]
    Show(Namesake),
    Set(settings::Set),
    /// Suspend a tenant: reject all its clients, but keep its data and leases
    #[command(after_help = "Example:\n  roadstead tenant suspend acme")]
    Suspend(Target),
    /// Resume a suspended tenant
    #[command(after_help = "Example:\n  roadstead tenant resume acme")]
    Resume(Target),
    Delete(delete::Args),
    /// Bring a deleted tenant back during its grace period
    #[command(after_help = undelete::HELP)]
    Undelete(Namesake),
    History(history::Args),
    #[cfg(feature = "etcd")]
    Backup(backup::Backup),
    Restore(backup::Restore),
    /// Issue, register, rotate and revoke a tenant's client certificates
    #[command(subcommand)]
    Cert(cert::Command),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Target {
    /// Tenant name
    name: TenantName,
    #[command(flatten, next_help_heading = "Connection")]
    writer: Writer,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Namesake {
    /// Tenant id, if the name was reused; see `tenant list --deleted` [default: the newest]
    #[arg(long)]
    id: Option<TenantId>,
    #[command(flatten)]
    target: Target,
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    match command {
        Command::Create(args) => match args.from_group {
            Some(group) => from_group::run(args, group, output),
            None => block_on(create::run(args, output)),
        },
        Command::List(args) => block_on(show::list(args, output)),
        Command::Show(args) => block_on(show::show(args, output)),
        Command::Set(args) => block_on(settings::set(args, output)),
        Command::Suspend(target) => block_on(switch(target, "suspend", "suspended", output)),
        Command::Resume(target) => block_on(switch(target, "resume", "serving", output)),
        Command::Delete(args) => block_on(delete::run(args, output)),
        Command::Undelete(args) => undelete::run(args, output),
        Command::History(args) => history::run(args, output),
        #[cfg(feature = "etcd")]
        Command::Backup(args) => backup::backup(args, output),
        Command::Restore(args) => backup::restore(args, output),
        Command::Cert(command) => block_on(cert::run(command, output)),
    }
}

async fn switch(target: &Target, verb: &str, state: &str, output: Output) -> Result<(), Failure> {
    let response = Tenants::new(&target.writer)?.post(&target.name, verb).await?;
    let is = if response.changed { "is" } else { "was already" };
    report(&response, format!("tenant {} {is} {state}", target.name), output)
}

/// Prints the node's warnings, and then its response or `text`.
fn report(response: &TenantResponse, text: String, output: Output) -> Result<(), Failure> {
    response.warnings.iter().for_each(|warning| output.warn(warning));
    output.value(response, |_| text)
}
