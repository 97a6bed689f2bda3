//! Users and roles: the same session with a real etcd and with a node of ours, and what holds in a
//! cluster.

use crate::{
    protocols::on_both_protocols,
    recorded,
    server::Etcd,
    support::{Alone, Cluster, NODES, connect, get, get_range, group, put, refusal, until, with},
};
use roadstead::{
    client::{self, Client, ClientOptions, KvFailure, Outcome, Rejected},
    config::{EtcdConfig, Protocol},
    jwt::Jwt,
    service::kv::{self, Asker, AuthError, KvError, ROOT},
};
use roadstead_proto::{
    authpb::{Permission, UserAddOptions, permission::Type},
    etcdserverpb::{
        self as pb, auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
        watch_client::WatchClient, watch_request::RequestUnion,
    },
};
use std::{fmt::Debug, fs, net::SocketAddr, time::Duration};
use tokio::sync::mpsc;
use tonic::{
    Request, Response, Status, codegen::tokio_stream::wrappers::ReceiverStream, transport::Channel,
};

/// Clients of one server, and what it said.
struct Session {
    auth: AuthClient<Channel>,
    kv: KvClient<Channel>,
    leases: LeaseClient<Channel>,
    watch: WatchClient<Channel>,
    token: Option<String>,
    lines: Vec<String>,
}

/// Sends a request with the session's token, and notes what came of it.
macro_rules! ask {
    ($session:ident.$client:ident.$method:ident($message:expr)) => {{
        let request = $session.request($message);
        let answer = $session.$client.$method(request).await;
        $session.note(stringify!($method), &answer);
        answer
    }};
}

impl Session {
    async fn open(address: SocketAddr) -> Self {
        let channel = connect(address).await;
        Self {
            auth: AuthClient::new(channel.clone()),
            kv: KvClient::new(channel.clone()),
            leases: LeaseClient::new(channel.clone()),
            watch: WatchClient::new(channel),
            token: None,
            lines: Vec::new(),
        }
    }

    fn request<T>(&self, message: T) -> Request<T> {
        match &self.token {
            Some(token) => with("token", token, message),
            None => Request::new(message),
        }
    }

    fn note<T: Debug>(&mut self, what: &str, answer: &Result<Response<T>, Status>) {
        let line = match answer {
            Err(status) => format!("{what}: {:?} {}", status.code(), status.message()),
            // Ids, terms and revisions may differ.
            Ok(answer) => {
                let text = format!("{:?}", answer.get_ref());
                let body = text.split_once("raft_term").map_or("", |(_, rest)| rest);
                format!("{what}: {}", body.split_once('}').map_or("", |(_, rest)| rest))
            }
        };
        self.lines.push(line);
    }

    /// Logs in; whoever fails is nobody.
    async fn be(&mut self, name: &str, password: &str) {
        self.token = None;
        let (name, password) = (name.to_owned(), password.to_owned());
        let answer = self.auth.authenticate(pb::AuthenticateRequest { name, password }).await;
        self.lines.push(match &answer {
            Ok(answer) => format!("a token: {}", !answer.get_ref().token.is_empty()),
            Err(status) => format!("{:?} {}", status.code(), status.message()),
        });
        self.token = answer.ok().map(|answer| answer.into_inner().token);
    }

    async fn add_user(&mut self, name: &str, password: &str) {
        let (name, password) = (name.to_owned(), password.to_owned());
        drop(ask!(self.auth.user_add(pb::AuthUserAddRequest {
            options: password.is_empty().then_some(UserAddOptions { no_password: true }),
            name,
            password,
            ..Default::default()
        })));
    }

    async fn grant_role(&mut self, user: &str, role: &str) {
        let (user, role) = (user.to_owned(), role.to_owned());
        drop(ask!(self.auth.user_grant_role(pb::AuthUserGrantRoleRequest { user, role })));
    }

