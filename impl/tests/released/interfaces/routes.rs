//! `routes.txt`: HTTP routes with their methods and the fields of their answers. `grpc.txt`: the
//! methods of gRPC, whose messages are etcd's.

use super::{
    http::exchange,
    lists::{self, Lines, add_fields},
};
use crate::cluster::{Cluster, Node, until};
use hyper::{Request, Version};
use prost_reflect::DescriptorPool;
use serde_json::{Deserializer, Value};

/// `METHOD PATH BODY`, in the order in which the leader of group 1 gets them; `LEADER` is its id.
/// A new route gets a line. Where a refusal is much simpler to get, it shows that the route exists.
const REQUESTS: &str = include_str!("requests.http");

#[test]
fn routes_and_their_fields_stay() {
    // Node 3 stays down, so that the status has a peer of each kind.
    let mut cluster = Cluster::new(&[1], "").steady();
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    let leader = cluster.leader(1);
    let mut lines = Lines::new();
    for request in REQUESTS.replace("LEADER", &leader.to_string()).lines() {
        add_route(&mut lines, cluster.endpoint(leader), request);
    }
    lists::check("routes.txt", &lines);
}

fn add_route(lines: &mut Lines, endpoint: &str, request: &str) {
    let mut words = request.splitn(3, ' ');
    let [method, target, body] = [(); 3].map(|()| words.next().unwrap_or_default());
    let answer = until(request, || {
        let head = Request::builder().method(method).uri(format!("http://{endpoint}{target}"));
        let head = head.header("content-type", "application/json");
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
