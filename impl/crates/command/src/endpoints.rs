//! The options that say which nodes a command connects to, and how.

use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use clap::{Args, FromArgMatches};

use roadstead_base::{
    input,
    settings::{HostPort, NotHostPort},
};
use roadstead_client::Members;
use roadstead_net::{
    access::Credentials,
    tls::{ClientTls, authority},
};
use roadstead_spec::GroupId;

use super::{dev, failure::Failure, password::prompt, tls};

/// The ports of `roadstead dev`: a fresh clone needs no option, and one dead node hides nothing.
pub const DEFAULT_ENDPOINTS: &str = "127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402";

/// Options of every command that talks to a cluster.
#[derive(Args, Clone, Debug)]
pub struct Endpoints {
    /// Nodes to connect to; one reachable node is enough. An https:// prefix requires TLS
    #[arg(
        long,
        value_name = "HOST:PORT,…",
        env = "ROADSTEAD_ENDPOINTS",
        default_value = DEFAULT_ENDPOINTS
    )]
    endpoints: Vec<List<Endpoint>>,
    /// How long to wait for a response, in seconds or with a unit: 500ms, 2m
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = positive_seconds)]
    pub timeout: Duration,
    /// Use TLS, and verify the nodes against the CAs in this PEM file. Not needed
    /// for a `roadstead dev --tls` that runs in the current directory
    #[arg(long, value_name = "FILE", env = "ROADSTEAD_CACERT", help_heading = "TLS")]
    cacert: Option<PathBuf>,
    /// Client certificate, for mTLS
    #[arg(long, value_name = "FILE", env = "ROADSTEAD_CERT", help_heading = "TLS")]
    cert: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(
        id = "tls-key",
        long = "key",
        value_name = "FILE",
        env = "ROADSTEAD_KEY",
        help_heading = "TLS"
    )]
    key: Option<PathBuf>,
    /// The nodes whose last request timed out, so that a command of many steps waits for each only once.
    #[arg(skip)]
    pub(crate) hung: Arc<Mutex<BTreeSet<HostPort>>>,
}

/// The value of an option that takes one item or more, with commas or spaces between them.
#[derive(Clone, Debug)]
pub struct List<T>(pub Vec<T>);

impl<T: FromStr<Err: std::fmt::Display>> FromStr for List<T> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let item = |it: &str| it.parse().map_err(|why| format!("{it:?}: {why}"));
        let items = input::list(text).map(item).collect::<Result<Vec<T>, _>>()?;
        if items.is_empty() { Err("the list is empty".to_owned()) } else { Ok(Self(items)) }
    }
}

/// The items of an option that may be repeated.
pub fn items<T: Clone>(lists: &[List<T>]) -> Vec<T> {
    lists.iter().flat_map(|list| list.0.iter().cloned()).collect()
}

/// `HOST:PORT`, and whether the user asked for TLS or against it.
#[derive(Clone, Debug)]
struct Endpoint {
    node: HostPort,
    https: Option<bool>,
}

impl FromStr for Endpoint {
    type Err = NotHostPort;

    fn from_str(text: &str) -> Result<Self, NotHostPort> {
        let (address, https) = input::url(text);
        Ok(Self { node: address.parse()?, https })
    }
}

/// The connection and login options of every command that contacts a node.
#[derive(Args, Clone, Debug)]
pub struct Writer {
    #[command(flatten)]
    pub endpoints: Endpoints,
    #[command(flatten)]
    pub token: AdminToken,
    #[command(flatten)]
    pub user: User,
}

impl Writer {
    /// The `Authorization` header for the admin API.
    pub fn authorization(&self) -> Result<Option<String>, Failure> {
        if let Some(token) = self.token.read()? {
            return Ok(Some(format!("Bearer {token}")));
        }
        Ok(self.user.credentials()?.map(|it| {
            format!("Basic {}", BASE64_STANDARD.encode(format!("{}:{}", it.user, it.password)))
        }))
    }
}

