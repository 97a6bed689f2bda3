//! GraphQL of `kv` and `ledger` groups. `conformance/services/run` asks through a browser.

use crate::{
    cluster::DEADLINE,
    ledger::{ALICE, BOB, create, key, owner},
    support::{Node, says},
};
use serde_json::{Value, json};
use std::net::TcpStream;
use tungstenite::{ClientRequestBuilder, WebSocket};

impl Node {
    fn ask(&self, query: &str) -> Value {
        self.post("graphql", &json!({"query": query})).unwrap()
    }

    /// Alice has signed an asset of 5 units for Bob.
    fn create(&self, data: &str, amount: &str) -> Value {
        let group =
            self.ask("{ about { group } }")["data"]["about"]["group"].as_str().unwrap().parse();
        let signed = create(data, &[(BOB, 5)]).sign(group.unwrap(), [&key(ALICE)]);
        let signature = alloy_primitives::hex::encode(signed.signatures[0].1.0.as_flattened());
        let [alice, bob] = [ALICE, BOB].map(|user| owner(user).to_string());
        let transaction = json!({
            "issuer": alice,
            "data": data,
            "outputs": [{"owner": bob, "amount": amount}],
            "signatures": [{"owner": alice, "signature": signature}],
        });
        let query = "mutation($t: TransactionInput!) { submit(transaction: $t) { id } }";
        self.post("graphql", &json!({"query": query, "variables": {"t": transaction}})).unwrap()
    }

    fn connect(&self, origin: &str) -> Result<Socket, String> {
        let url = format!("ws://{}/v1/groups/1/graphql", self.endpoint).parse().unwrap();
        let request = ClientRequestBuilder::new(url).with_sub_protocol("graphql-transport-ws");
        let stream = TcpStream::connect(&self.endpoint).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        let opened =
            tungstenite::client(request.with_header("Origin", format!("http://{origin}")), stream);
        let mut socket = Socket(opened.map_err(|error| error.to_string())?.0);
        socket.send(json!({"type": "connection_init"}));
        assert_eq!(socket.next()["type"], "connection_ack");
        Ok(socket)
    }
}

struct Socket(WebSocket<TcpStream>);

impl Socket {
    fn send(&mut self, message: Value) {
        self.0.send(message.to_string().into()).unwrap();
    }

    fn subscribe(&mut self, id: u32, after: u32) {
        let query = format!("subscription {{ transactions(after: {after}) {{ data }} }}");
        self.send(json!({"type": "subscribe", "id": id.to_string(), "payload": {"query": query}}));
    }

    fn next(&mut self) -> Value {
        let text = (0..10).map(|_| self.0.read().unwrap()).find(|it| it.is_text()).unwrap();
        serde_json::from_slice(&text.into_data()).unwrap()
    }
}

