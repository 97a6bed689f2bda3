//! The settings that the catalog holds for all nodes.

use crate::support::{Client, DOMAIN, Fixture, until};
use serde_json::{Value, json};
use std::fs;

fn call(client: &Client, node: u32, method: &str, request: &Value) -> Value {
    let body = client.http(node, "POST", &format!("/v3/{method}"), &request.to_string()).1;
    serde_json::from_str(&body).unwrap()
}

fn restart_with(fixture: &mut Fixture, id: u32, old: &str, new: &str) {
    let node = &mut fixture.cluster.nodes[id as usize - 1];
    let config = fs::read_to_string(node.config()).unwrap();
    assert!(config.contains(old), "{config}");
    node.kill();
    fs::write(node.config(), config.replace(old, new)).unwrap();
    node.start();
    fixture.wait_until_ready(id);
}

#[test]
fn a_tenants_host_name_selects_it_whatever_a_nodes_configuration_says() {
    let (mut fixture, key) = (Fixture::start(3), json!({ "key": "YQ==" }));
    until("the domain", || fixture.does("cluster set").find(DOMAIN));
    fixture.does("tenant create acme --public");
    let acme = fixture.anonymous().named("acme");
    let id = call(&acme, 1, "kv/put", &key)["header"]["cluster_id"].clone();
    let reached = |client: &Client, node| {
        until("a read", || call(client, node, "kv/range", &key).get("header").cloned())["cluster_id"]
            .clone()
    };
    let below =
        |domain| Client { authority: Some(format!("acme.{domain}")), ..fixture.anonymous() };
    let (other, new) = (below("other.test"), below("new.test"));

    let line = format!("domain = \"{DOMAIN}\"");
    restart_with(&mut fixture, 2, &line, "");
    restart_with(&mut fixture, 3, &line, "domain = \"other.test\"");
    assert_eq!(
        [reached(&acme, 2), reached(&acme, 3), reached(&other, 3)],
        [&id; 3].map(Value::clone)
    );
    let status = || String::from_utf8(fixture.command("status").output().unwrap().stdout).unwrap();
    until("the notice", || status().find("`[tenants] domain` in the configuration of node 3"));
    assert!(!status().contains("configuration of node 2"));

    fixture.does("cluster set --tenant-domain new.test");
    for node in 1..=3 {
        until("the new domain", || (reached(&new, node) == id).then_some(()));
    }
}

#[test]
fn the_default_group_has_a_quota_and_follows_the_clusters_history() {
    let fixture = Fixture::start(1);
    let call = |method, request: Value| call(&fixture.operator(), 1, method, &request);
    let put = || call("kv/put", json!({ "key": "YQ==", "value": "AAAA".repeat(1_000) }));
    assert_eq!(call("maintenance/status", json!({}))["dbSizeQuota"], (2u64 << 30).to_string());
    for bad in ["--quota 0", "--history 60", "--history 5ms", "--tenant-domain *.test"] {
        fixture.refuses(&format!("cluster set {bad}"), "invalid value");
    }

    fixture.does("cluster set --quota 8KiB");
    until("the alarm", || put()["error"].as_str()?.find("database space exceeded"));
    until("the notice", || {
        let status = fixture.command("status").output().unwrap().stdout;
        String::from_utf8_lossy(&status).find("NOSPACE alarm is active in group 1")
    });
    fixture.does("cluster set --quota unlimited --history 1s");
    until("a write", || {
        call(
            "maintenance/alarm",
            json!({ "action": "DEACTIVATE", "memberID": 1, "alarm": "NOSPACE" }),
        );
        put().get("header").cloned()
    });
    let old = json!({ "key": "YQ==", "revision": 2 });
    until("compaction", || call("kv/range", old.clone())["error"].as_str()?.find("compacted"));
}

#[test]
fn a_tenant_has_its_own_history_and_status_names_the_command() {
    let fixture = Fixture::start(1);
    // The domain is recorded once the cluster version has risen.
    until("the domain", || fixture.does("cluster set").find(DOMAIN));
    let acme = fixture.create("acme", "--quota 1MiB");
    let keeper = fixture.create("keeper", "--history unlimited");
    for client in [&acme, &keeper] {
        let put = json!({ "key": "YQ==", "value": "A".repeat(200_000) });
        (0..5).for_each(|_| _ = crate::quota::call(client, "kv/put", &put).unwrap());
    }
    let shows = |text: &str| until(text, || fixture.does("tenant show acme").find(text));
    shows("586.19 KiB of history");
    until("the notice", || {
        let status = fixture.command("status").output().unwrap().stdout;
        String::from_utf8_lossy(&status).find("roadstead tenant set acme --history 1h")
    });
    for bad in ["0", "60", "5ms", "off"] {
        fixture.refuses(&format!("tenant set acme --history {bad}"), "such as 1h, or `unlimited`");
    }

    let set = |time: &str| {
        fixture.json(&format!("tenant set acme --history {time}"))["tenant"]["history_ms"].clone()
    };
    assert_eq!(json!(["1h30m", "default", "1s"].map(set)), json!([5_400_000, null, 1_000]));
    shows("kept for 1s");
    shows(", 0 B of history");
    let old = json!({ "key": "YQ==", "revision": 2 });
    let read = |client| crate::quota::call(client, "kv/range", &old);
    assert!(read(&acme).unwrap_err().contains("compacted"));
    read(&keeper).unwrap();
}
