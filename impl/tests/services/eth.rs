//! Ethereum's JSON-RPC, byte by byte. `conformance/services/run` asks through ethers.

use crate::{
    contract::{CHAIN, alice, deploy_token, genesis, give},
    support::{Node, says},
};
use serde_json::{Value, json};

fn request(method: &str, params: Value) -> Value {
    json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params})
}

#[test]
fn every_method_answers() {
    let node = Node::start("contract", genesis());
    let ask = |method, params| node.post("eth", &request(method, params)).unwrap();
    let send = |nonce, message| {
        request("eth_sendRawTransaction", json!([alice().sign(&CHAIN, nonce, message)]))
    };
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
        ("eth_getBlockByNumber", json!(["earliest"]), "/result/timestamp", json!("0x3e8")),
        ("eth_getBlockByNumber", json!(["0x3"]), "/result", Value::Null),
        (
            "eth_getLogs",
            json!([{"fromBlock": "0x0", "address": token}]),
            "/result/0/data",
            word(1000),
        ),
        ("eth_getLogs", json!([{"blockHash": block}]), "/result/0/transactionHash", hash.clone()),
        ("eth_call", call(976), "/error/code", json!(3)),
        ("eth_getBalance", json!([from, "0x1"]), "/error/code", json!(-32000)),
        ("eth_getBalance", json!(["0x12"]), "/error/code", json!(-32602)),
        ("eth_call", json!(5), "/error/code", json!(-32602)),
        ("eth_sendTransaction", json!([]), "/error/code", json!(-32601)),
    ] {
        let answer = ask(method, params);
        assert_eq!(answer.pointer(path), Some(&expected), "{method}: {answer}");
    }
    says(ask("web3_clientVersion", json!([])), "roadstead/");
    let many = json!(vec![request("eth_chainId", json!([])); 101]);
    says(node.post("eth", &many).unwrap(), "1 to 100");
    says(node.post("graphql", &json!({})).unwrap_err(), "contract groups have /eth");
}
