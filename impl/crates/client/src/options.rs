//! Options of a client: addresses, timeouts and limits.

use roadstead_net::tls::ClientTls;
use roadstead_spec::wire::{ClusterId, Limits};
use std::time::Duration;

/// The endpoints, timeouts and limits of a [`super::Client`].
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// Node addresses as `HOST:PORT`, initially tried in order. One reachable node is enough; the
    /// client discovers others from responses.
    pub endpoints: Vec<String>,
    /// The expected cluster id. Nodes of other clusters are rejected, unless this is
    /// [`ClusterId::ANY`].
    pub cluster: ClusterId,
    /// The timeout per request, including retries and queueing.
    /// [`super::GroupClient::with_timeout`] overrides it for one handle.
    pub timeout: Duration,
    /// The timeout for connecting to a node, and again for the handshake. A slower DNS lookup
    /// continues, and a later request uses its result.
    pub connect_timeout: Duration,
    /// The maximum total size of in-flight requests, each rounded up to whole KiB. Further requests
    /// wait, up to their timeout. One group may use half of this limit (or one larger request), and
    /// at most 1,024 requests.
    pub inflight_bytes_max: usize,
    /// Size limits for protocol frames.
    pub frames: Limits,
    /// TLS settings, or `None` for plaintext. The nodes' certificates must also be valid for the
    /// addresses that the client discovers.
    pub tls: Option<ClientTls>,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            endpoints: Vec::new(),
            cluster: ClusterId::ANY,
            timeout: Duration::from_secs(5),
            connect_timeout: Duration::from_secs(1),
            inflight_bytes_max: 64 << 20,
            frames: Limits::default(),
            tls: None,
        }
    }
}

impl ClientOptions {
    /// Returns the default options with the given endpoints.
    pub fn of(endpoints: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { endpoints: endpoints.into_iter().map(Into::into).collect(), ..Self::default() }
    }
}
