//! Ethereum's JSON-RPC, byte by byte. `conformance/services/run` asks through ethers.

use crate::{
    cluster::until,
    contract::{BOB, CHAIN, alice, deploy_token, genesis, give, to},
    support::{Node, says},
};
use roadstead::service::contract::{About, Message, U256};
use serde_json::{Value, json};

pub(crate) fn request(method: &str, params: Value) -> Value {
    json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params})
}

pub(crate) fn send(nonce: u64, message: Message) -> Value {
    request("eth_sendRawTransaction", json!([alice().sign(&CHAIN, nonce, message)]))
}

/// Its time is ahead of all clocks, so no empty block is ever due.
pub(crate) fn frozen() -> String {
    genesis().replace("timestamp = 1000", "timestamp = 0x1000000000")
}

#[test]
fn every_method_answers() {
    let node = Node::start("contract", frozen());
    let ask = |method, params| node.post("eth", &request(method, params)).unwrap();
    let sent = node.post("eth", &json!([send(0, deploy_token()), send(1, give(25))])).unwrap();
    let (hash, from, token) = (&sent[1]["result"], alice().address(), give(0).to);
    let block = &ask("eth_getBlockByNumber", json!(["latest", false]))["result"]["hash"];
    let word = |number: u64| json!(format!("{number:#066x}"));
    let call = |tokens| json!([{"from": from, "to": token, "data": give(tokens).data}]);
    for (method, params, path, expected) in [
        ("eth_chainId", json!([]), "/result", json!("0x1")),
        ("net_version", json!([]), "/result", json!("1")),
        ("eth_blockNumber", json!([]), "/result", json!("0x2")),
        ("eth_gasPrice", json!([]), "/result", json!("0x7")),
        ("eth_feeHistory", json!(["0x2", "latest", [50]]), "/result/oldestBlock", json!("0x1")),
        ("eth_getBalance", json!([token, "0x2"]), "/result", json!("0x0")),
        ("eth_getTransactionCount", json!([from, "pending"]), "/result", json!("0x2")),
        ("eth_getCode", json!([from, "latest"]), "/result", json!("0x")),
        ("eth_getStorageAt", json!([token, "0x1", "latest"]), "/result", word(1000)),
        ("eth_call", call(1), "/result", word(1)),
        ("eth_estimateGas", json!([{"to": from}]), "/result", json!("0x5208")),
        ("eth_getTransactionReceipt", json!([hash]), "/result/logs/0/data", word(25)),
        ("eth_getTransactionReceipt", json!([block]), "/result", Value::Null),
        ("eth_getTransactionByHash", json!([hash]), "/result/nonce", json!("0x1")),
        ("eth_getBlockByHash", json!([block, true]), "/result/transactions/0/hash", hash.clone()),
        ("eth_getBlockByNumber", json!(["earliest"]), "/result/timestamp", json!("0x1000000000")),
        ("eth_getBlockByNumber", json!(["0x3"]), "/result", Value::Null),
        (
            "eth_getLogs",
            json!([{"fromBlock": "0x0", "address": token}]),
            "/result/0/data",
            word(1000),
        ),
        ("eth_getLogs", json!([{"blockHash": block}]), "/result/0/transactionHash", hash.clone()),
        ("eth_call", call(976), "/error/code", json!(3)),
        ("eth_getBalance", json!([from, "0x3"]), "/error/message", json!("header not found")),
        ("eth_getTransactionCount", json!([from, 1]), "/result", json!("0x1")),
        ("eth_getTransactionCount", json!([from, block]), "/result", json!("0x2")),
        ("eth_getTransactionCount", json!([from, {"blockNumber": "0x0"}]), "/result", json!("0x0")),
        ("eth_getCode", json!([from, {"blockHash": hash}]), "/error/code", json!(-32000)),
        ("eth_getBlockReceipts", json!([block]), "/result/0/revertReason", Value::Null),
        ("eth_getBlockReceipts", json!(["earliest"]), "/result", json!([])),
        ("eth_getBlockTransactionCountByHash", json!([block]), "/result", json!("0x1")),
        (
            "eth_getTransactionByBlockNumberAndIndex",
            json!(["0x1", "0x0"]),
            "/result/to",
            Value::Null,
        ),
        ("eth_getTransactionByBlockHashAndIndex", json!([block, "0x1"]), "/result", Value::Null),
        ("eth_createAccessList", call(1), "/result/accessList/0/address", json!(token)),
        (
            "debug_traceTransaction",
            json!([hash, {"tracer": "callTracer"}]),
            "/result/output",
            word(1),
        ),
        ("eth_getLogs", json!([{"topics": [[word(5), null]]}]), "/result/0/data", word(25)),
        ("eth_getLogs", json!([{"topics": [null, null, null, null]}]), "/result", json!([])),
        ("eth_getLogs", json!([{"fromBlock": "0x3"}]), "/result", json!([])),
        ("eth_subscribe", json!(["newHeads"]), "/error/code", json!(-32601)),
        ("eth_getBalance", json!(["0x12"]), "/error/code", json!(-32602)),
        ("eth_call", json!(5), "/error/code", json!(-32602)),
        ("eth_sendTransaction", json!([]), "/error/code", json!(-32601)),
    ] {
        let answer = ask(method, params);
        assert_eq!(answer.pointer(path), Some(&expected), "{method}: {answer}");
    }
    says(ask("web3_clientVersion", json!([])), "roadstead/");
    let batch = |calls| {
        node.post("eth", &json!(vec![request("eth_getBlockByNumber", json!([2, true])); calls]))
    };
    assert_eq!(batch(1_000).unwrap()[999]["result"]["hash"], *block);
    says(batch(1_001).unwrap(), "1 to 1000");
    says(node.post("graphql", &json!({})).unwrap_err(), "contract groups serve /eth");
}

