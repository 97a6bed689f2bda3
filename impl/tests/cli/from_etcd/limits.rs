//! Request limits, and what members report about themselves.

use super::{Member, ours};
use roadstead_harness::{admin, cluster::until};
use serde_json::json;

#[test]
#[ignore = "step slow-tests"]
fn members_with_different_limits_hold_the_same_data() {
    let (_dir, [a, b, raised]) = Member::several(["a", "b", "c"]);
    let all = [&a, &b, &raised];
    let _usual = [&a, &b].map(|it| it.start(ours(), &all, ""));
    a.call("kv/put", &json!({"key": "AAAA"}));
    let listed = a.call("cluster/member/list", &json!({}));
    assert!(listed["members"].as_array().unwrap().iter().any(|it| it["name"] == "c"), "{listed}");
    let running = raised.start(ours(), &all, "--max-txn-ops 200 --max-request-bytes 10485760");

    // 9 MiB, which also exceeds the leader's `max_entry_bytes`.
    let put = json!({"key": "AAAA", "value": "eHh4".repeat(3 << 20)});
    let txn = |ops: usize| {
        let puts = (0..ops).map(|key| json!({"request_put": {"key": format!("{key:04}")}}));
        json!({"success": Vec::from_iter(puts)})
    };
    raised.call("kv/txn", &txn(200));
    raised.call("kv/put", &put);
    for (member, ops) in [(&a, 129), (&raised, 201)] {
        let error =
            admin::send(&member.client, "POST", "/v3/kv/txn", &txn(ops)).unwrap_err().to_string();
        assert!(error.contains("too many operations"), "{error}");
    }

    drop(running);
    let _lowered = raised.start(ours(), &all, "");
    let count = json!({"key": "AA==", "range_end": "AA==", "count_only": true});
    let hashes = all.map(|member| {
        assert_eq!(member.call("kv/range", &count)["count"], "201");
        member.call("maintenance/hashkv", &json!({}))["hash"].take()
    });
    assert!(hashes.iter().all(|hash| hash.is_u64() && *hash == hashes[0]), "{hashes:?}");
    let read = b.call("kv/range", &json!({"key": "AAAA"}));
    assert!(read["kvs"][0]["value"] == put["value"]);
}

#[test]
fn status_and_member_list_describe_a_learner() {
    let (_dir, [voter, learner]) = Member::several(["a", "b"]);
    let _voter = voter.start(ours(), &[&voter], "--quota-backend-bytes 5000000");
    voter.call("kv/put", &json!({"key": "AAAA"}));
    let url = format!("http://{}", learner.peer);
    let urls = json!([url, "http://localhost:9"]);
    let add = json!({"peerURLs": urls, "isLearner": true});
    let added = voter.call("cluster/member/add", &add);
    assert_eq!(added["members"][1], json!({"ID": "2", "peerURLs": urls, "isLearner": true}));

    let _learner = learner.start(ours(), &[&voter, &learner], "--initial-cluster-state existing");
    let status = |member: &Member| member.call("maintenance/status", &json!({}));
    assert_eq!(status(&learner)["isLearner"], true);
    assert_eq!(status(&voter).get("isLearner"), None);
    assert_eq!(status(&voter)["dbSizeQuota"], "5000000");
    voter.call("cluster/member/promote", &json!({"ID": 2}));
    until("the vote", || status(&learner).get("isLearner").is_none().then_some(()));
    let updated = voter.call("cluster/member/update", &json!({"ID": 2, "peerURLs": [url]}));
    assert_eq!(updated["members"][1]["peerURLs"], json!([url]));
}
