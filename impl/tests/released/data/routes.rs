//! Data from releases with routes. The fixtures have routed `/orders/` to group 12.

use super::{Fixture, list, until};
use serde_json::{Value, json};
use std::fs;

pub(super) const ROUTE: &str = "[[route]]\nprefix = \"/orders/\"\ngroup = 12\n";
/// `/orders/` in base64 begins with this.
const ROUTED: &str = "L29yZGVycy8";

/// What the routed group, or else the default group, has to answer of a question to both.
pub(super) fn part(question: &Value, is_routed: bool) -> Option<Value> {
    let is_own = |key: &Value| key.as_str().is_some_and(|it| it.starts_with(ROUTED)) == is_routed;
    let mut part = question.clone();
    match question["post"].as_str() {
        Some("/v3/kv/range") if !is_own(&question["body"]["key"]) => return None,
        Some("/v3/lease/timetolive") => part["answer"]["keys"].as_array_mut()?.retain(is_own),
        Some("/v3/lease/leases") | None if is_routed => return None,
        _ => {}
    }
    Some(part)
}

/// Follows `docs/operate/upgrade.md`.
#[test]
#[ignore = "step slow-tests"]
fn a_routed_group_of_0_4_becomes_a_tenant_with_its_keys_leases_and_users() {
    let mut fixture = Fixture::unpack("0.4.0", 4);
    let node = fixture.cluster.node(1);
    let (config, data) = (fs::read_to_string(node.config()).unwrap(), node.data());
    let modified = || {
        let files = fs::read_dir(&data).unwrap().map(|it| it.unwrap().metadata().unwrap());
        files.map(|it| it.modified().unwrap()).max()
    };
    let before = modified();
    fs::write(node.config(), config.clone() + ROUTE).unwrap();
    let (code, said) = node.refused();
    assert!(code == Some(2) && said.contains("tenant create NAME --from-group"), "{said}");
    assert_eq!(modified(), before);
    fs::write(node.config(), config).unwrap();

    for node in &fixture.cluster.nodes {
        let config = fs::read_to_string(node.config()).unwrap();
        fs::write(node.config(), config + "[tenants]\ndomain = 'db.test'\n").unwrap();
    }
    fixture.start();
    // This peer has never run, and holds the adoption up.
    until("a leader", || fixture.run_as_root("node forget 9").status.success().then_some(()));
    fixture.cluster.wait_for_catalog();
    fixture.members_agree();
    fixture.answers_all();
    let create =
        |group| fixture.run_as_root(&format!("tenant create orders --from-group {group} --public"));
    assert!(!create(99).status.success());
    let created = create(12);
    assert!(created.status.success(), "{created:?}");
    fixture.origin = "http://orders.db.test".to_owned();
    let questions = list(&fixture.recorded["questions"]).iter().filter_map(|it| part(it, true));
    assert_eq!(questions.map(|it| fixture.answers_in(&it, "")).count(), 5);

    // The tenant's data is not replaced once clients have written.
    let put = json!({"post": "/v3/kv/put", "body": {"key": "YQ=="}, "answer": {},
        "user": {"name": "root", "password": "root's password"}});
    fixture.answers_in(&put, "");
    let again = fixture.run_as_root("tenant create orders --from-group 12 --public");
    assert!(!again.status.success(), "{again:?}");
    until("the group's removal", || {
        fixture.run_as_root("group remove 12 --yes").status.success().then_some(())
    });
}
