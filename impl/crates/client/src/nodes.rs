//! The nodes that a client knows, its link to each, and who is believed to lead which group.

use super::{
    discovery::Discovery, large::Large, link::Link, options::ClientOptions, outcome::NoLink,
    sessions::Sessions, target::Target,
};
use parking_lot::{Mutex, RwLock};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_base::close::CloseReason;
use roadstead_env::{
    random,
    rt::{
        tcp::TcpStream,
        time::{Instant, timeout},
    },
};
use roadstead_net::port::{Address, Stream, tune};
use roadstead_spec::{
    GroupId, NodeId,
    wire::{FEATURE_PIECES, negotiation::Caller},
};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::sync::Semaphore;

/// Addresses that are learned from answers, beside the configured ones; further ones are not
/// followed.
const LEARNED_MAX: usize = 256;

/// One address.
#[derive(Debug)]
pub(super) struct Endpoint {
    address: String,
    /// Which node answered there; 0: not met yet.
    node: AtomicU32,
    link: Mutex<Option<Arc<Link>>>,
    /// Held while connecting, so that many requests make one connection.
    connecting: tokio::sync::Mutex<Connecting>,
}

/// What attempts to connect leave to the next one.
#[derive(Debug)]
struct Connecting {
    to: Address,
    /// What the last attempt ended with, if it failed.
    last_failure: Option<(Instant, NoLink)>,
}

/// Everything that the clones of a client share.
#[derive(Debug)]
pub(super) struct Nodes {
    pub(super) options: ClientOptions,
    caller: Caller,
    endpoints: RwLock<Vec<Arc<Endpoint>>>,
    groups: Mutex<BTreeMap<GroupId, Arc<OfGroup>>>,
    rng: Mutex<StdRng>,
    /// `None`: the client stands for one node, and no other may answer in its place.
    pub(super) discovery: Option<Discovery>,
}

/// Requests for one group that are under way at most. A node reads no more from a connection that
/// has four times as many open: a group that does not answer must not take them all.
pub(super) const GROUP_REQUESTS_MAX: u32 = 1024;

/// What all handles of a group share.
#[derive(Debug)]
pub(super) struct OfGroup {
    /// Who leads.
    pub(super) target: Target,
    pub(super) large: Large,
    /// Its share of the client's requests under way.
    pub(super) inflight: Semaphore,
    pub(super) sessions: Sessions,
}

impl Nodes {
    pub(super) fn new(options: ClientOptions, discovery: Option<Discovery>) -> Self {
        // The standard library's hash keys are random: enough for jitter and for nonces, which only
        // tell connections apart.
        let mut rng = StdRng::seed_from_u64(random::seed());
        let caller = Caller::Client {
            cluster: options.cluster,
            boot: rng.random(),
            features: FEATURE_PIECES,
        };
        let endpoints = options
            .endpoints
            .iter()
            .map(|address| Arc::new(Endpoint::new(address.clone())))
            .collect();
        Self {
            options,
            caller,
            endpoints: RwLock::new(endpoints),
            groups: Mutex::default(),
            rng: Mutex::new(rng),
            discovery,
        }
    }

    pub(super) fn of_group(&self, group: GroupId) -> Arc<OfGroup> {
        let mut groups = self.groups.lock();
        Arc::clone(groups.entry(group).or_insert_with(|| {
            Arc::new(OfGroup {
                target: Target::new(),
                large: Large::new(),
                inflight: Semaphore::new(GROUP_REQUESTS_MAX as usize),
                sessions: Sessions::default(),
            })
        }))
    }

    /// How many addresses are known.
    pub(super) fn len(&self) -> usize {
        self.endpoints.read().len()
    }

    /// The address that `target` points at, with its position; `None` if there is none at all.
    pub(super) fn at(&self, target: &Target) -> Option<(usize, Arc<Endpoint>)> {
        let endpoints = self.endpoints.read();
        let position = target.position(endpoints.len())?;
        endpoints.get(position).map(|endpoint| (position, Arc::clone(endpoint)))
    }

    /// Points `target` at the next address, unless another request has moved it already.
    pub(super) fn rotate(&self, target: &Target, from: usize) {
        target.rotate(from, self.len());
    }

    /// Points `target` at the leader that a node named. Returns whether that is another address
    /// than `from`.
    pub(super) fn follow(
        &self,
        target: &Target,
        from: usize,
        leader: NodeId,
        address: &str,
    ) -> bool {
        let Some(position) = self.position_of(leader, address) else { return false };
        target.follow(position);
        position != from
    }

    /// The position of an address with an open link to `node`.
    pub(super) fn connected_to(&self, node: NodeId) -> Option<usize> {
        let endpoints = self.endpoints.read();
        endpoints
            .iter()
            .position(|it| it.node.load(Ordering::Relaxed) == node.0 && it.open_link().is_some())
    }