    async fn permit(&mut self, role: &str, access: Type, key: &str, range_end: &str) {
        let perm = Some(Permission {
            perm_type: access as i32,
            key: key.to_owned().into(),
            range_end: range_end.to_owned().into(),
        });
        let name = role.to_owned();
        drop(ask!(
            self.auth.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name, perm })
        ));
    }

    /// The first response to a watch.
    async fn begin_watch(&mut self, key: &str) {
        let create = pb::WatchCreateRequest { key: key.to_owned().into(), ..Default::default() };
        let request_union = Some(RequestUnion::CreateRequest(create));
        let (requests, outgoing) = mpsc::channel(1);
        requests.send(pb::WatchRequest { request_union }).await.unwrap();
        let request = self.request(ReceiverStream::new(outgoing));
        let mut responses = self.watch.watch(request).await.unwrap().into_inner();
        let first = responses.message().await.unwrap().unwrap();
        self.lines.push(format!(
            "watch: created {} canceled {} {}",
            first.created, first.canceled, first.cancel_reason
        ));
    }

    /// What a user can do with keys.
    async fn try_keys(&mut self) {
        for (key, range_end) in
            [("a", ""), ("b", ""), ("x", ""), ("a", "c"), ("a", "d"), ("c", "b")]
        {
            drop(ask!(self.kv.range(get_range(key, range_end))));
        }
        for key in ["a", "x"] {
            drop(ask!(self.kv.put(put(key, "1"))));
            drop(ask!(self.kv.put(pb::PutRequest { prev_kv: true, ..put(key, "2") })));
            let delete = pb::DeleteRangeRequest { key: key.into(), ..Default::default() };
            drop(ask!(self.kv.delete_range(delete)));
            let compare = pb::Compare { key: key.into(), ..Default::default() };
            let txn = pb::TxnRequest { compare: vec![compare], ..Default::default() };
            drop(ask!(self.kv.txn(txn)));
            self.begin_watch(key).await;
        }
    }
}

pub(crate) async fn session(address: SocketAddr) -> Vec<String> {
    let mut s = Session::open(address).await;
    drop(ask!(s.auth.user_list(pb::AuthUserListRequest {})));
    drop(ask!(s.auth.role_list(pb::AuthRoleListRequest {})));
    s.be("root", "secret").await;
    drop(ask!(s.auth.auth_enable(pb::AuthEnableRequest {})));
    for name in ["root", "root", ""] {
        s.add_user(name, "secret").await;
    }
    drop(ask!(s.auth.auth_enable(pb::AuthEnableRequest {})));
    s.grant_role("root", "nothing").await;
    s.grant_role("nobody", "root").await;
    s.grant_role("root", "root").await;
    for name in ["reader", "reader", "writer", "", "root"] {
        drop(ask!(s.auth.role_add(pb::AuthRoleAddRequest { name: name.to_owned() })));
    }
    s.permit("reader", Type::Read, "a", "b").await;
    s.permit("reader", Type::Read, "b", "c").await;
    s.permit("reader", Type::Write, "x", "").await;
    s.permit("reader", Type::Readwrite, "x", "").await;
    s.permit("nothing", Type::Read, "x", "").await;
    s.permit("writer", Type::Write, "a", "").await;
    for role in ["reader", "root", "nothing"] {
        drop(ask!(s.auth.role_get(pb::AuthRoleGetRequest { role: role.to_owned() })));
    }
    for key in ["x", "y"] {
        let (role, key) = ("reader".to_owned(), key.into());
        let revoke = pb::AuthRoleRevokePermissionRequest { role, key, ..Default::default() };
        drop(ask!(s.auth.role_revoke_permission(revoke)));
    }
    s.permit("reader", Type::Readwrite, "x", "").await;
    s.add_user("ann", "secret").await;
    s.add_user("certified", "").await;
    s.grant_role("ann", "reader").await;
    s.grant_role("ann", "reader").await;
    for name in ["ann", "nobody"] {
        drop(ask!(s.auth.user_get(pb::AuthUserGetRequest { name: name.to_owned() })));
    }
    drop(ask!(s.auth.auth_enable(pb::AuthEnableRequest {})));

    s.try_keys().await;
    drop(ask!(s.auth.user_list(pb::AuthUserListRequest {})));
    for (name, password) in
        [("ann", "wrong"), ("nobody", "secret"), ("certified", ""), ("ann", "secret")]
    {
        s.be(name, password).await;
    }
    s.try_keys().await;
    drop(ask!(s.auth.user_list(pb::AuthUserListRequest {})));
    drop(ask!(s.auth.role_add(pb::AuthRoleAddRequest { name: "more".to_owned() })));
    for name in ["ann", "root"] {
        drop(ask!(s.auth.user_get(pb::AuthUserGetRequest { name: name.to_owned() })));
    }
    for role in ["reader", "writer"] {
        drop(ask!(s.auth.role_get(pb::AuthRoleGetRequest { role: role.to_owned() })));
    }
    let ann = s.token.take();

    s.be("root", "secret").await;
    s.try_keys().await;
    s.grant_role("ann", "writer").await;
    // A lease with a key that the user may not delete.
    drop(s.leases.lease_grant(s.request(pb::LeaseGrantRequest { ttl: 60, id: 7 })).await.unwrap());
    drop(ask!(s.kv.put(pb::PutRequest { lease: 7, ..put("b", "1") })));
    let root = std::mem::replace(&mut s.token, ann);
    drop(ask!(s.kv.put(pb::PutRequest { lease: 7, ..put("x", "1") })));
    drop(ask!(s.leases.lease_revoke(pb::LeaseRevokeRequest { id: 7 })));
    drop(ask!(s.kv.put(put("a", "1"))));

    let ann = std::mem::replace(&mut s.token, root);
    drop(ask!(s.auth.user_delete(pb::AuthUserDeleteRequest { name: "root".to_owned() })));
    let (name, role) = ("root".to_owned(), "root".to_owned());
    drop(ask!(s.auth.user_revoke_role(pb::AuthUserRevokeRoleRequest { name, role })));
    for role in ["root", "writer", "writer"] {
        drop(ask!(s.auth.role_delete(pb::AuthRoleDeleteRequest { role: role.to_owned() })));
    }
    for role in ["reader", "reader"] {
        let (name, role) = ("ann".to_owned(), role.to_owned());
        drop(ask!(s.auth.user_revoke_role(pb::AuthUserRevokeRoleRequest { name, role })));
    }
    let change = pb::AuthUserChangePasswordRequest {
        name: "ann".to_owned(),
        password: "other".to_owned(),
        ..Default::default()
    };
    drop(ask!(s.auth.user_change_password(change)));
    let root = std::mem::replace(&mut s.token, ann);
    drop(ask!(s.kv.range(get("a"))));
    s.be("ann", "secret").await;
    s.be("ann", "other").await;
    drop(ask!(s.kv.range(get("a"))));
    s.token = Some("no token".to_owned());
    drop(ask!(s.kv.range(get("a"))));
    s.token = root;
    drop(ask!(s.auth.user_delete(pb::AuthUserDeleteRequest { name: "ann".to_owned() })));
    drop(ask!(s.auth.user_list(pb::AuthUserListRequest {})));
    drop(ask!(s.auth.role_list(pb::AuthRoleListRequest {})));
    drop(ask!(s.auth.auth_disable(pb::AuthDisableRequest {})));
    s.token = None;
    drop(ask!(s.kv.range(get("a"))));
    s.lines
}

