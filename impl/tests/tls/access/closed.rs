//! A closed cluster, against [the rule](roadstead_spec::access).

use super::{
    ADMIN_TOKEN, Caller, GROUP, PASSWORD, Site, base64,
    catalog::{NINE, add_group},
    operators::basic,
    walk::{answers, methods},
};
use roadstead::{
    GroupId, GroupOptions, NodeId,
    client::{Client, ClientOptions, KvClient},
    config::Token,
    tls::{ClientTls, Demands},
};
use roadstead_harness::embedded::until;
use roadstead_net::tls::authority::Signed;
use roadstead_spec::{
    access::{self, Action, Certificate, Cluster, Group, Membership, Mode, Role},
    cluster::{Operator, Request},
    version::Release,
};
use serde_json::json;
use std::{net::TcpStream, time::Duration};

impl Site {
    /// `rita` and `rudi` are read-only, the one with a certificate and the other with a password.
    async fn closed(admin_token: Option<Token>) -> Self {
        let site = Self::start(Some(Demands::STRICT), |it| it.admin_token = admin_token).await;
        let site = site.with_operators().await;
        site.await_version().await;
        let password = Operator::ReadOnlyPassword(bcrypt::hash(PASSWORD, 4).unwrap());
        for (name, it) in [("rita", Operator::ReadOnlyCertificate), ("rudi", password)] {
            site.change(Request::SetOperator { name: name.into(), operator: Some(it) }).await;
        }
        site.change(Request::Close { operators: Vec::new() }).await;
        site
    }

    pub(super) async fn await_version(&self) {
        let version = || self.node.handle().internal().with_catalog(|it| it.intent.version());
        until("the version", || async { version().filter(|it| *it == Release::CURRENT) }).await;
    }

    async fn change(&self, request: Request) {
        self.node.handle().change_cluster("test", request).await.unwrap();
    }

    pub(super) async fn set_public(&self, id: GroupId, is_public: bool) {
        let node = self.node.handle().internal();
        let record = || node.with_catalog(|it| it.intent.groups().get(&id).map(drop)).flatten();
        until("the group's adoption", || async { record() }).await;
        let (replicas, is_pinned, is_public) = (None, None, Some(is_public));
        self.change(Request::SetGroups { first: id, last: id, replicas, is_pinned, is_public })
            .await;
    }

    fn node_certificate(&self, id: u32) -> Signed {
        self.certificates.authority.node(NodeId(id), &[], 1).unwrap()
    }

    async fn add_node(&self, id: u32) {
        let address = roadstead_tools::free_address().to_string();
        self.change(Request::AddNode { node: NodeId(id), address }).await;
    }

    async fn remove_node(&self, id: u32) {
        self.change(Request::RemoveNode { node: NodeId(id), successor: None }).await;
        let removed = self.showing(self.node_certificate(id)).await;
        until("the removal", || async {
            removed.ask("GET /v1/status").await.is_refusal().then_some(())
        })
        .await;
    }

    async fn serves_natively(&self, signed: Option<&Signed>) -> bool {
        let files = signed.map(|it| self.certificates.write("native", it));
        let own = files.as_ref().map(|(cert, key)| (cert.as_path(), key.as_path()));
        let tls = Some(ClientTls::load(&self.certificates.ca(), own).unwrap());
        let options = ClientOptions { tls, ..ClientOptions::of([self.address.to_string()]) };
        let read = KvClient::new(Client::new(options).group(GROUP)).get("a").await;
        read.inspect_err(|why| {
            assert!(
                why.to_string().contains("--public`") && !why.to_string().contains("release"),
                "{why}"
            )
        })
        .is_ok()
    }
}

fn action(rule: &str, group: Group) -> Action {
    match rule {
        "probe" | "discovery" => Action::Probe,
        "status" => Action::Status,
        "join" => Action::Join,
        "operator" | "backup" | "members" => Action::Administer,
        "entrust" => Action::Entrust,
        "owner" => Action::Approve,
        "client" | "user" | "keys" | "root" => Action::Use(group),
        _ => panic!("no such rule: {rule}"),
    }
}

