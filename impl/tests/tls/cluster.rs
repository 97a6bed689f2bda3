//! Three nodes that speak TLS with each other and with everybody else.

use crate::{Certificates, HOST};
use roadstead::{
    GroupId, GroupOptions, Launcher, NodeId, NodeOptions,
    client::{Client, ClientOptions, KvClient},
    node::StartError,
    service::kv::PutRequest,
    tls::{Demands, Protection, TlsError, TlsOptions},
};
use roadstead_harness::{cluster::roadstead, embedded::Nodes};
use roadstead_tools::{Tool, free_address, require};
use std::{
    fs,
    path::PathBuf,
    process::{Command, Stdio},
    time::Duration,
};

const GROUP: GroupId = GroupId::new(1).unwrap();
const PATIENCE: Duration = Duration::from_secs(30);

struct Cluster {
    certificates: Certificates,
    nodes: Nodes,
}

impl Cluster {
    async fn start() -> Self {
        let mut cluster = Self { certificates: Certificates::new(), nodes: Nodes::new(3) };
        for node in 1..=3 {
            cluster.start_node(NodeId(node)).await;
        }
        cluster
    }

    async fn start_node(&mut self, node: NodeId) {
        let options = NodeOptions {
            keys: None,
            groups: vec![GroupOptions::raft(GROUP, "kv", &self.nodes.ids())],
            tls: Some(self.certificates.options(node.0)),
            ..self.nodes.options(node)
        };
        self.nodes.launch(options).await;
    }

    /// The files of a client's certificate.
    fn identity(&self) -> (PathBuf, PathBuf) {
        let signed = self.certificates.authority.client("ada", 1).unwrap();
        self.certificates.write("ada", &signed)
    }
}

/// Goal: the whole way of a write, with everybody's identity proven. Method: three nodes on disk;
/// the leader ends and another one takes over.
#[tokio::test]
async fn three_nodes_elect_write_and_lose_their_leader() {
    let mut cluster = Cluster::start().await;
    let options = ClientOptions {
        timeout: PATIENCE,
        tls: Some(cluster.certificates.client("ada", 1)),
        ..ClientOptions::of(cluster.nodes.endpoints())
    };
    let kv = KvClient::new(Client::new(options).group(GROUP));
    kv.put(PutRequest::new("hello", "world")).await.unwrap();
    let leader = cluster.nodes.leader(1).await;
    cluster.nodes.stop_node(leader).await;
    kv.put(PutRequest::new("hello", "again")).await.unwrap();
    cluster.start_node(leader).await;
    assert_eq!(kv.get("hello").await.unwrap().as_deref(), Some(&b"again"[..]));
    let large = vec![7; 1 << 20];
    kv.put(PutRequest::new("large", large.clone())).await.unwrap();
    assert_eq!(kv.get("large").await.unwrap().unwrap(), large);
}

/// A command that waited for its timeout would fail this test.
#[tokio::test]
async fn commands_diagnose_wrong_tls_flags_promptly() {
    let (certificates, others, mut nodes) =
        (Certificates::new(), Certificates::new(), Nodes::new(2));
    let required = Protection::Certificate;
    let demands = Demands { clients: required, peers: required, admin: required };
    for (node, tls) in [(1, Some(TlsOptions { demands, ..certificates.options(1) })), (2, None)] {
        let options =
            NodeOptions { keys: None, groups: Vec::new(), tls, ..nodes.options(NodeId(node)) };
        nodes.launch(options).await;
    }
    let (endpoints, started) = (nodes.endpoints(), std::time::Instant::now());
    for (node, ca, expected) in [
        (0, None, "with --cacert FILE"),
        (0, Some(others.ca()), "check that --cacert is"),
        (0, Some(certificates.ca()), "client certificate"),
        (1, Some(certificates.ca()), "does not accept TLS"),
    ] {
        for command in ["status", "kv get a", "kv get a --group 1"] {
            let mut args = vec!["--timeout", "30", "--endpoints", &endpoints[node]];
            args.extend(ca.iter().flat_map(|it| ["--cacert", it.to_str().unwrap()]));
            args.extend(command.split(' '));
            let output = roadstead(&args);
            let explains = String::from_utf8_lossy(&output.stderr).contains(expected);
            assert!(explains && started.elapsed() < PATIENCE, "{args:?}: {output:?}");
        }
    }
}

