//! HTTP connections of the command line, with TLS where that is asked for.

use std::{
    error::Error,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use hyper::Uri;
use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use tower_service::Service;

use roadstead_net::{
    port::{Address, Stream},
    tls::ClientTls,
};

/// Opens connections for hyper's client, and for gRPC.
#[derive(Clone, Debug)]
pub struct Connector {
    tcp: HttpConnector,
    tls: Option<ClientTls>,
    is_unix: bool,
    protocol: &'static [u8],
}

impl Connector {
    /// For HTTP/1.1.
    pub fn new(timeout: Duration, tls: Option<ClientTls>) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.set_connect_timeout(Some(timeout));
        tcp.set_nodelay(true);
        tcp.enforce_http(false);
        Self { tcp, tls, is_unix: false, protocol: b"http/1.1" }
    }

    /// For HTTP/2. Servers of gRPC refuse whoever does not name it in the TLS handshake.
    pub fn http2(timeout: Duration, tls: Option<ClientTls>) -> Self {
        Self { protocol: b"h2", ..Self::new(timeout, tls) }
    }

    /// Takes each `HOST:PORT` for the name of a Unix socket, as etcd's peer URLs do.
    #[must_use]
    pub fn over_unix_sockets(self, is_unix: bool) -> Self {
        Self { is_unix, ..self }
    }

    /// How addresses begin.
    pub const fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }
}

type BoxError = Box<dyn Error + Send + Sync>;

impl Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.tcp.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let address = uri.authority().map(ToString::to_string).unwrap_or_default();
        let connecting = (!self.is_unix).then(|| self.tcp.call(uri));
        let (tls, protocol) = (self.tls.clone(), self.protocol);
        Box::pin(async move {
            let tcp = match connecting {
                Some(connecting) => connecting.await?.into_inner().into(),
                // Connecting to a Unix socket never waits.
                None => Address::unix(&address).dial(Duration::ZERO).await?,
            };
            let Some(tls) = tls else { return Ok(TokioIo::new(tcp.into())) };
            let cipher = tls.connect(&address, Some(protocol), &*tcp).await?;
            Ok(TokioIo::new(Stream::from(tcp).encrypted(cipher)))
        })
    }
}