#[test]
fn keys_are_set_compared_and_read() {
    let node = Node::start("kv", String::new());
    let changes = r#"changes: [{key: "b"}, {key: "c", value: "3"}]"#;
    let change = |version| {
        format!(
            r#"mutation {{ it: transaction(expect: {{key: "a", version: {version}}}, {changes}) {{ succeeded }} }}"#
        )
    };
    for (query, expected) in [
        (r#"mutation { it: put(key: "a", value: "1", ifVersion: 0) }"#, json!(2)),
        (r#"mutation { it: put(key: "b", value: "x") }"#, json!(3)),
        (r#"mutation { it: put(key: "a", value: "2", ifVersion: 1) }"#, json!(4)),
        (&change(1), json!({"succeeded": false})),
        (r#"{ it: get(key: "b") { value(hex: true) } }"#, json!({"value": "78"})),
        (&change(2), json!({"succeeded": true})),
        (r#"{ it: range { key } }"#, json!([{"key": "a"}, {"key": "c"}])),
        (r#"{ it: range(from: "a", to: "c") { key } }"#, json!([{"key": "a"}])),
        (r#"{ it: history(key: "a") { value } }"#, json!([{"value": "2"}, {"value": "1"}])),
        (r#"{ it: history(key: "a", top: 1) { version } }"#, json!([{"version": 2}])),
    ] {
        assert_eq!(node.ask(query), json!({"data": {"it": expected}}), "{query}");
    }
    let conflict = node.ask(r#"mutation { put(key: "a", value: "9", ifVersion: 1) }"#);
    assert_eq!(conflict["errors"][0]["extensions"]["currentVersion"], 2, "{conflict}");
}

#[test]
fn assets_are_submitted_and_found() {
    let node = Node::start("ledger", String::new());
    says(node.create("gold", "6"), "invalid signature");
    says(node.create("gold", "-5"), "each amount must be at least 1");
    let id = &node.create("gold", "5")["data"]["submit"]["id"];
    let query = format!(
        "{{ transaction(id: {id}) {{ data }} transactions(asset: {id}) {{ operation }} \
         outputs(owner: \"{}\") {{ asset amount }} }}",
        owner(BOB)
    );
    let expected = json!({
        "transaction": {"data": "gold"},
        "transactions": [{"operation": "CREATE"}],
        "outputs": [{"asset": id, "amount": "5"}],
    });
    assert_eq!(node.ask(&query), json!({"data": expected}));
    says(node.ask(&format!("{{ transactions(asset: \"{:064}\") {{ id }} }}", 0)), "unknown asset");
}

#[test]
fn a_subscription_brings_old_and_new_transactions_in_order() {
    let node = Node::start("ledger", String::new());
    says(node.connect("example.com").err().unwrap(), "403");
    let mut socket = node.connect(&node.endpoint).unwrap();
    ["gold", "tin"].iter().for_each(|data| drop(node.create(data, "5")));
    socket.subscribe(0, 1);
    for (expected, next) in [("tin", "lead"), ("lead", "iron")] {
        assert_eq!(socket.next()["payload"]["data"]["transactions"]["data"], expected);
        node.create(next, "5");
    }
    says(socket.next(), "iron");
    (1..=16).for_each(|id| socket.subscribe(id, 100));
    says(socket.next(), "at most 16 subscriptions");
    socket.send(json!({"type": "complete", "id": "1"}));
    socket.subscribe(17, 3);
    says(socket.next(), "iron");
}

#[test]
fn greedy_queries_are_refused_by_name() {
    let node = Node::start("kv", String::new());
    let put = "mutation($v: String!) { put(key: \"a\", value: $v) }";
    node.post("graphql", &json!({"query": put, "variables": {"v": "x".repeat(500_000)}})).unwrap();
    let aliases = |count| String::from_iter((0..count).map(|n| format!("a{n}: value ")));
    let doubling = (0..60).map(|n| format!("fragment f{n} on Query {{ ...f{0} ...f{0} }}", n + 1));
    for (query, why) in [
        ("{a".repeat(1000) + &"}".repeat(1000), "256 opening brackets"),
        (
            format!("{{ get(key: {}{}) {{ key }} }}", "[".repeat(250), "]".repeat(250)),
            "Invalid value",
        ),
        (format!("{{ range {{ {} }} }}", aliases(1000)), "at most 900 fields"),
        (format!("{{ range {{ {} }} }}", aliases(800)), "the response is too large"),
        (format!("{{ ...f0 }} {}", String::from_iter(doubling)), "at most 900 fields"),
        ("{ ...f } fragment f on Query { ...f }".to_owned(), "at most 900 fields"),
        ("query @skip(if: [$a $a]) { __typename }".to_owned(), "directives on"),
        ("query($a: [Nope] = [1]) { __typename }".to_owned(), "default values for list"),
        (format!("{{ x({}) x }}", "a: 1 ".repeat(3000)), "at most 4 arguments"),
        (format!("{{ {}: range {{ key }} }}", "a".repeat(65)), "64 bytes"),
        ("{ range(limit: 0) { key } }".to_owned(), "greater than or equal to 1"),
    ] {
        says(node.ask(&query), why);
    }
    assert_eq!(node.ask("{ range { key } }")["data"]["range"], json!([{"key": "a"}]));
}
