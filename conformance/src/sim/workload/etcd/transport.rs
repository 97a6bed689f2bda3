//! Carries the calls of tonic's generated clients over a simulated socket: as gRPC, compressed, or
//! through the JSON gateway. All three are therefore judged by the same checks.

use crate::sim::{tally::Check, workload::check, world};
use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use futures_util::stream;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::{
    HeaderMap, Request, Response,
    body::{Frame, Incoming},
    client::conn::http2,
    header::{CONTENT_TYPE, HeaderValue},
};
use hyper_util::rt::TokioIo;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor, prost::Message};
use roadstead_env::rt::tcp::TcpStream;
use roadstead_spec::NodeId;
use serde_json::Value;
use std::{
    io::Write,
    sync::LazyLock,
    task::{Context, Poll},
};
use tonic::{
    Code, Status,
    body::Body,
    codegen::{BoxFuture, Service, StdError},
};

/// The gateway's paths below `/v3/`. Other methods always use gRPC.
const PATHS: [(&str, &str); 20] = [
    ("Range", "kv/range"),
    ("Put", "kv/put"),
    ("DeleteRange", "kv/deleterange"),
    ("Txn", "kv/txn"),
    ("Compact", "kv/compaction"),
    ("LeaseGrant", "lease/grant"),
    ("LeaseRevoke", "lease/revoke"),
    ("LeaseKeepAlive", "lease/keepalive"),
    ("LeaseTimeToLive", "lease/timetolive"),
    ("LeaseLeases", "lease/leases"),
    ("Lock", "lock/lock"),
    ("Unlock", "lock/unlock"),
    ("Campaign", "election/campaign"),
    ("Proclaim", "election/proclaim"),
    ("Observe", "election/observe"),
    ("Resign", "election/resign"),
    ("Alarm", "maintenance/alarm"),
    ("Snapshot", "maintenance/snapshot"),
    ("MemberList", "cluster/member/list"),
    ("Authenticate", "auth/authenticate"),
];

static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(roadstead_proto::DESCRIPTORS).expect("they are generated")
});

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Encoding {
    Plain,
    Gzip,
    Json,
}

#[derive(Clone)]
pub(super) struct Channel {
    sender: http2::SendRequest<Body>,
    encoding: Encoding,
    /// The authority of its requests.
    host: String,
    pub(super) metadata: HeaderMap,
}

#[derive(Clone)]
struct Spawn;

impl<F: Future + 'static> hyper::rt::Executor<F> for Spawn {
    fn execute(&self, task: F) {
        roadstead_env::rt::spawn_local(task);
    }
}

impl Channel {
    pub(super) async fn connect(node: NodeId, encoding: Encoding) -> Option<Self> {
        let stream = TcpStream::connect(world::network(|it| it.address_of(node))).await.ok()?;
        // A small window lets the node notice a slow reader.
        let mut builder = http2::Builder::new(Spawn);
        builder.initial_stream_window_size(if encoding == Encoding::Gzip {
            4 << 10
        } else {
            1 << 20
        });
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await.ok()?;
        roadstead_env::rt::spawn_local(connection);
        Some(Self { sender, encoding, host: "cluster".into(), metadata: HeaderMap::new() })
    }

    pub(super) fn with_host(self, host: String) -> Self {
        Self { host, ..self }
    }

    /// A plain HTTP request. Returns the status code and the body.
    pub(super) async fn get(mut self, path: &str) -> tonic::Result<tonic::Response<(u16, Value)>> {
        let request = Request::get(format!("http://{}{path}", self.host)).body(Body::empty());
        let response = self.sender.send_request(request.expect("a path")).await.map_err(broken)?;
        let code = response.status().as_u16();
        let body = response.collect().await.map_err(broken)?.to_bytes();
        Ok(tonic::Response::new((code, serde_json::from_slice(&body).unwrap_or_default())))
    }

