//! Operators, private groups and the audit log of a cluster with a catalog.

use super::{
    Answer, Caller, GROUP, PASSWORD, Site, base64, operators::basic, turn_users_on, walk::hashes,
};
use roadstead::{
    GroupId, GroupOptions, Launcher, NodeId, NodeOptions,
    client::{Client, ClientOptions, KvClient},
    config::{NodeConfig, Timers},
    jwt::Jwt,
    tls::Demands,
};
use roadstead_harness::embedded::until;
use roadstead_spec::cluster::{Operator, Request};
use roadstead_tools::free_address;
use serde_json::{Value, json};
use std::{fs, net::SocketAddr, path::Path, time::Duration};

pub(super) const NINE: GroupId = GroupId::new(9).unwrap();

pub(super) async fn add_group(site: &Site, id: GroupId) {
    site.node.handle().add_group(GroupOptions::raft(id, "kv", &[NodeId(1)]), None).await.unwrap();
    site.node.group(id).await.unwrap().query("").await.answer().unwrap();
}

/// A node with a catalog and the private group 9, and an anonymous caller.
async fn start() -> (Site, Caller) {
    let site = Site::start(None, |_| {}).await.with_operators().await;
    site.await_version().await;
    add_group(&site, NINE).await;
    let nobody = site.caller(None).await;
    (site, nobody)
}

async fn call(caller: &Caller, group: GroupId, path: &str) -> Answer {
    let request = json!({"key": base64("mine/a"), "serializable": true});
    caller
        .with("roadstead-group", &group.to_string())
        .http("POST", &format!("/v3/{path}"), &request)
        .await
}

async fn change(caller: &Caller, request: Value) {
    let answer = caller.http("POST", "/v1/catalog", &request).await;
    assert_eq!(answer.status, 200, "{answer:?}");
}