#[tokio::test]
async fn commands_speak_tls() {
    let cluster = Cluster::start().await;
    let endpoints = cluster.nodes.endpoints().join(",https://");
    let endpoints = format!("https://{endpoints}");
    let (ca, (cert, key)) = (cluster.certificates.ca(), cluster.identity());
    let [ca, cert, key] = [&ca, &cert, &key].map(|file| file.to_str().unwrap());
    let trust = ["--timeout", "30", "--endpoints", &endpoints, "--cacert", ca];
    let own = [&trust[..], &["--cert", cert, "--key", key]].concat();
    let done = |args: &[&str], options: &[&str]| {
        let output = roadstead(&[args, options].concat());
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    done(&["kv", "put", "hello", "world", "--group", "1"], &trust);
    assert_eq!(done(&["kv", "get", "hello", "--value-only", "--group", "1"], &own), "world\n");
    done(&["status"], &trust);
    let add = ["group", "add", "9", "--members", "1,2,3", "--consensus-protocol", "raft"];
    let without_catalog = String::from_utf8(roadstead(&[&add[..], &own].concat()).stderr).unwrap();
    assert!(without_catalog.contains("`roadstead cluster adopt --yes`"), "{without_catalog}");
    done(&["cluster", "adopt", "--yes"], &own);
    let refused = roadstead(&[&add[..], &trust].concat());
    let words = String::from_utf8_lossy(&refused.stdout).into_owned()
        + &String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && words.contains("require a client certificate"), "{words}");
    done(&add, &own);
}

