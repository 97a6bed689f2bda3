//! The admin API as any HTTP client sees it: one request, one connection, the JSON that comes back.

use serde_json::Value;
use std::{
    io::{self, Read, Write},
    net::TcpStream,
    time::Duration,
};

/// A node that answers nothing for this long counts as down.
const PATIENCE: Duration = Duration::from_secs(5);
const LOCAL: &str = "Host: localhost\r\n";

/// The body of `GET path`, or an error if the node is down or does not say that all is well.
pub fn get(endpoint: &str, path: &str) -> io::Result<Value> {
    serde_json::from_str(&text(endpoint, path)?).map_err(io::Error::other)
}

/// Sends a JSON body; an error unless the node says that all is well.
pub fn send(endpoint: &str, method: &str, path: &str, body: &Value) -> io::Result<Value> {
    send_with(endpoint, method, path, "", body)
}

/// The same with further lines for the head, each with its CRLF.
pub fn send_with(
    endpoint: &str,
    method: &str,
    path: &str,
    headers: &str,
    body: &Value,
) -> io::Result<Value> {
    exchange(endpoint, method, path, &format!("{LOCAL}{headers}"), body)
}

/// Posts a JSON body under a host name, such as a tenant's.
pub fn post_to_host(endpoint: &str, host: &str, path: &str, body: &Value) -> io::Result<Value> {
    exchange(endpoint, "POST", path, &format!("Host: {host}\r\n"), body)
}

fn exchange(
    endpoint: &str,
    method: &str,
    path: &str,
    headers: &str,
    body: &Value,
) -> io::Result<Value> {
    serde_json::from_str(&ask(endpoint, method, path, headers, &body.to_string())?)
        .map_err(io::Error::other)
}

/// The body of `GET path` as text.
pub fn text(endpoint: &str, path: &str) -> io::Result<String> {
    ask(endpoint, "GET", path, LOCAL, "")
}

/// The value of a metric without labels.
pub fn metric(endpoint: &str, name: &str) -> io::Result<f64> {
    let metrics = text(endpoint, "/metrics")?;
    let value =
        metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    value.ok_or_else(|| io::Error::other(format!("no metric {name}")))
}

fn ask(endpoint: &str, method: &str, path: &str, headers: &str, body: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(endpoint)?;
    let length = body.len();
    // A large batch is seconds of work for a debug build, and its silence no sign of a dead node.
    stream.set_read_timeout(Some(PATIENCE * (1 + length as u32 / 8_192).min(12)))?;
    let head = format!(
        "{method} {path} HTTP/1.1\r\nConnection: close\r\nContent-Type: \
         application/json\r\n{headers}"
    );
    stream.write_all(format!("{head}Content-Length: {length}\r\n\r\n{body}").as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, body) = answer
        .split_once("\r\n\r\n")
        .ok_or_else(|| io::Error::other(format!("no HTTP answer: {answer:?}")))?;
    if !head.starts_with("HTTP/1.1 2") {
        return Err(io::Error::other(answer));
    }
    Ok(body.to_owned())
}
