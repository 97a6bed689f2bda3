//! etcd's JSON gateway: `POST /v3/kv/range` and the like, for programs without gRPC.
//!
//! Each request is transcoded to its gRPC call and the response back to JSON, using the protobuf
//! descriptors. So there is no second translation, and the services behave the same either way.
//! Source: grpc-gateway, with the options that etcd gives it.

mod converter;
mod json;

use self::converter::Converter;
use super::{
    error, memory,
    parts::Etcd,
    protobuf::{HEAD_BYTES, POOL},
    services::{Services, Share},
};
use axum::{
    Extension, Router,
    body::Body,
    extract::Path,
    http::{HeaderMap, HeaderName, Request, StatusCode, Uri, header},
    response::{IntoResponse, Response},
    routing::post,
};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use http_body_util::BodyExt;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor, prost::Message,
};
use roadstead_base::flow::{Account, Permit};
use roadstead_kv::{KvError, RequestLimits};
use serde_json::{Value, json};
use std::{convert::Infallible, sync::Arc};
use tokio::sync::mpsc;
use tonic::{Code, Status, codegen::tokio_stream::wrappers::ReceiverStream};

/// Bytes of a request: those of a call, in base64 and with names. Raised limits raise it.
const BODY_BYTES_MAX: usize = 4 << 20;
/// Bytes of an answer: a larger one is to be read in parts.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// Values in one message of a request, unless its limits are raised.
const JSON_VALUES_MAX: usize = 100_000;
/// The most memory that a parsed value takes.
const PARSED_VALUE_BYTES: usize = 700;
/// Values of a compare and two operations, with all their fields.
const VALUES_PER_OPERATION: usize = 40;
/// So many times its size is charged while a message becomes text: names outweigh short keys.
const ANSWER_COPIES: usize = 5;

/// How its paths begin.
pub const JSON_PREFIX: &str = "/v3/";

/// How they began in etcd 3.3. Later releases still answer there.
const BETA_PREFIX: &str = "/v3beta/";

/// The paths behind `/v3/` and their methods. Source: the annotations of etcd's `rpc.proto`.
const PATHS: &[(&str, &str)] = &[
    ("kv/range", "KV/Range"),
    ("kv/put", "KV/Put"),
    ("kv/deleterange", "KV/DeleteRange"),
    ("kv/txn", "KV/Txn"),
    ("kv/compaction", "KV/Compact"),
    ("watch", "Watch/Watch"),
    ("lease/grant", "Lease/LeaseGrant"),
    ("lease/revoke", "Lease/LeaseRevoke"),
    ("kv/lease/revoke", "Lease/LeaseRevoke"),
    ("lease/keepalive", "Lease/LeaseKeepAlive"),
    ("lease/timetolive", "Lease/LeaseTimeToLive"),
    ("kv/lease/timetolive", "Lease/LeaseTimeToLive"),
    ("lease/leases", "Lease/LeaseLeases"),
    ("kv/lease/leases", "Lease/LeaseLeases"),
    ("cluster/member/add", "Cluster/MemberAdd"),
    ("cluster/member/remove", "Cluster/MemberRemove"),
    ("cluster/member/update", "Cluster/MemberUpdate"),
    ("cluster/member/list", "Cluster/MemberList"),
    ("cluster/member/promote", "Cluster/MemberPromote"),
    ("maintenance/alarm", "Maintenance/Alarm"),
    ("maintenance/status", "Maintenance/Status"),
    ("maintenance/defragment", "Maintenance/Defragment"),
    ("maintenance/hash", "Maintenance/Hash"),
    ("maintenance/hashkv", "Maintenance/HashKV"),
    ("maintenance/snapshot", "Maintenance/Snapshot"),
    ("maintenance/transfer-leadership", "Maintenance/MoveLeader"),
    ("maintenance/downgrade", "Maintenance/Downgrade"),
    ("lock/lock", "v3lockpb.Lock/Lock"),
    ("lock/unlock", "v3lockpb.Lock/Unlock"),
    ("election/campaign", "v3electionpb.Election/Campaign"),
    ("election/proclaim", "v3electionpb.Election/Proclaim"),
    ("election/leader", "v3electionpb.Election/Leader"),
    ("election/observe", "v3electionpb.Election/Observe"),
    ("election/resign", "v3electionpb.Election/Resign"),
    ("auth/enable", "Auth/AuthEnable"),
    ("auth/disable", "Auth/AuthDisable"),
    ("auth/status", "Auth/AuthStatus"),
    ("auth/authenticate", "Auth/Authenticate"),
    ("auth/user/add", "Auth/UserAdd"),
    ("auth/user/get", "Auth/UserGet"),
    ("auth/user/list", "Auth/UserList"),
    ("auth/user/delete", "Auth/UserDelete"),
    ("auth/user/changepw", "Auth/UserChangePassword"),
    ("auth/user/grant", "Auth/UserGrantRole"),
    ("auth/user/revoke", "Auth/UserRevokeRole"),
    ("auth/role/add", "Auth/RoleAdd"),
    ("auth/role/get", "Auth/RoleGet"),
    ("auth/role/list", "Auth/RoleList"),
    ("auth/role/delete", "Auth/RoleDelete"),
    ("auth/role/grant", "Auth/RoleGrantPermission"),
    ("auth/role/revoke", "Auth/RoleRevokePermission"),
];

