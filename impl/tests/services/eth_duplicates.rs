//! A confirmed payment was paid: of all requests that send one transaction, one gets its hash.

use crate::{
    admin,
    cluster::{Cluster, until},
    contract::{BOB, CHAIN, alice, chain, to},
    eth::{frozen, request, send},
    support::{Node, says, set_service},
};
use roadstead::service::contract::{Refusal, calls};
use serde_json::{Value, json};
use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    thread,
};

#[test]
fn a_transaction_that_is_sent_again_gets_what_the_setting_says() {
    let node = Node::start("contract", frozen());
    let pay = || node.post("eth", &send(0, to(BOB, []))).unwrap();
    let set = |to| node.post("contract", &json!({"duplicates": to}));
    let error = json!({"code": -32000, "message": "nonce too low: next nonce 1, tx nonce 0"});
    let first = pay();
    assert!(first["result"].is_string(), "{first}");
    assert_eq!(pay()["error"], error);
    set("hash").unwrap();
    assert_eq!(pay(), first);
    set("error").unwrap();
    says(set("geth").unwrap_err(), "expected `hash` or `error`");
    assert_eq!(pay()["error"], error);
}

#[test]
fn groups_of_earlier_releases_keep_their_response_until_it_is_set() {
    let mut cluster = Cluster::new(&[1], "").steady();
    set_service(&cluster, "contract", &frozen());
    cluster.start_all();
    cluster.kill_all();
    // As release 0.3 leaves a data directory.
    std::fs::remove_file(cluster.node(2).data().join("contract-duplicates")).unwrap();
    cluster.start_all();
    says(cluster.does("contract duplicates"), "node 1: error\nnode 2: hash\nnode 3: error");
    cluster.node(3).kill();
    cluster.refuses("contract duplicates hash", "run the command again");
    cluster.kill_all();
    cluster.start_all();
    says(cluster.does("contract duplicates"), "node 1: hash\nnode 2: hash\nnode 3: error");
    says(cluster.does("contract duplicates error"), "node 1: error\nnode 2: error\nnode 3: error");
}

#[test]
fn equal_payments_with_unique_signatures_are_not_both_confirmed() {
    let mut chain = chain();
    let mut pay = || chain.call(calls::send(alice().sign_unique(&CHAIN, 0, to(BOB, [])).unwrap()));
    assert!(pay().unwrap().1);
    assert_eq!(pay(), Err(Refusal::NonceLow(1)));
}

/// Two clients send the same transactions through two followers, while the leader is killed.
fn each_payment_is_confirmed_once(mut cluster: Cluster) {
    const PAYMENTS: u64 = 20;
    set_service(&cluster, "contract", &frozen());
    cluster.start_all();
    cluster.wait_until_connected();
    let leader = cluster.leader(1);
    let followers = [1, 2].map(|it| cluster.endpoint((leader + it - 1) % 3 + 1).to_owned());
    let post = |at: &str, call: Value| admin::send(at, "POST", "/v1/groups/1/eth", &call).unwrap();
    let confirmed = AtomicU64::new(0);
    thread::scope(|scope| {
        for follower in &followers {
            scope.spawn(|| {
                for nonce in 0..PAYMENTS {
                    match post(follower, send(nonce, to(BOB, []))).get("error") {
                        Some(error) => says(error, "nonce too low"),
                        None => _ = confirmed.fetch_add(1, Relaxed),
                    }
                }
            });
        }
        until("some payments", || (confirmed.load(Relaxed) >= 3).then_some(()));
        cluster.node(leader).kill();
    });
    assert_eq!(confirmed.into_inner(), PAYMENTS);
    let paid = post(&followers[0], request("eth_getTransactionCount", json!([alice().address()])));
    assert_eq!(paid["result"], format!("{PAYMENTS:#x}"));
}

#[test]
fn each_payment_is_confirmed_once_across_a_failover_on_raft() {
    each_payment_is_confirmed_once(Cluster::new(&[1], "").steady());
}

mod on_pbft {
    #[test]
    #[ignore = "step pbft-tests"]
    fn each_payment_is_confirmed_once_across_a_failover() {
        super::each_payment_is_confirmed_once(super::Cluster::pbft(&[1], "").steady());
    }
}