async fn sessions_are_those_with_etcd(protocol: Protocol) {
    let ours = Alone::start(protocol).await;
    let found = session(ours.address).await;
    assert!(found.len() > 100, "{found:#?}");
    recorded::compare("auth", &found);
    ours.shutdown().await;
}

/// The native protocol knows no users, and whoever speaks it is no node, whatever he says.
async fn native_clients_are_nobody(address: SocketAddr) {
    let options =
        ClientOptions { endpoints: vec![address.to_string()], ..ClientOptions::default() };
    let native = Client::new(options).group(group(1));
    let write = kv::Request::Put(kv::PutRequest::new("one", ""));
    for asker in [
        Asker::Node,
        Asker::Certificate(ROOT.to_owned()),
        Asker::Jwt { user: ROOT.to_owned(), revision: u64::MAX },
    ] {
        let outcome = native.write(write.encode_for(&asker)).await;
        let is_refused =
            matches!(outcome, Outcome::Rejected { reason: Rejected::Malformed { .. } });
        assert!(is_refused, "{asker:?}: {outcome:?}");
    }
    let refused = client::KvClient::new(native).put(kv::PutRequest::new("one", "")).await;
    assert_eq!(refused, Err(KvFailure::Refused(KvError::Auth(AuthError::NoUserName))));
}

/// Goal: users hold on every member, also for those who come by another way, and
/// after a restart.
async fn users_hold_everywhere(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol).await;
    let mut s = Session::open(cluster.address(NODES[0])).await;
    for name in ["root", "ann"] {
        s.add_user(name, "secret").await;
    }
    s.grant_role("root", "root").await;
    // etcd 3.4.23 ends its process over this one.
    let nothing = pb::AuthRoleGrantPermissionRequest { name: "root".to_owned(), perm: None };
    assert!(refusal(s.auth.role_grant_permission(nothing).await).starts_with("InvalidArgument "));
    let mut leases = LeaseClient::new(cluster.channel(NODES[0]).await);
    leases.lease_grant(pb::LeaseGrantRequest { id: 7, ttl: 600 }).await.unwrap();
    cluster.kv(NODES[0]).await.put(pb::PutRequest { lease: 7, ..put("leased", "") }).await.unwrap();
    drop(ask!(s.auth.auth_enable(pb::AuthEnableRequest {})).unwrap());
    s.be("ann", "secret").await;
    let token = s.token.clone().unwrap();
    let revoked =
        leases.lease_revoke(with("token", &token, pb::LeaseRevokeRequest { id: 7 })).await;
    assert!(refusal(revoked).starts_with("PermissionDenied"));
    let look = with("token", &token, pb::LeaseTimeToLiveRequest { id: 7, keys: false });
    let left = leases.lease_time_to_live(look).await.unwrap().into_inner().ttl;
    assert!(left > 0, "it was not revoked");
    for restarted in [false, true] {
        for node in cluster.ids() {
            if restarted {
                cluster.stop_node(node).await;
                cluster.start_node(node).await;
                cluster.leader(1).await;
            }
            let mut kv = cluster.kv(node).await;
            let anonymous = refusal(kv.put(put("one", "")).await);
            assert_eq!(anonymous, "InvalidArgument etcdserver: user name is empty");
            let denied = refusal(kv.put(with("token", &token, put("one", ""))).await);
            assert_eq!(denied, "PermissionDenied etcdserver: permission denied");
        }
    }
    native_clients_are_nobody(cluster.address(NODES[0])).await;
    cluster.shutdown().await;
}

