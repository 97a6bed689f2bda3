//! The `env` file, with which a shell points `etcdctl` and `roadstead kv` at a tenant, and its CA file.

use super::{
    api::Tenants,
    credentials::{CERT, KEY},
    directory::{Directory, READABLE},
    pem,
};
use crate::{
    endpoints::{List, items},
    failure::Failure,
    nodes,
    output::Output,
    shell::quoted,
};
use roadstead_api::tenants::TenantList;
use roadstead_base::{input, settings::HostPort};
use roadstead_command::tenant::VARIABLE;
use roadstead_spec::tenant::TenantName;
use std::{collections::BTreeSet, fmt::Write, path::Path};

const ENV: &str = "env";
const CA: &str = "ca.pem";

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// The endpoints to write into `env`, such as a load balancer [default: all nodes]
    #[arg(long, value_name = "HOST:PORT,…", requires = "out")]
    client_endpoints: Vec<List<String>>,
}

impl Options {
    /// The same endpoints under the tenant's host name, which a certificate for several tenants needs.
    pub(super) async fn by_host_name(
        &self,
        tenants: &Tenants,
        name: &TenantName,
    ) -> Result<Self, Failure> {
        let domain = tenants.read::<TenantList>("?usage=false").await?.domain.ok_or_else(|| {
            Failure::refused(
                "clients choose among the tenants of a certificate by host name, but the cluster \
                 has no tenant domain; set one first (docs/operate/tenant-access.md)",
            )
        })?;
        let named = |it: HostPort| format!("{name}.{domain}:{}", it.port);
        let endpoints = addresses(tenants, self).await?.into_iter().map(named).collect();
        Ok(Self { client_endpoints: vec![List(endpoints)] })
    }
}

/// The files' contents. They are prepared first, so that bad input changes nothing in the cluster.
pub(super) struct Env<'a> {
    dir: &'a Directory,
    text: String,
    /// `None` without TLS.
    ca: Option<String>,
    warning: Option<String>,
}

impl<'a> Env<'a> {
    pub(super) async fn prepare(
        tenants: &Tenants,
        name: &TenantName,
        dir: &'a Directory,
        options: &Options,
    ) -> Result<Self, Failure> {
        let mut text = format!("# Roadstead tenant {name}. Source this file, and run etcdctl.\n");
        if dir.has(ENV) && !dir.has(CERT) && !dir.read(ENV)?.starts_with(text.as_bytes()) {
            return Err(Failure::refused(format!(
                "{} exists, and is not for tenant {name}; choose another directory with --out",
                dir.file(ENV).display()
            )));
        }
        let _ = writeln!(text, "export {VARIABLE}={name}");
        let nodes = addresses(tenants, options).await?;
        let Some(ca) = tenants.endpoints.ca_file() else {
            let host = format!("{name}.{}", domain(tenants).await?);
            text += &endpoints(nodes.iter().map(|node| format!("http://{host}:{}", node.port)));
            text += "unset ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY\n";
            let warning = format!(
                "without TLS, only the host name {host} selects the tenant; if it does not resolve \
                 to the nodes, add it to /etc/hosts"
            );
            return Ok(Self { dir, text, ca: None, warning: Some(warning) });
        };
        text += &endpoints(nodes.iter().map(|node| format!("https://{node}")));
        let absolute = absolute(dir.path())?;
        for (variable, file) in [("CACERT", CA), ("CERT", CERT), ("KEY", KEY)] {
            let _ = writeln!(
                text,
                "export ETCDCTL_{variable}={}",
                quoted(&format!("{absolute}/{file}"))
            );
        }
        Ok(Self { dir, text, ca: Some(pem::certificates(&ca)?), warning: None })
    }

    /// Writes the files that are missing, and returns a line that says how to use them.
    pub(super) fn write(&self, output: Output) -> Result<String, Failure> {
        for (name, text) in self.ca.iter().map(|ca| (CA, ca)).chain([(ENV, &self.text)]) {
            if !self.dir.has(name) {
                self.dir.write(name, text.as_bytes(), READABLE)?;
            } else if self.dir.read(name)? != text.as_bytes() {
                output.warn(&format!(
                    "kept {}, which was edited or is out of date; to regenerate it, delete it \
                     and run this command again",
                    self.dir.file(name).display()
                ));
            }
        }
        self.warning.iter().for_each(|warning| output.warn(warning));
        Ok(format!("to use it: . {} && etcdctl put hello world", quoted(&self.dir.file(ENV))))
    }
}

async fn addresses(tenants: &Tenants, options: &Options) -> Result<Vec<HostPort>, Failure> {
    if options.client_endpoints.is_empty() {
        let nodes = nodes::addresses(&tenants.admin, &tenants.endpoints).await?;
        return Ok(nodes.into_values().collect());
    }
    let parse = |text: &String| {
        let address = input::url(text).0.parse();
        address.map_err(|why| Failure::Usage(format!("--client-endpoints: {text:?}: {why}")))
    };
    items(&options.client_endpoints).iter().map(parse).collect()
}

async fn domain(tenants: &Tenants) -> Result<String, Failure> {
    tenants.read::<TenantList>("?usage=false").await?.domain.ok_or_else(|| {
        Failure::refused(
            "clients would have no way to reach this tenant, because it is selected by \
             certificate or host name; use TLS (--cacert, or `roadstead dev --tls`), or run \
             `roadstead cluster set --tenant-domain DOMAIN`",
        )
    })
}

fn endpoints(urls: impl Iterator<Item = String>) -> String {
    let urls = Vec::from_iter(BTreeSet::from_iter(urls)).join(",");
    format!("export ETCDCTL_ENDPOINTS={}\n", quoted(&urls))
}

fn absolute(path: &Path) -> Result<String, Failure> {
    let absolute = path.canonicalize().map_err(|error| Failure::of_file(path, &error))?;
    let text = absolute.to_str().map(str::to_owned);
    text.ok_or_else(|| Failure::Usage(format!("--out: {} is not UTF-8", absolute.display())))
}