/// The admin token, for nodes that are configured with `[admin] token`.
#[derive(Args, Clone)]
pub struct AdminToken {
    /// Admin token (`[admin] token` in the nodes' configuration); admin requests use it instead of
    /// --user
    #[arg(long, env = "ROADSTEAD_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// Read the admin token from this file
    #[arg(long, value_name = "FILE", env = "ROADSTEAD_TOKEN_FILE")]
    token_file: Option<PathBuf>,
}

impl std::fmt::Debug for AdminToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AdminToken(..)")
    }
}

impl AdminToken {
    /// `None` if none is given.
    pub fn read(&self) -> Result<Option<String>, Failure> {
        let token = secret(self.token.as_ref(), self.token_file.as_deref())?;
        Ok(token.map(|token| token.trim().to_owned()))
    }
}

/// A secret that is given, or else the content of its file without the end of the line.
fn secret(given: Option<&String>, file: Option<&Path>) -> Result<Option<String>, Failure> {
    let (None, Some(file)) = (given, file) else { return Ok(given.cloned()) };
    let text = input::read_text(file)
        .map_err(|error| Failure::Usage(format!("failed to read {}: {error}", file.display())))?;
    Ok(Some(text.trim_end_matches('\n').to_owned()))
}

/// The user to log in as, if authentication is enabled.
#[derive(Args, Clone)]
pub struct User {
    /// User to authenticate as; prompts if no password is given [default: the common name of
    /// --cert]
    #[arg(long, value_name = "NAME[:PASSWORD]", env = "ROADSTEAD_USER", hide_env_values = true)]
    user: Option<String>,
    /// The user's password; prefer the environment variable, because other local users can see
    /// arguments
    #[arg(long, env = "ROADSTEAD_PASSWORD", hide_env_values = true)]
    password: Option<String>,
    /// Read the password from this file
    #[arg(long, value_name = "FILE", env = "ROADSTEAD_PASSWORD_FILE")]
    password_file: Option<PathBuf>,
}

impl std::fmt::Debug for User {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("User(..)")
    }
}

impl User {
    /// `None` if no user is named.
    pub fn credentials(&self) -> Result<Option<Credentials>, Failure> {
        let usage = |text: &str| Err(Failure::Usage(text.to_owned()));
        let given = secret(self.password.as_ref(), self.password_file.as_deref())?;
        let (user, password) = match (&self.user, &given) {
            (None, None) => return Ok(None),
            (None, Some(_)) => return usage("--password needs --user NAME"),
            (Some(user), password) => match (user.split_once(':'), password) {
                (Some(both), _) => both,
                (None, Some(password)) => (user.as_str(), password.as_str()),
                (None, None) => (user.as_str(), prompt(user)?),
            },
        };
        Ok(Some(Credentials { user: user.to_owned(), password: password.to_owned() }))
    }
}

fn positive_seconds(text: &str) -> Result<Duration, String> {
    input::duration(text, Duration::from_secs(1))
        .filter(|time| !time.is_zero() && *time <= Duration::from_secs(86_400))
        .ok_or_else(|| "expected a number of seconds above 0, at most 86400".to_owned())
}

impl Endpoints {
    /// Their addresses.
    pub fn nodes(&self) -> Vec<HostPort> {
        items(&self.endpoints).into_iter().map(|endpoint| endpoint.node).collect()
    }

    /// The same options for other nodes.
    #[must_use]
    pub fn with_nodes(&self, nodes: &[HostPort]) -> Self {
        let https = items(&self.endpoints).iter().find_map(|it| it.https);
        let nodes = nodes.iter().map(|node| Endpoint { node: node.clone(), https });
        Self { endpoints: vec![List(nodes.collect())], ..self.clone() }
    }

    /// Whether flags choose other nodes or certificates than the variables and defaults do.
    pub(crate) fn has_flags(&self) -> bool {
        let matches = Self::augment_args(clap::Command::new("")).try_get_matches_from([""]);
        let usual = matches.and_then(|it| Self::from_arg_matches(&it));
        !usual.is_ok_and(|it| {
            (it.nodes(), &it.cacert, &it.cert, &it.key)
                == (self.nodes(), &self.cacert, &self.cert, &self.key)
        })
    }

