//! The native client and GraphQL, where users are on.

use super::{GROUP, PASSWORD, SECRET, Site};
use roadstead::{
    GroupId, GroupOptions, NodeId,
    client::{Client, ClientOptions, Consistency, GroupClient, KvClient, KvFailure, Rejected},
    service::kv::{Asker, AuthError, AuthRequest, KvError, PutRequest, RangeRequest, Request},
    tls::Demands,
};
use roadstead_harness::embedded::until;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

impl Site {
    /// With the certificate of this user.
    fn native(&self, group: GroupId, user: Option<&str>) -> GroupClient {
        let own = |name| self.certificates.client(name, 1);
        let tls = self.demands.map(|_| user.map_or_else(|| self.certificates.nobody(), own));
        let (timeout, options) =
            (Duration::from_secs(30), ClientOptions::of([self.address.to_string()]));
        Client::new(ClientOptions { tls, timeout, ..options }).group(group)
    }
}

async fn put(kv: &KvClient, key: &'static str) -> Result<(), AuthError> {
    match kv.put(PutRequest::new(key, "1")).await {
        Ok(_) => Ok(()),
        Err(KvFailure::Refused(KvError::Auth(why))) => Err(why),
        Err(other) => panic!("{other}"),
    }
}

#[tokio::test]
async fn a_native_client_logs_in_with_a_password() {
    let site = Site::start(None, |_| {}).await;
    let nobody = KvClient::new(site.native(GROUP, None));
    let ann = nobody.clone().with_user("ann", PASSWORD);
    assert_eq!(put(&ann, "other/a").await, Ok(()), "users are off");

    let site = site.with_users().await;
    assert_eq!(put(&ann, "mine/a").await, Ok(()));
    assert_eq!(put(&ann, "other/a").await, Err(AuthError::Denied));
    assert_eq!(put(&nobody, "mine/a").await, Err(AuthError::NoUserName));
    for (user, password) in [("ann", ""), ("ann", "guess"), ("bob", PASSWORD)] {
        let wrong = nobody.clone().with_user(user, password);
        assert_eq!(put(&wrong, "mine/a").await, Err(AuthError::Failed), "{user}:{password}");
    }
    assert!(!format!("{ann:?}").contains(PASSWORD));

    // A new password ends the token, also if it is the same.
    let root = site.logged_in("root").await;
    for (password, expected) in [(PASSWORD, Ok(())), ("another", Err(AuthError::Failed))] {
        root.etcd("auth/user/changepw", json!({"name": "ann", "password": password})).await;
        assert_eq!(put(&ann, "mine/a").await, expected);
    }
}

