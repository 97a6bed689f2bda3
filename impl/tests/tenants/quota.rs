//! The limits that a tenant's state machine enforces.

use crate::support::{Client, Fixture, until};
use serde_json::{Value, json};

/// Calls the JSON gateway of node 1. Keys and values are words that happen to be base64.
pub(crate) fn call(client: &Client, path: &str, body: &Value) -> Result<Value, String> {
    let (status, text) = until("a leader", || {
        Some(client.http(1, "POST", &format!("/v3/{path}"), &body.to_string()))
            .filter(|it| it.0 != 503)
    });
    if status == 200 { Ok(serde_json::from_str(&text).unwrap()) } else { Err(text) }
}

/// Overwrites one key until a quota of 1 MiB rejects it.
pub(crate) fn fill(client: &Client) {
    let put = json!({ "key": "fill", "value": "A".repeat(200_000) });
    let error = (0..10).find_map(|_| call(client, "kv/put", &put).err()).unwrap();
    assert!(error.contains("etcdserver: mvcc: database space exceeded"), "{error}");
}

#[test]
fn a_full_tenant_recovers_as_etcd_does_and_affects_nobody_else() {
    let mut fixture = Fixture::start(1);
    let (full, other) =
        (fixture.create("full", "--quota 1MiB"), fixture.create("other", "--leases 1"));
    let key = json!({ "key": "tiny" });
    let alarms = |it| call(it, "maintenance/alarm", &json!({})).unwrap()["alarms"].clone();
    fill(&full);
    fixture.cluster.node(1).kill();
    fixture.cluster.node(1).start();
    fixture.wait_until_ready(1);
    assert_eq!(alarms(&full), json!([{ "alarm": "NOSPACE" }]));
    assert!(call(&full, "kv/put", &key).unwrap_err().contains("space exceeded"));
    let operator = fixture.operator();
    for client in [&other, &operator] {
        assert_eq!(alarms(client), Value::Null);
        call(client, "kv/put", &key).unwrap();
    }

    let revision = &call(&full, "kv/range", &key).unwrap()["header"]["revision"];
    call(&full, "kv/compaction", &json!({ "revision": revision })).unwrap();
    call(&full, "maintenance/defragment", &json!({})).unwrap();
    call(&full, "maintenance/alarm", &json!({ "action": "DEACTIVATE", "alarm": "NOSPACE" }))
        .unwrap();
    call(&full, "kv/put", &json!({ "key": "more", "value": "A".repeat(400_000) })).unwrap();

    let grant = || call(&other, "lease/grant", &json!({ "TTL": 600 }));
    grant().unwrap();
    assert!(grant().unwrap_err().contains("limit of leases"));
}
