//! A client for tests with users.

use crate::support::{Cluster, connect, put, with};
use roadstead::NodeId;
use roadstead_proto::{
    authpb::{Permission, permission::Type},
    etcdserverpb::{
        self as pb, auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
        watch_client::WatchClient, watch_request::RequestUnion,
    },
};
use std::net::SocketAddr;
use tonic::{Request, Status, Streaming, codegen::tokio_stream, transport::Channel};

/// The password of all users, and its hash in base64, of the lowest cost.
pub(crate) const PASSWORD: &str = "new";
pub(crate) const HASHED: &str =
    "JDJhJDA0JDBIdW1NVWtneWYxZUdzcS5rVHkyaHVoeHh4Vld5RmFoYzBscmY3V1A4a1dvWmVaVGlZLnFx";

pub(crate) const NOBODY: &str = "InvalidArgument etcdserver: user name is empty";
pub(crate) const DENIED: &str = "PermissionDenied etcdserver: permission denied";
pub(crate) const INVALID: &str = "Unauthenticated etcdserver: invalid auth token";

#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) channel: Channel,
    pub(crate) token: Option<String>,
    /// For `roadstead-group`.
    pub(crate) group: Option<&'static str>,
}

impl Client {
    pub(crate) async fn of(address: SocketAddr) -> Self {
        Self { channel: connect(address).await, token: None, group: None }
    }

    pub(crate) async fn at(cluster: &Cluster, node: NodeId) -> Self {
        Self::of(cluster.address(node)).await
    }

    /// The same user at another node.
    pub(crate) async fn moved(&self, cluster: &Cluster, node: NodeId) -> Self {
        Self { channel: cluster.channel(node).await, ..self.clone() }
    }

    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = match &self.token {
            Some(token) => with("token", token, message),
            None => Request::new(message),
        };
        if let Some(group) = self.group {
            request.metadata_mut().insert("roadstead-group", group.parse().unwrap());
        }
        request
    }

    pub(crate) fn auth(&self) -> AuthClient<Channel> {
        AuthClient::new(self.channel.clone())
    }

    pub(crate) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }

    pub(crate) fn leases(&self) -> LeaseClient<Channel> {
        LeaseClient::new(self.channel.clone())
    }

    pub(crate) async fn login_with(&self, name: &str, password: &str) -> Result<Self, Status> {
        let login = pb::AuthenticateRequest { name: name.into(), password: password.into() };
        let token = self.auth().authenticate(self.request(login)).await?.into_inner().token;
        Ok(Self { token: Some(token), ..self.clone() })
    }

    pub(crate) async fn login(&self, name: &str) -> Self {
        self.login_with(name, PASSWORD).await.unwrap()
    }

    pub(crate) async fn add_user(&self, name: &str) -> Result<(), Status> {
        let (name, hashed_password) = (name.to_owned(), HASHED.to_owned());
        let add = pb::AuthUserAddRequest { name, hashed_password, ..Default::default() };
        self.auth().user_add(self.request(add)).await.map(drop)
    }

    pub(crate) async fn delete_user(&self, name: &str) -> Result<(), Status> {
        let delete = pb::AuthUserDeleteRequest { name: name.to_owned() };
        self.auth().user_delete(self.request(delete)).await.map(drop)
    }

    /// Turns users on: root, and ann, who may do everything with the keys that begin with a slash.
    /// Returns root.
    pub(crate) async fn turn_users_on(&self) -> Self {
        let mut auth = self.auth();
        auth.role_add(self.request(pb::AuthRoleAddRequest { name: "ann".into() })).await.unwrap();
        let perm = Permission {
            perm_type: Type::Readwrite.into(),
            key: "/".into(),
            range_end: "0".into(),
        };
        let grant = pb::AuthRoleGrantPermissionRequest { name: "ann".into(), perm: Some(perm) };
        auth.role_grant_permission(self.request(grant)).await.unwrap();
        for name in ["root", "ann"] {
            self.add_user(name).await.unwrap();
            let grant = pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
            auth.user_grant_role(self.request(grant)).await.unwrap();
        }
        auth.auth_enable(self.request(pb::AuthEnableRequest {})).await.unwrap();
        self.login("root").await
    }

    pub(crate) async fn put(&self, key: &str) -> Result<(), Status> {
        self.put_with(key, 0).await
    }

    pub(crate) async fn put_with(&self, key: &str, lease: i64) -> Result<(), Status> {
        self.kv().put(self.request(pb::PutRequest { lease, ..put(key, "") })).await.map(drop)
    }

    pub(crate) async fn grant(&self, id: i64, ttl: i64) -> Result<(), Status> {
        self.leases().lease_grant(self.request(pb::LeaseGrantRequest { ttl, id })).await.map(drop)
    }

    /// The time to live that begins anew.
    pub(crate) async fn renew(&self, id: i64) -> Result<i64, Status> {
        let request = self.request(tokio_stream::once(pb::LeaseKeepAliveRequest { id }));
        let mut answers = self.leases().lease_keep_alive(request).await?.into_inner();
        Ok(answers.message().await?.unwrap().ttl)
    }

    /// A watch that has begun.
    pub(crate) async fn watch(&self, key: &str) -> Streaming<pb::WatchResponse> {
        self.create_watch(key).await.1
    }

    /// The same with the header of the response that confirms it.
    pub(crate) async fn create_watch(
        &self,
        key: &str,
    ) -> (pb::ResponseHeader, Streaming<pb::WatchResponse>) {
        self.watch_from(key, 0).await
    }

    pub(crate) async fn watch_from(
        &self,
        key: &str,
        start_revision: i64,
    ) -> (pb::ResponseHeader, Streaming<pb::WatchResponse>) {
        let key = key.to_owned().into();
        let create = pb::WatchCreateRequest { key, start_revision, ..Default::default() };
        let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let request = self.request(tokio_stream::once(create));
        let mut watch =
            WatchClient::new(self.channel.clone()).watch(request).await.unwrap().into_inner();
        let first = watch.message().await.unwrap().unwrap();
        assert!(first.created && !first.canceled, "{first:?}");
        (first.header.unwrap(), watch)
    }
}
