//! The path of Range, Put, DeleteRange and Txn, which are most of a node's calls.
//!
//! A transaction and a tenant's request must be read whole before they are decoded. A generated
//! service would buffer them a second time, and box each stage of the call. Here a call is one
//! future, with the checks of [`Services::admitted`], and tonic encodes its response.

use super::{Responding, Services, Share, counted::Counted, messages::Messages, tenant, txn};
use crate::{
    asked::{Asked, client_timeout},
    connection::Connection,
    error,
    kv::KeyResponse,
    memory,
    parts::Etcd,
    protobuf::HEAD_BYTES,
    translate,
};
use axum::http::{HeaderMap, Request, Response, Version, header::CONTENT_TYPE, request::Parts};
use bytes::Bytes;
use futures_util::stream;
use prost_reflect::prost::Message;
use roadstead_base::flow::Permit;
use roadstead_env::rt::time::Instant;
use roadstead_kv as kv;
use roadstead_proto::etcdserverpb::{self as pb, response_op};
use std::sync::Arc;
use tonic::{
    Status,
    body::Body,
    codec::{BufferSettings, EncodeBody, EncodeBuf, Encoder},
    metadata::GRPC_CONTENT_TYPE,
};

/// Messages stay in their frames only while all calls together hold less than this. A copy takes
/// less memory, which matters more once calls pile up.
const BORROWING_BYTES_MAX: usize = 16 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Range,
    Put,
    DeleteRange,
    Txn,
}

impl Method {
    pub(super) fn of((service, method): (&str, &str)) -> Option<Self> {
        let all = [Self::Range, Self::Put, Self::DeleteRange, Self::Txn];
        all.into_iter().find(|it| it.name() == method && service == "etcdserverpb.KV")
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Range => "Range",
            Self::Put => "Put",
            Self::DeleteRange => "DeleteRange",
            Self::Txn => "Txn",
        }
    }

    /// The request, whose keys and values are slices of `message`, and whether it is serializable.
    fn decode(self, message: Bytes) -> Result<(kv::Request, bool), Status> {
        fn decode<T: Message + Default>(message: Bytes) -> Result<T, Status> {
            T::decode(message).map_err(|error| Status::internal(error.to_string()))
        }
        Ok(match self {
            Self::Range => {
                let range @ pb::RangeRequest { serializable, .. } = decode(message)?;
                (kv::Request::Range(translate::range(range)?), serializable)
            }
            Self::Put => (kv::Request::Put(translate::put(decode(message)?)), false),
            Self::DeleteRange => {
                (kv::Request::DeleteRange(translate::delete_range(decode(message)?)), false)
            }
            Self::Txn => {
                let (txn, serializable) = translate::txn(decode(message)?)?;
                (kv::Request::Txn(txn), serializable)
            }
        })
    }
}

/// What is kept of a request's head.
struct Head {
    method: Method,
    headers: HeaderMap,
    /// See [`memory::call_bytes`].
    call_bytes: usize,
    /// Otherwise it comes from the JSON gateway, which needs the response in one piece.
    is_grpc: bool,
    arrived: Instant,
}

impl Services {
    /// `number` is the method's position in the meter.
    pub(super) fn call_keys(
        &self,
        (number, method): (usize, Method),
        mut share: Share,
        request: Request<Body>,
    ) -> Responding {
        let (mut services, arrived) = (self.clone(), Instant::now());
        let mut counted = Counted::begin(&self.etcd().meter, number, arrived);
        let (accepted, call_bytes) =
            (self.etcd().groups.handle.internal().begin_call(), memory::call_bytes(&request));
        let (Parts { headers, version, .. }, body) = request.into_parts();
        let mut head =
            Head { method, headers, call_bytes, is_grpc: version == Version::HTTP_2, arrived };
        Box::pin(async move {
            let _accepted = accepted;
            if share.tenant.is_some() {
                let enter = tenant::enter(&mut share, method.name(), &head.headers, call_bytes);
                match Box::pin(enter).await {
                    Ok(of_tenant) => services = of_tenant,
                    Err(status) => return Ok(counted.fail(status)),
                }
            }
            let limiter = share.connection.limiter.clone();
            Ok(match serve(services.etcd(), share.connection, &mut head, body).await {
                Ok((body, kept)) => {
                    let look = move |frame: &_| counted.frame(frame);
                    let mut response = Response::new(memory::keeping_and_showing(body, kept, look));
                    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
                    response
                }
                Err(status) => {
                    limiter.inspect(|it| it.note_failure(method.name(), &status));
                    counted.fail(status)
                }
            })
        })
    }
}

/// Returns the body of the response, and the permits that it must keep until it has left.
async fn serve(
    etcd: &Etcd,
    connection: Connection,
    head: &mut Head,
    body: Body,
) -> Result<(Body, (Arc<Permit>, Option<Arc<Permit>>)), Status> {
    let (groups, limiter) = (&etcd.groups, connection.charged().cloned());
    let call = connection.calls.acquire(head.call_bytes).map_err(error::exceeded)?;
    let bytes_max = groups.message_bytes_max();
    let has_room = etcd.quotas.calls.used() < BORROWING_BYTES_MAX;
    let read = Messages::new(&mut head.headers, body, &connection.calls, bytes_max)?
        .borrowing(head.is_grpc && has_room)
        .only()
        .await;
    let read = read.and_then(|(message, mut held)| {
        if head.method == Method::Txn {
            txn::admit(&message, &mut held, groups.limits.txn_ops())?;
        }
        Ok((message, held))
    });
    let (message, _held) = match &limiter {
        Some(limiter) => {
            let (method, timeout) = (head.method.name(), client_timeout(&head.headers));
            let bytes = read.as_ref().map_or(0, |(message, _)| HEAD_BYTES + message.len());
            Box::pin(limiter.admit_read(method, read, bytes, timeout)).await?
        }
        None => read?,
    };
    etcd.meter.received(HEAD_BYTES + message.len());
    let (request, serializable) = head.method.decode(message)?;
    let asked = Asked::of_headers(&head.headers, Some(connection), &groups.policy, head.arrived)?;
    if etcd.startup.is_starting(head.arrived) {
        Box::pin(etcd.startup.wait_for_first_leaders(groups, &asked)).await;
    }
    let (response, answer) = etcd.keys.serve(&asked, &request, serializable).await?;
    let mut body = encode(response);
    if let (Some(limiter), Some(answer)) = (&limiter, &answer) {
        body = Box::pin(limiter.encoded(body, answer.bytes(), head.is_grpc)).await?;
    }
    Ok((body, (Arc::new(call), answer)))
}

fn encode(KeyResponse { message, bytes }: KeyResponse) -> Body {
    let (encoder, messages) = (Exact(HEAD_BYTES + bytes), stream::iter([Ok(message)]));
    Body::new(EncodeBody::new_server(encoder, messages, None, Default::default(), None))
}

/// Encodes into a buffer of this size. tonic's own has 8 KiB, and is copied whenever it doubles.
struct Exact(usize);

impl Encoder for Exact {
    type Item = response_op::Response;
    type Error = Status;

    fn encode(&mut self, message: Self::Item, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        let encoded = match message {
            response_op::Response::ResponseRange(it) => it.encode(buffer),
            response_op::Response::ResponsePut(it) => it.encode(buffer),
            response_op::Response::ResponseDeleteRange(it) => it.encode(buffer),
            response_op::Response::ResponseTxn(it) => it.encode(buffer),
        };
        encoded.map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(self.0, self.0)
    }
}
