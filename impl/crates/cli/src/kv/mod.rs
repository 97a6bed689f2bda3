//! `roadstead kv`: keys and values of a group, through the native client.

mod compact;
mod del;
mod get;
mod group;
mod print;
mod put;
mod range;
mod read;
mod restore;
mod save;
mod tenant;
mod text;
mod txn;
mod txn_json;
mod txn_text;
mod versions;
mod watch;

use std::path::PathBuf;

use roadstead_client::KvClient;
use roadstead_spec::GroupId;

pub(crate) use self::read::Freshness;
use self::text::Encoding;
use super::{endpoints::Writer, failure::Failure, output::Output};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    Put(put::Args),
    Get(get::Args),
    Range(range::Args),
    Watch(watch::Args),
    Del(del::Args),
    Txn(txn::Args),
    Cas(versions::Cas),
    History(versions::History),
    Compact(compact::Args),
    Save(save::Args),
    Restore(restore::Args),
}

/// Options of every command: which group of which cluster, and how keys and values are written.
#[derive(clap::Args, Clone, Debug)]
struct Target {
    /// Group id [default: the nodes' default group, else 1]
    #[arg(long, value_parser = clap::value_parser!(i32).range(0..))]
    group: Option<i32>,
    /// Keys and values are hexadecimal, in arguments and output
    #[arg(long)]
    hex: bool,
    /// Accept only responses signed by f + 1 members of a PBFT group that tolerates f faults; read
    /// the members' addresses and keys from this node configuration file
    #[arg(long, value_name = "FILE", requires = "group")]
    verify: Option<PathBuf>,
    #[command(flatten)]
    writer: Writer,
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    tenant::check(command)?;
    match command {
        Command::Put(args) => put::run(args, output),
        Command::Get(args) => get::run(args, output),
        Command::Range(args) => range::run(args, output),
        Command::Watch(args) => watch::run(args, output),
        Command::Del(args) => del::run(args, output),
        Command::Txn(args) => txn::run(args, output),
        Command::Cas(args) => versions::cas(args, output),
        Command::History(args) => versions::history(args, output),
        Command::Compact(args) => compact::run(args, output),
        Command::Save(args) => save::run(args, output),
        Command::Restore(args) => restore::run(args, output),
    }
}

impl Target {
    /// Speaks with a group.
    fn client(&self, group: GroupId) -> Result<KvClient, Failure> {
        let Writer { endpoints, user, .. } = &self.writer;
        let kv = KvClient::from(super::service::client(endpoints, group, self.verify.as_deref())?);
        Ok(match user.credentials()? {
            Some(it) => kv.with_user(it.user, it.password),
            None => kv,
        })
    }

    /// For a command whose responses are not signed.
    fn refuse_verify(&self, command: &str) -> Result<(), Failure> {
        let why =
            "cannot verify PBFT signatures; omit --verify, and connect to a node that you trust";
        let refusal = Failure::Usage(format!("`kv {command}` {why}"));
        if self.verify.is_some() { Err(refusal) } else { Ok(()) }
    }

    fn encoding(&self) -> Encoding {
        if self.hex { Encoding::Hex } else { Encoding::Text }
    }
}