/// The paths below `/v3/`.
pub(super) fn router(etcd: &Etcd) -> Router {
    let (services, converter, limits) = (Services::new(etcd), Converter::new(), etcd.groups.limits);
    let call = move |Extension(mut share): Extension<Share>,
                     Path(path): Path<String>,
                     headers: HeaderMap,
                     body: Body| {
        let (services, converter) = (services.clone(), converter.of(&share.connection));
        async move {
            let Some(method) = method(&path) else {
                return json_error(&Status::not_found("Not Found"));
            };
            share.connection.select_accounts(method.name());
            let body = match receive(body, &share.connection.calls, limits).await {
                Ok(Some(body)) => body,
                Ok(None) => {
                    let why = Status::invalid_argument(error::REQUEST_TOO_LARGE);
                    return (StatusCode::PAYLOAD_TOO_LARGE, json_error(&why)).into_response();
                }
                Err(status) => return json_error(&status),
            };
            share.connection.answer_bytes_max = ANSWER_BYTES_MAX;
            let answer =
                call((services, share), (converter, limits), &method, &headers, body).await;
            answer.unwrap_or_else(|status| json_error(&status))
        }
    };
    Router::new().route("/v3/{*path}", post(call))
}

/// Reads a request's body, which is charged from its arrival until it is dropped. `None` if it is
/// too large.
async fn receive(
    mut body: Body,
    account: &Account,
    limits: RequestLimits,
) -> Result<Option<Bytes>, Status> {
    let bytes_max = BODY_BYTES_MAX.max(2 * limits.request_bytes());
    let (mut bytes, mut permit) = (Vec::new(), account.permit());
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|why| Status::invalid_argument(why.to_string()))?;
        let (data, charged) = (frame.into_data().unwrap_or_default(), bytes.capacity());
        if bytes.len() + data.len() > bytes_max {
            return Ok(None);
        }
        bytes.extend_from_slice(&data);
        permit.add_fairly(bytes.capacity() - charged).map_err(error::exceeded)?;
    }
    Ok(Some(Arc::new(permit).attach(bytes)))
}

async fn call(
    (services, share): (Services, Share),
    (converter, limits): (Converter, RequestLimits),
    method: &MethodDescriptor,
    headers: &HeaderMap,
    body: Bytes,
) -> Result<Response, Status> {
    let mut request =
        Request::post(grpc_path(method)).header(header::CONTENT_TYPE, "application/grpc");
    for (name, value) in headers {
        let name = super::asked::metadata_key(name);
        if ["roadstead-group", "hasleader", "grpc-timeout", "token", "authorization"]
            .contains(&name)
        {
            request = request.header(name, value);
        }
    }
    let (of, text, account) = (method.clone(), body.clone(), share.connection.calls.clone());
    let parse = move || {
        let _tree = admit_values(&text, &account, limits)?;
        messages(&of, &text)
    };
    let request = request.body(Body::from(converter.run(body.len(), parse).await?));
    // Only unary calls charge their messages.
    let text = method.is_client_streaming().then_some(body);
    let request = request.map_err(|error| Status::invalid_argument(error.to_string()))?;
    let account = share.connection.calls.clone();
    let Ok(response) = services.call(share, request).await;
    let (head, body) = response.into_parts();
    if let Some(status) = Status::from_header_map(&head.headers).filter(|s| s.code() != Code::Ok) {
        return Err(status);
    }
    let mut answers =
        ResponseMessages { body, read: Bytes::new(), of: method.output(), account, converter };
    if method.is_server_streaming() {
        return Ok(stream(answers, text));
    }
    let answer = answers
        .next(["", ""])
        .await
        .unwrap_or_else(|| Err(Status::internal("the gRPC call returned no response")))?;
    Ok((json_head(), answer).into_response())
}

