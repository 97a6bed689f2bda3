//! A connection to one server, and what its operations share.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper_util::{client::legacy, rt::TokioExecutor};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_benches::etcd::{Outcome, Target};
use roadstead_command::connector::Connector;
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient};
use serde_json::Value;
use std::{
    cell::{Cell, RefCell},
    ops::Deref,
    rc::Rc,
    sync::LazyLock,
};
use tokio::sync::mpsc;
use tonic::{Streaming, metadata::AsciiMetadataValue, transport::Channel};

/// Random, so that no server can compress its values.
static NOISE: LazyLock<Bytes> = LazyLock::new(|| {
    let mut bytes = vec![0_u8; 8 << 20];
    StdRng::seed_from_u64(0).fill(&mut bytes[..]);
    bytes.into()
});

/// Both directions of a call that streams.
pub(crate) type Duplex<Request, Response> = (mpsc::Sender<Request>, Streaming<Response>);

#[derive(Clone)]
pub(crate) struct Client(Rc<Shared>);

pub(crate) struct Shared {
    pub(crate) target: Target,
    channel: Channel,
    gateway: legacy::Client<Connector, Full<Bytes>>,
    numbers: Cell<usize>,
    /// What a row has prepared for its operation.
    pub(crate) lease: Cell<i64>,
    pub(crate) revision: Cell<i64>,
    pub(crate) token: RefCell<Option<AsciiMetadataValue>>,
    pub(crate) renewals:
        Cell<Option<Duplex<pb::LeaseKeepAliveRequest, pb::LeaseKeepAliveResponse>>>,
    pub(crate) watches: Cell<Option<Duplex<pb::WatchRequest, pb::WatchResponse>>>,
}

impl Deref for Client {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

impl Client {
    pub(crate) async fn new(target: &str) -> Outcome<Self> {
        let target = Target::new(target)?;
        Ok(Self(Rc::new(Shared {
            channel: target.connect().await?,
            gateway: legacy::Client::builder(TokioExecutor::new()).build(target.http1()),
            target,
            numbers: Cell::default(),
            lease: Cell::default(),
            revision: Cell::default(),
            token: RefCell::default(),
            renewals: Cell::default(),
            watches: Cell::default(),
        })))
    }

    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    pub(crate) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel()).max_decoding_message_size(usize::MAX)
    }

    /// A number below `end`. The sequence is scattered, and the same for all servers.
    pub(crate) fn draw(&self, end: usize) -> usize {
        self.numbers.replace(self.numbers.get() + 1) * 1_000_003 % end
    }

    pub(crate) fn value(&self, bytes: usize) -> Bytes {
        let start = self.draw(NOISE.len() - bytes);
        NOISE.slice(start..start + bytes)
    }

    /// A request of the user who has logged in.
    pub(crate) fn with_token<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        if let Some(token) = self.token.borrow().clone() {
            request.metadata_mut().insert("token", token);
        }
        request
    }

    /// Calls the JSON gateway.
    pub(crate) async fn post(&self, path: &str, body: Value) -> Outcome<Value> {
        let request = hyper::Request::post(format!("{}/v3/{path}", self.target.url()));
        let response = self.gateway.request(request.body(body.to_string().into())?).await?;
        let (status, body) = (response.status(), response.collect().await?.to_bytes());
        if !status.is_success() {
            return Err(format!("{status}: {}", String::from_utf8_lossy(&body)).into());
        }
        Ok(serde_json::from_slice(&body)?)
    }
}

/// A server must not win by doing less than it was asked.
pub(crate) fn expect<T: PartialEq + std::fmt::Debug>(found: T, wanted: T) -> Outcome {
    if found == wanted { Ok(()) } else { Err(format!("found {found:?}, not {wanted:?}").into()) }
}
