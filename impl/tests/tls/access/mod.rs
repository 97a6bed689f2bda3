//! Who may do what: the table of `docs/reference/access-table.md` against running nodes.

mod browsers;
mod caller;
mod catalog;
mod closed;
mod frames;
mod login;
mod operators;
mod restores;
mod tenants;
mod walk;

use self::caller::{Answer, Caller};
use crate::{Certificates, http::config};
use base64::{Engine, prelude::BASE64_STANDARD};
use roadstead::{
    GroupId, GroupOptions, Launcher, NodeId, NodeOptions,
    config::Timers,
    tls::{Demands, TlsOptions},
};
use roadstead_spec::cluster::{Operator, Request};
use roadstead_tools::free_address;
use serde_json::{Value, json};
use std::net::SocketAddr;

const GROUP: GroupId = GroupId::new(1).unwrap();
const PASSWORD: &str = "open-sesame";
const ADMIN_TOKEN: &str = "0123456789abcdef";
/// The value of `other/secret`, which only root may read.
const SECRET: &str = "hunter2-hunter2";

/// A node with one group of keys.
struct Site {
    certificates: Certificates,
    demands: Option<Demands>,
    address: SocketAddr,
    node: Launcher,
}

fn options(address: SocketAddr) -> NodeOptions {
    NodeOptions {
        groups: vec![GroupOptions {
            is_new: true,
            ..GroupOptions::raft(GROUP, "kv", &[NodeId(1)])
        }],
        timers: Timers::fast(),
        ..NodeOptions::in_memory(NodeId(1), address)
    }
}

fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

impl Site {
    async fn start(demands: Option<Demands>, change: impl FnOnce(&mut NodeOptions)) -> Self {
        let (certificates, address) = (Certificates::new(), free_address());
        let tls = demands.map(|demands| TlsOptions { demands, ..certificates.options(1) });
        let mut options = NodeOptions { tls, ..options(address) };
        change(&mut options);
        let node = Launcher::builder(options).tenant_domain("db.test".parse().unwrap());
        let node = node.threads(2).bind(address).await.unwrap();
        node.group(GROUP).await.unwrap().query("").await.answer().unwrap();
        Self { certificates, demands, address, node }
    }

    /// With TLS where the node has it, and then with the certificate of this user.
    async fn caller(&self, user: Option<&str>) -> Caller {
        let tls = self.demands.map(|_| config(&self.certificates, user, &["h2"]));
        Caller::connect(self.address, tls).await
    }

    /// A caller that shows this user's token, and no certificate.
    async fn logged_in(&self, user: &str) -> Caller {
        let caller = self.caller(None).await;
        let login = json!({"name": user, "password": PASSWORD});
        let token = caller.etcd("auth/authenticate", login).await["token"].take();
        caller.with("authorization", token.as_str().unwrap())
    }

    /// `olga` has a certificate, and `otto` a password.
    async fn with_operators(self) -> Self {
        let handle = self.node.handle();
        handle.adopt_cluster("test", false).await.unwrap();
        let password = Operator::Password(bcrypt::hash(PASSWORD, 4).unwrap());
        for (name, operator) in [("olga", Operator::Certificate), ("otto", password)] {
            let add = Request::SetOperator { name: name.into(), operator: Some(operator) };
            handle.change_cluster("test", add).await.unwrap();
        }
        self
    }

    async fn with_users(self) -> Self {
        turn_users_on(&self.caller(Some("root")).await).await;
        self
    }
}

/// `root`; `ann`, who may read and write below `mine/`; and `guest`, who has no role.
async fn turn_users_on(caller: &Caller) {
    caller.etcd("kv/put", json!({"key": base64("other/secret"), "value": base64(SECRET)})).await;
    for name in ["root", "ann", "guest"] {
        caller.etcd("auth/user/add", json!({"name": name, "password": PASSWORD})).await;
    }
    let mine =
        json!({"permType": "READWRITE", "key": base64("mine/"), "range_end": base64("mine0")});
    caller.etcd("auth/role/add", json!({"name": "mine"})).await;
    caller.etcd("auth/role/grant", json!({"name": "mine", "perm": mine})).await;
    for (user, role) in [("ann", "mine"), ("root", "root")] {
        caller.etcd("auth/user/grant", json!({"user": user, "role": role})).await;
    }
    caller.etcd("auth/enable", json!({})).await;
}

impl Caller {
    /// A call of etcd's interface that must succeed.
    async fn etcd(&self, path: &str, request: Value) -> Value {
        let answer = self.http("POST", &format!("/v3/{path}"), &request).await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.text);
        serde_json::from_str(&answer.text).unwrap()
    }

    /// A request without a body, written `METHOD PATH`.
    async fn ask(&self, route: &str) -> Answer {
        let (method, path) = route.split_once(' ').unwrap();
        self.http(method, path, &json!({})).await
    }
}

/// The cells of a section's rows in the table, without their backticks.
fn rows(section: &str) -> Vec<Vec<String>> {
    let page = roadstead_net::access::page().replace('`', "");
    let table = page.split("\n## ").find(|it| it.starts_with(section)).unwrap();
    let cells =
        |row: &str| row.trim_matches('|').split('|').map(|it| it.trim().to_owned()).collect();
    table.lines().filter(|line| line.starts_with("| ")).skip(1).map(cells).collect()
}

/// `ROADSTEAD_REWRITE=1` writes it.
#[test]
fn the_page_has_the_table() {
    const MARK: &str = "<!-- What follows is generated from impl/crates/net/src/access. -->\n";
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/access-table.md");
    let found = std::fs::read_to_string(file).unwrap();
    let expected =
        [found.split_once(MARK).unwrap().0, MARK, &roadstead_net::access::page()].concat();
    if std::env::var_os("ROADSTEAD_REWRITE").is_some() {
        return std::fs::write(file, expected).unwrap();
    }
    assert!(found == expected, "{file} is stale; run this test with ROADSTEAD_REWRITE=1");
}
