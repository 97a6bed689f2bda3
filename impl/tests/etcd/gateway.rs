//! The interface as JSON: the same requests to a real etcd and to a node of ours.

use crate::protocols::on_both_protocols;
use crate::{recorded, support::Alone};
use roadstead::config::Protocol;
use serde_json::Value;
use std::{net::SocketAddr, time::Duration};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpStream, tcp::OwnedReadHalf},
    time::timeout,
};

/// Paths and bodies, in this order against an empty store.
const REQUESTS: &[(&str, &str)] = &[
    ("/v3/kv/put", r#"{"key": "Zm9v", "value": "YmFy"}"#),
    ("/v3/kv/put", r#"{"key": "Zm9v", "value": "YmF6", "prev_kv": true}"#),
    ("/v3/kv/range", r#"{"key": "Zm9v"}"#),
    (
        "/v3/kv/range",
        r#"{"key": "AA==", "range_end": "AA==", "sort_order": "DESCEND", "limit": "5"}"#,
    ),
    ("/v3/kv/range", r#"{"key": "Zm9v", "limit": 1, "count_only": true}"#),
    (
        "/v3/kv/txn",
        r#"{"compare": [{"result": "EQUAL", "target": "VERSION", "key": "Zm9v", "version": "2"}],
        "success": [{"request_put": {"key": "YQ==", "value": "MQ=="}}, {"request_range": {"key": "YQ=="}}]}"#,
    ),
    ("/v3/lease/grant", r#"{"ID": "7", "TTL": 60}"#),
    ("/v3/lease/keepalive", r#"{"ID": "7"}"#),
    ("/v3/lease/revoke", r#"{"ID": 7}"#),
    ("/v3/lease/revoke", r#"{"ID": 7}"#),
    ("/v3/kv/deleterange", r#"{"key": "Zm9v", "prev_kv": true}"#),
    ("/v3/kv/compaction", r#"{"revision": "99"}"#),
    ("/v3/auth/enable", "{}"),
    ("/v3/auth/user/add", r#"{"name": "ann", "password": "secret"}"#),
    ("/v3/auth/role/add", r#"{"name": "reader"}"#),
    (
        "/v3/auth/role/grant",
        r#"{"name": "reader", "perm": {"permType": "READ", "key": "Zm9v", "range_end": "Zm9w"}}"#,
    ),
    ("/v3/auth/role/get", r#"{"role": "reader"}"#),
    ("/v3/auth/user/grant", r#"{"user": "ann", "role": "reader"}"#),
    ("/v3/auth/user/get", r#"{"name": "ann"}"#),
    ("/v3/lock/lock", r#"{"name": "Zm9v", "lease": "99"}"#),
    ("/v3/kv/range", r#"{"key": "Zm9v", "of_tomorrow": {}}"#),
    (
        "/v3/kv/txn",
        r#"{"success": [{"request_range": {"key": "Zm9v", "of_tomorrow": [1]}, "of_tomorrow": 1}]}"#,
    ),
    ("/v3/kv/nothing", "{}"),
    ("/v3/kv/range", r#"{"key": "?"}"#),
    ("/v3/kv/range", "{"),
    ("/v3/kv/range", "{}"),
    ("/v3/auth/user/list", "{}"),
];

async fn send(address: SocketAddr, path: &str, body: &str) -> OwnedReadHalf {
    let head = format!(
        "POST {path} HTTP/1.1\r\nhost: {address}\r\ncontent-length: {}\r\nconnection: close\r\n\
         \r\n",
        body.len()
    );
    // Before connecting: a node closes a connection that stays silent, and the body can be large.
    let text = head + body;
    let (answer, mut request) = TcpStream::connect(address).await.unwrap().into_split();
    // A server may answer before it has read everything.
    tokio::spawn(async move {
        let _ = request.write_all(text.as_bytes()).await;
        std::future::pending::<()>().await;
    });
    answer
}

/// What must be the same: the status, and the answer without ids and terms; of errors, that it is
/// one, with its code.
async fn ask(address: SocketAddr, path: &str, body: &str) -> String {
    let mut text = String::new();
    let mut answer = send(address, path, body).await;
    let _ = answer.read_to_string(&mut text).await; // it may end with a reset
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().to_owned();
    let json = body.get(body.find('{').unwrap_or_default()..=body.rfind('}').unwrap_or_default());
    let mut answer: Value = serde_json::from_str(json.unwrap_or("null")).unwrap_or_default();
    if let Some(code) = answer.get("code") {
        return format!("{status} code {code}");
    }
    strip(&mut answer);
    format!("{status} {answer}")
}

fn strip(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| {
                !["cluster_id", "member_id", "raft_term"].contains(&name.as_str())
            });
            fields.values_mut().for_each(strip);
        }
        Value::Array(items) => items.iter_mut().for_each(strip),
        _ => {}
    }
}

/// Each event of a watch comes as a line, while the client goes on reading.
async fn watch(address: SocketAddr) -> Vec<Value> {
    let create = r#"{"create_request": {"key": "dw=="}}"#;
    let mut lines = BufReader::new(send(address, "/v3/watch", create).await).lines();
    let mut results = Vec::new();
    while results.len() < 2 {
        let line = timeout(Duration::from_secs(10), lines.next_line()).await.unwrap().unwrap();
        let Ok(mut result) = serde_json::from_str::<Value>(&line.unwrap()) else { continue };
        if !result.is_object() {
            continue; // the length of a chunk
        }
        strip(&mut result);
        if results.is_empty() {
            ask(address, "/v3/kv/put", r#"{"key": "dw==", "value": "MQ=="}"#).await;
        }
        results.push(result);
    }
    results
}

/// The response to each request, and the messages of a watch.
pub(crate) async fn session(address: SocketAddr) -> Vec<String> {
    let mut lines = Vec::new();
    for (path, body) in REQUESTS {
        lines.push(format!("{path} {body} -> {}", ask(address, path, body).await));
    }
    let watched = watch(address).await;
    assert_eq!(watched[1]["result"]["events"][0]["kv"]["value"], "MQ==");
    lines.extend(watched.iter().map(ToString::to_string));
    lines
}

async fn answers_are_those_of_etcd(protocol: Protocol) {
    let alone = Alone::start(protocol).await;
    let ours = alone.address;
    recorded::compare("gateway", &session(ours).await);
    // Releases of etcd disagree: 3.4 refuses an unknown name, 3.5.16 takes the default for it.
    let sideways = r#"{"key": "Zm9v", "sort_order": "SIDEWAYS"}"#;
    assert_eq!(ask(ours, "/v3/kv/range", sideways).await, "400 code 3");
    let large = format!(r#"{{"key": "{}"}}"#, "A".repeat(100 << 20));
    assert!(ask(ours, "/v3/kv/range", &large).await.starts_with("413"));
    alone.shutdown().await;
}

on_both_protocols! {
    answers_are_those_of_etcd,
}
