//! `routes.txt`: HTTP routes with their methods and the fields of their answers. `grpc.txt`: the
//! methods of gRPC, whose messages are etcd's.

use super::{
    http::exchange,
    lists::{self, Lines, add_fields},
};
use crate::cluster::{Cluster, Node, until};
use hyper::{Request, Version};
use prost_reflect::DescriptorPool;
use roadstead::keys::SecretKey;
use serde_json::{Deserializer, Value};

/// `METHOD PATH BODY`, in the order in which the leader of group 1 gets them; `LEADER` is its id.
/// A new route gets a line. Where a refusal is much simpler to get, it shows that the route exists.
const REQUESTS: &str = include_str!("requests.http");

const WEBSOCKET: [(&str, &str); 4] = [
    ("connection", "upgrade"),
    ("upgrade", "websocket"),
    ("sec-websocket-version", "13"),
    ("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA=="),
];

const RATES: [&str; 3] = [".writes_per_second", ".reads_per_second", ".latency_seconds"];

#[test]
fn routes_and_their_fields_stay() {
    // Node 3 stays down, so that the status has a peer of each kind.
    let mut cluster = Cluster::new(&[1], "").steady();
    cluster.nodes.iter_mut().for_each(|node| node.set("ROADSTEAD_CONFIG_ZONE", "north"));
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    let leader = cluster.leader(1);
    let mut lines = Lines::new();
    for request in REQUESTS.replace("LEADER", &leader.to_string()).lines() {
        add_route(&mut lines, cluster.endpoint(leader), request);
    }
    add_cluster_view(&mut lines, cluster.endpoint(leader));
    add_approvals(&mut lines);
    lists::check("routes.txt", &lines);
}

/// The view omits figures that are 0, so the group gets requests until they show.
fn add_cluster_view(lines: &mut Lines, endpoint: &str) {
    for request in ["GET /v1/cluster", "GET /v1/cluster/groups/1"] {
        let mut seen = Lines::new();
        until("the rates and the latency of a group", || {
            for verb in ["put", "range"] {
                let load = format!(r#"POST /v3/kv/{verb} {{"key": "YQ=="}}"#);
                add_route(&mut Lines::new(), endpoint, &load);
            }
            add_route(&mut seen, endpoint, request);
            let has = |name| seen.iter().any(|it| it.contains(name) && !it.contains(".nodes[]"));
            RATES.into_iter().all(has).then_some(())
        });
        // Whether a member lags at that moment is chance.
        let is_lag = |line: &str| line.contains(" .lag ") || line.contains(".groups[].lag ");
        lines.extend(seen.into_iter().filter(|line| !is_lag(line)));
    }
}

/// Node 1 approves a new key for node 4.
fn add_approvals(lines: &mut Lines) {
    let cluster = Cluster::pbft(&[1], "").start_steady();
    cluster.wait_until_connected();
    let key = SecretKey::generate().unwrap().public();
    let change = format!(r#"{{"on": 0, "voters": [1, 2, 3, 4], "keys": {{"4": "{key}"}}}}"#);
    let approve = format!("POST /v1/groups/1/approvals {change}");
    for request in [&approve, "GET /v1/groups/1/approvals", "GET /v1/groups/9/approvals"] {
        add_route(lines, cluster.endpoint(1), request);
    }
}

fn add_route(lines: &mut Lines, endpoint: &str, request: &str) {
    let mut words = request.splitn(3, ' ');
    let [method, target, body] = [(); 3].map(|()| words.next().unwrap_or_default());
    let answer = until(request, || {
        let head = Request::builder().method(method).uri(format!("http://{endpoint}{target}"));
        let mut head = head.header("content-type", "application/json");
        if method == "GET" && target.ends_with("/eth") {
            head = WEBSOCKET.into_iter().fold(head, |head, (name, value)| head.header(name, value));
        }
        let answer = exchange(head.body(body.to_owned()).unwrap());
        (![429, 503, 504].contains(&answer.status().as_u16())).then_some(answer)
    });
    let status = answer.status().as_u16();
    if [404, 405].contains(&status) && !answer.body().contains("no_such_group") {
        eprintln!("{request}: {}", answer.body());
        return;
    }
    let route = format!("{method} {} {status}", pattern(target));
    match Deserializer::from_str(answer.body()).into_iter::<Value>().next() {
        Some(Ok(value)) => add_fields(lines, &route, &value),
        _ => drop(lines.insert(format!("{route} text"))),
    }
}

/// The path without its group, and the names of the query's parameters.
fn pattern(target: &str) -> String {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let path = path.split('/').map(|part| if part.parse::<i32>().is_ok() { "{id}" } else { part });
    let names = query.split('&').filter_map(|parameter| parameter.split('=').next());
    let (path, names) = (Vec::from_iter(path).join("/"), Vec::from_iter(names).join("&"));
    if names.is_empty() { path } else { format!("{path}?{names}") }
}

/// Each method of the protocol is called without a message, which changes nothing.
#[test]
fn methods_of_grpc_stay() {
    const UNIMPLEMENTED: &str = "12";
    let mut cluster = Cluster::new(&[], "");
    cluster.node(1).start();
    cluster.node(1).wait_until_up();
    let mut lines = Lines::new();
    for service in DescriptorPool::decode(roadstead_proto::DESCRIPTORS).unwrap().services() {
        for method in service.methods() {
            let path = format!("/{}/{}", service.full_name(), method.name());
            let head = Request::post(format!("http://{}{path}", cluster.endpoint(1)));
            let head = head.version(Version::HTTP_2).header("content-type", "application/grpc");
            let answer = exchange(head.body(String::new()).unwrap());
            let status = answer.headers().get("grpc-status");
            if answer.status() == 200 && status.is_none_or(|status| status != UNIMPLEMENTED) {
                lines.insert(path);
            }
        }
    }
    lists::check("grpc.txt", &lines);
}
