//! The client side of `/v1/tenants`.

use crate::{
    admin::{Admin, AdminError, Method},
    endpoints::{Endpoints, Writer},
    failure::Failure,
    retry::while_unavailable,
};
use roadstead_api::{
    tenants::{TenantInfo, TenantResponse},
    types::ErrorCode,
};
use roadstead_base::settings::HostPort;
use roadstead_spec::{
    cluster::TenantSettings,
    tenant::{TenantId, TenantName},
};
use serde::de::{DeserializeOwned, IgnoredAny};

const PATH: &str = "/v1/tenants";

/// The tenants of a cluster.
pub(super) struct Tenants {
    pub(super) admin: Admin,
    pub(super) endpoints: Endpoints,
}

impl Tenants {
    pub(super) fn new(writer: &Writer) -> Result<Self, Failure> {
        Ok(Self { admin: Admin::writer(writer)?, endpoints: writer.endpoints.clone() })
    }

    /// `GET` of what follows `/v1/tenants`.
    pub(super) async fn read<T: DeserializeOwned>(&self, rest: &str) -> Result<T, Failure> {
        let path = format!("{PATH}{rest}");
        self.call(async |admin, node| admin.get(node, &path).await).await
    }

    /// The newest tenant of this name, which may be deleted, without its usage.
    pub(super) async fn get(&self, name: &TenantName) -> Result<TenantInfo, Failure> {
        tenant_of(&self.read(&format!("/{name}?usage=false")).await?).cloned()
    }

    /// The same, or `None` if there is no such tenant.
    pub(super) async fn find(&self, name: &TenantName) -> Result<Option<TenantInfo>, Failure> {
        match self.get(name).await {
            Err(Failure::Failed(body)) if body.code == ErrorCode::NotFound => Ok(None),
            result => result.map(Some),
        }
    }

    /// `PUT` creates a tenant, and `PATCH` changes one.
    pub(super) async fn send(
        &self,
        method: Method,
        name: &TenantName,
        settings: &TenantSettings,
    ) -> Result<TenantResponse, Failure> {
        let path = format!("{PATH}/{name}");
        self.call(async |admin, node| admin.send_json(method.clone(), node, &path, settings).await)
            .await
    }

    pub(super) async fn create_with_id(
        &self,
        name: &TenantName,
        id: TenantId,
        settings: &TenantSettings,
    ) -> Result<TenantResponse, Failure> {
        let path = format!("{PATH}/{name}?id={id}");
        self.call(async |admin, node| admin.send_json(Method::PUT, node, &path, settings).await)
            .await
    }

    /// Writing the same keys twice changes only their revisions, so an unknown outcome is retried.
    pub(super) async fn restore_keys(
        &self,
        group: i32,
        command: bytes::Bytes,
    ) -> Result<(), Failure> {
        let path = format!("/v1/groups/{group}/restore/keys");
        let send = async || {
            self.call(async |it, node| it.send(Method::POST, node, &path, command.clone()).await)
                .await
        };
        while_unavailable(self.endpoints.timeout, send).await.map(|IgnoredAny| ())
    }

    pub(super) async fn post(
        &self,
        name: &TenantName,
        verb: &str,
    ) -> Result<TenantResponse, Failure> {
        let path = format!("{PATH}/{name}/{verb}");
        self.call(async |admin, node| admin.post(node, &path, &serde_json::Map::new()).await).await
    }

    pub(super) async fn delete(
        &self,
        name: &TenantName,
        query: &str,
    ) -> Result<TenantResponse, Failure> {
        let path = format!("{PATH}/{name}?{query}");
        self.call(async |admin, node| admin.delete(node, &path).await).await
    }

    async fn call<T>(
        &self,
        send: impl AsyncFn(&Admin, &HostPort) -> Result<T, AdminError>,
    ) -> Result<T, Failure> {
        self.admin.patiently(&self.endpoints, send).await
    }
}

/// Only the response to a `DELETE` may lack the tenant.
pub(super) fn tenant_of(response: &TenantResponse) -> Result<&TenantInfo, Failure> {
    response
        .tenant
        .as_ref()
        .ok_or_else(|| Failure::failed("the node's response is missing the tenant's record"))
}