#[tokio::test]
#[ignore = "needs etcdctl"]
async fn etcdctl_speaks_tls() {
    require(Tool::Etcdctl);
    let cluster = Cluster::start().await;
    let endpoints = format!("https://{}", cluster.nodes.endpoints().join(",https://"));
    let (ca, (cert, key)) = (cluster.certificates.ca(), cluster.identity());
    let [ca, cert, key] = [&ca, &cert, &key].map(|file| file.to_str().unwrap());
    let etcdctl = |args: &[&str]| {
        let output = Command::new("etcdctl")
            .env("ETCDCTL_API", "3")
            .args(["--endpoints", &endpoints, "--cacert", ca, "--cert", cert, "--key", key])
            .args(args)
            .output()
            .unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert_eq!(etcdctl(&["put", "greeting", "hello"]), "OK\n");
    assert_eq!(etcdctl(&["get", "greeting", "--print-value-only"]), "hello\n");
}

/// Programs that know nothing of us verify a node, and are let in with their certificates.
#[tokio::test]
#[ignore = "needs curl and openssl"]
async fn other_programs_speak_tls() {
    require(Tool::TlsClients);
    let cluster = Cluster::start().await;
    let address = cluster.nodes.endpoints()[0].clone();
    let (ca, (cert, key)) = (cluster.certificates.ca(), cluster.identity());
    let [ca, cert, key] = [&ca, &cert, &key].map(|file| file.to_str().unwrap());
    let run = |program: &str, args: &[&str]| {
        let output = Command::new(program).args(args).stdin(Stdio::null()).output().unwrap();
        let words = String::from_utf8_lossy(&output.stdout).into_owned()
            + &String::from_utf8_lossy(&output.stderr);
        (output.status.code(), words)
    };
    let status = format!("https://{address}/v1/status");
    let curl = ["--silent", "--show-error", "--fail", "--max-time", "30"];
    let (code, body) = run("curl", &[&curl[..], &["--cacert", ca, &status]].concat());
    assert!(code == Some(0) && body.contains("\"node\":1"), "{code:?}: {body}");
    let (code, words) = run("curl", &[&curl[..], &[&status]].concat());
    assert_eq!(code, Some(60), "an authority that curl does not know: {words}");
    let snapshot = format!("https://{address}/v1/groups/1/snapshot");
    let change = [&curl[..], &["--request", "POST", "--cacert", ca, &snapshot]].concat();
    assert_eq!(run("curl", &change).0, Some(22), "it lacks a certificate");
    let (code, body) = run("curl", &[&change[..], &["--cert", cert, "--key", key]].concat());
    assert_eq!(code, Some(0), "{body}");

    let node = "node-1.roadstead.internal";
    let verify = ["-CAfile", ca, "-verify_return_error", "-verify_hostname", node];
    let shake = ["s_client", "-connect", &address, "-cert", cert, "-key", key];
    let (code, words) = run("openssl", &[&shake[..], &verify].concat());
    assert!(code == Some(0) && words.contains("Verify return code: 0 (ok)"), "{code:?}: {words}");
    assert!(words.contains("TLSv1.3"), "{words}");
}

/// Calls of gRPC need what `clients` asks for, as everything else of etcd's interface does.
#[tokio::test]
#[ignore = "needs curl and openssl"]
async fn grpc_needs_a_certificate_where_clients_do() {
    require(Tool::TlsClients);
    let certificates = Certificates::new();
    let address = free_address();
    let demands = Demands { clients: Protection::Certificate, ..Demands::STRICT };
    let options = NodeOptions {
        tls: Some(TlsOptions { demands, ..certificates.options(1) }),
        groups: vec![GroupOptions::raft(GROUP, "kv", &[NodeId(1)])],
        ..NodeOptions::in_memory(NodeId(1), address)
    };
    let _node = Launcher::bind(address, options).await.unwrap();
    let (cert, key) = certificates.write("ada", &certificates.authority.client("ada", 1).unwrap());
    // An empty `StatusRequest`, not compressed.
    let request = certificates.folder.path().join("request");
    fs::write(&request, [0; 5]).unwrap();
    let message = format!("@{}", request.display());
    let status = |identity: &[&str], body: &str| {
        let output = Command::new("curl")
            .args(["--silent", "--max-time", "30", "--http2", "--dump-header", "-", "--output"])
            .args(["/dev/null", "--header", "content-type: application/grpc", "--cacert"])
            .arg(certificates.ca())
            .args(identity)
            .args(["--data-binary", body])
            .arg(format!("https://{address}/etcdserverpb.Maintenance/Status"))
            .output()
            .unwrap();
        let headers = String::from_utf8(output.stdout).unwrap();
        let status = headers.lines().find_map(|line| line.strip_prefix("grpc-status: "));
        status.unwrap_or_else(|| panic!("{headers}{:?}", output.status)).trim().to_owned()
    };
    // Without a body: it would not be read, and curl 7 forgets an answer that comes before its body
    // has left.
    assert_eq!(status(&[], ""), "16", "unauthenticated");
    let [cert, key] = [&cert, &key].map(|file| file.to_str().unwrap());
    assert_eq!(status(&["--cert", cert, "--key", key], &message), "0");
}

/// Nothing that somebody wrote about TLS is passed over.
#[test]
fn half_of_the_options_is_an_error() {
    let certificates = Certificates::new();
    let ca = certificates.ca();
    let ca = ca.to_str().unwrap();
    for (options, expected) in [
        (&["--endpoints", "https://127.0.0.1:1"][..], "--cacert FILE"),
        (&["--cert", ca, "--key", ca], "--cacert FILE"),
        (&["--cacert", ca, "--cert", ca], "--cert and --key must be used together"),
        (&["--cacert", ca, "--endpoints", "http://127.0.0.1:1"], "use https://"),
        (&["--cacert", "/nonexistent"], "--cacert /nonexistent: No such file"),
        (&["--cacert", ca, "--cert", "/nonexistent", "--key", ca], "--cert /nonexistent: "),
        (&["--cacert", "/dev/null"], "contains no certificate"),
    ] {
        let output = roadstead(&[&["status"], options].concat());
        let words = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{options:?}: {words}");
        assert!(words.contains(expected), "{options:?}: {words}");
    }
}

/// A node whose files are wrong does not start, and says which file and what to do.
#[tokio::test]
async fn a_node_does_not_start_with_wrong_files() {
    let certificates = Certificates::new();
    let good = certificates.options(1);
    let other = certificates.authority.node(NodeId(2), &[HOST.to_owned()], 1).unwrap();
    let (cert, key) = certificates.write("other", &other);
    let missing = certificates.folder.path().join("missing.pem");
    let (strange_ca, _) = certificates.write("strange", &Certificates::new().authority.own());
    let mut cases = Vec::new();
    for (change, expected) in [
        (0, "missing.pem: No such file"),
        (1, "does not match the certificate in `cert`"),
        (2, "lacks the DNS name node-1.roadstead.internal and has node-2.roadstead.internal"),
        (3, "other nodes will reject this certificate: UnknownIssuer; check that"),
    ] {
        let mut options = good.clone();
        match change {
            0 => options.ca = missing.clone(),
            1 => options.key = key.clone(),
            3 => options.ca = strange_ca.clone(),
            _ => (options.cert, options.key) = (cert.clone(), key.clone()),
        }
        cases.push((options, expected));
    }
    for (tls, expected) in cases {
        let address = free_address();
        let options = NodeOptions { tls: Some(tls), ..NodeOptions::in_memory(NodeId(1), address) };
        let error = Launcher::bind(address, options).await.unwrap_err();
        assert_eq!(error.exit_code(), 2);
        assert!(error.to_string().contains(expected), "{error}");
        assert!(matches!(
            error,
            StartError::Tls(
                TlsError::Unreadable { .. }
                    | TlsError::Malformed { .. }
                    | TlsError::OtherNode { .. }
            )
        ));
    }
}
