//! Members with different ideas of a group's beginning never work together.

use crate::{
    admin,
    cluster::Cluster,
    contract, ledger,
    support::{Node, says, set_service},
};
use roadstead_config::genesis_sha256;
use serde_json::json;
use std::fs;

#[test]
fn a_genesis_that_differs_is_refused_before_the_port_opens() {
    let (right, wrong) = (ledger::genesis(), ledger::genesis().replace("= 50", "= 51"));
    let mut cluster = Cluster::new(&[1], "");
    set_service(&cluster, "utxo", &right);
    cluster.node(1).start();
    cluster.node(1).wait_until_up();
    let incarnation = cluster.node(1).group(1).unwrap()["incarnation"].clone();
    cluster.node(1).kill();
    for node in &mut cluster.nodes[..2] {
        fs::write(node.folder.join("genesis.toml"), &wrong).unwrap();
        let (code, said) = node.refused();
        assert_eq!(code, Some(2));
        says(said, "copy the file from another member");
        let text = fs::read_to_string(node.config()).unwrap();
        fs::write(node.config(), text.replace(&genesis_sha256(&right), &genesis_sha256(&wrong)))
            .unwrap();
    }
    // With the hash changed as well, a folder remembers; and a new member is one of another group.
    let (code, said) = cluster.node(1).refused();
    assert_eq!(code, Some(2));
    says(said, "the data directory records");
    cluster.node(2).start();
    cluster.node(2).wait_until_up();
    assert_ne!(cluster.node(2).group(1).unwrap()["incarnation"], incarnation);
}

#[test]
fn a_missing_genesis_ends_the_start() {
    let mut cluster = Cluster::new(&[1], "");
    set_service(&cluster, "contract", "");
    let (code, said) = cluster.node(1).refused();
    assert_eq!(code, Some(2));
    says(said, "needs a genesis");
}

#[test]
fn a_group_is_added_only_with_a_genesis_that_its_service_takes() {
    let node = Node::start("kv", String::new());
    let add = |service: &str, genesis: String| {
        let group = json!({
            "id": 2,
            "members": [1],
            "consensus_protocol": "raft",
            "service": service,
            "genesis": genesis,
        });
        admin::send(&node.endpoint, "POST", "/v1/groups", &group)
    };
    let with_contract =
        |lines| format!("{}[contracts.{}]\n{lines}", contract::genesis(), contract::BOB);
    let rich = (1..=3).map(|user| format!("\"{}\" = {}\n", ledger::owner(user), i64::MAX));
    for (service, genesis, why) in [
        ("kv", ledger::genesis(), "does not use a genesis"),
        ("utxo", "[balances]".to_owned(), "needs a genesis"),
        ("utxo", "[balances]\nalice = 1".to_owned(), "invalid public key"),
        ("utxo", format!("[balances]\n{}", String::from_iter(rich)), "their sum at most"),
        ("utxo", ledger::genesis() + &" ".repeat(32 << 10), "at most 32768 bytes"),
        ("contract", contract::genesis().replace("osaka", "london"), "cancun"),
        ("contract", format!("gas_limit = 30000000\n{}", contract::genesis()), "gas_limit must be"),
        ("contract", with_contract("code = \"0xzz\""), "not hexadecimal"),
        ("contract", with_contract("code = \"00\"\nstorage = { 1 = \"0010\" }"), "0x followed by"),
        (
            "contract",
            with_contract("code = \"00\"\nstorage = { 1 = 5, 0x01 = 6 }"),
            "duplicate entry",
        ),
    ] {
        says(add(service, genesis).unwrap_err(), why);
    }
    add("utxo", ledger::genesis()).unwrap();
    says(add("utxo", ledger::genesis() + "\n").unwrap_err(), "genesis_sha256");
}
