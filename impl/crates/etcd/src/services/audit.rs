//! Describes the administrative calls of etcd's API for the [audit log](roadstead_http::audit).

use super::Share;
use crate::{
    asked::Asked,
    groups::Groups,
    protobuf::{HEAD_BYTES, POOL},
};
use axum::http::{Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use prost_reflect::DynamicMessage;
use roadstead_env::rt::time::Instant;
use roadstead_kv::Asker;
use roadstead_net::tls::ClientName;
use serde_json::{Map, Value};
use tonic::{Code, Status, body::Body};

/// The fields that are logged, by their names in JSON. None holds a secret.
const FIELDS: [&str; 13] = [
    "name",
    "user",
    "role",
    "perm",
    "key",
    "rangeEnd",
    "ID",
    "peerURLs",
    "isLearner",
    "targetID",
    "action",
    "memberID",
    "alarm",
];

/// Decoding by reflection takes many times the memory that a call is charged.
const DECODED_BYTES_MAX: usize = 64 << 10;

const EXPORT: &str = "Snapshot";

pub(super) fn is_audited(service: &str, method: &str) -> bool {
    match service {
        "etcdserverpb.Auth" => !matches!(
            method,
            "Authenticate" | "AuthStatus" | "UserGet" | "UserList" | "RoleGet" | "RoleList"
        ),
        "etcdserverpb.Cluster" => method != "MemberList",
        "etcdserverpb.Maintenance" => {
            matches!(method, EXPORT | "MoveLeader" | "Defragment" | "Alarm")
        }
        _ => false,
    }
}

impl super::Services {
    pub(super) async fn call_audited(
        self,
        share: &Share,
        (service, method): (&str, &str),
        request: Request<Body>,
    ) -> Result<Response<Body>, Status> {
        let (head, body) = request.into_parts();
        let body = Limited::new(body, HEAD_BYTES + crate::error::MESSAGE_BYTES_MAX).collect().await;
        let body = body.map_err(Status::from_error)?.to_bytes();
        let (groups, fields) = (&self.etcd().groups, fields(service, method, &body));
        let mut entry = None;
        // A tenant's users are its own affair.
        if (share.tenant.is_none() || method == EXPORT)
            && (method != "Alarm" || fields.as_ref().is_none_or(|it| it.contains_key("action")))
        {
            let asked = Asked::of_headers(&head.headers, None, &groups.policy, Instant::now())?;
            let name = caller(groups, &asked, share.connection.client.as_ref()).await;
            let group = asked.group.map(|it| format!(" in group {it}")).unwrap_or_default();
            let change = format!("{method}{group} {}", fields.map_or(Value::Null, Value::Object));
            let auditor = &share.audit;
            entry = Some(match groups.group_of(&asked) {
                Ok(group) if method == EXPORT => {
                    auditor.begin(&name, format!("export {}: {method}", auditor.group(group)))
                }
                _ => auditor.begin(&name, change),
            });
        }
        let body = Full::new(body).map_err(|never| match never {});
        let response = self.call_counted(service, Request::from_parts(head, body)).await?;
        // The error of a unary call is in its headers.
        match (entry, Status::from_header_map(response.headers())) {
            (Some(entry), Some(status)) if status.code() != Code::Ok => entry.log(status.message()),
            (Some(entry), _) if method == EXPORT => entry.log("ok"),
            (Some(entry), _) => entry.record(""),
            (None, _) => {}
        }
        Ok(response)
    }
}

/// How long the check of a caller's name may delay its call.
const USERS_WAIT: std::time::Duration = std::time::Duration::from_secs(1);

fn fields(service: &str, method: &str, body: &[u8]) -> Option<Map<String, Value>> {
    let method = POOL.get_service_by_name(service)?.methods().find(|it| it.name() == method)?;
    let length = u32::from_be_bytes(body.get(1..HEAD_BYTES)?.try_into().ok()?);
    let message = body
        .get(HEAD_BYTES..)?
        .get(..length as usize)
        .filter(|it| it.len() <= DECODED_BYTES_MAX)?;
    let message = DynamicMessage::decode(method.input(), message).ok()?;
    let Ok(Value::Object(mut fields)) = serde_json::to_value(message) else { return None };
    fields.retain(|name, _| FIELDS.contains(&name.as_str()));
    Some(fields)
}

/// A token names the caller only if the users confirm it.
async fn caller(groups: &Groups, asked: &Asked, certificate: Option<&ClientName>) -> String {
    let with_token = asked.asker.as_deref().filter(|it| !matches!(it, Asker::Certificate(_)));
    if let Some(user) = with_token.and_then(Asker::claimed_user)
        && let Ok(group) = groups.group_of(asked)
    {
        let request = roadstead_kv::Request::Auth(roadstead_kv::AuthRequest::GetUser(user.clone()));
        let asked = Asked { timeout: asked.timeout.min(USERS_WAIT), ..asked.clone() };
        let answered = groups.query_anywhere(&asked, group, &request, true).await;
        let is_verified = answered.is_ok_and(
            |it| matches!(it.response(), Ok(roadstead_kv::Response::Auth(users)) if users.enabled),
        );
        return format!("{}user {user}", if is_verified { "" } else { "unverified " });
    }
    certificate.map_or_else(|| "anonymous".to_owned(), |it| format!("certificate {it}"))
}
