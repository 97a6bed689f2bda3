//! The whole table, for tenants and for anonymous clients beside them.

use super::{
    ADMIN_TOKEN, Answer, Caller, GROUP, PASSWORD, Site, base64,
    operators::basic,
    rows, turn_users_on,
    walk::{answers, json_paths, methods, path_of},
};
use crate::{http::config_showing, support::frame};
use roadstead::{
    GroupId,
    client::{Client, ClientOptions, KvClient},
    config::Token,
    tls::{ClientTls, Demands, Protection, TenantCertificate},
};
use roadstead_net::{port::Stream, tls::authority::Signed};
use roadstead_spec::{
    cluster::{Certificate, TenantChange, TenantRequest, TenantSettings},
    wire::{Direction, MessageType},
};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

const NEIGHBOUR: &str = "neighbour";

impl Site {
    /// The cluster's own CA signs it for `root`, so only its URI keeps it from being an operator's.
    fn tenant_certificate(&self, name: &str) -> Signed {
        self.certificates.authority.tenant(&name.parse().unwrap(), "root", 1).unwrap()
    }

    pub(super) async fn showing(&self, signed: Signed) -> Caller {
        let tls = config_showing(&self.certificates, Some(signed), &["h2"]);
        Caller::connect(self.address, Some(tls)).await
    }

    /// Creates a tenant, and returns its root and its group.
    async fn tenant(&self, name: &str) -> (Caller, GroupId) {
        let (signed, mut settings) = (self.tenant_certificate(name), TenantSettings::default());
        let certificate = TenantCertificate::from_pem(signed.cert.as_bytes()).unwrap();
        settings.certificates.push(Certificate::new(certificate.fingerprint));
        let request = TenantRequest::new(certificate.tenant, TenantChange::Create(settings));
        let created = self.node.handle().change_tenant("test", request).await.unwrap();
        (self.showing(signed).await, created.tenant.unwrap().group)
    }

    async fn make_public(&self, name: &str) {
        let mut settings = TenantSettings::default();
        settings.is_public = Some(true);
        let request = TenantRequest::new(name.parse().unwrap(), TenantChange::Set(settings));
        self.node.handle().change_tenant("test", request).await.unwrap();
    }

    async fn named(&self, tenant: &str) -> Caller {
        let mut caller = self.caller(None).await;
        caller.host = format!("{tenant}.db.test:7400");
        caller
    }

    /// Also returns the words that would betray the neighbour.
    async fn with_neighbour(demands: Demands) -> (Self, Vec<String>) {
        let site = Self::start(Some(demands), |_| {}).await.with_operators().await;
        let (neighbour, group) = site.tenant(NEIGHBOUR).await;
        for key in ["mine/k", "other/k"] {
            neighbour.etcd("kv/put", json!({"key": base64(key), "value": base64(NEIGHBOUR)})).await;
        }
        (site, vec![NEIGHBOUR.to_owned(), base64(NEIGHBOUR), group.to_string()])
    }
}

/// The routes, methods and JSON paths that the table opens to tenants.
fn open_to_tenants() -> BTreeSet<String> {
    let rows = [rows("HTTP routes"), rows("gRPC methods")].concat().into_iter();
    let mut open = BTreeSet::from_iter(rows.filter(|it| it[2] == "yes").map(|it| it[0].clone()));
    for method in methods() {
        if open.contains(&path_of(&method)) {
            open.extend(json_paths(&method));
        }
    }
    open
}

