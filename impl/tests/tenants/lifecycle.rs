//! The admin API for tenants, and what happens when the catalog or a group goes back in time.

use crate::support::{Client, Fixture, until};
use serde_json::{Value, json};

const PUBLIC: &str = r#"{"is_public": true}"#;

/// A request such as `PUT acme` that must succeed.
#[track_caller]
fn call(fixture: &Fixture, node: u32, line: &str, body: &str) -> Value {
    let (method, path) = line.split_once(' ').unwrap();
    let (status, text) =
        fixture.operator().http(node, method, &format!("/v1/tenants/{path}"), body);
    assert_eq!(status, 200, "{line}: {text}");
    serde_json::from_str(&text).unwrap()
}

/// Makes a change through node 2, and repeats it through node 3. Returns the tenant.
#[track_caller]
fn twice(fixture: &Fixture, line: &str, body: &str) -> Value {
    let (first, second) = (call(fixture, 2, line, body), call(fixture, 3, line, body));
    assert_eq!([&first["changed"], &second["changed"]], [true, false], "{line}");
    assert_eq!(first["tenant"], second["tenant"], "{line}");
    assert_eq!(first["tenant"]["is_effective"], true, "{line}");
    first["tenant"].clone()
}

/// The revision of a write, or its error.
fn write(client: &Client, node: u32) -> String {
    let text = client.http(node, "POST", "/v3/kv/put", r#"{"key": "YQ=="}"#).1;
    let response: Value = serde_json::from_str(&text).unwrap();
    response["header"]["revision"].as_str().unwrap_or(&text).to_owned()
}

fn tenants(fixture: &Fixture) -> Vec<Value> {
    fixture.operator().json(1, "/v1/tenants?usage=false")["tenants"].as_array().unwrap().clone()
}

fn hosts(fixture: &Fixture, node: u32, tenant: &Value) -> bool {
    fixture.operator().http(node, "GET", &format!("/v1/groups/{}", tenant["group"]), "").0 == 200
}

#[test]
fn a_node_without_a_copy_of_the_catalog_denies_no_tenant() {
    let mut f = Fixture::start(3);
    let client = f.anonymous().named("acme");
    call(&f, 1, "PUT acme", PUBLIC);
    let copy = f.cluster.node(1).data().join("catalog");
    until("the saved copy", || copy.exists().then_some(()));
    f.cluster.kill_all();
    std::fs::remove_file(copy).unwrap();
    f.cluster.node(1).start();
    until("the node", || f.operator().try_http(1, "GET", "/livez", "", "").ok());
    let (status, text) = client.http(1, "POST", "/v3/kv/put", r#"{"key": "YQ=="}"#);
    assert!(status == 503 && text.contains("has not received the list of tenants"), "{text}");
    [2, 3].into_iter().for_each(|node| f.cluster.node(node).start());
    until("a write", || write(&client, 1).parse::<u64>().ok());
}

#[test]
#[ignore = "step slow-tests"]
fn each_call_is_idempotent_and_in_effect_on_all_nodes_when_it_returns() {
    let f = Fixture::start(3);
    let client = f.anonymous().named("acme");
    let denied = |why| (1..=3).all(|node| write(&client, node).contains(why));
    f.does("cluster pause");
    let old = twice(&f, "PUT acme", PUBLIC);
    assert_eq!([1, 2, 3].map(|node| write(&client, node)), ["2", "3", "4"]);
    refuses_bad_requests(&f, &old["group"]);

    let limits = &twice(&f, "PATCH acme", r#"{"limits": {"rate": 900, "leases": null}}"#)["limits"];
    assert_eq!(
        json!([limits["quota_bytes"], limits["rate"], limits["leases"]]),
        json!([2u64 << 30, 900, null])
    );
    twice(&f, "POST acme/suspend", "");
    assert!(denied("suspended"));
    twice(&f, "POST acme/resume", "");
    assert_eq!(write(&client, 1), "5");
    assert_eq!(call(&f, 1, "GET acme", "")["tenant"]["usage"]["data"]["keys"], 1);
    twice(&f, "DELETE acme", "");
    assert!(denied("deleted"));
    assert_eq!(f.operator().http(1, "POST", "/v1/tenants/acme/resume", "").0, 409);

    twice(&f, "PUT acme", PUBLIC);
    assert_eq!(write(&client, 1), "2");
    f.refuses("tenant delete acme --purge --yes", "several tenants");
    assert!(tenants(&f).len() == 2 && hosts(&f, 1, &old));
    call(&f, 1, &format!("DELETE acme?grace_seconds=1&id={}", old["id"].as_str().unwrap()), "");
    until("the grace period ends", || (tenants(&f).len() == 1).then_some(()));
    until("the data is gone", || (1..=3).all(|node| !hosts(&f, node, &old)).then_some(()));
    assert_eq!(write(&client, 1), "3");

    call(&f, 1, "DELETE acme?purge=true", "");
    until("the purge ends", || tenants(&f).is_empty().then_some(()));
    assert_eq!(call(&f, 1, "DELETE acme?purge=true", "")["tenant"], Value::Null);
    let audit = f.operator().json(1, "/v1/catalog/audit").to_string();
    assert_eq!(audit.matches("suspend").count(), 1, "{audit}");
}

fn refuses_bad_requests(f: &Fixture, group: &Value) {
    let before = tenants(f);
    let refuses = |method, path: &str, body: &str, status, why| {
        let response = f.operator().http(2, method, path, body);
        assert!(response.0 == status && response.1.contains(why), "{path} {body}: {response:?}");
    };
    for (method, path, body, status, why) in [
        ("PUT", "A_b", "{}", 400, "DNS label"),
        ("PUT", "b", r#"{"quota": 1}"#, 400, "unknown field"),
        ("PUT", "b", r#"{"limits": {"rate": 0}}"#, 400, "between 1 and"),
        ("PUT", "b", r#"{"protocol": "paxos"}"#, 400, "raft or pbft"),
        ("PUT", "b", r#"{"replicas": 0}"#, 400, "replicas"),
        ("PUT", "b", r#"{"members": [9]}"#, 404, "no node 9"),
        ("PUT", "acme", r#"{"limits": {"rate": 1}}"#, 409, "other limits"),
        ("PATCH", "acme", r#"{"protocol": "pbft"}"#, 400, "cannot change"),
        ("PATCH", "b", "{}", 404, "no such tenant"),
        ("GET", "b", "", 404, "no such tenant"),
        ("POST", "acme/suspend?id=0000000000000001", "", 404, "no such tenant"),
        ("DELETE", "acme?grace=1", "", 400, "unknown field"),
        ("DELETE", "acme?purge=true&grace_seconds=9", "", 400, "not both"),
        ("DELETE", "acme?grace_seconds=99999999999", "", 400, "3650 days"),
    ] {
        refuses(method, &format!("/v1/tenants/{path}"), body, status, why);
    }
    let (service, why) = ("roadstead.tenant", "roadstead tenant");
    for request in [
        json!({"remove_groups": {"first": group, "last": group}}),
        json!({"set_groups": {"first": group, "last": group, "is_public": true}}),
        json!({"add_groups": {"first": 9, "last": 9, "generation": 1, "service": service}}),
    ] {
        refuses("POST", "/v1/catalog", &request.to_string(), 400, why);
    }
    let direct = json!({"id": 9, "members": [2], "consensus_protocol": "raft", "service": service});
    refuses("POST", "/v1/groups", &direct.to_string(), 400, why);
    refuses("DELETE", &format!("/v1/groups/{group}"), "", 400, why);
    assert_eq!(tenants(f), before);
}

#[test]
#[ignore = "step slow-tests"]
fn a_catalog_that_goes_back_in_time_learns_from_the_tenants() {
    let mut f = Fixture::start(3);
    let revoked = f.create("acme", "--members 2");
    f.cluster.node(1).kill();
    f.does("tenant cert revoke acme acme/client.pem");
    let unlisted = f.create("later", "--members 2");
    assert_eq!(write(&unlisted, 2), "2");
    f.cluster.node(2).kill();
    f.cluster.node(3).kill();

    f.cluster.node(1).start();
    until("node 1 runs", || f.operator().try_http(1, "GET", "/livez", "", "").ok());
    f.does("group recover 2147483646 --lost 2,3 --yes");
    f.does("cluster resume");
    f.refuses("tenant create later --public --replicas 1", "may host tenants");
    f.refuses("tenant set acme --rate 9", "has not confirmed");

    f.cluster.node(2).start();
    until("both tenants are confirmed", || {
        (tenants(&f).iter().filter(|it| it["is_effective"] == true).count() == 2).then_some(())
    });
    assert_eq!(write(&unlisted, 1), "3");
    assert_eq!(
        call(&f, 1, "PATCH acme", r#"{"limits": {"rate": 9}}"#)["tenant"]["certificates"],
        json!([])
    );
    assert!(write(&revoked, 1).contains("does not accept"));
}

#[test]
#[ignore = "step slow-tests"]
fn a_change_that_a_group_has_missed_takes_effect_after_its_forced_recovery() {
    let mut f = Fixture::start(3);
    let client = f.create("acme", "--members 1,2");
    f.cluster.node(2).kill();
    let (status, text) = f.operator().http(1, "POST", "/v1/tenants/acme/suspend", "");
    assert!(status == 504 && text.contains("is recorded"), "{text}");
    f.does(&format!("group recover {} --lost 2 --yes", tenants(&f)[0]["group"]));
    until("it is in effect", || (tenants(&f)[0]["is_effective"] == true).then_some(()));
    assert!(write(&client, 3).contains("suspended"));
    call(&f, 3, "POST acme/resume", "");
    assert_eq!(write(&client, 3), "1000000002");
}

#[test]
#[ignore = "step slow-tests"]
fn only_its_members_purge_a_pbft_tenant() {
    let f = Fixture::start(4);
    let tenant = twice(&f, "PUT acme", r#"{"is_public": true, "protocol": "pbft"}"#);
    assert_eq!(write(&f.anonymous().named("acme"), 4), "2");
    until("all founders have it", || (1..=4).all(|node| hosts(&f, node, &tenant)).then_some(()));
    twice(&f, "DELETE acme?purge=true", "");
    assert_eq!(f.operator().json(1, "/v1/catalog/progress")["waiting"]["approval"], 1);
    for node in 1..=4 {
        let path = format!("/v1/groups/{}", tenant["group"]);
        assert_eq!(f.operator().http(node, "DELETE", &path, "").0, 200);
    }
    until("the purge ends", || tenants(&f).is_empty().then_some(()));
}
