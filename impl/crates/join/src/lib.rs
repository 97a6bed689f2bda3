//! Joins a node to a running cluster, before the node starts.
//!
//! | the data directory | the cluster | the node |
//! |---|---|---|
//! | has joined | | restarts, whether or not anybody responds |
//! | is empty | does not know the node | is recorded in the catalog |
//! | is empty | has met the node | has lost its disk, and starts fenced under its old store id |
//! | is empty | has not started | founds it, if all other founders are empty too |

mod directory;
mod first_start;
mod flags;
mod restored;

pub use directory::read as read_admission;
pub use flags::Flags;
pub use restored::{follow_restore, missed_restore};

use base64::{Engine, prelude::BASE64_STANDARD};
use futures_util::{StreamExt, stream::FuturesUnordered};
use roadstead_api::types::{ErrorBody, ErrorCode};
use roadstead_command::{
    admin::{Admin, AdminError},
    block_on,
    failure::Failure,
};
use roadstead_config::{
    ClusterId, HostPort, NodeConfig, Sources,
    join::{Admission, JoinOptions, JoinRequest, Step},
};
use roadstead_net::tls::ClientTls;
use roadstead_store::{Identity, format::read_identity};
use std::{
    net::{Ipv4Addr, Ipv6Addr, UdpSocket},
    time::Duration,
};
use tracing::warn;

/// The most that an unresponsive node delays a restart.
const RESTART_TIMEOUT: Duration = Duration::from_millis(500);

/// The configuration to run with. If it has `join`, the node has been admitted. Errors are logged.
pub fn configure(sources: &Sources, flags: &Flags) -> Result<NodeConfig, Failure> {
    complete(sources, flags).map_err(|failure| match failure {
        Failure::Usage(error) => Failure::logged(2, &error),
        Failure::Failed(ErrorBody { error, hint, .. }) => {
            let hint = hint.map(|it| format!("; {it}")).unwrap_or_default();
            Failure::logged(1, &format!("cannot join: {error}{hint}"))
        }
        other => other,
    })
}

fn complete(sources: &Sources, flags: &Flags) -> Result<NodeConfig, Failure> {
    let mut config = sources.load(None)?;
    let Some(options) = config.join.clone() else { return Ok(config) };
    // So that one configuration serves machines with and without IPv6.
    let any = Ipv6Addr::UNSPECIFIED;
    if config.listen.ip() == any && UdpSocket::bind((any, 0)).is_err() {
        warn!("this machine has no IPv6; listening on IPv4 only");
        config.listen.set_ip(Ipv4Addr::UNSPECIFIED.into());
    }
    let identity = read_identity(&config.data).map_err(|it| Failure::failed(it.to_string()))?;
    let joiner = Joiner { sources, flags, options, config, identity };
    let admission = block_on(async {
        match joiner.restart().await? {
            Some(admission) => Ok(admission),
            None => joiner.first_start().await,
        }
    })?;
    let mut config = sources.load(Some(&admission))?;
    if admission.has_token && config.admin_token.is_none() {
        warn!("unlike its peers, this node has no admin token; pass --token-file");
    }
    if admission.has_jwt && config.etcd.jwt.is_none() {
        warn!(
            "unlike its peers, this node has no [jwt] configuration, so it rejects the auth tokens \
             that they issue; copy their [jwt] section"
        );
    }
    config.listen = joiner.config.listen;
    Ok(config)
}

struct Joiner<'a> {
    sources: &'a Sources,
    flags: &'a Flags,
    options: JoinOptions,
    /// Without what the cluster adds.
    config: NodeConfig,
    identity: Option<Identity>,
}

impl Joiner<'_> {
    /// `None` if the node must be admitted first.
    async fn restart(&self) -> Result<Option<Admission>, Failure> {
        let Some(identity) = &self.identity else { return Ok(None) };
        let (dir, cluster) = (&self.config.data, ClusterId(identity.cluster));
        if self.options.node.is_some_and(|it| it != identity.node)
            || self.options.cluster.is_some_and(|it| it != cluster)
        {
            return Err(Failure::Usage(format!(
                "{} belongs to node {} of cluster {cluster}; correct the node's id and `cluster`, \
                 or use an empty data directory",
                dir.display(),
                identity.node
            )));
        }
        let stored = directory::read(dir)?;
        // A cluster that began without `join` founds no catalog: that would unpin its groups.
        let own = self.options.is_complete.then(|| self.own_admission());
        let Some(mut admission) = stored.clone().or(own) else { return Ok(None) };

        let mut request = JoinRequest::default();
        (request.node, request.cluster) = (Some(identity.node), Some(cluster.to_string()));
        request.address.clone_from(&admission.address);
        let admin = self.client(RESTART_TIMEOUT)?;
        match ask_any(&admin, &self.options.seeds, &request, Step::Describe).await {
            Ok((_, it)) if !it.is_known && stored.is_none() && it.has_catalog => return Ok(None),
            Ok((_, it)) if stored.is_some() && it.settings != admission.settings => {
                admission.settings = it.settings;
                self.sources.load(Some(&admission))?;
                directory::write(dir, &admission)?;
            }
            Ok(_) => {}
            Err(errors) => {
                let excludes = |it: &AdminError| match it.code() {
                    // A node that still has its old directory must not keep restored ones down.
                    Some(ErrorCode::AlreadyRegistered) => !cluster.is_restored(),
                    code => code == Some(ErrorCode::Removed),
                };
                errors.into_iter().find(excludes).map_or(Ok(()), Err)?;
            }
        }
        Ok(Some(admission))
    }

    /// An admission that adds nothing to a complete configuration.
    fn own_admission(&self) -> Admission {
        let mut it = Admission::default();
        (it.node, it.cluster) = (self.config.node, self.config.cluster.to_string());
        it.address = self.config.advertised.as_ref().map(HostPort::to_string).unwrap_or_default();
        it
    }

    fn client(&self, timeout: Duration) -> Result<Admin, Failure> {
        let tls = self
            .config
            .tls
            .as_ref()
            .map(|it| ClientTls::of_node(it, &self.config.listeners.policy));
        let tls = tls.transpose().map_err(|error| Failure::Usage(error.to_string()))?;
        let basic = self.flags.user.credentials()?.map(|it| {
            format!("Basic {}", BASE64_STANDARD.encode(format!("{}:{}", it.user, it.password)))
        });
        let bearer = self.config.admin_token.as_ref().map(|it| format!("Bearer {}", it.expose()));
        Admin::with(timeout, bearer.or(basic).as_deref(), tls)
    }
}

async fn ask(
    admin: &Admin,
    node: &HostPort,
    request: &JoinRequest,
    step: Step,
) -> Result<Admission, AdminError> {
    let mut request = request.clone();
    request.step = step;
    let mut admission: Admission = admin.post(node, "/v1/catalog/join", &request).await?;
    admission.peers.values_mut().filter(|it| it.is_empty()).for_each(|it| *it = node.to_string());
    Ok(admission)
}

/// The first success, or all errors.
async fn ask_any<'a>(
    admin: &Admin,
    nodes: impl IntoIterator<Item = &'a HostPort>,
    request: &JoinRequest,
    step: Step,
) -> Result<(&'a HostPort, Admission), Vec<AdminError>> {
    let asked =
        nodes.into_iter().map(|it| async move { (it, ask(admin, it, request, step).await) });
    let (mut responses, mut errors) = (FuturesUnordered::from_iter(asked), Vec::new());
    while let Some((node, response)) = responses.next().await {
        match response {
            Ok(admission) => return Ok((node, admission)),
            Err(error) => errors.push(error),
        }
    }
    Err(errors)
}
