//! Filters and subscriptions of JSON-RPC.

use crate::{
    admin,
    cluster::{Cluster, DEADLINE, until},
    contract::{deploy_token, give, program},
    eth::{frozen, request, send},
    support::{Node, says, set_service},
};
use alloy_primitives::{U256, bytes};
use serde_json::{Value, json};
use std::net::TcpStream;
use tungstenite::WebSocket;

struct Socket(WebSocket<TcpStream>);

impl Socket {
    fn to(endpoint: &str) -> Self {
        let stream = TcpStream::connect(endpoint).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        Self(tungstenite::client(format!("ws://{endpoint}/v1/groups/1/eth"), stream).unwrap().0)
    }

    fn next(&mut self) -> Value {
        until("a message", || serde_json::from_slice(&self.0.read().unwrap().into_data()).ok())
    }

    fn ask(&mut self, call: &Value) -> Value {
        self.0.send(call.to_string().into()).unwrap();
        self.next()
    }
}

fn post(endpoint: &str, call: &Value) -> Value {
    admin::send(endpoint, "POST", "/v1/groups/1/eth", call).unwrap()
}

fn number(value: &Value) -> u64 {
    value.as_str().unwrap().parse::<U256>().unwrap().to()
}

fn events_come_once_across_a_failover(mut cluster: Cluster) {
    set_service(&cluster, "contract", &frozen());
    cluster.start_all();
    let leader = cluster.leader(1);
    let [near, far] = [leader, leader + 1].map(|it| cluster.endpoint(it % 3 + 1).to_owned());
    let ask = |call: Value| until("an answer", || post(&near, &call).get("result").cloned());
    ask(send(0, deploy_token()));
    let of_token = json!({"address": give(0).to});
    let changes =
        request("eth_getFilterChanges", json!([ask(request("eth_newFilter", json!([of_token])))]));
    assert_eq!(
        post(&far, &changes)["error"],
        json!({"code": -32000, "message": "filter not found"})
    );
    let (mut logs, mut heads, mut polled) = (Socket::to(&near), Socket::to(&near), Vec::new());
    let id = logs.ask(&request("eth_subscribe", json!(["logs", of_token])))["result"].take();
    heads.ask(&request("eth_subscribe", json!(["newHeads"])));
    // Its turn comes through another member, and under another leader.
    assert!(post(&far, &send(9, give(9)))["result"].is_string());
    for nonce in 1..=9 {
        if nonce == 5 {
            cluster.node(leader).kill();
        }
        if nonce < 9 {
            ask(send(nonce, give(nonce)));
        }
        let log = &logs.next()["params"];
        assert_eq!((&log["subscription"], number(&log["result"]["data"])), (&id, nonce));
        assert_eq!(number(&heads.next()["params"]["result"]["number"]), nonce + 1);
        polled
            .extend(ask(changes.clone()).as_array().unwrap().iter().map(|it| number(&it["data"])));
    }
    assert_eq!(polled, Vec::from_iter(1..=9));
    assert_eq!(logs.ask(&request("eth_unsubscribe", json!([id])))["result"], true);
}

#[test]
fn events_come_once_across_a_failover_on_raft() {
    events_come_once_across_a_failover(Cluster::new(&[1], "").steady());
}

#[test]
fn events_come_once_across_a_failover_on_pbft() {
    events_come_once_across_a_failover(Cluster::pbft(&[1], "").steady());
}

#[test]
fn what_does_not_fit_one_poll_comes_with_the_next() {
    let node = Node::start("contract", frozen());
    let ask = |method, params| post(&node.endpoint, &request(method, params));
    let id = json!([ask("eth_newFilter", json!([{"fromBlock": "0x0"}]))["result"]]);
    for nonce in 0..21 {
        // LOG0 of 96 KiB.
        post(&node.endpoint, &send(nonce, program(bytes!("62018000" "5f" "a0"))));
    }
    says(ask("eth_getFilterLogs", id.clone()), "query up to block 20");
    let polls = [(); 3].map(|()| ask("eth_getFilterChanges", id.clone())["result"].take());
    assert_eq!(polls.map(|it| it.as_array().unwrap().len()), [20, 1, 0]);
}

#[test]
fn filters_and_subscriptions_are_bounded_together() {
    let node = Node::start("contract", frozen());
    let made = |answers: &Value| {
        answers.as_array().unwrap().iter().filter(|it| it["error"]["code"] != -32005).count()
    };
    let mut socket = Socket::to(&node.endpoint);
    assert_eq!(
        made(&socket.ask(&json!(vec![request("eth_subscribe", json!(["logs"])); 200]))),
        128
    );
    let new =
        |count| post(&node.endpoint, &json!(vec![request("eth_newBlockFilter", json!([])); count]));
    let filters = new(1_000);
    assert_eq!(made(&filters), 1_024 - 128);
    post(&node.endpoint, &request("eth_uninstallFilter", json!([filters[0]["result"]])));
    assert_eq!(made(&new(2)), 1);
    drop(socket);
    until("the socket's subscriptions to end", || (made(&new(1)) == 1).then_some(()));
}