    /// The nodes and certificates in etcdctl's variables, with this timeout.
    pub(crate) fn of_etcdctl(&self) -> Result<Self, String> {
        let file = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
        let list = std::env::var("ETCDCTL_ENDPOINTS").unwrap_or_default().parse();
        Ok(Self {
            endpoints: vec![list.map_err(|why| format!("ETCDCTL_ENDPOINTS is invalid: {why}"))?],
            timeout: self.timeout,
            cacert: file("ETCDCTL_CACERT"),
            cert: file("ETCDCTL_CERT"),
            key: file("ETCDCTL_KEY"),
            hung: Arc::default(),
        })
    }

    /// The file with the CAs that [`Self::tls`] trusts.
    pub fn ca_file(&self) -> Option<PathBuf> {
        self.cacert.clone().or_else(|| Some(authority::files(&self.dev_certificates()?, "ca").0))
    }

    /// Any TLS option, or `http://`, turns this default off.
    fn dev_certificates(&self) -> Option<PathBuf> {
        let is_explicit = [&self.cacert, &self.cert, &self.key].iter().any(|it| it.is_some())
            || items(&self.endpoints).iter().any(|it| it.https == Some(false));
        if is_explicit { None } else { dev::certificates(&self.nodes()) }
    }

    /// How to speak TLS with them; `None`: plain text. Nothing that the user wrote about TLS is
    /// passed over: he would believe that it protects him.
    pub fn tls(&self) -> Result<Option<ClientTls>, Failure> {
        let usage = |text: &str| Err(Failure::Usage(text.to_owned()));
        if let Some(tls) = self.dev_certificates() {
            return dev::client(&tls).map(Some).or_else(|error| usage(&error.to_string()));
        }
        let says =
            |https| items(&self.endpoints).iter().any(|endpoint| endpoint.https == Some(https));
        let identity = match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => Some((cert.as_path(), key.as_path())),
            (None, None) => None,
            _ => return usage("--cert and --key must be used together"),
        };
        match &self.cacert {
            None if says(true) || identity.is_some() => usage(
                "TLS requires the CA certificate that signed the nodes' certificates; pass \
                 --cacert FILE",
            ),
            None => Ok(None),
            Some(_) if says(false) => {
                usage("--cacert enables TLS, but an endpoint begins with http://; use https://")
            }
            Some(authority) => ClientTls::load(authority, identity)
                .map(Some)
                .map_err(|error| tls::load_failure(&error)),
        }
    }

    /// Runs [`tls::check`], unless it has already passed in this process. A node may take as long as
    /// for a request, so that a busy machine gets the same diagnosis as an idle one.
    pub fn check_tls(&self) -> Result<(), Failure> {
        static HAS_PASSED: AtomicBool = AtomicBool::new(false);
        if !HAS_PASSED.load(Ordering::Relaxed) {
            if !tls::check(&self.nodes(), self.tls()?.as_ref(), self.timeout)? {
                let silent = |node| format!("{node}: timed out");
                return Err(self.nobody(&Vec::from_iter(self.nodes().iter().map(silent))));
            }
            HAS_PASSED.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Nobody answered.
    pub fn nobody(&self, reasons: &[String]) -> Failure {
        let error = format!("failed to reach any endpoint: {}", reasons.join("; "));
        let check = |tls: Option<_>| tls::check(&self.nodes(), tls.as_ref(), tls::PROBE_TIMEOUT);
        if self.tls().and_then(check).is_err() {
            return Failure::unavailable(error, tls::HINT);
        }
        Failure::unavailable(
            error,
            "start a node (roadstead dev, roadstead node --config FILE) if none is running, or \
             check --endpoints and the TLS options; a node that rejects a certificate logs why",
        )
    }
}

/// The members of a group, from the file behind `--verify`.
pub fn members(file: &Path, group: GroupId) -> Result<Members, Failure> {
    let text = input::read_text(file).map_err(|error| error.to_string());
    let members =
        text.and_then(|text| Members::parse(&text, group).map_err(|error| error.to_string()));
    members.map_err(|why| Failure::Usage(format!("--verify {}: {why}", file.display())))
}