    async fn send(mut self, request: Request<Body>) -> Result<Response<Body>, StdError> {
        let (mut head, mut body) = request.into_parts();
        head.headers.extend(self.metadata);
        let gateway = (self.encoding == Encoding::Json).then(|| gateway(head.uri.path())).flatten();
        let path = gateway.as_ref().map_or(head.uri.path(), |(path, _)| path);
        head.uri = format!("http://{}{path}", self.host).parse()?;
        if let Some((_, method)) = gateway {
            let mut text = Vec::new();
            for message in messages(&body.collect().await?.to_bytes()) {
                serde_json::to_writer(
                    &mut text,
                    &DynamicMessage::decode(method.input(), message)?,
                )?;
            }
            head.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
            let request = Request::from_parts(head, Body::new(Full::new(Bytes::from(text))));
            let response = self.sender.send_request(request).await?;
            return Ok(Response::new(from_json(method, response.into_body())));
        }
        if self.encoding == Encoding::Gzip {
            head.headers.insert("grpc-encoding", HeaderValue::from_static("gzip"));
            body = Body::new(body.map_frame(|frame| frame.map_data(compress)));
        }
        Ok(self.sender.send_request(Request::from_parts(head, body)).await?.map(Body::new))
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = BoxFuture<Self::Response, Self::Error>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        self.sender.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}

fn broken(error: hyper::Error) -> Status {
    Status::unknown(error.to_string())
}

fn gateway(grpc_path: &str) -> Option<(String, MethodDescriptor)> {
    let (service, name) = grpc_path.strip_prefix('/')?.split_once('/')?;
    let (_, path) = PATHS.iter().find(|it| it.0 == name)?;
    let method = POOL.get_service_by_name(service)?.methods().find(|it| it.name() == name)?;
    Some((format!("/v3/{path}"), method))
}

/// Splits length-prefixed messages. tonic puts only complete ones into a frame.
fn messages(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let ([_, length @ ..], rest) = bytes.split_first_chunk::<5>()?;
        let message;
        (message, bytes) = rest.split_at(u32::from_be_bytes(*length) as usize);
        Some(message)
    })
}

fn prefixed(is_compressed: bool, message: &[u8]) -> Vec<u8> {
    [&[is_compressed.into()], &(message.len() as u32).to_be_bytes()[..], message].concat()
}

fn compress(frame: Bytes) -> Bytes {
    let compress = |message| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        let compressed = encoder.write_all(message).and_then(|()| encoder.finish());
        prefixed(true, &compressed.expect("it writes to memory"))
    };
    messages(&frame).flat_map(compress).collect()
}

/// Turns each line of the gateway's response into a gRPC message.
fn from_json(method: MethodDescriptor, body: Incoming) -> Body {
    let next = async |state: Option<(MethodDescriptor, Incoming, Vec<u8>)>| {
        let Some((method, mut body, mut line)) = state else { return Ok(None) };
        while !line.contains(&b'\n')
            && let Some(frame) = body.frame().await
        {
            line.extend_from_slice(&frame.map_err(broken)?.into_data().unwrap_or_default());
        }
        if line.is_empty() {
            let mut trailers = HeaderMap::new();
            Status::ok("").add_header(&mut trailers)?;
            return Ok(Some((Frame::trailers(trailers), None)));
        }
        let rest =
            line.split_off(line.iter().position(|it| *it == b'\n').map_or(line.len(), |it| it + 1));
        let message = parse(&method, &line)?;
        Ok::<_, Status>(Some((Frame::data(message), Some((method, body, rest)))))
    };
    Body::new(StreamBody::new(stream::try_unfold(Some((method, body, Vec::new())), next)))
}

fn parse(method: &MethodDescriptor, line: &[u8]) -> tonic::Result<Bytes> {
    let json: Value = serde_json::from_slice(line).unwrap_or_default();
    let error = if json["error"].is_object() { &json["error"] } else { &json };
    if let (Some(code), Some(message)) = (error["code"].as_i64(), error["message"].as_str()) {
        return Err(Status::new(Code::from_i32(code as i32), message));
    }
    let result = if method.is_server_streaming() { &json["result"] } else { &json };
    let message = DynamicMessage::deserialize(method.output(), result);
    check(Check::EtcdError, message.is_ok(), || format!("malformed JSON: {}", line.escape_ascii()));
    let message = message.map_err(|error| Status::internal(error.to_string()))?;
    Ok(prefixed(false, &message.encode_to_vec()).into())
}
