//! Tenants in status, `top`, metrics and logs.

use super::support::{Fixture, put, until};
use serde_json::{Value, json};

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}

fn overview_when(fixture: &Fixture, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    until(what, || Some(fixture.operator().json(1, "/v1/cluster")).filter(&holds))
}

fn await_sample(fixture: &Fixture, node: u32, sample: &str) -> String {
    let scrape = || fixture.operator().http(node, "GET", "/metrics", "").1;
    until(sample, || Some(scrape()).filter(|it| it.contains(sample)))
}

/// The only replica of `zeta` is on node 3, its client uses node 2, and the operator asks node 1.
#[tokio::test]
#[ignore = "step slow-tests"]
async fn a_full_tenant_is_a_notice_and_an_unavailable_one_is_a_problem() {
    let mut fixture = Fixture::start(3);
    let acme = fixture.create("acme", "--members 1 --days 3");
    overview_when(&fixture, "an open cluster", |it| it["problems"][0]["cause"] == "open");
    assert_has(&fixture.does("status"), &["and use group 1:", "roadstead cluster close"]);
    until("the version", || {
        fixture.command("cluster close --yes").status().unwrap().success().then_some(())
    });
    let mut kv = fixture.create("zeta", "--members 3 --quota 1MiB --connections 7").kv(2);
    for _ in 0..8 {
        let _ = kv.put(put("key", &"x".repeat(200_000))).await;
    }

    let view = overview_when(&fixture, "zeta is full in a healthy cluster", |it| {
        it["health"] == "ok" && it["tenants"][0]["causes"] == json!(["tenant_no_space"])
    });
    let usage = &view["tenants"][0]["usage"];
    assert_eq!([&usage["data"]["keys"], &usage["peak"]["connections"]], [1, 1]);
    assert_eq!(fixture.json("status")["tenants"][0]["usage"]["data"], usage["data"]);
    let notices = ["active for tenant zeta", "certificate of tenant acme"];
    assert_has(&fixture.does("status"), &notices);
    assert_has(
        &fixture.does("top --groups 1"),
        &["1 of 2 tenants", "NOSPACE", "/ 1.00 MiB", "1 / 7"],
    );

    await_sample(&fixture, 2, r#"tenant_usage{tenant="zeta",resource="connections"} 1"#);
    await_sample(&fixture, 3, r#"tenant_limit{tenant="zeta",resource="bytes"} 1048576"#);
    let metrics = await_sample(&fixture, 1, r#"{tenant="zeta",cause="tenant_no_space"} 1"#);
    assert!(!metrics.contains(r#"tenant_usage{tenant="zeta""#), "{metrics}");
    let (status, bounded) = fixture.operator().http(3, "GET", "/metrics?tenants=0", "");
    assert!(status == 200 && !bounded.contains("zeta"), "{bounded}");

    let corrupt = r#"{"action":"ACTIVATE","memberID":"1","alarm":"CORRUPT"}"#;
    assert_has(&acme.http(1, "POST", "/v3/maintenance/alarm", corrupt).1, &["CORRUPT"]);
    fixture.does("tenant suspend acme");
    assert_has(&fixture.does("status"), &["note: an operator has suspended tenant acme"]);
    let anonymous = fixture.anonymous();
    for node in [1, 3] {
        for path in ["/livez", "/readyz", "/readyz/can_stop", "/health"] {
            until(path, || (anonymous.http(node, "GET", path, "").0 == 200).then_some(()));
        }
    }
    let (status, alarms) = fixture.operator().http(3, "POST", "/v3/maintenance/alarm", "{}");
    assert!(
        status == 200 && !alarms.contains("NOSPACE") && !alarms.contains("CORRUPT"),
        "{alarms}"
    );
    let mut status = fixture.command("status");
    let refused = status.env_remove("ROADSTEAD_CERT").env_remove("ROADSTEAD_KEY").output().unwrap();
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(error.contains("token") && !error.contains("start a node"), "{error}");
    let log = fixture.cluster.node(3).log();
    assert!(
        log.lines().any(|it| it.contains("role or term changed") && it.contains("zeta")),
        "{log}"
    );

    fixture.cluster.node(3).kill();
    let view = overview_when(&fixture, "zeta is unavailable", |it| {
        it["tenants"][0]["health"] == "unavailable"
    });
    assert_eq!(view["tenants"][0]["usage"]["data"], Value::Null);
    await_sample(&fixture, 1, r#"{tenant="zeta",cause="unavailable"} 1"#);
    let output = fixture.command("status").output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert_has(
        &String::from_utf8_lossy(&output.stdout),
        &["a replica of tenant zeta", "? / 1.00 MiB"],
    );

    fixture.cluster.node(3).start();
    overview_when(&fixture, "the usage is known after a restart, without a write", |it| {
        it["tenants"][0]["usage"]["data"] == usage["data"]
    });
}