#[tokio::test]
async fn an_unused_token_expires_on_each_interface() {
    let site = Site::start(None, |it| it.etcd.token_ttl = Some(Duration::from_secs(1))).await;
    let site = site.with_operators().await.with_users().await;
    site.await_version().await;
    let (nobody, native) = (site.caller(None).await, site.native(GROUP, None));
    let ann = KvClient::new(native.clone()).with_user("ann", PASSWORD);
    assert_eq!(put(&ann, "mine/a").await, Ok(()));
    let login = json!({"name": "root", "password": PASSWORD});
    let token = nobody.etcd("auth/authenticate", login).await["token"].take();
    let (token, issued) = (token.as_str().unwrap(), Instant::now());
    // A request would renew it.
    until("its lifetime", || async { (issued.elapsed().as_secs() >= 2).then_some(()) }).await;

    let root = nobody.with("authorization", token);
    let request = json!({"key": "YQ==", "query": r#"{ get(key: "a") { value } }"#});
    for route in [
        "POST /v3/kv/range",
        "POST /v1/groups/1/graphql",
        "GET /v1/groups/1/export",
        "GET /v1/groups/1/log",
    ] {
        let (method, path) = route.split_once(' ').unwrap();
        let text = root.http(method, path, &request).await.text;
        assert!(text.contains("invalid auth token"), "{route}: {text}");
    }
    let read = Request::Range(RangeRequest::key("a")).encode_for(&Asker::Token(token.to_owned()));
    let answer = native.query(&read, Consistency::Linearizable).await.unwrap().bytes;
    let refused = Err(KvError::Auth(AuthError::InvalidToken));
    assert_eq!(roadstead_kv::decode::<roadstead_kv::Answer>(&answer), Ok(refused));
    assert_eq!(put(&ann, "mine/a").await, Ok(()), "it logs in again");
}

/// Goal: a native client is the user of its certificate, and can name no other.
#[tokio::test]
async fn a_native_client_is_who_its_certificate_names() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await.with_users().await;
    let ann = KvClient::new(site.native(GROUP, Some("ann")));
    assert_eq!(put(&ann, "mine/a").await, Ok(()));
    assert_eq!(ann.get("mine/a").await.unwrap().unwrap(), "1");
    assert_eq!(put(&ann, "other/a").await, Err(AuthError::Denied));

    let read = Request::Range(RangeRequest::key("other/secret"));
    let as_root = [
        Asker::Node,
        Asker::Certificate("root".to_owned()),
        Asker::Jwt { user: "root".to_owned(), revision: u64::MAX },
    ];
    for user in [None, Some("ann"), Some("roo")] {
        let client = site.native(GROUP, user);
        for bytes in as_root.iter().map(|asker| read.encode_for(asker)) {
            let answer = client.query(&bytes, Consistency::Stale).await;
            assert!(matches!(answer, Err(Rejected::Malformed { .. })), "{user:?}: {answer:?}");
            let outcome = format!("{:?}", client.write(&bytes).await);
            assert!(outcome.contains("only nodes may send"), "{user:?}: {outcome}");
        }
    }
    let (client, root) = (site.native(GROUP, Some("root")), Asker::Certificate("root".to_owned()));
    for request in [
        AuthRequest::Login("root".to_owned()),
        AuthRequest::Read { newer_than: 0 },
        AuthRequest::Install(Box::default()),
    ] {
        let call = Request::Auth(request).call(Some(&root));
        let answer = client.query(&call.bytes, Consistency::Stale).await.unwrap();
        assert_eq!(call.read(&answer.bytes), Some(Err(KvError::Auth(AuthError::NodesOnly))));
    }
}

/// Goal: a login reaches no state machine but that of `kv`.
#[tokio::test]
async fn only_groups_of_keys_have_users() {
    let site = Site::start(None, |_| {}).await;
    let group = GroupOptions::raft(GroupId::DEFAULT, "ledger", &[NodeId(1)]);
    site.node.add_group_of_service(group).await.unwrap();
    let said = super::frames::log_in(site.address, b"\x04root\x01x").await;
    assert!(said.contains("only kv groups"), "{said}");
    for malformed in [&b""[..], b"\xff", b"\x04root"] {
        let said = super::frames::log_in(site.address, malformed).await;
        assert!(said.contains("a user name and a password"), "{said}");
    }
}

#[tokio::test]
async fn graphql_logs_in() {
    let site = Site::start(None, |_| {}).await.with_users().await;
    let nobody = site.caller(None).await;
    let ask = async |caller: &super::Caller, query: String| {
        let answer = caller.http("POST", "/v1/groups/1/graphql", &json!({"query": query})).await;
        serde_json::from_str::<Value>(&answer.text).unwrap()
    };
    let login = |password| format!(r#"mutation {{ login(user: "root", password: "{password}") }}"#);
    assert_eq!(ask(&nobody, login("guess")).await["data"], Value::Null);
    let token = ask(&nobody, login(PASSWORD)).await["data"]["login"].take();
    let root = nobody.with("authorization", token.as_str().unwrap());
    let found = ask(&root, r#"{ get(key: "other/secret") { value } }"#.to_owned()).await;
    assert_eq!(found["data"]["get"]["value"], SECRET);
}