#[test]
fn errors_have_the_texts_that_tools_know() {
    let (node, from) = (Node::start("contract", frozen()), alice().address());
    let (zero, low) = (format!("{:#066x}", 0), Message { gas: Some(20_000), ..to(BOB, []) });
    for (method, params, text) in [
        ("eth_getLogs", json!([{"fromBlock": "0x2", "toBlock": "0x1"}]), "invalid block range"),
        ("eth_getLogs", json!([{"toBlock": "0x1"}]), "block range extends beyond"),
        ("eth_getLogs", json!([{"blockHash": zero, "toBlock": "0x0"}]), "cannot specify both"),
        ("eth_newFilter", json!([{"topics": vec![(); 5]}]), "exceed max topics"),
        ("eth_getFilterChanges", json!(["0x1"]), "filter not found"),
        ("eth_feeHistory", json!([1, "0x1"]), "request beyond head block"),
        ("eth_feeHistory", json!([1, "latest", [60, 50]]), "invalid reward percentile"),
        ("eth_getStorageAt", json!([from, format!("{zero}00")]), "storage key too long"),
        ("eth_getBalance", json!([]), "missing value for required argument 0"),
        ("eth_call", json!([{"from": from, "gasPrice": "0x6"}]), "max fee per gas less than"),
        (
            "eth_call",
            json!([{"from": from, "maxFeePerGas": 8, "maxPriorityFeePerGas": 9}]),
            "max priority fee",
        ),
        ("eth_call", json!([{"gasPrice": 8, "maxFeePerGas": 8}]), "both gasPrice"),
        ("eth_estimateGas", json!([{"to": BOB, "gasPrice": "0x7"}]), "insufficient funds"),
        ("eth_estimateGas", json!([{"gasPrice": "0x7"}]), "insufficient funds"),
        ("eth_estimateGas", json!([{"chainId": "0x2"}]), "invalid chain id"),
        ("eth_estimateGas", json!([{"type": "0x4"}]), "transaction type not supported"),
        ("eth_estimateGas", json!([{"data": "0x5b5f56", "gas": 60_000}]), "gas required exceeds"),
        ("eth_estimateGas", json!([{"data": "00".repeat(49_153)}]), "max initcode size"),
        ("eth_sendRawTransaction", send(0, low)["params"].take(), "intrinsic gas too low"),
        ("debug_traceTransaction", json!([zero]), "transaction not found"),
    ] {
        let answer = node.post("eth", &request(method, params)).unwrap();
        let message = answer["error"]["message"].as_str().unwrap_or_default();
        assert!(message.starts_with(text), "{text}: {answer}");
    }
}

#[test]
fn early_nonces_wait_for_their_turn() {
    let node = Node::start("contract", frozen());
    let post = |call| node.post("eth", &call).unwrap();
    let nonce = |at| {
        post(request("eth_getTransactionCount", json!([alice().address(), at])))["result"].take()
    };
    let hash =
        (1..20).rev().fold(Value::Null, |_, nonce| post(send(nonce, to(BOB, [])))["result"].take());
    let waiting = &post(request("eth_getTransactionByHash", json!([hash])))["result"];
    assert_eq!((&waiting["nonce"], &waiting["blockHash"]), (&json!("0x1"), &Value::Null));
    assert_eq!(post(send(1, to(BOB, [])))["error"]["message"], "already known");
    node.post("contract", &json!({"duplicates": "hash"})).unwrap();
    assert_eq!(post(send(1, to(BOB, [])))["result"], hash);
    says(post(send(1, to(BOB, [1]))), "replacement transaction underpriced");
    says(post(send(1_000_000, to(BOB, []))), "nonce too high: next nonce 0");
    says(post(send(30, Message { value: U256::MAX >> 1, ..to(BOB, []) })), "insufficient funds");
    let cheap = alice().sign(&About { base_fee: 6, ..CHAIN }, 30, to(BOB, []));
    says(post(request("eth_sendRawTransaction", json!([cheap]))), "less than block base fee");
    assert_eq!(nonce("pending"), "0x0");
    post(send(0, to(BOB, [])));
    assert_eq!(nonce("pending"), "0x14");
    until("all to be executed", || (nonce("latest") == "0x14").then_some(()));
}

/// Nothing but a client's write brings the time into an upgraded group.
#[test]
fn confirmations_come_to_those_who_ask() {
    let node = Node::start("contract", genesis());
    node.post("eth", &send(0, to(BOB, []))).unwrap();
    until("an empty block", || {
        let head = node.post("eth", &request("eth_getBlockByNumber", json!(["latest"]))).unwrap();
        (head["result"]["transactions"] == json!([])).then_some(())
    });
}
