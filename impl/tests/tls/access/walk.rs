//! Every route and method, by every kind of caller, under each policy of TLS.

use super::{Answer, Caller, SECRET, Site, base64, rows};
use prost_reflect::{DescriptorPool, MethodDescriptor};
use roadstead::tls::{Demands, Protection};
use serde_json::{Value, json};
use std::{collections::BTreeSet, fs, path::Path};

/// Each may do what those before it may.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
enum Who {
    Nobody,
    Guest,
    Ann,
    Root,
}

/// The least that passes a rule while users are on. `prefix` begins the keys of the request.
fn least(rule: &str, prefix: &str) -> Who {
    match (rule, prefix) {
        ("probe" | "discovery" | "status" | "client", _) => Who::Nobody,
        ("user", _) => Who::Guest,
        ("keys", "mine/") => Who::Ann,
        ("keys" | "join" | "operator" | "entrust" | "owner" | "backup" | "members" | "root", _) => {
            Who::Root
        }
        _ => panic!("no such rule: {rule}"),
    }
}

/// What a connection needs for a rule.
fn demanded(rule: &str, Demands { admin, clients, .. }: Demands) -> Protection {
    match rule {
        "probe" => Protection::Plain,
        "status" | "join" | "operator" | "entrust" | "owner" => admin,
        "backup" => admin.max(clients),
        _ => clients,
    }
}

