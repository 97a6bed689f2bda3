//! etcd's membership calls keep the catalog alive, although their callers know nothing of it.

use super::*;
use serde_json::json;

/// Returns its id.
fn add(at: &Member, new: &Member, is_learner: bool) -> Value {
    let request = json!({ "peerURLs": [format!("http://{}", new.peer)], "isLearner": is_learner });
    at.call("cluster/member/add", &request)["member"]["ID"].take()
}

/// Waits until there is one catalog, with these voters, and `status` has nothing to say.
#[track_caller]
fn assert_settles(at: &Member, voters: &Value) {
    until("the catalog to follow", || {
        let diagnostics = admin::get(&at.client, "/v1/diagnostics").ok()?;
        let [catalog] = &diagnostics["catalogs"].as_array()?[..] else { return None };
        let status = roadstead(&["status", "--json", "--endpoints", &at.client]).stdout;
        let status: Value = serde_json::from_slice(&status).ok()?;
        let mentions_it = status["notices"].to_string().contains("roadstead cluster");
        (catalog["members"] == *voters && status["health"] == "ok" && !mentions_it).then_some(())
    });
    at.call("kv/put", &json!({ "key": "YQ==" }));
    let log = fs::read_to_string(at.data.with_extension("log")).unwrap();
    let mut warnings = log.lines().filter(|it| it.contains("WARN") || it.contains("ERROR"));
    assert_eq!(warnings.find(|it| it.contains("catalog")), None);
}

const EXISTING: &str = "--initial-cluster-state existing";

#[test]
fn one_member_grows_to_three_and_shrinks_to_another_one() {
    let (_dir, [a, b, c]) = Member::several(["a", "b", "c"]);
    let first = a.start(ours(), &[&a], "");
    assert_settles(&a, &json!([1]));
    let id = add(&a, &b, true);
    let second = b.start(ours(), &[&a, &b], EXISTING);
    a.call("cluster/member/promote", &json!({ "ID": id }));
    add(&a, &c, false);
    let _third = c.start(ours(), &[&a, &b, &c], EXISTING);
    assert_settles(&c, &json!([1, 2, 3]));

    // Each is stopped at once, so the catalog may not have left it.
    for (id, running) in [(1, first), (2, second)] {
        c.call("cluster/member/remove", &json!({ "ID": id }));
        drop(running);
    }
    assert_settles(&c, &json!([3]));
}

#[test]
fn a_catalog_whose_quorum_was_removed_is_rebuilt() {
    let (_dir, [a, b]) = Member::several(["a", "b"]);
    let first = a.start(ours(), &[&a], "");
    add(&a, &b, false);
    let _second = b.start(ours(), &[&a, &b], EXISTING);
    assert_settles(&b, &json!([1, 2]));
    // Otherwise the catalog might leave the member in time.
    let cluster = |verb| roadstead(&["cluster", verb, "--endpoints", &b.client]).status.success();
    assert!(cluster("pause"));
    b.call("cluster/member/remove", &json!({ "ID": 1 }));
    drop(first);
    until("the rebuilt catalog", || cluster("resume").then_some(()));
    assert_settles(&b, &json!([2]));
}

#[test]
fn a_founder_that_never_starts_can_be_removed() {
    let (_dir, [a, b, c]) = Member::several(["a", "b", "c"]);
    let _running = [&a, &b].map(|it| it.start(ours(), &[&a, &b, &c], ""));
    let listed = a.call("cluster/member/list", &json!({}));
    let mut voters = Vec::new();
    for member in listed["members"].as_array().unwrap() {
        if member["peerURLs"][0] == format!("http://{}", c.peer) {
            a.call("cluster/member/remove", &json!({ "ID": member["ID"] }));
        } else {
            voters.push(member["ID"].as_str().unwrap().parse::<u32>().unwrap());
        }
    }
    assert_settles(&a, &json!(voters));
}

#[test]
fn a_survivor_of_force_new_cluster_takes_the_catalog_along() {
    let (_dir, [a, b, c]) = Member::several(["a", "b", "c"]);
    let first = a.start(ours(), &[&a], "");
    add(&a, &b, false);
    let second = b.start(ours(), &[&a, &b], EXISTING);
    assert_settles(&b, &json!([1, 2]));
    drop((first, second));

    let _survivor = b.start(ours(), &[&a, &b], "--force-new-cluster");
    add(&b, &c, false);
    let _third = c.start(ours(), &[&b, &c], EXISTING);
    assert_settles(&b, &json!([2, 3]));
}
