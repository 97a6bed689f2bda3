//! `roadstead kv`: keys and values of a group, through the native client.

mod compact;
mod del;
mod get;
mod print;
mod put;
mod range;
mod read;
mod restore;
mod save;
mod text;
mod txn;
mod txn_json;
mod txn_text;
mod versions;

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use bytes::Bytes;
use clap::{Args as ClapArgs, Subcommand};
use tokio::task::JoinSet;

use crate::{
    GroupId,
    api::types::{ErrorCode, Routed},
    client::KvClient,
    hex,
};

use self::text::Encoding;
use super::{admin::Admin, block_on, endpoints::Endpoints, failure::Failure, output::Output};

/// The group of keys that the nodes have no route for.
const DEFAULT_GROUP: i32 = 1;
/// Time between two questions while no node answers.
const RETRY: Duration = Duration::from_millis(100);

/// Read and write keys of a group
#[derive(ClapArgs, Debug)]
#[command(arg_required_else_help = true)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Put(put::Args),
    Get(get::Args),
    Range(range::Args),
    Del(del::Args),
    Txn(txn::Args),
    Cas(versions::Cas),
    History(versions::History),
    Compact(compact::Args),
    Save(save::Args),
    Restore(restore::Args),
}

/// Options of every command: which group of which cluster, and how keys and values are written.
#[derive(ClapArgs, Clone, Debug)]
struct Target {
    /// The group [default: the one that the nodes route the keys to, as for clients of etcd, else
    /// 1]
    #[arg(long, value_parser = clap::value_parser!(i32).range(0..))]
    group: Option<i32>,
    /// Keys and values are hexadecimal, in arguments and answers
    #[arg(long)]
    hex: bool,
    /// Trust no single member of a pbft group: ask those that this configuration of a node lists,
    /// and believe what enough of them have signed
    #[arg(long, value_name = "FILE", requires = "group")]
    verify: Option<PathBuf>,
    #[command(flatten)]
    endpoints: Endpoints,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    match &args.command {
        Command::Put(args) => put::run(args, output),
        Command::Get(args) => get::run(args, output),
        Command::Range(args) => range::run(args, output),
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
        super::service::client(&self.endpoints, group, self.verify.as_deref()).map(KvClient::from)
    }

    fn encoding(&self) -> Encoding {
        if self.hex { Encoding::Hex } else { Encoding::Text }
    }

    /// For requests with these keys and ranges.
    fn at(&self, ranges: &[(&Bytes, &Bytes)]) -> At<'_> {
        let ranges: Vec<String> = ranges
            .iter()
            .map(|(key, end)| format!("range={},{}", hex::encode(key), hex::encode(end)))
            .collect();
        At { target: self, route: format!("/v1/route?{}", ranges.join("&")) }
    }
}

/// Where some keys are.
struct At<'a> {
    target: &'a Target,
    /// Asks a node for their group.
    route: String,
}

impl At<'_> {
    /// Carries out one request.
    fn ask<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        request: impl FnOnce(KvClient) -> F,
    ) -> Result<T, Failure>
    where
        Failure: From<E>,
    {
        block_on(async {
            let group = match self.target.group {
                Some(group) => group,
                None => self.routed().await?,
            };
            let group = GroupId::new(group).ok_or_else(|| {
                Failure::Usage("--group: a group id is 0 to 2147483647".to_owned())
            })?;
            Ok(request(self.target.client(group)?).await?)
        })
    }

    /// The group that the nodes mean for the keys. As any request, the question waits for a node
    /// that is about to start.
    async fn routed(&self) -> Result<i32, Failure> {
        let endpoints = &self.target.endpoints;
        let (admin, deadline) = (Admin::reader(endpoints)?, Instant::now() + endpoints.timeout);
        loop {
            match self.routed_now(&admin).await {
                Ok(group) => return group,
                Err(reasons) if Instant::now() + RETRY >= deadline => {
                    return Err(endpoints.nobody(&reasons));
                }
                Err(_) => tokio::time::sleep(RETRY).await,
            }
        }
    }

    /// Asks all nodes at once, since one may not answer; the first answer counts. One that has no
    /// route for the keys says so. An error: why nobody answers.
    async fn routed_now(&self, admin: &Admin) -> Result<Result<i32, Failure>, Vec<String>> {
        let mut questions = JoinSet::new();
        for endpoint in self.target.endpoints.nodes() {
            let (admin, route) = (admin.clone(), self.route.clone());
            questions.spawn(async move { admin.get::<Routed>(&endpoint, &route).await });
        }
        let mut reasons = Vec::new();
        while let Some(answered) = questions.join_next().await {
            match answered {
                Ok(Ok(routed)) => return Ok(Ok(routed.group)),
                Ok(Err(error)) => match error.code() {
                    Some(ErrorCode::NotFound | ErrorCode::NoSuchGroup) => {
                        return Ok(Ok(DEFAULT_GROUP));
                    }
                    Some(ErrorCode::BadRequest) => return Ok(Err(error.into())),
                    _ => reasons.push(error.to_string()),
                },
                Err(_) => {}
            }
        }
        Err(reasons)
    }
}
