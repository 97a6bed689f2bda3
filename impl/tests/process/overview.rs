//! What an operator sees of the whole cluster through one node: `/v1/cluster`, `top` and metrics.

use crate::{
    admin,
    cluster::{Cluster, roadstead, until},
    steps::error_code,
    writers::Load,
};
use roadstead::api::types::ErrorCode;
use serde_json::{Value, json};
use std::time::Duration;

fn view(cluster: &Cluster, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    until(what, || admin::get(cluster.endpoint(1), "/v1/cluster").ok().filter(&holds))
}

fn mentions(view: &Value, list: &str, text: &str) -> bool {
    view[list].as_array().unwrap().iter().any(|it| it["text"].as_str().unwrap().contains(text))
}

#[test]
fn one_node_shows_the_load_and_the_faults_of_all() {
    let mut cluster = Cluster::start(&[1], "");
    cluster.does("group add 2 --members 2,3 --consensus-protocol raft");
    cluster.does("group add 3 --members 3 --consensus-protocol raft");
    let mut load = Load::new(&cluster, &[2], 2, Duration::from_secs(10));
    load.start();
    let has_keys = |group: &Value| group["keys"].as_u64() > Some(0);
    let busy = view(&cluster, "load", |it| it["health"] == "ok" && has_keys(&it["groups"][1]));
    let group = &busy["groups"][1];
    assert!(group["writes_per_second"].is_f64() && group["latency_seconds"].is_f64(), "{group}");
    assert!(busy["groups"][2]["writes_per_second"].is_null(), "{busy}");
    assert!(mentions(&busy, "events", "node 3 was elected in"), "{busy}");
    let top = roadstead(&["top", "--json", "--endpoints", cluster.endpoint(1)]);
    assert_eq!(serde_json::from_slice::<Value>(&top.stdout).unwrap()["busiest"][0]["id"], 2);
    load.stop();

    cluster.does("group members 2 add 1 --learner --wait");
    view(&cluster, "the change", |it| mentions(it, "events", "changed the members of group 2"));
    cluster.node(3).kill();
    let down = view(&cluster, "the loss", |it| it["groups"][0]["health"] == "degraded");
    assert_eq!(
        (&down["health"], &down["nodes"][2]["state"]),
        (&json!("unavailable"), &json!("down"))
    );
    assert_eq!(down["groups"][2]["stale"], true, "{down}");
    assert!(mentions(&down, "problems", "no quorum in 2 groups"), "{down}");
    let detail = admin::get(cluster.endpoint(1), "/v1/cluster/groups/2").unwrap();
    let replicas = detail["replicas"].as_array().unwrap().iter();
    let replicas =
        Value::from_iter(replicas.map(|it| json!([it["node"], it["role"], it["state"]])));
    let expected =
        json!([[2, "follower", "running"], [3, "follower", "down"], [1, "learner", "running"]]);
    assert!(replicas == expected || replicas[0][1] == "leader", "{detail}");
    assert!(detail["elections"][0]["leader"].is_u64(), "{detail}");
    let missing = admin::get(cluster.endpoint(1), "/v1/cluster/groups/3").unwrap();
    assert!(missing["keys"].is_null() && !missing.to_string().contains("remove"), "{missing}");
    assert_eq!(missing["problem"]["cause"], "missing", "{missing}");
    let unknown = admin::get(cluster.endpoint(1), "/v1/cluster/groups/4");
    assert_eq!(error_code(unknown), ErrorCode::Unavailable, "node 3 may have it");
}

#[test]
fn status_metrics_and_probes_agree_on_a_missing_group() {
    let mut cluster = Cluster::start(&[1], "");
    cluster.does("group add 2 --members 3 --consensus-protocol raft");
    let node = cluster.endpoint(1).to_owned();
    until("permission to stop", || admin::text(&node, "/readyz/can_stop").ok());

    cluster.node(3).kill();
    let refusal = admin::text(&node, "/readyz/can_stop").unwrap_err().to_string();
    assert!(
        refusal.contains("group 1 and 2 more would have no quorum of up-to-date members"),
        "{refusal}"
    );
    let status = until("a missing group", || {
        let output = roadstead(&["status", "--json", "--user", "a:b", "--endpoints", &node]);
        let report: Value = serde_json::from_slice(&output.stdout).ok()?;
        (report["groups"][1]["causes"] == json!(["missing"])).then_some(output.status)
    });
    assert_eq!(status.code(), Some(1));
    let missing = r#"roadstead_cluster_problems{cause="missing"}"#;
    until("its metric", || admin::metric(&node, missing).ok().filter(|it| *it == 1.0));
    view(&cluster, "its row", |it| it["groups"][1]["health"] == "unavailable");
    until("readiness", || admin::text(&node, "/readyz").ok());
}

#[test]
fn metrics_say_how_busy_and_how_large_a_group_is() {
    let cluster = Cluster::new(&[1, 2, 3], "[etcd]\ndefault_group = 1").start_steady();
    ["a 1234", "b 1234", "a 56"]
        .iter()
        .for_each(|it| _ = cluster.does(&format!("kv put {it} --group 2")));
    cluster.wait_until_level();
    let sum = |name: &str| -> f64 {
        cluster.endpoints().iter().map(|node| admin::metric(node, name).unwrap()).sum()
    };
    assert_eq!(sum(r#"roadstead_group_writes_total{group="2"}"#), 3.0);
    assert!(sum(r#"roadstead_group_write_seconds_total{group="2"}"#) >= 0.003);
    assert_eq!(sum(r#"roadstead_group_keys{group="2"}"#), 3.0 * 2.0);
    assert_eq!(sum(r#"roadstead_group_bytes{group="2"}"#), 3.0 * 13.0);
    assert_eq!(sum(r#"roadstead_group_keys{group="3"}"#), 0.0);
    until("one leader", || (sum("etcd_server_has_leader") == 3.0).then_some(()));

    let node = cluster.endpoint(1);
    admin::send(node, "POST", "/v3/kv/put", &json!({ "key": "YQ==" })).unwrap();
    admin::send(node, "POST", "/v3/kv/put", &json!({ "key": "" })).unwrap_err();
    for code in ["OK", "InvalidArgument"] {
        let labels = r#"grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary""#;
        let name = format!("grpc_server_handled_total{{{labels},grpc_code=\"{code}\"}}");
        assert_eq!(admin::metric(node, &name).unwrap(), 1.0, "{code}");
    }
    let exported = |query: &str| {
        let text = admin::text(node, &format!("/metrics?groups={query}"))?;
        std::io::Result::Ok(text.matches("\nroadstead_group_keys{").count())
    };
    assert_eq!([exported("1").unwrap(), exported("all").unwrap()], [1, 3]);
    assert!(exported("many").unwrap_err().to_string().contains("groups=all"));
}

#[test]
fn the_console_has_every_file_that_its_page_names() {
    let cluster = Cluster::start(&[], "");
    let page = admin::text(cluster.endpoint(1), "/ui/").unwrap();
    let named = page.split('"').filter(|it| it.ends_with(".js") || it.ends_with(".css"));
    let sizes =
        named.map(|name| admin::text(cluster.endpoint(1), &format!("/ui/{name}")).unwrap().len());
    assert!(sizes.filter(|size| *size > 0).count() > 3);
    let outside = admin::text(cluster.endpoint(1), "/ui/..%2Fnode.toml").unwrap_err();
    assert!(outside.to_string().starts_with("HTTP/1.1 404"), "{outside}");
}
