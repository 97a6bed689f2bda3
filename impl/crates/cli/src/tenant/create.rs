//! `roadstead tenant create`.

use super::{
    Target,
    api::{Tenants, tenant_of},
    cert::Validity,
    credentials::{Credentials, ROOT},
    directory::Directory,
    env::{self, Env},
    pem, report,
    settings::Settings,
    show,
};
use crate::{
    admin::Method,
    endpoints::{List, items},
    failure::Failure,
    output::Output,
};
use roadstead_api::{tenants::TenantResponse, types::NodeStatus};
use roadstead_base::settings::ClusterId;
use roadstead_config::Protocol;
use roadstead_spec::{NodeId, cluster::TenantSettings, tenant::TenantState};
use std::path::PathBuf;

const HELP: &str = "\
NAME must be a DNS label. Each limit also accepts `unlimited`. By default a tenant gets 2GiB of \
storage, 100000 leases, 1000 connections, 10000 watches, and no rate limit.
The command never overwrites a file. If it is interrupted, run it again.

Examples:
  roadstead tenant create acme --quota 2GiB --rate 500 --out acme/
  . acme/env && etcdctl put hello world
  roadstead tenant create bank --protocol pbft --certificate bank.pem";

/// Create a tenant, and write its credentials
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Args {
    /// Write ca.pem, client.pem, client-key.pem and env (the ETCDCTL_* variables) to this directory
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    settings: Settings,
    /// Consensus protocol: raft tolerates crashes, pbft also Byzantine members [default: raft]
    #[arg(long, value_parser = crate::values::protocol)]
    protocol: Option<Protocol>,
    /// Number of replicas [default: up to 3, and 4 for pbft]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..))]
    replicas: Option<u8>,
    /// Pin the tenant's replicas to these nodes
    #[arg(long, value_name = "NODE,…", conflicts_with = "replicas")]
    members: Vec<List<u32>>,
    /// Register a client certificate from your own CA; may be repeated
    #[arg(long = "certificate", value_name = "FILE")]
    certificates: Vec<PathBuf>,
    /// Copy this kv group's keys, revisions, leases and users into the tenant; stop its clients first
    #[arg(long, value_name = "ID")]
    pub(super) from_group: Option<i32>,
    #[command(flatten)]
    validity: Validity,
    #[command(flatten)]
    env: env::Options,
    #[command(flatten)]
    pub(super) target: Target,
}

impl Args {
    fn request(&self) -> Result<TenantSettings, Failure> {
        let mut request = self.settings.request();
        request.protocol = self.protocol.map(|it| it.name().to_owned());
        request.replicas = self.replicas.map(usize::from);
        request.members = items(&self.members).into_iter().map(NodeId).collect();
        for file in &self.certificates {
            request.certificates.push(pem::describe_unexpired(file, &self.target.name)?);
        }
        Ok(request)
    }
}

pub(super) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let (name, mut request) = (&args.target.name, args.request()?);
    let tenants = &Tenants::new(&args.target.writer)?;
    let has_tls = tenants.endpoints.ca_file().is_some();
    if !has_tls && request.is_public.is_none() && request.certificates.is_empty() {
        request.is_public = is_dev(tenants).await?.then_some(true);
    }
    let Some(out) = &args.out else {
        let response = tenants.send(Method::PUT, name, &request).await?;
        let (tenant, mut text) = (tenant_of(&response)?, summary(&response, output)?);
        if has_tls && tenant.certificates.is_empty() {
            text +=
                &format!("to get credentials: roadstead tenant cert issue {name} --out {name}/");
        }
        return report(&response, text, output);
    };
    if !has_tls && request.is_public != Some(true) {
        return Err(Failure::Usage(
            "--out: certificates need TLS; connect with --cacert, or add --public to admit anyone \
             until the tenant enables authentication"
                .to_owned(),
        ));
    }
    let dir = &Directory::open(out)?;
    let env = Env::prepare(tenants, name, dir, &args.env).await?;
    let response = if has_tls {
        let credentials = Credentials { tenants, name, others: &[], dir, days: args.validity.days };
        credentials.ensure(ROOT, Method::PUT, request).await?
    } else {
        tenants.send(Method::PUT, name, &request).await?
    };
    report(&response, summary(&response, output)? + &env.write(output)?, output)
}

/// Whether this is a cluster of `roadstead dev`, which only this machine can reach. Without TLS,
/// every local user is its operator anyway.
async fn is_dev(tenants: &Tenants) -> Result<bool, Failure> {
    let (_, status) = tenants.admin.get_any::<NodeStatus>(&tenants.endpoints, "/v1/status").await?;
    let is_local =
        status.listen.parse().is_ok_and(|it: std::net::SocketAddr| it.ip().is_loopback());
    let dev = ClusterId::of_name(crate::dev::CLUSTER);
    Ok(is_local && ClusterId::parse(&status.cluster).is_some_and(|it| it.matches(dev)))
}

fn summary(response: &TenantResponse, output: Output) -> Result<String, Failure> {
    let tenant = tenant_of(response)?;
    let (name, placement) = (&tenant.name, show::placement(tenant));
    if tenant.state == TenantState::Suspended {
        output.warn(&format!("the tenant is suspended; run `roadstead tenant resume {name}`"));
    }
    let public = if tenant.is_public { "public " } else { "" };
    Ok(if response.changed {
        format!("created {public}tenant {name}: {placement}\n")
    } else {
        format!("{public}tenant {name} already exists: {placement}\n")
    })
}