/// A session of `root` with a server whose users are on.
async fn as_root(address: SocketAddr) -> Session {
    let mut s = Session::open(address).await;
    s.add_user(ROOT, "secret").await;
    s.grant_role(ROOT, ROOT).await;
    drop(ask!(s.auth.auth_enable(pb::AuthEnableRequest {})).unwrap());
    s.be(ROOT, "secret").await;
    s
}

async fn jwts_end_with_their_time_and_their_password(protocol: Protocol) {
    const INVALID: &str = "Unauthenticated etcdserver: invalid auth token";
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let (public, private) = (pair.public_key_pem(), pair.serialize_pem());
    let keys = |seconds| {
        let ttl = Duration::from_secs(seconds);
        Jwt::new("ES256", public.as_bytes(), Some(private.as_bytes()), ttl).unwrap()
    };
    let config = EtcdConfig { jwt: Some(keys(300)), ..EtcdConfig::default() };
    let ours = Alone::with(protocol, config).await;
    let mut s = as_root(ours.address).await;
    let kv = s.kv.clone();
    let read = async |token: &str| kv.clone().range(with("token", token, get("a"))).await;
    let first = s.token.clone().unwrap();
    read(&first).await.unwrap();

    let (name, password) = (ROOT.to_owned(), "other".to_owned());
    let change = pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
    drop(ask!(s.auth.user_change_password(change)).unwrap());
    assert_eq!(refusal(read(&first).await), INVALID);
    s.be(ROOT, "other").await;
    read(s.token.as_ref().unwrap()).await.unwrap();

    let signed = |user: &str, seconds| keys(seconds).sign(user.to_owned(), 1000).unwrap();
    read(&signed(ROOT, 300)).await.unwrap();
    assert_eq!(refusal(read(&signed("nobody", 300)).await), INVALID);
    let brief = signed(ROOT, 1);
    let expired = until("the token to expire", || async { read(&brief).await.err() }).await;
    assert_eq!(refusal(Err::<(), _>(expired)), INVALID);
    ours.shutdown().await;
}

async fn a_jwt_signed_by_etcd_is_accepted(protocol: Protocol) {
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let (public, private) = (pair.public_key_pem(), pair.serialize_pem());
    let ttl = Duration::from_secs(300);
    let jwt = Jwt::new("ES256", public.as_bytes(), Some(private.as_bytes()), ttl).unwrap();
    let ours = Alone::with(protocol, EtcdConfig { jwt: Some(jwt), ..EtcdConfig::default() }).await;
    let mut kv = as_root(ours.address).await.kv;

    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, &private).unwrap();
    let option = format!("jwt,sign-method=ES256,priv-key={}", file.path().display());
    let etcd = Etcd::with(&["--auth-token", &option]);
    let token = as_root(etcd.address).await.token.unwrap();
    kv.range(with("token", &token, get("a"))).await.unwrap();
    ours.shutdown().await;
}

on_both_protocols! {
    #[ignore = "needs etcd"]
    a_jwt_signed_by_etcd_is_accepted,
    jwts_end_with_their_time_and_their_password,
    users_hold_everywhere,
    sessions_are_those_with_etcd,
}

#[tokio::test]
async fn a_login_waits_for_a_leader() {
    let mut cluster = Cluster::with(Protocol::Raft, Duration::from_secs(20)).await;
    let client = crate::users::Client::at(&cluster, NODES[0]).await;
    client.turn_users_on().await;
    cluster.stop_node(NODES[1]).await;
    cluster.stop_node(NODES[2]).await;
    until("no leader", || async { cluster.leader_now(1).await.is_none().then_some(()) }).await;
    let mut login = std::pin::pin!(client.login("root"));
    let early = tokio::time::timeout(Duration::from_millis(200), &mut login).await;
    assert!(early.is_err(), "it is answered without a quorum");
    let (root, ()) = tokio::join!(login, cluster.start_node(NODES[1]));
    assert!(root.token.is_some());
    cluster.shutdown().await;
}