/// Each kind of caller asks for each route, gRPC method and JSON path, and sends a native request.
async fn walk(group: Group, has_token: bool) {
    let site = Site::closed(Token::parse(ADMIN_TOKEN).filter(|_| has_token)).await;
    site.set_public(GROUP, group == Group::Public).await;
    for id in [2, 3] {
        site.add_node(id).await;
    }
    site.remove_node(3).await;

    let nobody = access::Caller::ANONYMOUS;
    let node = |id, membership| {
        let certificate = Some(Certificate::Node(membership));
        (Some(site.node_certificate(id)), None, access::Caller { certificate, ..nobody })
    };
    let client = |name, certificate, role| {
        let signed = site.certificates.authority.client(name, 1).unwrap();
        (Some(signed), None, access::Caller { certificate: Some(certificate), role, ..nobody })
    };
    let login = |name, password, role| {
        (None, Some(basic(name, password)), access::Caller { role, ..nobody })
    };
    let callers = [
        (None, None, nobody),
        (None, Some(format!("Bearer {ADMIN_TOKEN}")), access::Caller { has_token, ..nobody }),
        login("otto", PASSWORD, Some(Role::Administrator)),
        login("otto", "guess", None),
        login("rudi", PASSWORD, Some(Role::ReadOnly)),
        client("olga", Certificate::Application, Some(Role::Administrator)),
        client("rita", Certificate::Application, Some(Role::ReadOnly)),
        client("otto", Certificate::Application, None),
        client("client", Certificate::Initial, None),
        client("root", Certificate::Root, None),
        node(1, Membership::Own),
        node(2, Membership::Member),
        node(3, Membership::Removed),
        node(4, Membership::New),
    ];
    let (awaits_catalog, has_tenants, is_like_etcd) = Default::default();
    let cluster =
        Cluster { mode: Mode::Closed, awaits_catalog, has_tenants, has_token, is_like_etcd };
    let (olga, mut wrong) = (site.caller(Some("olga")).await, Vec::new());
    for (signed, header, known) in callers {
        let may = |action| access::decide(&known, action, &cluster).is_ok();
        if header.is_none()
            && site.serves_natively(signed.as_ref()).await != may(Action::Use(group))
        {
            wrong.push(format!("{known:?}: a native request"));
        }
        let caller = match signed {
            Some(signed) => site.showing(signed).await,
            None => site.caller(None).await,
        };
        let caller = header.map_or_else(|| caller.clone(), |it| caller.with("authorization", &it));
        for (rule, _, asked, answer) in answers(&caller, &olga).await {
            if answer.is_refusal() == may(action(&rule, group)) {
                wrong.push(format!("{known:?}: {asked}: {:.100}", answer.text));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn the_rule_holds_for_each_caller_action_and_interface() {
    walk(Group::Default, false).await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn the_rule_holds_with_a_public_group_and_an_admin_token() {
    walk(Group::Public, true).await;
}

#[tokio::test]
async fn native_clients_need_an_operators_certificate() {
    let site = Site::closed(None).await;
    for (name, expected) in [("olga", true), ("rita", false), ("root", false)] {
        let signed = site.certificates.authority.client(name, 1).unwrap();
        assert_eq!(site.serves_natively(Some(&signed)).await, expected, "{name}");
    }
}

/// The default group is public, so a request that is taken for one to it passes.
#[tokio::test]
async fn each_way_to_name_a_group_is_checked() {
    let site = Site::closed(None).await;
    add_group(&site, NINE).await;
    site.set_public(GROUP, true).await;
    let (nobody, olga) = (site.caller(None).await, site.caller(Some("olga")).await);
    let (key, secret) = (json!({"key": base64("a")}), "secret");
    let put = json!({"key": base64("a"), "value": base64(secret)});
    olga.with("roadstead-group", "9").etcd("kv/put", put).await;
    let range = methods().into_iter().find(|it| it.name() == "Range").unwrap();
    let reads = async |caller: &Caller| {
        caller.grpc(&range, &key).await.text.contains(secret)
            || caller.http("POST", "/v3/kv/range", &key).await.text.contains(&base64(secret))
    };
    let names = ["roadstead-group", "grpc-metadata-roadstead-group"];
    for name in names {
        assert!(reads(&olga.with(name, "9")).await, "{name}");
        for id in ["9", "09", "+9"] {
            assert!(!reads(&nobody.with(name, id)).await, "{name}: {id}");
        }
        for other in names {
            for [first, second] in [["1", "9"], ["9", "1"]] {
                let caller = nobody.with(name, first).with(other, second);
                assert!(!reads(&caller).await, "{name}: {first}, {other}: {second}");
            }
        }
    }
    let query = json!({"query": r#"{ get(key: "a") { value } }"#});
    let there = nobody.with("roadstead-group", "1");
    assert!(there.http("POST", "/v1/groups/9/graphql", &query).await.is_refusal());
}

#[tokio::test]
async fn a_watch_ends_when_its_group_becomes_private() {
    let site = Site::closed(None).await;
    site.set_public(GROUP, true).await;
    let watch = json!({"create_request": {"key": base64("a")}});
    let (nobody, olga) = (site.caller(None).await, site.caller(Some("olga")).await);
    for caller in [&nobody, &olga] {
        assert_eq!(caller.http("POST", "/v3/watch", &watch).await.status, 200);
    }
    site.set_public(GROUP, false).await;
    until("the connection to end", || async { nobody.is_closed().then_some(()) }).await;
    olga.etcd("kv/put", json!({"key": base64("a")})).await;
}

#[tokio::test]
async fn a_watch_ends_when_its_operator_is_removed() {
    let site = Site::closed(None).await;
    let otto = site.caller(None).await.with("authorization", &basic("otto", PASSWORD));
    let watch = json!({"create_request": {"key": base64("a")}});
    assert_eq!(otto.http("POST", "/v3/watch", &watch).await.status, 200);
    otto.etcd("kv/put", json!({"key": base64("a")})).await;
    site.change(Request::SetOperator { name: "otto".into(), operator: None }).await;
    until("the connection to end", || async { otto.is_closed().then_some(()) }).await;
}

#[tokio::test]
async fn a_websocket_ends_when_its_cluster_is_closed() {
    let site = Site::start(None, |_| {}).await.with_operators().await;
    site.await_version().await;
    let ledger = GroupOptions::raft(NINE, "ledger", &[NodeId(1)]);
    site.node.add_group_of_service(ledger).await.unwrap();
    let stream = TcpStream::connect(site.address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let url = format!("ws://{}/v1/groups/9/graphql", site.address);
    let mut socket = tungstenite::client(url, stream).unwrap().0;
    let mut is_served = |kind: &str| {
        let sent = socket.send(json!({"type": kind}).to_string().into());
        sent.is_ok() && socket.read().is_ok_and(|it| !it.is_close())
    };
    assert!(is_served("connection_init") && is_served("ping"));
    site.change(Request::Close { operators: Vec::new() }).await;
    roadstead_harness::cluster::until("the WebSocket to end", || {
        (!is_served("ping")).then_some(())
    });
}

#[tokio::test]
async fn a_removed_nodes_certificate_does_not_count() {
    let site = Site::closed(None).await;
    site.add_node(2).await;
    let node = site.showing(site.node_certificate(2)).await;
    assert_eq!(node.ask("GET /v1/groups/1/backup").await.status, 200);
    site.remove_node(2).await;
    assert_eq!(node.ask("GET /v1/groups/1/backup").await.status, 403);
}

#[tokio::test]
async fn the_root_of_a_public_default_group_is_no_operator_and_locks_none_out() {
    let site = Site::closed(None).await;
    site.set_public(GROUP, true).await;
    let site = site.with_users().await;
    let (root, olga) = (site.logged_in("root").await, site.caller(Some("olga")).await);
    for (caller, expected) in [(root, 403), (olga, 200)] {
        assert_eq!(caller.ask("GET /v1/groups/1/backup").await.status, expected);
    }
}

#[tokio::test]
async fn a_wrong_password_is_reported_without_revealing_names() {
    let site = Site::closed(None).await;
    let nobody = site.caller(None).await;
    let ask = async |name| {
        nobody.with("authorization", &basic(name, "guess")).ask("GET /v1/groups/1/log").await.text
    };
    let (listed, unlisted) = (ask("otto").await, ask("mallory").await);
    assert!(listed.contains("wrong operator name or password"), "{listed}");
    assert_eq!(listed, unlisted);
}

#[tokio::test]
async fn the_last_administrator_stays() {
    let site = Site::closed(None).await;
    site.change(Request::SetOperator { name: "otto".into(), operator: None }).await;
    for operator in [None, Some(Operator::ReadOnlyCertificate)] {
        let request = Request::SetOperator { name: "olga".into(), operator };
        let refused = site.node.handle().change_cluster("test", request).await.unwrap_err();
        assert!(refused.error.contains("last administrator"), "{refused:?}");
    }
}
