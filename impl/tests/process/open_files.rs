//! Clients that take every connection they get, under a low limit of open files: the databases open
//! what they need, peers reach each other, and the operator sees the status.

use crate::{
    admin,
    cluster::{Cluster, until},
    steps::bring_up,
    writers::{Background, kv},
};
use roadstead::service::kv::PutRequest;
use roadstead_spec::wire::{
    ClusterId,
    negotiation::{Caller, Dialer, FEATURES, Target},
};
use std::{
    io::{Read, Write},
    net::TcpStream,
    time::{Duration, Instant},
};

/// A little more than a node needs for itself.
const OPEN_FILES: &str = "-n 448";
const CLIENTS_PER_NODE: usize = 500;
/// How long a client waits to be answered or closed.
const PATIENCE: Duration = Duration::from_secs(5);

/// A native client that introduces itself and then says nothing; `None` if nobody answers. If there
/// is no room for it, it is closed then.
fn client(endpoint: &str) -> Option<TcpStream> {
    let mut stream = TcpStream::connect(endpoint).ok()?;
    let mut hello = Vec::new();
    let caller = Caller::Client { cluster: ClusterId::ANY, boot: 1, features: FEATURES };
    let _ = Dialer::start(caller, Target { node: None, store: None, start: None }, 1, &mut hello);
    stream.write_all(&hello).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    (stream.read(&mut [0; 512]).ok()? > 0).then_some(stream)
}

/// The clients that a node answers. One without files cannot even close the others, so they stop
/// coming when three have waited in vain.
fn crowd_at(endpoint: &str) -> Vec<TcpStream> {
    let (mut crowd, mut in_vain) = (Vec::new(), 0);
    for _ in 0..CLIENTS_PER_NODE {
        let begun = Instant::now();
        match client(endpoint) {
            Some(stream) => crowd.push(stream),
            None => in_vain += u32::from(begun.elapsed() > PATIENCE / 2),
        }
        if in_vain == 3 {
            break;
        }
    }
    crowd
}

#[test]
#[ignore = "step slow-tests"]
fn clients_that_take_all_connections_take_no_file_of_the_databases() {
    let mut cluster = Cluster::new(&[1], "");
    cluster.nodes.iter_mut().for_each(|node| node.limit_open_files(OPEN_FILES));
    cluster.start_all();
    let background = Background::start();
    let writer = kv(&cluster.client(Duration::from_secs(20)), 1);
    // The writer has its connection before the crowd comes.
    background.block_on(writer.put(PutRequest::new("key", "value"))).unwrap();
    let crowd: Vec<TcpStream> = cluster.endpoints().iter().flat_map(|it| crowd_at(it)).collect();
    assert!(crowd.len() > 16, "{} clients were answered", crowd.len());

    // Enough for a memtable, so that tables and journals are made.
    for number in 0..40 {
        background
            .block_on(
                writer.put(PutRequest::new(format!("key{}", number % 4), vec![b'x'; 1 << 20])),
            )
            .unwrap();
    }
    for id in 1..=3 {
        assert!(!cluster.node(id).process().has_ended(), "node {id} lives");
        let status = until("the status, with every other place taken", || {
            admin::get(cluster.endpoint(id), "/v1/status").ok()
        });
        assert_eq!(status["node"], id);
        let log = cluster.node(id).log();
        assert!(
            log.contains("allows only") && log.contains("too many connections"),
            "the log says how many clients there may be"
        );
    }
}

#[test]
fn a_limit_without_room_for_clients_ends_the_start() {
    let mut cluster = Cluster::new(&[1], "");
    cluster.node(1).limit_open_files("-n 256");
    let (code, said) = cluster.node(1).refused();
    assert!(
        code == Some(1)
            && said.contains("the open file limit is 256, but the node needs")
            && said.contains("LimitNOFILE="),
        "{said}"
    );
}

/// Asks for a path, and leaves the connection open; `None` if it is closed without an answer.
fn ask(endpoint: &str, method: &str, path: &str) -> Option<(TcpStream, String)> {
    let mut stream = TcpStream::connect(endpoint).unwrap();
    write!(stream, "{method} {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").ok()?;
    let mut answer = [0; 512];
    let length = stream.read(&mut answer).ok().filter(|length| *length > 0)?;
    Some((stream, String::from_utf8_lossy(&answer[..length]).into_owned()))
}

/// Method: connections from this machine take its own places, too, so that it is like any other.
#[test]
fn health_and_metrics_answer_when_every_place_is_taken() {
    let cluster = Cluster::new(&[1], "[limits]\nmax_connections = 16").start_steady();
    let endpoint = cluster.endpoint(1);
    until("the first read", || admin::text(endpoint, "/health").ok());
    let mut held = Vec::new();
    let mut stalled = until("a request that gets no ordinary place", || {
        held.extend(std::iter::from_fn(|| ask(endpoint, "HEAD", "/livez")));
        let (stream, answer) = ask(endpoint, "GET", "/livez")?;
        held.push((stream, String::new()));
        answer.contains("connection: close").then(|| TcpStream::connect(endpoint).unwrap())
    });
    stalled.write_all(b"G").unwrap();
    for path in ["/livez", "/readyz", "/health", "/v1/status"] {
        admin::text(endpoint, path).unwrap();
    }
    let metrics = admin::text(endpoint, "/metrics").unwrap();
    for name in ["process_open_fds ", "process_cpu_seconds_total ", "_seconds_bucket{"] {
        assert!(metrics.contains(name), "{name} in {metrics}");
    }
    stalled.set_read_timeout(Some(crate::cluster::DEADLINE)).unwrap();
    assert_eq!(stalled.read(&mut [0]).unwrap(), 0, "who does not ask loses the place");
}

#[test]
fn a_soft_limit_is_raised() {
    let mut cluster = Cluster::new(&[1], "");
    cluster.node(1).limit_open_files("-Sn 256");
    bring_up(cluster.node(1));
    assert!(admin::metric(cluster.endpoint(1), "process_max_fds").unwrap() > 256.0);
}