/// Gives a request below `/v3beta/` its path below `/v3/`. That must precede the check of access,
/// so that the check and the handler see the same path.
pub fn resolve_alias<B>(mut request: Request<B>) -> Request<B> {
    if let Some(rest) = request.uri().path().strip_prefix(BETA_PREFIX) {
        let mut parts = request.uri().clone().into_parts();
        parts.path_and_query = format!("{JSON_PREFIX}{rest}").parse().ok();
        if let Ok(uri) = Uri::from_parts(parts) {
            *request.uri_mut() = uri;
        }
    }
    request
}

/// The path in gRPC of a path behind `/v3/`.
pub fn method_of(path: &str) -> Option<String> {
    method(path).as_ref().map(grpc_path)
}

fn grpc_path(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

fn method(path: &str) -> Option<MethodDescriptor> {
    let (_, name) = PATHS.iter().find(|(known, _)| *known == path)?;
    let (service, method) = name.split_once('/')?;
    let service = POOL
        .get_service_by_name(service)
        .or_else(|| POOL.get_service_by_name(&format!("etcdserverpb.{service}")))?;
    service.methods().find(|known| known.name() == method)
}

/// Bounds the tree that a body is parsed into, and charges what raised limits add to it.
fn admit_values(
    body: &[u8],
    account: &Account,
    limits: RequestLimits,
) -> Result<Option<Permit>, Status> {
    let values = json::most_values(body);
    if values <= JSON_VALUES_MAX {
        Ok(None)
    } else if values <= VALUES_PER_OPERATION * limits.txn_ops() {
        account
            .acquire((values - JSON_VALUES_MAX) * PARSED_VALUE_BYTES)
            .map(Some)
            .map_err(error::exceeded)
    } else {
        Err(Status::invalid_argument(error::REQUEST_TOO_LARGE))
    }
}

/// The messages of a body, framed as gRPC frames them: one, or several if the method takes a
/// stream.
fn messages(method: &MethodDescriptor, body: &[u8]) -> Result<Bytes, Status> {
    let invalid =
        |error: serde_json::Error| Status::invalid_argument(format!("invalid JSON: {error}"));
    let mut texts = serde_json::Deserializer::from_slice(body).into_iter::<Value>();
    let mut framed = BytesMut::new();
    let mut first = texts.next().transpose().map_err(invalid)?.or_else(|| Some(json!({})));
    while let Some(mut text) = first.take() {
        remove_unknown(&mut text, &method.input());
        let message = DynamicMessage::deserialize(method.input(), text).map_err(invalid)?;
        framed.put_u8(0);
        framed.put_u32(u32::try_from(message.encoded_len()).unwrap_or(u32::MAX));
        framed.extend_from_slice(&message.encode_to_vec());
        if method.is_client_streaming() {
            first = texts.next().transpose().map_err(invalid)?;
        }
    }
    Ok(framed.freeze())
}

/// Removes the fields that a message does not have, as etcd does: clients may be newer than we are.
/// The library's own option for it would also accept unknown names of enum values.
fn remove_unknown(value: &mut Value, message: &MessageDescriptor) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| remove_unknown(item, message)),
        Value::Object(fields) => fields.retain(|name, value| {
            let field =
                message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name));
            if let Some(Kind::Message(inner)) = field.as_ref().map(FieldDescriptor::kind) {
                remove_unknown(value, &inner);
            }
            field.is_some()
        }),
        _ => {}
    }
}

/// The messages of an answer.
struct ResponseMessages {
    body: tonic::body::Body,
    read: Bytes,
    of: MessageDescriptor,
    account: Account,
    converter: Converter,
}