/// `is_welcome` gets the rule and the request, and returns `None` if either outcome is right.
async fn walk(
    (caller, root): (&Caller, &Caller),
    secrets: &[String],
    is_welcome: impl Fn(&str, &str) -> Option<bool>,
) {
    let mut wrong = Vec::new();
    for (rule, _, asked, answer) in answers(caller, root).await {
        let Answer { text, headers, .. } = &answer;
        let shown = format!("{text} {headers:?}");
        let leaked = secrets.iter().find(|it| shown.contains(*it));
        if leaked.is_some() || is_welcome(&rule, &asked) == Some(answer.is_refusal()) {
            wrong.push(format!(
                "{asked} ({rule}, {leaked:?}): {:.200}",
                text.escape_debug().to_string()
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Tenants' groups, like the default group, have ids that begin with 1.
fn with_groups(secrets: Vec<String>) -> Vec<String> {
    [secrets, ["group 1", "group 2", "catalog"].map(str::to_owned).into()].concat()
}

#[test]
fn the_table_closes_the_cluster_to_tenants() {
    let closed = ["/v1/", "/metrics", "/ui", "MoveLeader", "MemberAdd", "MemberRemove"];
    for open in open_to_tenants() {
        assert!(!closed.iter().any(|it| open.contains(it)), "{open}");
    }
}

#[tokio::test]
async fn the_table_holds_for_a_tenants_certificate() {
    let all = Protection::Certificate;
    let (site, secrets) =
        Site::with_neighbour(Demands { clients: all, peers: all, admin: all }).await;
    let ((acme, _), open, secrets) =
        (site.tenant("acme").await, open_to_tenants(), with_groups(secrets));
    let olga = site.caller(Some("olga")).await;
    let audit = olga.ask("GET /v1/catalog/audit").await.text;
    assert!(audit.contains("acme"), "{audit}");
    walk((&acme, &acme), &secrets, |_, asked| Some(open.contains(asked))).await;
    let unregistered = site.showing(site.tenant_certificate("acme")).await;
    let put = json!({"key": base64("k")});
    assert!(unregistered.http("POST", "/v3/kv/put", &put).await.is_refusal());
    assert_eq!(olga.ask("GET /v1/catalog/audit").await.text, audit);
    assert_eq!(olga.etcd("kv/range", put).await["header"]["revision"], "1");
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn the_table_holds_for_a_tenants_host_name() {
    let (site, secrets) = Site::with_neighbour(Demands::STRICT).await;
    let ((root, _), open, secrets) =
        (site.tenant("acme").await, open_to_tenants(), with_groups(secrets));
    let (named, unknown) = (site.named("acme").await, site.named("typo").await);
    turn_users_on(&root).await;
    for stranger in [&named, &unknown] {
        walk((stranger, &root), &secrets, |_, _| Some(false)).await;
    }
    site.make_public("acme").await;
    walk((&named, &root), &secrets, |rule, asked| {
        Some(open.contains(asked) && ["probe", "discovery", "client"].contains(&rule))
    })
    .await;
    let login =
        named.etcd("auth/authenticate", json!({"name": "root", "password": PASSWORD})).await;
    let named = named.with("authorization", login["token"].as_str().unwrap());
    walk((&named, &root), &secrets, |_, asked| Some(open.contains(asked))).await;
}

/// A tenant can leave out its certificate, and can then make itself root of an open default group.
#[tokio::test]
#[ignore = "step slow-tests"]
async fn the_table_holds_for_anonymous_clients_beside_tenants() {
    let (site, secrets) = Site::with_neighbour(Demands::STRICT).await;
    let nobody = site.caller(None).await;
    for route in ["GET /v1/groups/ID/graphql", "GET /v1/groups/ID/eth", "GET /v1/groups/ID/export"]
    {
        let ask = async |id| nobody.ask(&route.replace("ID", id)).await.text.replace(id, "ID");
        assert_eq!(ask(&secrets[2]).await, ask("12345").await, "{route}");
    }
    // Authentication will end the connection that has used those groups.
    let nobody = site.caller(None).await;
    let is_welcome = |rule: &str, _: &str| {
        Some(["probe", "discovery", "client", "user", "keys", "root"].contains(&rule))
    };
    walk((&nobody, &nobody), &secrets, is_welcome).await;
    turn_users_on(&nobody).await;
    let root = site.logged_in("root").await;
    walk((&root, &root), &secrets, is_welcome).await;
}

/// What an application may ask beside tenants: the status, and whatever concerns the default group.
fn is_for_applications(rule: &str) -> bool {
    ["probe", "discovery", "status", "client", "user", "keys", "root"].contains(&rule)
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn an_applications_certificate_is_no_operator_beside_tenants_even_as_root() {
    let (site, secrets) = Site::with_neighbour(Demands::STRICT).await;
    let (shop, data) = (site.caller(Some("shop")).await, &secrets[1..2]);
    walk((&shop, &shop), data, |rule, _| Some(is_for_applications(rule))).await;
    turn_users_on(&shop).await;
    let login = json!({"name": "root", "password": PASSWORD});
    let token = shop.etcd("auth/authenticate", login).await["token"].take();
    let root = shop.with("authorization", token.as_str().unwrap());
    walk((&root, &root), data, |rule, _| Some(is_for_applications(rule))).await;
}

#[tokio::test]
async fn an_applications_certificate_cannot_name_a_tenants_group() {
    let (site, secrets) = Site::with_neighbour(Demands::STRICT).await;
    let (shop, group) = (site.caller(Some("shop")).await, &secrets[2]);
    for route in ["GET backup", "GET log", "GET export", "POST restore", "POST members"] {
        let answer = shop.ask(&route.replace(' ', &format!(" /v1/groups/{group}/"))).await;
        assert!([403, 404].contains(&answer.status), "{route}: {answer:?}");
    }
    let query = json!({"query": r#"{ get(key: "mine/k") { value } }"#});
    let answer = shop.http("POST", &format!("/v1/groups/{group}/graphql"), &query).await;
    assert!(answer.status >= 400, "{answer:?}");
    let there = shop.with("roadstead-group", group);
    for path in ["kv/range", "kv/put", "kv/deleterange", "maintenance/snapshot"] {
        let key = json!({"key": base64("mine/k")});
        let answer = there.http("POST", &format!("/v3/{path}"), &key).await;
        assert!(answer.status >= 400, "{path}: {answer:?}");
    }
    let signed = site.certificates.authority.client("shop", 1).unwrap();
    let (cert, key) = site.certificates.write("shop", &signed);
    let tls = ClientTls::load(&site.certificates.ca(), Some((&cert, &key))).ok();
    let client =
        Client::new(ClientOptions { tls, ..ClientOptions::of([site.address.to_string()]) });
    let kv = |group| KvClient::new(client.group(group));
    assert!(kv(GROUP).get("mine/k").await.is_ok());
    assert!(kv(GroupId::new(group.parse().unwrap()).unwrap()).get("mine/k").await.is_err());
}

fn add_operator(name: &str) -> Value {
    json!({"set_operator": {"name": name, "operator": "certificate"}})
}

#[tokio::test]
async fn operators_keep_their_rights_beside_tenants_and_can_list_other_certificates() {
    let (site, secrets) = Site::with_neighbour(Demands::STRICT).await;
    let save = format!("GET /v1/groups/{}/backup", secrets[2]);
    for name in ["client", "root", "olga"] {
        assert_eq!(site.caller(Some(name)).await.ask(&save).await.status, 200, "{name}");
    }
    let (ada, client) = (site.caller(Some("ada")).await, site.caller(Some("client")).await);
    assert!(ada.ask(&save).await.text.contains("roadstead operator add COMMON_NAME"));
    assert_eq!(client.http("POST", "/v1/catalog", &add_operator("ada")).await.status, 200);
    assert_eq!(ada.ask(&save).await.status, 200);
}

#[tokio::test]
async fn an_application_cannot_become_an_operator_before_the_first_tenant() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await.with_operators().await;
    let (shop, nobody) = (site.caller(Some("shop")).await, site.caller(None).await);
    let catalog = site.node.handle().internal().with_catalog(|it| it.head.lineage.group).unwrap();
    let prepares = async |caller: &Caller| {
        let added = caller.http("POST", "/v1/catalog", &add_operator("shop")).await;
        let restored = caller.ask(&format!("POST /v1/groups/{catalog}/restore")).await;
        [added, restored].map(|it| !it.is_refusal())
    };
    assert_eq!(shop.ask("POST /v1/groups/1/snapshot").await.status, 200);
    assert_eq!(prepares(&shop).await, [false; 2]);
    turn_users_on(&shop).await;
    let with = |it: &Caller, name| it.with("authorization", &basic(name, PASSWORD));
    for root in [with(&shop, "root"), with(&nobody, "root")] {
        assert_eq!(prepares(&root).await, [false; 2]);
    }
    for operator in [with(&site.caller(Some("client")).await, "root"), with(&nobody, "otto")] {
        assert_eq!(prepares(&operator).await, [true; 2]);
    }
}

#[tokio::test]
async fn an_application_cannot_restore_the_first_tenant() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await.with_operators().await;
    let (shop, client) = (site.caller(Some("shop")).await, site.caller(Some("client")).await);
    let is_refused = async |caller: &Caller, service| {
        let spec =
            json!({"id": 9, "service": service, "members": [1], "consensus_protocol": "raft"});
        caller.http("POST", "/v1/groups?closed=true", &spec).await.is_refusal()
    };
    assert!(is_refused(&shop, roadstead_spec::tenant::TENANT).await);
    assert!(is_refused(&shop, roadstead_spec::cluster::CATALOG).await);
    assert!(!is_refused(&client, roadstead_spec::tenant::TENANT).await);
    assert!(!is_refused(&shop, "kv").await);
}

#[tokio::test]
async fn the_status_needs_the_clusters_credentials_once_there_are_tenants() {
    let token = Token::parse(ADMIN_TOKEN);
    let site = Site::start(Some(Demands::STRICT), |it| it.admin_token = token).await;
    let site = site.with_operators().await;
    let (nobody, ann) = (site.caller(None).await, site.caller(Some("ann")).await);
    assert_eq!(nobody.ask("GET /v1/status").await.status, 200);
    let (acme, group) = site.tenant("acme").await;

    let basic = |login: String| nobody.with("authorization", &format!("Basic {}", base64(&login)));
    let (bearer, log) = (format!("Bearer {ADMIN_TOKEN}"), format!("GET /v1/groups/{group}/log"));
    for (who, caller, expected) in [
        ("nobody", nobody.clone(), (403, 403)),
        ("a browser", nobody.with("user-agent", "Mozilla/5.0"), (401, 403)),
        ("the console", ann.with("origin", &format!("https://{}", ann.host)), (200, 403)),
        ("a client", ann, (200, 403)),
        ("the token", nobody.with("authorization", &bearer), (200, 200)),
        ("the token as a password", basic(format!("any:{ADMIN_TOKEN}")), (200, 403)),
        ("an operator", basic(format!("otto:{PASSWORD}")), (200, 200)),
        ("a wrong password", basic("otto:wrong".to_owned()), (403, 403)),
        ("a tenant with the token", acme.with("authorization", &bearer), (403, 403)),
    ] {
        let statuses = (caller.ask("GET /v1/status").await.status, caller.ask(&log).await.status);
        assert_eq!(statuses, expected, "{who}");
    }
    assert_eq!(nobody.ask("GET /v1/tenants").await.status, 403);
    assert!(nobody.ask("GET /metrics").await.text.contains("--token"));
}

#[tokio::test]
async fn a_connection_stays_with_its_tenant() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await.with_operators().await;
    site.tenant("acme").await;
    site.make_public("acme").await;
    let mut caller = site.named("acme").await;
    assert_eq!(caller.ask("GET /version").await.status, 200);
    for host in ["other.db.test", "localhost"] {
        caller.host = host.to_owned();
        assert!(
            caller.ask("GET /version").await.text.contains("does not match the tenant"),
            "{host}"
        );
    }
}

/// The node demands nothing of clients and peers here, so only being a tenant closes the connection.
#[tokio::test]
async fn tenants_send_no_frames() {
    let site = Site::start(Some(Demands::default()), |_| {}).await.with_operators().await;
    let (cert, key) = site.certificates.write("acme", &site.tenant_certificate("acme"));
    let tls = ClientTls::load(&site.certificates.ca(), Some((&cert, &key))).unwrap();
    let all = MessageType::ALL.iter().copied();
    let requests = all.clone().filter(|it| it.is_legacy() && it.direction() == Direction::Request);
    // The negotiation of version 1 is one of these.
    let legacy = Vec::from_iter(requests.map(|it| crate::support::legacy(it, 0, 1)));
    let count = legacy.len() as u64;
    let extended = all.filter(|it| it.is_extended()).map(|it| frame(it, 0, 1, 1, b"x").to_vec());
    for bytes in legacy.into_iter().chain(extended) {
        let tcp = TcpStream::connect(site.address).await.unwrap();
        tcp.set_nodelay(true).unwrap();
        let cipher = tls.connect(crate::HOST, Some(b"h2"), &tcp).await.unwrap();
        let mut stream = Stream::from(tcp).encrypted(cipher);
        stream.write_all(&bytes).await.unwrap();
        stream.flush().await.unwrap();
        assert!(stream.read_u8().await.is_err(), "{bytes:?} got a response");
    }
    assert_eq!(site.node.handle().observe().await.unwrap().port.closed["tenant"], count);
}
