//! `roadstead tenant cert`.

use super::{
    api::Tenants,
    credentials::{CERT, Credentials, ROOT},
    directory::Directory,
    env::{self, Env},
    pem, report, show,
};
use crate::{admin::Method, endpoints::Writer, failure::Failure, output::Output, values::BadValue};
use roadstead_spec::{
    cluster::TenantSettings,
    tenant::{Fingerprint, TenantName},
};
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

const ISSUE_HELP: &str = "\
The user's roles apply only once the tenant has run `etcdctl auth enable`. Until then, every \
certificate has full access to the tenant.

Examples:
  roadstead tenant cert issue acme --common-name ada --out ada/
  roadstead tenant cert issue kube --also kube-events --out kube/";

const ADD_HELP: &str = "\
The certificate needs the subject alternative name URI:roadstead://tenant/NAME. Its common name is \
the user name. Only its fingerprint, user name and expiry are sent to the cluster.

Example:
  roadstead tenant cert add acme app.pem";

const ROTATE_HELP: &str = "\
The old certificate becomes previous.pem, and stays valid until you revoke it.

Example:
  roadstead tenant cert rotate acme acme/
  roadstead tenant cert revoke acme acme/previous.pem      once all clients have the new files";

/// The upper bound of a common name, RFC 5280 appendix A.1.
const COMMON_NAME_MAX: usize = 64;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    Issue(Issue),
    Add(Add),
    Rotate(Rotate),
    Revoke(Revoke),
}

/// Issue another client certificate, with its key and env file
#[derive(Debug, clap::Args)]
#[command(after_help = ISSUE_HELP)]
pub(crate) struct Issue {
    /// Write ca.pem, client.pem, client-key.pem and env to this directory
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// User in the tenant that the certificate authenticates as
    #[arg(long, value_name = "USER", default_value = ROOT, value_parser = common_name)]
    common_name: String,
    /// Make it valid for this tenant too; may be repeated. Clients then choose by host name
    #[arg(long, value_name = "TENANT")]
    also: Vec<TenantName>,
    #[command(flatten)]
    validity: Validity,
    #[command(flatten)]
    env: env::Options,
    #[command(flatten)]
    target: super::Target,
}

/// Register a certificate from your own CA
#[derive(Debug, clap::Args)]
#[command(after_help = ADD_HELP)]
pub(crate) struct Add {
    /// Tenant name
    name: TenantName,
    /// The certificate, as PEM; `-` reads standard input
    file: PathBuf,
    #[command(flatten, next_help_heading = "Connection")]
    writer: Writer,
}

/// Replace the certificate and key in a directory
#[derive(Debug, clap::Args)]
#[command(after_help = ROTATE_HELP)]
pub(crate) struct Rotate {
    /// Tenant name
    name: TenantName,
    /// A directory that `tenant create` or `tenant cert issue` has written
    dir: PathBuf,
    #[command(flatten)]
    validity: Validity,
    #[command(flatten, next_help_heading = "Connection")]
    writer: Writer,
}

/// Revoke a certificate, including on open connections
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  roadstead tenant cert revoke acme ada/client.pem")]
pub(crate) struct Revoke {
    /// Tenant name
    name: TenantName,
    /// Certificate file, or the fingerprint that `tenant show` prints
    certificate: PathBuf,
    #[command(flatten, next_help_heading = "Connection")]
    writer: Writer,
}

#[derive(Debug, clap::Args)]
pub(super) struct Validity {
    /// Validity of the new certificate, in days
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(i32).range(1..=3650))]
    pub(super) days: i32,
}

pub(super) async fn run(command: &Command, output: Output) -> Result<(), Failure> {
    match command {
        Command::Issue(args) => issue(args, output).await,
        Command::Add(args) => add(args, output).await,
        Command::Rotate(args) => rotate(args, output).await,
        Command::Revoke(args) => revoke(args, output).await,
    }
}

