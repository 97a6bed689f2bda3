//! The tables of routes, errors and metrics list what the code has, and nothing else.

use std::collections::{BTreeMap, BTreeSet};

use roadstead::{GroupId, GroupOptions, Launcher, NodeId, NodeOptions, api::types::ErrorCode};
use roadstead_net::access::ROUTES;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use crate::tree::{assert_same, code, read, rows, section};

/// The access table has all routes, since a node refuses any other.
#[test]
fn routes_are_those_of_the_access_table() {
    let page = read("docs/reference/admin-api.md");
    let listed = rows(section(&page, "Routes")).map(|row| (row[0].to_owned(), row[1].to_owned()));
    let real = ROUTES.iter().map(|(method, path, rule)| {
        (format!("`{method} {path}`"), format!("{rule:?}").to_lowercase())
    });
    assert_same(listed, real);
}

#[test]
fn error_codes_have_their_http_status() {
    let page = read("docs/reference/admin-api.md");
    let listed = rows(section(&page, "Errors")).map(|row| {
        let code: ErrorCode = serde_json::from_str(&row[0].replace('`', "\"")).unwrap();
        assert_eq!(code.http_status().to_string(), row[1], "{code:?}");
        format!("{code:?}")
    });
    assert_same(listed, variants("impl/crates/api/src/types.rs", "ErrorCode"));
}

#[test]
fn rejections_are_those_of_the_code() {
    let page = read("docs/reference/errors.md");
    let listed = rows(section(&page, "Rejections")).flat_map(|row| code(row[0]));
    let real = variants("impl/crates/base/src/response.rs", "Rejection");
    assert_same(listed.map(str::to_owned), real);
}

#[test]
fn reasons_for_closing_are_those_of_the_code() {
    let (page, source) = (read("docs/reference/metrics.md"), read("impl/crates/base/src/close.rs"));
    let listed = rows(section(&page, "Why connections close")).flat_map(|row| code(row[0]));
    assert_same(listed, body(&source, "fn label(", "\n    }").split('"').skip(1).step_by(2));
}

/// Goal: names, types and labels are those that a node exports, and the alert rules and the
/// dashboard use such names. Method: scrape a node that has a group and a peer.
#[tokio::test]
async fn metrics_are_those_of_a_node() {
    let exposition = scrape().await;
    let families = exposition.lines().filter_map(|it| it.strip_prefix("# TYPE ")?.split_once(' '));
    let real = families.map(|(name, kind)| (name.to_owned(), kind));
    let page =
        ["", "etcd-", "tenant-"].map(|it| read(format!("docs/reference/{it}metrics.md"))).concat();
    let listed = Vec::from_iter(rows(&page).filter(|row| row.len() == 4));
    assert_same(listed.iter().map(|row| (row[0].replace('`', ""), row[1])), real);

    let samples = exposition.lines().filter(|line| !line.starts_with('#'));
    let labels = BTreeMap::from_iter(samples.filter_map(|sample| {
        let mut parts = sample.split(' ').next()?.split(['{', ',']);
        let name = parts.next()?;
        Some((name, BTreeSet::from_iter(parts.filter_map(|label| label.split('=').next()))))
    }));
    for row in &listed {
        let name = row[0].replace('`', "") + if row[1] == "histogram" { "_count" } else { "" };
        // Some have no series while all is well.
        if let Some(real) = labels.get(&*name) {
            assert_eq!(&BTreeSet::from_iter(code(row[2])), real, "the labels of {name}");
        }
    }

    let expressions =
        read("packaging/monitoring/alerts.yml") + &read("packaging/monitoring/dashboard.json");
    let words = expressions.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    for name in words.filter(|it| it.starts_with("roadstead_") || it.starts_with("process_")) {
        let family = format!("`{}`", name.trim_end_matches("_bucket"));
        assert!(
            listed.iter().any(|row| row[0] == family),
            "packaging/monitoring: no metric {name}"
        );
    }
}

async fn scrape() -> String {
    let listen = "127.0.0.1:0".parse().unwrap();
    let silent_peer = TcpListener::bind(listen).await.unwrap();
    let mut options = NodeOptions::in_memory(NodeId(1), listen);
    options.etcd.default_group = Some(GroupId::DEFAULT);
    options.peers.insert(NodeId(2), silent_peer.local_addr().unwrap().to_string());
    let folder = tempfile::tempdir().unwrap();
    let schedule = roadstead::config::BackupSchedule::new(
        folder.path(),
        std::time::Duration::MAX,
        1.try_into().unwrap(),
    );
    let node = Launcher::builder(options).back_up(schedule).bind(listen).await.unwrap();
    let group = GroupOptions::raft(GroupId::DEFAULT, "kv", &[NodeId(1)]);
    node.add_group_of_service(group).await.unwrap();

    let mut stream = TcpStream::connect(node.local_addr()).await.unwrap();
    let request = "GET /metrics HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n";
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer.split_once("\r\n\r\n").unwrap().1.to_owned()
}

/// The names of an enum's variants, from its source.
fn variants(file: &str, name: &str) -> Vec<String> {
    let source = read(file);
    let lines = body(&source, &format!("pub enum {name} {{"), "\n}").lines();
    let lines = lines.filter_map(|line| line.strip_prefix("    "));
    let names = lines.filter_map(|line| line.split([' ', '(', ',']).next());
    names.filter(|name| name.starts_with(char::is_uppercase)).map(str::to_owned).collect()
}

fn body<'a>(source: &'a str, begin: &str, end: &str) -> &'a str {
    let body = source.split_once(begin).and_then(|(_, rest)| rest.split_once(end));
    body.unwrap_or_else(|| panic!("no `{begin}` in the source")).0
}