#[tokio::test]
async fn the_first_request_to_a_private_group_is_checked_on_every_interface() {
    let (site, nobody) = start().await;
    let groups = [10, 11, 12, 13].map(|it| GroupId::new(it).unwrap());
    for group in groups {
        add_group(&site, group).await;
    }
    turn_users_on(&nobody).await;
    for (group, path) in groups.into_iter().zip(["kv/range", "kv/put", "maintenance/hashkv"]) {
        assert!(call(&nobody, group, path).await.is_refusal(), "{path}");
    }
    assert!(nobody.ask("GET /v1/groups/13/log").await.is_refusal());
    let query = json!({"query": r#"{ get(key: "a") { value } }"#});
    assert!(nobody.http("POST", "/v1/groups/13/graphql", &query).await.is_refusal());
    let kv = KvClient::new(Client::new(ClientOptions::of([site.address.to_string()])).group(NINE));
    assert!(kv.get("a").await.unwrap_err().to_string().contains("is not public"));
}

#[tokio::test]
async fn an_open_cluster_shuts_its_private_groups_while_authentication_is_enabled() {
    let (site, nobody) = start().await;
    turn_users_on(&nobody).await;
    let (root, ann) = (site.logged_in("root").await, site.logged_in("ann").await);
    assert!(call(&ann, NINE, "kv/put").await.is_refusal());
    for (is_public, status) in [(true, 200), (false, 403)] {
        change(&root, json!({"set_groups": {"first": 9, "last": 9, "is_public": is_public}})).await;
        assert_eq!(call(&site.caller(None).await, NINE, "kv/range").await.status, status);
    }
    root.etcd("auth/disable", json!({})).await;
    assert_eq!(call(&nobody, NINE, "kv/range").await.status, 200);
}

#[tokio::test]
async fn a_jwt_is_valid_only_in_the_group_that_issued_it() {
    let jwt = Jwt::with_keys("HS256", None, Some(b"secret"), Duration::from_secs(600)).unwrap();
    let site = Site::start(None, |it| it.etcd.jwt = Some(jwt)).await.with_operators().await;
    site.await_version().await;
    add_group(&site, NINE).await;
    site.set_public(NINE, true).await;
    let (nobody, groups) = (site.caller(None).await, [GROUP, NINE]);
    let to = |group: GroupId| nobody.with("roadstead-group", &group.to_string());
    for group in groups {
        turn_users_on(&to(group)).await;
    }
    let query = json!({"query": r#"{ get(key: "other/secret") { value } }"#});
    for issuer in groups {
        let login = json!({"name": "root", "password": PASSWORD});
        let token = to(issuer).etcd("auth/authenticate", login).await["token"].take();
        let root = nobody.with("authorization", token.as_str().unwrap());
        for group in groups {
            assert_eq!(call(&root, group, "kv/range").await.status == 200, group == issuer);
            let answer = root.http("POST", &format!("/v1/groups/{group}/graphql"), &query).await;
            assert_eq!(answer.text.contains("errors"), group != issuer, "{answer:?}");
        }
        assert_eq!(root.ask("GET /v1/groups/9/log").await.status == 200, issuer == GROUP);
    }
}

/// Node 1 has the default group and the catalog. Node 2 has group 9.
async fn start_of_two(
    node: usize,
    directory: &Path,
    addresses: [SocketAddr; 2],
) -> (Launcher, Caller) {
    let ([first, second], own, group) = (addresses, addresses[node - 1], [1, 9][node - 1]);
    let file = directory.join("node.toml");
    let text = format!(
        "node = {node}\ncluster = 'test'\ndata = 'd{node}'\n\
         [listen]\naddr = '{own}'\n[etcd]\ndefault_group = 1\n\
         [[peer]]\nid = 1\naddr = '{first}'\n[[peer]]\nid = 2\naddr = '{second}'\n\
         [[group]]\nid = {group}\nmembers = [{node}]\nconsensus_protocol = 'raft'\n"
    );
    fs::write(&file, text).unwrap();
    let options = NodeOptions { timers: Timers::fast(), ..NodeConfig::load(&file).unwrap().into() };
    let node = Launcher::builder(options).catalog([NodeId(1)]).bind(own).await.unwrap();
    (node, Caller::connect(own, None).await)
}

#[tokio::test]
async fn a_node_that_missed_changes_of_operators_asks_the_catalog() {
    let (directory, addresses) = (tempfile::tempdir().unwrap(), [free_address(), free_address()]);
    let start = async |node| start_of_two(node, directory.path(), addresses).await;
    let ((second, _), (first, _)) = (start(2).await, start(1).await);
    let set = async |name: &str, operator: Option<Operator>| {
        let request = || Request::SetOperator { name: name.into(), operator: operator.clone() };
        until("the change", || async {
            first.handle().change_cluster("test", request()).await.ok()
        })
        .await;
    };
    let password = Operator::Password(bcrypt::hash(PASSWORD, 4).unwrap());
    set("otto", Some(password.clone())).await;
    let copy = || fs::read_to_string(directory.path().join("d2/catalog")).ok();
    until("the record", || async { copy().filter(|it| it.contains("otto")) }).await;
    second.shutdown(Duration::ZERO).await.unwrap();
    set("olga", Some(password)).await;
    set("otto", None).await;

    let (_second, mut there) = start(2).await;
    there.host = "elsewhere.example".to_owned();
    for (name, is_served) in [("otto", false), ("olga", true)] {
        let answer =
            there.with("authorization", &basic(name, PASSWORD)).ask("GET /v1/groups/8/log").await;
        assert_eq!(answer.status == 404, is_served, "{answer:?}");
    }
}

/// Node 2 restarts alone.
#[tokio::test]
async fn a_node_knows_without_any_quorum_whether_private_groups_are_shut() {
    let (directory, addresses) = (tempfile::tempdir().unwrap(), [free_address(), free_address()]);
    let start = async |node| start_of_two(node, directory.path(), addresses).await;
    let (second, _) = start(2).await;
    let (first, proxy) = start(1).await;
    until("the proxy", || async {
        (call(&proxy, NINE, "kv/range").await.status == 200).then_some(())
    })
    .await;
    // That connection has used the private group, and ends with its access.
    turn_users_on(&Caller::connect(addresses[0], None).await).await;
    until("the end of the connection", || async { proxy.is_closed().then_some(()) }).await;
    let copy = || fs::read_to_string(directory.path().join("d2/catalog")).ok();
    until("the record", || async { copy().filter(|it| it.contains("is_enabled")) }).await;
    for node in [first, second] {
        node.shutdown(Duration::ZERO).await.unwrap();
    }

    let (_second, mut there) = start(2).await;
    // The node's own machine is an operator while the users are unknown.
    there.host = "elsewhere.example".to_owned();
    assert_eq!(call(&there, NINE, "kv/range").await.status, 503);
    // The group may have become public, so a native client gets no final refusal either.
    let options = ClientOptions::of([addresses[1].to_string()]);
    let client = Client::new(ClientOptions { timeout: Duration::from_secs(2), ..options });
    let failure = KvClient::new(client.group(NINE)).get("a").await.unwrap_err().to_string();
    assert!(!failure.contains("is not public"), "{failure}");
}

#[tokio::test]
async fn operators_outlast_the_default_group_and_its_loss_opens_nothing() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await.with_operators().await;
    add_group(&site, NINE).await;
    let site = site.with_users().await;
    site.node.handle().remove_group(GROUP).await.unwrap();
    let empty = GroupOptions { generation: 2, ..GroupOptions::raft(GROUP, "kv", &[NodeId(1)]) };
    site.node.handle().add_group(empty, None).await.unwrap();

    let (nobody, olga) = (site.caller(None).await, site.caller(Some("olga")).await);
    let with = |name, password| nobody.with("authorization", &basic(name, password));
    let passes = async |it: &Caller| it.ask("GET /v1/groups/9/log").await.status == 200;
    assert!(passes(&olga).await && passes(&with("otto", PASSWORD)).await);
    for other in [with("otto", "guess"), with("olga", ""), site.caller(Some("otto")).await] {
        assert!(!passes(&other).await);
    }
    assert_ne!(call(&nobody, NINE, "kv/range").await.status, 200);
    change(&olga, json!({"set_operator": {"name": "otto"}})).await;
    assert!(!passes(&with("otto", PASSWORD)).await);
}

#[tokio::test]
async fn changes_are_recorded_with_their_callers_and_without_secrets() {
    let (site, nobody) = start().await;
    turn_users_on(&nobody).await;
    let otto = nobody.with("authorization", &basic("otto", PASSWORD));
    assert!(
        nobody.http("POST", "/v3/auth/role/add", &json!({"name": "denied"})).await.is_refusal()
    );
    site.logged_in("root").await.etcd("auth/user/delete", json!({"name": "ann"})).await;
    assert_eq!(otto.ask("POST /v1/groups/9/snapshot").await.status, 200);
    change(&otto, json!({"set": {"is_paused": true}})).await;
    let log = async || otto.ask("GET /v1/catalog/audit").await.text;
    for (caller, change) in [
        ("anonymous from 127.", "AuthEnable"),
        ("user root from 127.", r#"UserDelete {"name":"ann"}"#),
        ("operator otto from 127.", r#"POST /v1/groups/9/snapshot {"id":9"#),
        ("operator otto from 127.", r#"{"set":{"is_paused":true"#),
    ] {
        let begins = |text: &Value, with| text.as_str().unwrap().starts_with(with);
        let found = || async {
            let log: Value = serde_json::from_str(&log().await).unwrap();
            log["entries"].as_array()?.iter().find(|it| begins(&it["change"], change)).cloned()
        };
        assert!(begins(&until(change, found).await["caller"], caller), "{change}");
    }
    let (log, absent) = (log().await, [hashes(), vec![PASSWORD.into(), "denied".into()]].concat());
    assert!(!absent.iter().any(|it| log.contains(it)), "{log}");

    let catalog = site.node.handle().internal().with_catalog(|it| it.head.lineage.group).unwrap();
    assert!(call(&otto, catalog, "kv/put").await.text.contains("is the catalog"));
    let page = otto.ask(&format!("GET /v1/groups/{catalog}/log")).await.text;
    let page: Value = serde_json::from_str(&page).unwrap();
    let commands = page["entries"].as_array().unwrap().iter().filter(|it| it["kind"] == "command");
    assert_eq!(commands.map(|it| it["preview"].as_str().unwrap().len()).max(), Some(0));
    let unhashed = json!({"set_operator": {"name": "x", "operator": {"password": PASSWORD}}});
    assert_eq!(otto.http("POST", "/v1/catalog", &unhashed).await.status, 400);
}