async fn issue(args: &Issue, output: Output) -> Result<(), Failure> {
    let (name, tenants) = (&args.target.name, &Tenants::new(&args.target.writer)?);
    if tenants.endpoints.ca_file().is_none() {
        return Err(Failure::Usage("certificates need TLS; connect with --cacert".to_owned()));
    }
    let dir = &Directory::open(&args.out)?;
    let others = BTreeSet::from_iter(args.also.iter().filter(|it| *it != name).cloned());
    let others = &Vec::from_iter(others);
    for other in others {
        tenants.get(other).await?;
    }
    let by_host_name = match others[..] {
        [] => None,
        _ => Some(args.env.by_host_name(tenants, name).await?),
    };
    let env = Env::prepare(tenants, name, dir, by_host_name.as_ref().unwrap_or(&args.env)).await?;
    let credentials = Credentials { tenants, name, others, dir, days: args.validity.days };
    let response =
        credentials.ensure(&args.common_name, Method::PATCH, TenantSettings::default()).await?;
    report(&response, format!("{}\n{}", published(&credentials)?, env.write(output)?), output)
}

async fn add(Add { name, file, writer }: &Add, output: Output) -> Result<(), Failure> {
    let (certificate, mut request) =
        (pem::describe_unexpired(file, name)?, TenantSettings::default());
    let text = format!(
        "tenant {name} accepts {}: {}",
        certificate.fingerprint,
        show::validity(&certificate)
    );
    request.certificates.push(certificate);
    report(&Tenants::new(writer)?.send(Method::PATCH, name, &request).await?, text, output)
}

async fn rotate(args: &Rotate, output: Output) -> Result<(), Failure> {
    let (tenants, dir) = (&Tenants::new(&args.writer)?, &Directory::open(&args.dir)?);
    let (name, others) = (&args.name, &pem::other_tenants(&dir.file(CERT), &args.name)?);
    let credentials = Credentials { tenants, name, others, dir, days: args.validity.days };
    let response = credentials.rotate().await?;
    let (new, next) = (published(&credentials)?, credentials.revoke_previous_command());
    report(
        &response,
        format!("{new}\nonce all clients have reconnected with the new certificate, run: {next}"),
        output,
    )
}

async fn revoke(args: &Revoke, output: Output) -> Result<(), Failure> {
    let (name, mut request) = (&args.name, TenantSettings::default());
    let fingerprint = fingerprint(&args.certificate, name)?;
    request.revoke.push(fingerprint);
    let response = Tenants::new(&args.writer)?.send(Method::PATCH, name, &request).await?;
    if !response.changed {
        output.warn(&format!(
            "this certificate was not registered, or is already revoked; `roadstead tenant show \
             {name}` lists the valid ones"
        ));
    }
    if args.certificate.is_file() {
        for other in pem::other_tenants(&args.certificate, name)? {
            output.warn(&format!(
                "the certificate is also for tenant {other}; to revoke it there, run `roadstead \
                 tenant cert revoke {other} {fingerprint}`"
            ));
        }
    }
    report(&response, format!("tenant {name} now rejects certificate {fingerprint}"), output)
}

fn fingerprint(argument: &Path, name: &TenantName) -> Result<Fingerprint, Failure> {
    if argument == "-" || argument.exists() {
        return Ok(pem::describe(argument, name)?.fingerprint);
    }
    argument.to_string_lossy().parse().map_err(|_| {
        Failure::Usage(format!(
            "{} is neither a file nor a SHA-256 fingerprint of 64 hexadecimal digits",
            argument.display()
        ))
    })
}

fn published(credentials: &Credentials<'_>) -> Result<String, Failure> {
    let file = credentials.dir.file(CERT);
    Ok(format!("{}: {}", file.display(), show::validity(&pem::describe(&file, credentials.name)?)))
}

fn common_name(text: &str) -> Result<String, BadValue> {
    if (1..=COMMON_NAME_MAX).contains(&text.len()) && !text.contains(char::is_control) {
        return Ok(text.to_owned());
    }
    Err(BadValue::Name { bytes_max: COMMON_NAME_MAX })
}
