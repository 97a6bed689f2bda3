//! States that a release's main fixture lacks. `conformance/releases/scenarios.py` describes each.

use super::{Fixture, admin, holds, list, until};

#[test]
fn a_pbft_group_of_0_3_keeps_its_new_member_and_a_pending_approval() {
    keeps_member_and_approval("0.3.0-pbft");
}

#[test]
#[ignore = "step slow-tests"]
fn a_pbft_group_of_0_4_keeps_its_new_member_and_a_pending_approval() {
    keeps_member_and_approval("0.4.0-pbft");
}

/// With node 2 down, the quorum needs the member that joined.
fn keeps_member_and_approval(archive: &str) {
    let mut fixture = Fixture::unpack(archive, 5);
    for node in [1, 3, 5] {
        fixture.cluster.node(node).start();
    }
    until("a quorum", || fixture.run("kv get key --group 1").status.success().then_some(()));
    fixture.answers_all();
    let approvals = admin::get(fixture.cluster.endpoint(1), "/v1/groups/1/approvals").unwrap();
    assert!(holds(&approvals, &fixture.recorded["approvals"]), "{approvals}");
    fixture.succeeds("kv put after upgrade --group 1 --timeout 30");
}

#[test]
fn contract_groups_that_0_3_upgraded_open_whole() {
    let mut fixture = Fixture::unpack("0.3.0-contract", 4);
    fixture.start();
    for group in list(&fixture.recorded["groups"]) {
        let options = format!("--from contract.key --gas 5000000 --group {group} --timeout 30");
        fixture.succeeds(&format!("contract deploy Token.json Copper 1 {options}"));
    }
    fixture.members_agree();
    fixture.answers_all();
}

#[test]
fn a_node_that_0_3_fenced_stays_fenced_until_it_has_recovered() {
    stays_fenced("0.3.0-fenced");
}

#[test]
#[ignore = "step slow-tests"]
fn a_node_that_0_4_fenced_stays_fenced_until_it_has_recovered() {
    stays_fenced("0.4.0-fenced");
}

fn stays_fenced(archive: &str) {
    let mut fixture = Fixture::unpack(archive, 3);
    let stale = format!(
        "kv get key --group 1 --consistency stale --value-only --timeout 1 --endpoints {}",
        fixture.cluster.endpoint(1)
    );
    // No peer runs, so the fence can only come from the disk.
    let node = fixture.cluster.node(1);
    node.start();
    assert_eq!(until("the group", || node.group(1))["state"], "recovering");
    assert_eq!(fixture.run(&stale).status.code(), Some(1));

    fixture.cluster.node(2).start();
    fixture.cluster.node(3).start();
    until("the recovery", || (fixture.run(&stale).stdout == b"after the copy\n").then_some(()));
    fixture.members_agree();
    fixture.answers_all();
}

#[test]
#[ignore = "step slow-tests"]
fn a_backup_of_all_services_of_0_3_is_restored_whole() {
    restores_all_services("0.3.0-backup");
}

#[test]
#[ignore = "step slow-tests"]
fn a_backup_of_all_services_of_0_4_is_restored_whole() {
    restores_all_services("0.4.0-backup");
}

fn restores_all_services(archive: &str) {
    let mut fixture = Fixture::unpack(archive, 4);
    fixture.start();
    fixture.cluster.wait_until_connected();
    fixture.succeeds("backup restore all.backup --keep-revisions --timeout 30");
    fixture.answers_all();
}

#[test]
fn a_catalog_a_joined_node_and_an_undo_of_format_3_open_whole() {
    catalog_opens_whole("0.4.0-dev-catalog");
}

#[test]
#[ignore = "step slow-tests"]
fn a_catalog_a_joined_node_and_an_undo_of_0_4_open_whole() {
    catalog_opens_whole("0.4.0-catalog");
}

fn catalog_opens_whole(archive: &str) {
    let mut fixture = Fixture::unpack(archive, 2);
    // It runs alone, so all that it knows comes from `joined.json`, `catalog` and `users.json`.
    let joined = fixture.cluster.node(2);
    joined.start();
    let catalog = until("the catalog", || admin::get(&joined.endpoint, "/v1/catalog").ok());
    assert!(holds(&catalog, &fixture.recorded["catalog"]), "{catalog}");
    assert!(!joined.log().contains("users.json"), "{}", joined.log());
    joined.kill();

    fixture.cluster.node(1).start();
    fixture.gateway = fixture.cluster.endpoint(1).to_owned();
    fixture.answers_all();
    for line in ["backup undo --group 2", "cluster pause"] {
        let ended = fixture.run_as_root(&format!("{line} --endpoints {}", fixture.gateway));
        assert!(ended.status.success(), "{line}: {ended:?}");
    }
    assert_eq!(fixture.run_as_root("kv get key --group 2 --value-only").stdout, b"replaced\n");
}

/// Node 3 applies the tenants' logs with today's code, and must reach the quota at the same entry.
#[test]
#[ignore = "step slow-tests"]
fn tenants_of_format_3_open_whole_and_their_backup_is_restored() {
    let mut fixture = Fixture::unpack("0.4.0-dev-tenants", 3);
    let token = format!("Authorization: {}\r\n", fixture.recorded["token"].as_str().unwrap());
    let (gateway, key) = (fixture.gateway.clone(), serde_json::json!({ "key": "a2V5" }));
    let responds = |tenant: &str, call: &str, expected: &str| {
        let url = format!("http://{tenant}.db.test/v3/kv/{call}");
        until(expected, || {
            let response = admin::send_with(&gateway, "POST", &url, &token, &key);
            format!("{response:?}").contains(expected).then_some(())
        });
    };
    fixture.start();
    fixture.members_agree();
    // The upgrade step for a private tenant whose clients have only passwords.
    fixture.succeeds("tenant set acme --public --timeout 30");
    responds("acme", "range", "YWNtZQ==");
    responds("full", "put", "database space exceeded");
    responds("idle", "range", "suspended");

    fixture.succeeds("tenant restore idle all.backup --yes");
    fixture.succeeds("tenant resume idle");
    responds("idle", "range", "aWRsZQ==");
}

/// Node 1 has the bytes that 0.4 came to, and node 3 only the entries.
#[test]
fn entries_that_0_4_committed_are_applied_as_it_did() {
    let mut fixture = Fixture::unpack("0.4.0-unapplied", 3);
    for (id, has_applied) in [(1, true), (3, false)] {
        // Alone, it cannot learn what is committed, and so applies nothing.
        let node = fixture.cluster.node(id);
        node.start();
        for entry in list(&fixture.recorded["unapplied"]) {
            let (group, index) = (entry["group"].as_i64().unwrap() as i32, entry["index"].as_u64());
            let status = until("the group to open", || {
                node.group(group).filter(|it| it["last"].as_u64() >= index)
            });
            assert_eq!(status["applied"].as_u64() >= index, has_applied, "{entry}: {status}");
        }
        node.kill();
    }
    fixture.start();
    fixture.members_agree();
    fixture.answers_all();
}
