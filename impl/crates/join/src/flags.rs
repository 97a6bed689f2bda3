//! The flags of `roadstead node` that stand in for a configuration file.

use roadstead_command::endpoints::User;
use roadstead_config::{ConfigError, Sources};
use std::path::{Path, PathBuf, absolute};

#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Joining")]
#[allow(missing_docs, reason = "clap would show it as the command's help")]
pub struct Flags {
    /// Join the cluster through these existing nodes, unless this node has already joined
    #[arg(long, value_name = "HOST:PORT,…")]
    join: Option<String>,
    /// Id of this node; by default the id in its certificate, the id registered for its address, or
    /// a new id
    #[arg(long, value_name = "ID")]
    id: Option<String>,
    /// The data directory [default: roadstead-data]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// The address to listen on; by default the port of --advertise, or 7400
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<String>,
    /// Address that other nodes connect to; by default the local address used to reach --join
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// Failure domain of this node, such as an availability zone or a rack
    #[arg(long)]
    zone: Option<String>,
    /// File with the cluster's admin token, which this node then also uses as its own
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// CA certificate of the cluster
    #[arg(long, value_name = "FILE", requires_all = ["cert", "key"])]
    cacert: Option<PathBuf>,
    /// This node's certificate, from `roadstead certs add --node`
    #[arg(long, value_name = "FILE", requires = "cacert")]
    cert: Option<PathBuf>,
    /// Private key for --cert
    #[arg(long, value_name = "FILE", requires = "cacert")]
    key: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) user: User,
}

impl Flags {
    /// The configuration, with these flags on top.
    pub fn sources(
        &self,
        file: Option<&Path>,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Sources, ConfigError> {
        let mut sources = Sources::read(file, variables)?;
        // A relative path would begin at the file.
        let path = |it: &Option<PathBuf>| {
            it.as_ref().map(|it| absolute(it).as_ref().unwrap_or(it).display().to_string())
        };
        // Without a file, the token comes from the same variables as for other commands.
        let is_bare = file.is_none() && self.token_file.is_none();
        let variable = |name| std::env::var(name).ok().filter(|it| is_bare && !it.is_empty());
        let token = variable("ROADSTEAD_TOKEN");
        let token_file = variable("ROADSTEAD_TOKEN_FILE").filter(|_| token.is_none());
        // Whoever has set it expects that no credential travels in plain text.
        let ca = std::env::var("ROADSTEAD_CACERT").ok();
        let ca = ca.filter(|it| file.is_none() && self.cacert.is_none() && !it.is_empty());
        for (name, key, value) in [
            ("ROADSTEAD_CACERT", "tls.ca", &ca),
            ("ROADSTEAD_TOKEN", "admin.token", &token),
            ("ROADSTEAD_TOKEN_FILE", "admin.token_file", &token_file),
            ("--join", "join", &self.join),
            ("--id", "node", &self.id),
            ("--data", "data", &path(&self.data)),
            ("--listen", "listen.addr", &self.listen),
            ("--advertise", "advertise", &self.advertise),
            ("--zone", "zone", &self.zone),
            ("--token-file", "admin.token_file", &path(&self.token_file)),
            ("--cacert", "tls.ca", &path(&self.cacert)),
            ("--cert", "tls.cert", &path(&self.cert)),
            ("--key", "tls.key", &path(&self.key)),
        ] {
            value.iter().for_each(|value| sources.set(name, key, value));
        }
        Ok(sources)
    }
}
