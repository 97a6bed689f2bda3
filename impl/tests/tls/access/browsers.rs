//! Web pages of other origins, and names that are not the node's.

use super::{Caller, Site, base64, options, rows, walk::methods};
use roadstead::{Launcher, config::NodeConfig, tls::Demands};
use roadstead_tools::free_address;
use serde_json::json;
use std::{
    io::{BufRead, BufReader, Write},
    net::{SocketAddr, TcpStream},
};

const DELETE: &str = "POST /v3/kv/deleterange";
const REMOVE: &str = "DELETE /v1/groups/9";
const STATUS: &str = "GET /v1/status";
const LOG: &str = "GET /v1/groups/1/log";

fn for_host(caller: &Caller, host: &str) -> Caller {
    let mut caller = caller.clone();
    host.clone_into(&mut caller.host);
    caller
}

/// The status of the answer to the opening of a WebSocket.
fn upgrade(address: SocketAddr, host: &str, origin: &str) -> String {
    let (mut stream, mut line) = (TcpStream::connect(address).unwrap(), String::new());
    let head = format!(
        "GET /v1/groups/1/graphql HTTP/1.1\r\nhost: {host}\r\norigin: {origin}\r\n\
         connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
         sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).unwrap();
    BufReader::new(stream).read_line(&mut line).unwrap();
    line.split(' ').nth(1).unwrap().to_owned()
}

#[tokio::test]
async fn every_path_refuses_pages_of_other_origins() {
    let site = Site::start(None, |_| {}).await;
    let caller = site.caller(None).await;
    let key = json!({"key": base64("a")});
    caller.etcd("kv/put", key.clone()).await;
    let (own, other_port) = (format!("http://{}", site.address), "http://127.0.0.1:1");
    for origin in ["http://other.example", "null", other_port, &format!("{own}.example")] {
        let page = caller.with("origin", origin);
        for row in rows("HTTP routes") {
            assert_eq!(page.ask(&row[0].replace("{id}", "1")).await.status, 403, "{}", row[0]);
        }
        for method in methods() {
            assert_eq!(page.grpc(&method, &json!({})).await.headers["grpc-status"], "7");
        }
        let answer = page.http("POST", "/v3/kv/deleterange", &key).await;
        assert!(answer.status == 403 && answer.text.contains("allowed_origins"), "{answer:?}");
        assert!(!answer.headers.contains_key("access-control-allow-origin"));
        assert_eq!(upgrade(site.address, &site.address.to_string(), origin), "403");
    }
    // The node's own page is a client, and no operator.
    let page = caller.with("origin", &own);
    assert_eq!(page.etcd("kv/range", key).await["count"], "1");
    assert_eq!(page.ask(REMOVE).await.status, 403);
}

/// Goal: a page whose own name resolves to 127.0.0.1 neither reads nor changes anything.
#[tokio::test]
async fn a_foreign_host_gets_no_rights_from_loopback() {
    let site = Site::start(None, |_| {}).await;
    let caller = site.caller(None).await;
    for host in ["localhost:1", "LOCALHOST", "[::1]:1", "10.0.0.1"] {
        assert_eq!(for_host(&caller, host).ask(REMOVE).await.status, 404, "{host}");
    }
    for host in ["other.example:1", "localhost.example", "127.0.0.1.example"] {
        let (rebound, origin) = (for_host(&caller, host), format!("http://{host}"));
        for route in [REMOVE, LOG, "POST /v3/cluster/member/remove"] {
            let answer = rebound.ask(route).await;
            assert!(answer.status == 403 && answer.text.contains("allowed_hosts"), "{answer:?}");
        }
        assert_eq!(rebound.with("origin", &origin).ask(DELETE).await.status, 403);
        assert_eq!(upgrade(site.address, host, &origin), "403");
        // Programs may use any name for what is open to all machines.
        rebound.etcd("kv/put", json!({"key": base64("a")})).await;
    }
}

/// Goal: the name in the node's certificate needs no configuration.
#[tokio::test]
async fn with_tls_a_page_of_the_node_is_served_under_any_name() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await;
    let caller = for_host(&site.caller(Some("ann")).await, "db1.example");
    assert_eq!(caller.ask(REMOVE).await.status, 404);
    let page = caller.with("origin", "https://db1.example");
    assert_eq!((page.ask(STATUS).await.status, page.ask(LOG).await.status), (200, 403));
    assert_eq!(caller.with("origin", "http://db1.example").ask(STATUS).await.status, 403);
}

#[tokio::test]
async fn the_configuration_allows_origins_and_hosts() {
    let (address, origin) = (free_address(), "https://app.example");
    let builder = Launcher::builder(options(address)).allow_origins([origin.parse().unwrap()]);
    let _node = builder.allow_hosts(["db1.example".parse().unwrap()]).bind(address).await.unwrap();
    let caller = for_host(&Caller::connect(address, None).await, "db1.example:7400");
    assert_eq!(caller.ask(REMOVE).await.status, 404);
    assert_eq!(caller.with("origin", "http://db1.example:7400").ask(STATUS).await.status, 200);
    for (route, status) in [("OPTIONS /v3/kv/put", 204), (STATUS, 200), (LOG, 403), (REMOVE, 403)] {
        let answer = caller.with("origin", origin).ask(route).await;
        assert_eq!(answer.status, status, "{route}");
        assert_eq!(answer.headers["access-control-allow-origin"], origin);
    }
    assert_eq!(caller.with("origin", "https://app.example:1").ask(STATUS).await.status, 403);
}

#[test]
fn what_no_browser_would_send_is_refused_in_the_file() {
    let parse = |line: &str| {
        let text =
            format!("node = 1\ncluster = 'c'\ndata = 'd'\n[listen]\naddr = '[::]:1'\n{line}");
        NodeConfig::parse("n.toml".as_ref(), &text).map(drop).map_err(|error| error.to_string())
    };
    parse("allowed_origins = ['*', 'http://[::1]:3000', 'http://[::1]', 'moz-extension://a-1']")
        .unwrap();
    for value in ["[1]", "['a.example']", "['https://a.example/page']", "['https://a:443']"] {
        let said = parse(&format!("allowed_origins = {value}")).unwrap_err();
        assert!(said.starts_with("n.toml:6") && said.contains("https://app.example"), "{said}");
    }
    assert!(parse("allowed_hosts = ['db1:7400']").unwrap_err().contains("without a port"));
}
