//! Unix sockets, generated certificates, and the name `etcd`.

use super::{Process, ours};
use roadstead_harness::{
    admin,
    cluster::{free_endpoint, until},
};
use roadstead_tools::{Tool, require};
use std::{
    fs,
    os::unix::{
        fs::{PermissionsExt, symlink},
        net::{UnixListener, UnixStream},
    },
    process::{Command, Stdio},
};
use tempfile::TempDir;

fn member(dir: &TempDir, flags: &str) -> Command {
    let mut command = ours();
    command.current_dir(dir).args(flags.split_whitespace());
    command
}

fn start(dir: &TempDir, flags: &str) -> Process {
    Process(member(dir, flags).stderr(Stdio::null()).spawn().unwrap())
}

/// The body of a successful response.
fn curl(dir: &TempDir, line: &str) -> Option<String> {
    let mut command = Command::new("curl");
    command.current_dir(dir).args(["-f", "-m", "30", "--noproxy", "*"]).args(line.split(' '));
    let output = command.output().unwrap();
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
}

#[test]
#[ignore = "needs curl and openssl"]
fn a_cluster_grows_and_restarts_on_unix_sockets() {
    require(Tool::TlsClients);
    for (unix, http, tls) in
        [("unix", "http", ""), ("unixs", "https", "--auto-tls --peer-auto-tls")]
    {
        let dir = TempDir::new().unwrap();
        let start = |name: &str, more: &str| {
            let urls = format!(
                "--listen-client-urls {unix}://{name}.sock --listen-peer-urls {unix}://{name}:1"
            );
            start(&dir, &format!("--name {name} {urls} {tls} {more}"))
        };
        let post = |name: &str, path: &str, body: &str| {
            let options =
                format!("--unix-socket {name}.sock --cacert {name}.etcd/fixtures/client/cert.pem");
            until(path, || {
                curl(&dir, &format!("{options} -d {body} {http}://{name}.sock/v3/{path}"))
            })
        };
        let cluster = format!("--initial-cluster a={unix}://a:1");
        let a = start("a", &cluster);
        post("a", "kv/put", r#"{"key":"YQ=="}"#);
        let added = post("a", "cluster/member/add", &format!(r#"{{"peerURLs":["{unix}://b:1"]}}"#));
        assert!(added.contains(&format!("{unix}://a:1")), "{added}");
        let _b = start("b", &format!("{cluster},b={unix}://b:1 --initial-cluster-state existing"));
        assert!(post("b", "kv/range", r#"{"key":"YQ=="}"#).contains("YQ=="));

        // The killed process leaves its sockets behind.
        drop(a);
        let _a = start("a", "");
        post("a", "kv/put", r#"{"key":"Yg=="}"#);
        assert!(post("b", "kv/range", r#"{"key":"Yg=="}"#).contains("Yg=="));
    }
}

/// The member is in a network namespace, because it listens on every address.
#[test]
#[ignore = "needs namespaces and curl"]
fn a_wildcard_url_listens_on_every_family_that_the_host_has() {
    require(Tool::Networks);
    require(Tool::TlsClients);
    let without_ipv6 = "echo 1 > /proc/sys/net/ipv6/conf/all/disable_ipv6";
    for (setup, wildcard, hosts) in [
        ("true", "0.0.0.0", "127.0.0.1 [::1]"),
        ("echo 1 > /proc/sys/net/ipv6/bindv6only", "[::]", "127.0.0.1 [::1]"),
        (without_ipv6, "0.0.0.0", "127.0.0.1"),
    ] {
        let script = format!(
            "set -ef; ip link set lo up; {setup}
             \"$0\" etcd --listen-client-urls http://{wildcard}:2379 \
                 --listen-peer-urls http://{wildcard}:2380 &
             trap 'kill -KILL $!' EXIT
             for host in {hosts}; do for port in 2379 2380; do
                 curl -gfsS --noproxy '*' --retry 30 --retry-delay 1 --retry-connrefused \
                     http://$host:$port/livez
             done; done"
        );
        let (dir, mut shell) = (TempDir::new().unwrap(), Command::new("unshare"));
        shell.args(["-rn", "sh", "-c", &script, env!("CARGO_BIN_EXE_roadstead")]);
        let ended = shell.current_dir(&dir).output().unwrap();
        assert!(ended.status.success(), "{setup}: {}", String::from_utf8_lossy(&ended.stderr));
    }
}

#[test]
fn a_socket_replaces_neither_a_file_nor_a_live_socket() {
    let dir = TempDir::new().unwrap();
    let [file, live] = ["file", "live"].map(|it| dir.path().join(it));
    fs::write(&file, "data").unwrap();
    let _listener = UnixListener::bind(&live).unwrap();
    for (name, error) in [("file", "not a socket"), ("live", "in use")] {
        let flags = format!("--listen-peer-urls unix://a:1 --listen-client-urls unix://{name}");
        let log = String::from_utf8(member(&dir, &flags).output().unwrap().stderr).unwrap();
        assert!(log.contains(error), "{log}");
    }
    assert_eq!(fs::read(file).unwrap(), b"data");
    UnixStream::connect(live).unwrap();
}

#[test]
#[ignore = "needs curl and openssl"]
fn a_generated_certificate_is_kept_while_it_is_usable() {
    require(Tool::TlsClients);
    let (dir, client) = (TempDir::new().unwrap(), free_endpoint());
    let [cert, key] =
        ["cert.pem", "key.pem"].map(|it| dir.path().join("d/fixtures/client").join(it));
    let run = |more_urls: &str| {
        let urls = format!("--listen-peer-urls unix://a:1 --listen-client-urls https://{client}");
        let _running = start(&dir, &format!("--data-dir d --auto-tls {urls}{more_urls}"));
        let probe = format!("--cacert {} https://{client}/health", cert.display());
        until("a leader", || curl(&dir, &probe));
        assert_eq!(admin::text(&client, "/version").is_ok(), !more_urls.is_empty());
        fs::read(&cert).unwrap()
    };
    let first = run("");
    assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(run(&format!(",http://{client}")), first);
    fs::write(&key, "").unwrap();
    assert_ne!(run(""), first);
}

#[test]
fn under_the_name_etcd_the_version_is_that_of_the_api() {
    let (dir, client) = (TempDir::new().unwrap(), free_endpoint());
    let _running =
        start(&dir, &format!("--listen-peer-urls unix://a:1 --listen-client-urls http://{client}"));
    let served = until("the start", || admin::text(&client, "/version").ok());
    let link = dir.path().join("etcd");
    symlink(env!("CARGO_BIN_EXE_roadstead"), &link).unwrap();
    for flag in ["--version", "-version"] {
        let printed =
            String::from_utf8(Command::new(&link).arg(flag).output().unwrap().stdout).unwrap();
        let version = printed.lines().next().unwrap().strip_prefix("etcd Version: ").unwrap();
        assert!(served.contains(&format!("\"{version}\"")), "{served} {printed}");
    }
}
