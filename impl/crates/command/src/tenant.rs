//! Reads and writes the keys of the tenant whose `env` file a shell has sourced.
//!
//! Tenants may not use the native protocol, so this calls etcd's JSON gateway.

use crate::{
    admin::{Admin, Method},
    endpoints::{Endpoints, User},
    failure::Failure,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use roadstead_api::types::{ErrorBody, ErrorCode};
use roadstead_base::settings::HostPort;
use roadstead_client::Consistency;
use roadstead_kv::{
    DeleteRangeRequest, DeleteRangeResponse, KeyValue, PutRequest, PutResponse, RangeRequest,
    RangeResponse,
};
use roadstead_net::tls::TenantCertificate;
use serde_json::{Value, json};
use std::{env, fs};

/// The variable in which an `env` file names its tenant.
pub const VARIABLE: &str = "ROADSTEAD_TENANT";
/// Undoes an `env` file.
pub const LEAVE: &str =
    "unset ROADSTEAD_TENANT ETCDCTL_ENDPOINTS ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY";

/// The tenant that the environment selects.
#[derive(Clone, Debug)]
pub struct Tenant {
    name: String,
    is_certified: bool,
}

impl Tenant {
    /// `None` unless the variables are those of a tenant: they may also describe a real etcd.
    pub fn of_environment() -> Option<Self> {
        let pem = env::var_os("ETCDCTL_CERT").and_then(|file| fs::read(file).ok());
        let certified = pem.and_then(|it| TenantCertificate::from_pem(&it).ok());
        let named = env::var(VARIABLE).ok().filter(|it| !it.is_empty());
        let is_certified = certified.is_some();
        Some(Self { name: certified.map(|it| it.tenant.to_string()).or(named)?, is_certified })
    }

    /// The error for a command that cannot work on the tenant.
    pub fn refuse(&self, why: &str) -> Failure {
        Failure::Usage(format!(
            "this shell has the `env` file of tenant {} loaded, and {why}; to leave the tenant, \
             run `{LEAVE}`",
            self.name
        ))
    }

    /// Finds a node that responds, and logs in if there is a user. `given` are the command's options.
    pub async fn connect(&self, given: &Endpoints, user: &User) -> Result<Connection, Failure> {
        if given.has_flags() {
            return Err(self.refuse("that file sets the endpoints and the TLS options"));
        }
        let endpoints = given.of_etcdctl().map_err(|why| self.refuse(&why))?;
        // Anything else would be served by the default group.
        let is_own = |node: &HostPort| node.host.starts_with(&format!("{}.", self.name));
        if !self.is_certified && !endpoints.nodes().iter().all(is_own) {
            return Err(self.refuse(
                "neither ETCDCTL_CERT nor ETCDCTL_ENDPOINTS selects it; check the paths in that file",
            ));
        }
        let (admin, mut reasons) = (Admin::reader(&endpoints)?, Vec::new());
        for node in endpoints.nodes() {
            // A write goes to one node only: if its response is lost, it may have been applied.
            if let Err(error) = admin.answer(Method::GET, &node, "/livez", Bytes::new()).await {
                reasons.push(error.to_string());
                continue;
            }
            let mut connection = Connection { admin, node };
            if let Some(it) = user.credentials()? {
                let login = json!({ "name": it.user, "password": it.password });
                let response = connection.call("auth/authenticate", &login, false).await?;
                let token = response["token"].as_str();
                connection.admin = Admin::with(endpoints.timeout, token, endpoints.tls()?)?;
            }
            return Ok(connection);
        }
        Err(Failure::unavailable(
            format!("failed to reach tenant {}: {}", self.name, reasons.join("; ")),
            "check that the nodes run, and the ETCDCTL_* variables of its `env` file",
        ))
    }
}

/// One node, as a tenant's client.
#[derive(Debug)]
pub struct Connection {
    admin: Admin,
    node: HostPort,
}

impl Connection {
    /// Sets a key, without a lease.
    pub async fn put(&self, it: &PutRequest) -> Result<PutResponse, Failure> {
        let request =
            json!({ "key": encode(&it.key), "value": encode(&it.value), "prev_kv": it.prev_kv });
        let response = self.call("kv/put", &request, true).await?;
        let prev_kv = response.get("prev_kv").map(key_value);
        Ok(PutResponse { revision: number(&response["header"]["revision"]), prev_kv })
    }

    /// Reads keys, without filters on their revisions.
    pub async fn range(
        &self,
        it: &RangeRequest,
        consistency: Consistency,
    ) -> Result<RangeResponse, Failure> {
        let request = json!({
            "key": encode(&it.key), "range_end": encode(&it.range_end), "limit": it.limit,
            "revision": it.revision, "sort_order": it.sort_order as i32,
            "sort_target": it.sort_target as i32, "keys_only": it.keys_only,
            "count_only": it.count_only, "serializable": consistency == Consistency::Stale,
        });
        let response = self.call("kv/range", &request, false).await?;
        Ok(RangeResponse {
            revision: number(&response["header"]["revision"]),
            kvs: key_values(&response["kvs"]),
            more: response["more"] == true,
            count: number(&response["count"]),
        })
    }

    /// Deletes keys.
    pub async fn delete(&self, it: &DeleteRangeRequest) -> Result<DeleteRangeResponse, Failure> {
        let request = json!({
            "key": encode(&it.key), "range_end": encode(&it.range_end), "prev_kv": it.prev_kv,
        });
        let response = self.call("kv/deleterange", &request, true).await?;
        Ok(DeleteRangeResponse {
            revision: number(&response["header"]["revision"]),
            deleted: number(&response["deleted"]),
            prev_kvs: key_values(&response["prev_kvs"]),
        })
    }

    async fn call(&self, method: &str, request: &Value, is_write: bool) -> Result<Value, Failure> {
        let (path, body) = (format!("/v3/{method}"), request.to_string().into());
        let fail = |error: String, code| {
            let is_unknown = is_write && code == ErrorCode::Unavailable;
            let code = if is_unknown { ErrorCode::OutcomeUnknown } else { code };
            let hint = is_unknown.then(|| "the write may have been applied".to_owned());
            Failure::Failed(ErrorBody { error, code, hint })
        };
        let answer = self.admin.answer(Method::POST, &self.node, &path, body).await;
        let (status, bytes) = answer.map_err(|it| fail(it.to_string(), ErrorCode::Unavailable))?;
        let response = serde_json::from_slice::<Value>(&bytes).unwrap_or_default();
        let code = match status.as_u16() {
            200 if response["header"].is_object() => return Ok(response),
            401 | 403 => ErrorCode::Forbidden,
            400..500 => ErrorCode::BadRequest,
            _ => ErrorCode::Unavailable,
        };
        let unexpected = || format!("unexpected response with HTTP status {status}");
        let why = response["error"].as_str().map_or_else(unexpected, str::to_owned);
        Err(fail(format!("{}: {why}", self.node), code))
    }
}

fn encode(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// The gateway writes 64-bit numbers as strings, and omits zeros.
fn number(value: &Value) -> i64 {
    value.as_str().and_then(|it| it.parse().ok()).unwrap_or_default()
}

fn key_values(list: &Value) -> Vec<KeyValue> {
    list.as_array().into_iter().flatten().map(key_value).collect()
}

fn key_value(it: &Value) -> KeyValue {
    let bytes = |field: &str| {
        it[field].as_str().and_then(|text| BASE64_STANDARD.decode(text).ok()).unwrap_or_default()
    };
    KeyValue {
        key: bytes("key").into(),
        create_revision: number(&it["create_revision"]),
        mod_revision: number(&it["mod_revision"]),
        version: number(&it["version"]),
        value: bytes("value").into(),
        lease: number(&it["lease"]),
    }
}