    /// The configured addresses that have led to `node`, or to no node yet.
    pub(super) fn configured_for(&self, node: NodeId) -> Vec<Arc<Endpoint>> {
        let endpoints = self.endpoints.read();
        let configured = endpoints.iter().take(self.options.endpoints.len());
        configured
            .filter(|it| [0, node.0].contains(&it.node.load(Ordering::Relaxed)))
            .cloned()
            .collect()
    }

    /// Of a node's address, which is learned if it is new.
    pub(super) fn position_of(&self, node: NodeId, address: &str) -> Option<usize> {
        let mut endpoints = self.endpoints.write();
        let is_it = |endpoint: &Arc<Endpoint>| endpoint.node.load(Ordering::Relaxed) == node.0;
        let known = endpoints
            .iter()
            .position(is_it)
            .or_else(|| endpoints.iter().position(|endpoint| endpoint.address == address));
        if known.is_some()
            || address.is_empty()
            || endpoints.len() >= self.options.endpoints.len() + LEARNED_MAX
        {
            return known;
        }
        endpoints.push(Arc::new(Endpoint::new(address.to_owned())));
        Some(endpoints.len() - 1)
    }

    /// The link to an address: the open one, or a new one.
    pub(super) async fn link(&self, endpoint: &Endpoint) -> Result<Arc<Link>, NoLink> {
        if let Some(link) = endpoint.open_link() {
            return Ok(link);
        }
        let began = Instant::now();
        let mut connecting = endpoint.connecting.lock().await;
        if let Some(link) = endpoint.open_link() {
            return Ok(link);
        }
        // Whoever waited while an attempt failed shares its outcome: a burst of requests does not
        // knock one after the other.
        if let Some((at, failure)) = connecting.last_failure.as_ref().filter(|(at, _)| *at >= began)
        {
            tracing::trace!(?at, "a concurrent attempt to connect to the node failed");
            return Err(failure.clone());
        }
        let opened = self.open(&endpoint.address, &mut connecting.to).await;
        connecting.last_failure =
            opened.as_ref().err().map(|failure| (Instant::now(), failure.clone()));
        let link = opened?;
        endpoint.node.store(link.node.0, Ordering::Relaxed);
        endpoint.set_link(Arc::clone(&link));
        Ok(link)
    }

    async fn open(&self, address: &str, to: &mut Address) -> Result<Arc<Link>, NoLink> {
        let limit = self.options.connect_timeout;
        let failed = |why: String| NoLink::Connect { address: address.to_owned(), why };
        let tcp = to.dial(limit).await.map_err(|error| failed(error.to_string()))?;
        tune(&*tcp).map_err(|error| failed(error.to_string()))?;
        let secured = timeout(limit, self.secure(address, tcp)).await;
        let stream =
            secured.map_err(|_| failed(format!("the TLS handshake timed out after {limit:?}")))?;
        Link::open(
            stream.map_err(|reason| failed(reason.to_string()))?,
            address,
            self.caller,
            self.draw(|rng| rng.random()),
            self.options.frames,
            limit,
        )
        .await
    }

    /// The TLS handshake, if this client speaks TLS.
    async fn secure(&self, address: &str, tcp: TcpStream) -> Result<Stream, CloseReason> {
        let Some(tls) = &self.options.tls else { return Ok(tcp.into()) };
        let cipher = tls.connect(address, None, &*tcp).await?;
        Ok(Stream::from(tcp).encrypted(cipher))
    }

    pub(super) fn draw<T>(&self, draw: impl FnOnce(&mut StdRng) -> T) -> T {
        draw(&mut self.rng.lock())
    }

    /// A wait of `backoff`, with jitter.
    pub(super) fn wait(&self, backoff: &mut roadstead_net::port::Backoff) -> Duration {
        self.draw(|rng| backoff.next(rng))
    }
}

impl Drop for Nodes {
    /// The last clone is gone: the links' tasks end.
    fn drop(&mut self) {
        for endpoint in self.endpoints.get_mut() {
            if let Some(link) = endpoint.open_link() {
                link.close("the client was dropped");
            }
        }
    }
}

impl Endpoint {
    fn new(address: String) -> Self {
        let connecting = Connecting { to: Address::new(&address), last_failure: None };
        Self {
            address,
            node: AtomicU32::new(0),
            link: Mutex::default(),
            connecting: tokio::sync::Mutex::new(connecting),
        }
    }

    pub(super) fn open_link(&self) -> Option<Arc<Link>> {
        let link = self.link.lock();
        link.as_ref().filter(|link| link.is_open()).cloned()
    }

    fn set_link(&self, link: Arc<Link>) {
        *self.link.lock() = Some(link);
    }
}
