//! The admin API of a node, asked as anybody may ask it.

use roadstead::api::types::{
    Approval, Approvals, GroupList, GroupSpec, GroupStatus, MembersChange, NextLeader, NodeStatus,
    PeerStatus,
};
use std::{io, net::SocketAddr, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// Lets others than the machine itself change something.
pub(super) const TOKEN: &str = "of-the-nemesis-alone";

/// A node that stalls does not answer.
const ANSWER_MAX: Duration = Duration::from_millis(500);

/// What a node says of its groups.
pub(super) async fn groups(address: SocketAddr) -> io::Result<Vec<GroupStatus>> {
    let body = ask(address, "GET", "/groups", "").await?;
    Ok(serde_json::from_str::<GroupList>(&body).map_err(io::Error::other)?.groups)
}

/// What a node says of the others.
pub(super) async fn peers(address: SocketAddr) -> io::Result<Vec<PeerStatus>> {
    Ok(status(address).await?.peers)
}

/// What a node says of itself.
pub(super) async fn status(address: SocketAddr) -> io::Result<NodeStatus> {
    serde_json::from_str(&ask(address, "GET", "/status", "").await?).map_err(io::Error::other)
}

/// Whether a node says that it is ready.
pub(super) async fn is_ready(address: SocketAddr) -> bool {
    let answer = exchange(address, "GET", "/readyz", "").await;
    answer.is_ok_and(|text| text.starts_with("HTTP/1.1 200"))
}

/// Adds a group. A node that has the number already refuses.
pub(super) async fn add(address: SocketAddr, group: &GroupSpec) -> io::Result<()> {
    let spec = serde_json::to_string(group).map_err(io::Error::other)?;
    ask(address, "POST", "/groups", &spec).await.map(drop)
}

/// Removes a group permanently.
pub(super) async fn remove(address: SocketAddr, group: i64) -> io::Result<()> {
    ask(address, "DELETE", &format!("/groups/{group}"), "").await.map(drop)
}

/// Has another node lead a group, if this one leads it.
pub(super) async fn lead(address: SocketAddr, group: i32, to: u32) -> io::Result<()> {
    let next = serde_json::to_string(&NextLeader { to }).map_err(io::Error::other)?;
    ask(address, "POST", &format!("/groups/{group}/lead"), &next).await.map(drop)
}

/// Asks for other members.
pub(super) async fn change(
    address: SocketAddr,
    group: i32,
    change: &MembersChange,
) -> io::Result<()> {
    let change = serde_json::to_string(change).map_err(io::Error::other)?;
    ask(address, "POST", &format!("/groups/{group}/members"), &change).await.map(drop)
}

/// What a node says of a PBFT group's members.
pub(super) async fn approvals(address: SocketAddr, group: i32) -> io::Result<Approvals> {
    let body = ask(address, "GET", &format!("/groups/{group}/approvals"), "").await?;
    serde_json::from_str(&body).map_err(io::Error::other)
}

/// Has a node approve others.
pub(super) async fn approve(address: SocketAddr, group: i32, it: &Approval) -> io::Result<()> {
    let approval = serde_json::to_string(it).map_err(io::Error::other)?;
    ask(address, "POST", &format!("/groups/{group}/approvals"), &approval).await.map(drop)
}

/// The body of the answer.
async fn ask(address: SocketAddr, method: &str, path: &str, body: &str) -> io::Result<String> {
    let text = exchange(address, method, &format!("/v1{path}"), body).await?;
    Ok(text.split_once("\r\n\r\n").map_or_else(String::new, |(_, body)| body.to_owned()))
}

/// The whole answer.
async fn exchange(address: SocketAddr, method: &str, path: &str, body: &str) -> io::Result<String> {
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: {address}\r\nauthorization: Bearer {TOKEN}\r\n\
         content-type: application/json\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n\
         {body}"
    );
    let exchange = async {
        let mut socket = TcpStream::connect(address).await?;
        socket.write_all(request.as_bytes()).await?;
        let mut text = String::new();
        socket.read_to_string(&mut text).await?;
        Ok(text)
    };
    timeout(ANSWER_MAX, exchange).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
}
