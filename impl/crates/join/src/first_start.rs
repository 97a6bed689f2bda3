//! Gets a node admitted. Everything is checked before the cluster records it.

use super::{Joiner, ask, ask_any, directory, restored::random_store};
use futures_util::future::join_all;
use roadstead_api::types::ErrorCode;
use roadstead_command::{
    admin::{Admin, AdminError},
    failure::Failure,
    signals::Stop,
};
use roadstead_config::{
    ClusterId, HostPort, NodeConfig,
    join::{Admission, JoinRequest, Step},
};
use roadstead_env::random;
use roadstead_net::{joining, tls::NodeTls};
use roadstead_spec::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{SocketAddr, ToSocketAddrs, UdpSocket},
    time::{Duration, Instant},
};
use tracing::{info, warn};

/// Covers the responder's probe of this node.
const CHECK_TIMEOUT: Duration = Duration::from_secs(7);
/// Covers its search for the controller.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(40);
/// How long a node retries, unless it starts together with its cluster.
const RETRY_TIME: Duration = Duration::from_secs(8);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

impl Joiner<'_> {
    pub(super) async fn first_start(&self) -> Result<Admission, Failure> {
        let (request, listen) = (self.request()?, self.config.listen);
        let holding = joining::hold(listen, request.nonce).map_err(|error| {
            let hint = "choose another address with --listen";
            Failure::unavailable(format!("cannot listen on {listen}: {error}"), hint)
        })?;
        // A container's first process ignores signals that it does not handle.
        let mut stop = (std::process::id() == 1).then(Stop::listen).transpose()?;
        let stopped = async {
            stop.as_mut()?.asked().await;
            Some(())
        };
        let admission = tokio::select! {
            biased;
            Some(()) = stopped => return Err(Failure::Logged(0)),
            never = holding => match never {},
            admission = self.retry(&request) => admission?,
        };
        // The store comes last, so that an interrupted first start asks again.
        directory::write(&self.config.data, &admission)?;
        if let Some(store) = &admission.store {
            directory::replace_store(&self.sources.load(Some(&admission))?, store)?;
        }
        if admission.store.is_some() && self.identity.is_none() {
            warn!(
                "the data directory {} is empty, but this node (id {}) has run before; it assumes \
                 that it has lost its disk, and recovers from its peers",
                self.config.data.display(),
                admission.node
            );
        }
        info!("joined the cluster as node {}, at {}", admission.node, admission.address);
        Ok(admission)
    }

    fn request(&self) -> Result<JoinRequest, Failure> {
        let (identity, mut request) = (self.identity.as_ref(), JoinRequest::default());
        request.node = identity.map(|it| it.node).or(self.options.node);
        if let (None, Some(tls)) = (request.node, &self.config.tls) {
            let named = tls.certified_node().map_err(|it| Failure::Usage(it.to_string()))?;
            request.node = Some(named.ok_or_else(|| {
                Failure::Usage(format!(
                    "{} does not identify exactly one node; create a node certificate with \
                     `roadstead certs add DIR --node ID`, or pass --id",
                    tls.cert.display()
                ))
            })?);
        }
        let cluster = identity.map(|it| ClusterId(it.cluster)).or(self.options.cluster);
        request.cluster = cluster.map(|it| it.to_string());
        let advertised = self.config.advertised.as_ref().map(HostPort::to_string);
        request.address = advertised.or_else(|| Some(self.local_address()?.to_string())).ok_or_else(|| {
            Failure::Usage(format!(
                "{} does not resolve, or cannot be reached from {}; check --join and --listen, or \
                 pass --advertise",
                self.options.seeds[0], self.config.listen
            ))
        })?;
        request.nonce = random::seed();
        Ok(request)
    }

    /// The listening address, with the IP address from which a seed is reached.
    fn local_address(&self) -> Option<SocketAddr> {
        let listen = self.config.listen;
        if !listen.ip().is_unspecified() {
            return Some(listen);
        }
        let seeds = self.options.seeds.iter().flat_map(|it| it.to_string().to_socket_addrs());
        seeds.flatten().find_map(|seed| {
            // Connecting a UDP socket only looks up the route.
            let socket = UdpSocket::bind((listen.ip(), 0)).ok()?;
            socket.connect(seed).ok()?;
            Some(SocketAddr::new(socket.local_addr().ok()?.ip().to_canonical(), listen.port()))
        })
    }

    async fn retry(&self, request: &JoinRequest) -> Result<Admission, Failure> {
        let (admin, begun, mut reported) = (self.client(CHECK_TIMEOUT)?, Instant::now(), None);
        let is_endless = !self.config.catalog.founders.is_empty();
        loop {
            match self.attempt(&admin, request).await {
                Err(Failure::Failed(why))
                    if may_pass(why.code) && (is_endless || begun.elapsed() < RETRY_TIME) =>
                {
                    if reported.as_ref() != Some(&why) {
                        info!("waiting to join: {}", why.error);
                        reported = Some(why);
                    }
                }
                ended => return ended,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn attempt(&self, admin: &Admin, request: &JoinRequest) -> Result<Admission, Failure> {
        let mut seeds =
            BTreeSet::from_iter(self.options.seeds.iter().chain(self.config.peers.values()));
        seeds.retain(|it| it.to_string() != request.address || !self.is_founder());
        let (seed, mut admission) = match ask_any(admin, seeds, request, Step::Check).await {
            Ok((seed, admission)) => (Some(seed), admission),
            Err(errors)
                if self.is_founder() && errors.iter().all(|it| it.code().is_none_or(may_pass)) =>
            {
                let mut admission = self.own_admission();
                admission.founders.clone_from(&self.config.catalog.founders);
                (None, admission)
            }
            Err(errors) => return Err(most_specific(errors)),
        };
        let config = self.sources.load(Some(&admission))?;
        if let Some(tls) = &config.tls {
            NodeTls::open(tls, config.node).map_err(|it| Failure::Usage(it.to_string()))?;
        }
        drop(directory::lock(&config.data)?);

        let mut request = request.clone();
        (request.node, request.cluster) = (Some(config.node), Some(admission.cluster.clone()));
        match seed {
            Some(seed) if !admission.is_known => {
                let admin = self.client(COMMIT_TIMEOUT)?;
                ask(&admin, seed, &request, Step::Commit).await.map_err(|error| {
                    match error.code() {
                        // Another node has taken the id since the check.
                        Some(ErrorCode::AlreadyRegistered) => {
                            Failure::unavailable(error.to_string(), "try again")
                        }
                        _ => most_specific(vec![error]),
                    }
                })
            }
            _ => {
                let responses = describe(admin, &config, &request).await;
                if seed.is_none() && !responses.is_empty() {
                    let error = format!("the running nodes cannot reach {}", request.address);
                    return Err(Failure::unavailable(error, "check DNS and the firewall"));
                }
                let stores = || responses.values().filter_map(|it| it.store.as_ref());
                let commonest = stores().max_by_key(|one| stores().filter(|it| it == one).count());
                admission.store = commonest.cloned().or(admission.store);
                if config.cluster.is_restored() && self.identity.is_none() {
                    // Nobody may have met it since the restore, but it has lost its replicas.
                    admission.store.get_or_insert_with(|| format!("{:032x}", random_store()));
                }
                if admission.store.is_none() && self.is_founder() {
                    self.check_never_started(&responses).await?;
                }
                Ok(admission)
            }
        }
    }

    /// The nodes that create the catalog and the configured groups.
    fn founders(&self) -> BTreeSet<NodeId> {
        let members = self.config.groups.iter().flat_map(|it| &it.members);
        members.chain(&self.config.catalog.founders).copied().collect()
    }

    fn is_founder(&self) -> bool {
        self.options.is_complete
            && !self.config.catalog.founders.is_empty()
            && self.founders().contains(&self.config.node)
    }

    /// A silent founder may be the only one that remembers this node. Starting without it could
    /// found the groups a second time. A single founder has only its other peers to ask.
    async fn check_never_started(
        &self,
        responses: &BTreeMap<NodeId, Admission>,
    ) -> Result<(), Failure> {
        let founders = self.founders();
        for (id, address) in &self.config.peers {
            if (founders.contains(id) || founders.len() == 1)
                && !responses.contains_key(id)
                && !matches!(joining::probe(address.to_string()).await, Ok(Some(_)))
            {
                let error = format!(
                    "node {id} at {address} does not respond; this node is an initial member \
                     with an empty data directory, so it waits for that node, or for any peer \
                     that knows whether this node has run before"
                );
                return Err(Failure::unavailable(error, "start that node"));
            }
        }
        Ok(())
    }
}

/// What each peer that responds knows about this node.
async fn describe(
    admin: &Admin,
    config: &NodeConfig,
    request: &JoinRequest,
) -> BTreeMap<NodeId, Admission> {
    let asked = config.peers.iter().map(|(id, address)| async move {
        Some((*id, ask(admin, address, request, Step::Describe).await.ok()?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

const fn may_pass(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::Unavailable | ErrorCode::Busy | ErrorCode::OutcomeUnknown)
}

/// A refusal says more than a temporary error, and that more than silence.
fn most_specific(errors: Vec<AdminError>) -> Failure {
    let rank = |it: &AdminError| (it.code().map(|code| !may_pass(code)), it.to_string());
    match errors.into_iter().max_by_key(rank) {
        Some(AdminError::Refused { endpoint, mut body }) => {
            if body.code == ErrorCode::Forbidden {
                let hint = "pass the admin token with --token-file, a node's certificate with \
                            --cacert, --cert and --key, or a user with admin rights with --user";
                body.hint = Some(hint.to_owned());
            }
            AdminError::Refused { endpoint, body }.into()
        }
        silence => Failure::unavailable(
            silence.map(|it| it.to_string()).unwrap_or_default(),
            "check that --join names a running node, and that both use the same certificate \
             authority or no TLS",
        ),
    }
}