impl ResponseMessages {
    /// The next one as text between two others, or why there is none; `None` at the end.
    async fn next(&mut self, around: [&'static str; 2]) -> Option<Result<Bytes, Status>> {
        loop {
            if let Some(message) = self.take() {
                return Some(self.text(message, around).await);
            }
            match self.body.frame().await? {
                Err(status) => return Some(Err(status)),
                Ok(frame) => match frame.into_data() {
                    // Services put whole messages into a frame, so nothing is copied.
                    Ok(data) if self.read.is_empty() => self.read = data,
                    Ok(data) => self.read = [&self.read[..], &data].concat().into(),
                    Err(frame) => {
                        let status = Status::from_header_map(&frame.into_trailers().ok()?)?;
                        return (status.code() != Code::Ok).then_some(Err(status));
                    }
                },
            }
        }
    }

    /// The next message, if all of it is there.
    fn take(&mut self) -> Option<Bytes> {
        let end = HEAD_BYTES + self.read.get(1..HEAD_BYTES)?.get_u32() as usize;
        (self.read.len() >= end).then(|| self.read.split_to(end).slice(HEAD_BYTES..))
    }

    /// The text is charged until its last byte has left.
    #[expect(clippy::needless_pass_by_ref_mut, reason = "the body is not `Sync`")]
    async fn text(
        &mut self,
        message: Bytes,
        [before, after]: [&'static str; 2],
    ) -> Result<Bytes, Status> {
        if message.len() > ANSWER_BYTES_MAX {
            return Err(error::of_service(KvError::AnswerTooLarge));
        }
        let held = memory::admit_answer(&self.account, ANSWER_COPIES * message.len());
        let held = held.map_err(error::exceeded)?;
        let (bytes, of) = (message.len(), self.of.clone());
        let print = move || {
            // Enough for base64, so the buffer of large values never grows.
            let mut text = Vec::with_capacity(bytes * 3 / 2);
            text.extend_from_slice(before.as_bytes());
            json::write(&mut text, &of, &message)
                .map_err(|error| Status::internal(format!("roadstead: {error}")))?;
            text.extend_from_slice(after.as_bytes());
            Ok(match held {
                Some(held) => held.attach(text),
                None => text.into(),
            })
        };
        self.converter.run(bytes, print).await
    }
}

/// Each answer as a line, for as long as the client reads. So long `request` stays charged.
fn stream(mut answers: ResponseMessages, request: Option<Bytes>) -> Response {
    let (out, lines) = mpsc::channel::<Result<Bytes, Infallible>>(1);
    roadstead_env::rt::spawn(async move {
        let _request = request;
        loop {
            let answer = tokio::select! {
                biased;
                () = out.closed() => return,
                answer = answers.next([r#"{"result":"#, "}\n"]) => answer,
            };
            let Some(answer) = answer else { return };
            let is_last = answer.is_err();
            let line = answer.unwrap_or_else(|status| {
                format!("{}\n", json!({ "error": described(&status) })).into()
            });
            if out.send(Ok(line)).await.is_err() || is_last {
                return;
            }
        }
    });
    (json_head(), Body::from_stream(ReceiverStream::new(lines))).into_response()
}

fn json_head() -> [(HeaderName, &'static str); 1] {
    [(header::CONTENT_TYPE, "application/json")]
}

fn described(status: &Status) -> Value {
    let message = status.message();
    json!({ "error": message, "code": status.code() as i32, "message": message })
}

/// An error as the grpc-gateway of etcd 3.5 returns it.
pub fn json_error(status: &Status) -> Response {
    let code = match status.code() {
        Code::Ok => StatusCode::OK,
        Code::Cancelled => StatusCode::REQUEST_TIMEOUT,
        Code::InvalidArgument | Code::OutOfRange | Code::FailedPrecondition => {
            StatusCode::BAD_REQUEST
        }
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    };
    (code, json_head(), described(status).to_string()).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_path_has_its_method() {
        for (path, name) in PATHS {
            assert!(method(path).is_some(), "{path}: there is no {name}");
        }
        assert!(method("kv/nothing").is_none());
    }

    #[test]
    fn json_is_read_as_etcd_reads_it() {
        let put = method("kv/put").unwrap();
        let framed = |text: &str| messages(&put, text.as_bytes());
        let strings = framed(r#"{"key": "Zm9v", "lease": "7", "prev_kv": true}"#).unwrap();
        assert_eq!(framed(r#"{"key": "Zm9v", "lease": 7, "prevKv": true}"#).unwrap(), strings);
        assert_eq!(&framed("").unwrap()[..], [0; HEAD_BYTES]);
        assert_eq!(&framed(r#"{"of_tomorrow": 1}"#).unwrap()[..], [0; HEAD_BYTES]);
        for wrong in ["{", r#"{"key": "?"}"#, r#"{"lease": "x"}"#, "[]", r#"{"lease": 1e30}"#] {
            assert_eq!(framed(wrong).unwrap_err().code(), Code::InvalidArgument, "{wrong}");
        }
        let range = method("kv/range").unwrap();
        assert!(messages(&range, br#"{"sort_order": "DESCEND"}"#).is_ok());
        assert!(messages(&range, br#"{"sort_order": "SIDEWAYS"}"#).is_err());
    }
}
