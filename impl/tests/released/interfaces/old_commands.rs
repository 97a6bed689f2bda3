//! What the commands of earlier releases need of today's nodes, beyond routes and fields.

use super::{http::exchange, session::Session};
use crate::cluster::Cluster;
use hyper::Request;
use serde_json::Value;

/// `roadstead log show` of release 0.1 fails on any kind but `noop` and `command`.
#[test]
fn only_old_commands_get_a_change_of_members_as_a_noop() {
    let cluster = Cluster::start(&[1], "");
    let mut session = Session::new(&cluster.endpoints());
    session.run("group members", "1 demote 3 --wait");
    cluster.wait_until_level();
    let page = session.run("log show", "").unwrap();
    let entries = page["entries"].as_array().unwrap();
    let change = entries.iter().position(|entry| entry["kind"] == "members").unwrap();

    // As those commands ask: with no header of their own.
    let request = Request::get(format!("http://{}/v1/groups/1/log", cluster.endpoint(1)));
    let old: Value =
        serde_json::from_str(exchange(request.body(String::new()).unwrap()).body()).unwrap();
    let old = old["entries"].as_array().unwrap();
    assert!(old.iter().all(|entry| entry["kind"] == "noop"), "{old:?}");
    let text = entries[change]["command"].as_str().unwrap();
    assert_eq!(old[change]["command"], format!("members: {text}"));
}