pub(super) fn path_of(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

/// All of etcd's protocol, served or not.
pub(super) fn methods() -> Vec<MethodDescriptor> {
    let pool = DescriptorPool::decode(roadstead_proto::DESCRIPTORS).unwrap();
    pool.services().flat_map(|service| Vec::from_iter(service.methods())).collect()
}

/// The text of all files below a folder of the library.
fn source(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("crates").join(path);
    match fs::read_dir(&path) {
        Ok(folder) => folder.map(|it| source(it.unwrap().path().to_str().unwrap())).collect(),
        Err(_) => fs::read_to_string(path).unwrap(),
    }
}

/// The strings in the value of a constant.
fn strings(file: &str, constant: &str) -> Vec<String> {
    let text = source(file);
    let value = text.split_once(&format!("const {constant}:")).unwrap().1.split("\n];").next();
    value.unwrap().split('"').skip(1).step_by(2).map(str::to_owned).collect()
}

/// The paths below `/v3/` and `/v3beta/` of a method.
pub(super) fn json_paths(method: &MethodDescriptor) -> Vec<String> {
    let (paths, grpc) = (strings("etcd/src/gateway.rs", "PATHS"), path_of(method));
    let of_method = paths.chunks(2).filter(|pair| grpc.ends_with(&pair[1]));
    of_method.flat_map(|pair| ["v3", "v3beta"].map(|it| format!("/{it}/{}", pair[0]))).collect()
}

/// A request that gets as far as the check of its caller, and harms no later one.
fn request(method: &MethodDescriptor, prefix: &str) -> Value {
    let [key, name, held] = ["k", "e", "e/7"].map(|it| base64(&format!("{prefix}{it}")));
    match (method.parent_service().name(), method.name()) {
        (_, "Txn") => json!({"success": [{"request_put": {"key": key}}]}),
        (_, "Compact") => json!({"revision": 1}),
        (_, "LeaseGrant") => json!({"TTL": 600}),
        (_, "Unlock") => json!({"key": held}),
        ("KV", _) => json!({"key": key}),
        ("Watch", _) => json!({"create_request": {"key": key}}),
        ("Lease", _) => json!({"ID": 7, "keys": true}),
        ("Lock" | "Election", _) => {
            json!({"name": name, "lease": 7, "leader": {"name": name, "key": held, "rev": 1}})
        }
        ("Auth", _) => json!({
            "name": "x", "user": "x", "role": "x", "key": key, "perm": {"key": key},
            "options": {"no_password": true}, "password": "x",
        }),
        _ => json!({}),
    }
}

/// Makes lease 7 hold one key, which leads an election.
async fn lend(root: &Caller, prefix: &str) {
    root.http("POST", "/v3/lease/revoke", &json!({"ID": 7})).await;
    root.etcd("lease/grant", json!({"ID": 7, "TTL": 600})).await;
    root.etcd("kv/put", json!({"key": base64(&format!("{prefix}e/7")), "lease": 7})).await;
}

/// Each answer of one caller, with its rule, its keys' prefix, and what was asked.
pub(super) async fn answers(
    caller: &Caller,
    root: &Caller,
) -> Vec<(String, &'static str, String, Answer)> {
    let mut answers = Vec::new();
    let prefixes = |rule: &str| if rule == "keys" { &["other/", "mine/"][..] } else { &["other/"] };
    for row in rows("HTTP routes") {
        let (method, path) = row[0].split_once(' ').unwrap();
        let id = match &*row[1] {
            _ if path.starts_with("/v1/tenants") => "-",
            // No such group, so nothing is removed or recovered.
            "operator" => "9",
            _ if path.starts_with("/ui") => "console.css",
            "probe" => "ping",
            _ => "1",
        };
        let path = path.replace("{id}", id);
        for prefix in prefixes(&row[1]) {
            let query = format!(r#"{{ get(key: "{prefix}secret") {{ value }} }}"#);
            let answer = caller.http(method, &path, &json!({"query": query})).await;
            answers.push((row[1].clone(), *prefix, row[0].clone(), answer));
        }
    }
    let (methods, mut rows) = (methods(), rows("gRPC methods"));
    rows.sort_by_key(|row| row[0].ends_with("/AuthDisable"));
    for row in rows {
        let method = methods.iter().find(|it| path_of(it) == row[0]).expect(&row[0]);
        for prefix in prefixes(&row[1]) {
            if ["Lease", "Lock", "Election"].contains(&method.parent_service().name()) {
                lend(root, prefix).await;
            }
            let request = request(method, prefix);
            answers.push((
                row[1].clone(),
                prefix,
                row[0].clone(),
                caller.grpc(method, &request).await,
            ));
            for path in json_paths(method) {
                let answer = caller.http("POST", &path, &request).await;
                answers.push((row[1].clone(), prefix, path, answer));
            }
        }
    }
    answers
}

fn hex(text: &str) -> String {
    text.bytes().map(|byte| format!("{byte:02x}")).collect()
}

/// How the hashes of passwords begin, as text and in a preview.
pub(super) fn hashes() -> Vec<String> {
    ["$2a$", "$2b$"].iter().flat_map(|it| [(*it).to_owned(), hex(it)]).collect()
}

/// Users show their certificates where the node asks for one, and else their tokens.
async fn walk(demands: Option<Demands>) {
    let site = Site::start(demands, |_| {}).await.with_users().await;
    let policy = demands.unwrap_or_default();
    let by_certificate = policy.admin.max(policy.clients) == Protection::Certificate;
    let as_user = async |name| match by_certificate {
        true => site.caller(Some(name)).await,
        false => site.logged_in(name).await,
    };
    let root = as_user("root").await;
    let callers = [
        (Who::Nobody, site.caller(None).await),
        (Who::Guest, as_user("guest").await),
        (Who::Ann, as_user("ann").await),
        (Who::Root, root.clone()),
    ];
    let secrets = [hashes(), vec![SECRET.to_owned(), hex(SECRET), base64(SECRET)]].concat();
    let mut wrong = Vec::new();
    for (who, caller) in callers {
        for (rule, prefix, asked, answer) in answers(&caller, &root).await {
            let lacks_certificate =
                who == Who::Nobody && demanded(&rule, policy) == Protection::Certificate;
            // Root's walk has created a catalog, and a password alone does not manage its tenants.
            // Nor does it approve: a Byzantine member can make itself root, and omit its certificate.
            let is_of_tenant = asked.contains("/v1/tenants") || asked.ends_with("/restore/keys");
            let lacks_credentials = who == Who::Root
                && policy.admin == Protection::Tls
                && ((is_of_tenant && rule == "entrust") || rule == "owner");
            let is_welcome =
                who >= least(&rule, prefix) && !lacks_certificate && !lacks_credentials;
            let shows_secrets =
                who < Who::Root && secrets.iter().any(|it| answer.text.contains(it));
            let is_unserved =
                ["no such path", "does not implement"].iter().any(|it| answer.text.contains(it));
            if answer.is_refusal() == is_welcome || shows_secrets || is_unserved {
                let text = String::from_iter(answer.text.chars().take(100));
                wrong.push(format!("{who:?} {asked} ({rule}, {prefix}): {text:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "where {demands:?}:\n{}", wrong.join("\n"));
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn the_table_holds_without_tls() {
    walk(None).await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn the_table_holds_where_tls_is_offered() {
    walk(Some(Demands::default())).await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn the_table_holds_with_tls() {
    walk(Some(Demands::STRICT)).await;
}

#[tokio::test]
async fn the_table_holds_with_certificates() {
    let all = Protection::Certificate;
    walk(Some(Demands { clients: all, peers: all, admin: all })).await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn an_operator_of_the_catalog_is_not_a_user() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await;
    let site = site.with_operators().await.with_users().await;
    let (olga, root) = (site.caller(Some("olga")).await, site.caller(Some("root")).await);
    for (rule, _, asked, answer) in answers(&olga, &root).await {
        let is_welcome = !["members", "user", "keys", "root"].contains(&&*rule);
        assert_ne!(answer.is_refusal(), is_welcome, "{asked}: {answer:?}");
        assert!(rule == "backup" || !hashes().iter().any(|it| answer.text.contains(it)), "{asked}");
    }
}

#[tokio::test]
async fn a_node_without_users_token_and_tls_refuses_nothing_to_its_own_machine() {
    let site = Site::start(None, |_| {}).await;
    let caller = site.caller(None).await;
    for (_, _, asked, answer) in answers(&caller, &caller).await {
        assert!(!answer.is_refusal(), "{asked}: {answer:?}");
    }
}

/// Goal: no handler lacks a row, and what lacks one is refused. Method: a router cannot list its
/// paths, so they are read from the source; all other methods of the protocol are called.
#[tokio::test]
async fn what_has_no_row_is_refused() {
    let routes = BTreeSet::from_iter(rows("HTTP routes").into_iter().map(|row| row[0].clone()));
    let api = ["http/src", "etcd/src", "server/src"].map(source).concat();
    let routed = api.split(".route(").skip(1).filter_map(|call| call.split('"').nth(1));
    let paths = BTreeSet::from_iter(routes.iter().map(|it| it.split_once(' ').unwrap().1));
    assert_eq!(BTreeSet::from_iter(routed.filter(|it| *it != "/v3/{*path}")), paths);

    let site = Site::start(None, |_| {}).await;
    let caller = site.caller(None).await;
    for path in paths {
        for method in ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"] {
            let route = format!("{method} {path}");
            if !routes.contains(&route) {
                assert_eq!(caller.ask(&route.replace("{id}", "1")).await.status, 405, "{route}");
            }
        }
    }
    for route in ["GET /", "GET /v1/groups/1/log/", "GET //v1/status", "POST /v3/kv/%72ange"] {
        assert_eq!(caller.ask(route).await.status, 404, "{route}");
    }
    let (known, served) = (rows("gRPC methods"), strings("etcd/src/methods.rs", "SERVED"));
    for method in methods().iter().filter(|it| !known.iter().any(|row| row[0] == path_of(it))) {
        let of_service = served.iter().skip_while(|it| *it != method.parent_service().full_name());
        let mut names = of_service.skip(1).take_while(|it| !it.contains('.'));
        assert!(!names.any(|it| it == method.name()), "{} needs a row", path_of(method));
        assert_eq!(caller.grpc(method, &json!({})).await.headers["grpc-status"], "12");
    }
}

/// Goal: the log is guarded as the data is, and even root finds no secret of users in it, or in a
/// trace. Method: commands with passwords, the signing key and a token; then users are turned off.
#[tokio::test]
async fn the_log_shows_values_to_root_and_secrets_to_nobody() {
    let traces = tempfile::tempdir().unwrap();
    let site = Site::start(None, |it| it.trace = Some(traces.path().into())).await;
    let site = site.with_users().await;
    let (nobody, root) = (site.caller(None).await, site.logged_in("root").await);
    root.etcd("kv/put", json!({"key": base64("by root")})).await;
    assert_eq!(nobody.ask("GET /v1/groups/1/log").await.status, 403);
    assert_eq!(nobody.ask("GET /v1/groups/%31/log").await.status, 400);
    assert!(root.ask("GET /v1/groups/1/log").await.text.contains(&hex(SECRET)));

    root.etcd("auth/disable", json!({})).await;
    let log: Value = serde_json::from_str(&nobody.ask("GET /v1/groups/1/log").await.text).unwrap();
    let mut shown = log["entries"].as_array().unwrap().clone();
    assert!(shown.len() > 10, "{log}");
    shown.retain(|entry| entry["kind"] == "command" && entry["preview"] != "");
    assert!(matches!(&shown[..], [put] if put["command"] == "put other/secret, 15 bytes"), "{log}");

    let trace = fs::read(fs::read_dir(traces.path()).unwrap().next().unwrap().unwrap().path());
    let trace = String::from_utf8_lossy(&trace.unwrap()).into_owned();
    assert!(trace.len() > 1000);
    for secret in [hashes(), vec![SECRET.to_owned(), hex("root")]].concat() {
        assert!(!trace.contains(&secret), "{secret}");
    }
}

/// Goal: where only holders of certificates may read keys, the admin API is no way around that.
#[tokio::test]
async fn the_log_needs_what_clients_need() {
    let demands = Demands { clients: Protection::Certificate, ..Demands::STRICT };
    let site = Site::start(Some(demands), |_| {}).await;
    for (user, expected) in [(None, 403), (Some("ann"), 200)] {
        assert_eq!(site.caller(user).await.ask("GET /v1/groups/1/log").await.status, expected);
    }
}

/// tonic merges trailers into the metadata after the headers were checked. Releases 0.2 and 0.3 kept
/// the user of a certificate there.
#[tokio::test]
async fn trailers_do_not_name_the_caller() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await.with_users().await;
    let login = json!({"name": "root", "password": super::PASSWORD});
    let token =
        site.caller(Some("root")).await.etcd("auth/authenticate", login).await["token"].take();
    let trailers = [("roadstead-client", "726f6f74"), ("token", token.as_str().unwrap())];
    let trailers = hyper::HeaderMap::from_iter(
        trailers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())),
    );
    for user in ["guest", "root"] {
        let mut caller = site.caller(Some(user)).await;
        caller.trailers = Some(trailers.clone());
        for method in methods().iter().filter(|it| ["Range", "UserList"].contains(&it.name())) {
            let answer = caller.grpc(method, &json!({"key": base64("other/secret")})).await;
            let expected = if user == "root" { "0" } else { "7" };
            assert_eq!(answer.headers["grpc-status"], expected, "{user}, {}", method.name());
        }
    }
}
