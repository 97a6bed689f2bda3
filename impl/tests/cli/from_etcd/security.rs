//! etcd's security settings take effect on a running member.

use super::{Member, Running, does, etcdctl, ours};
use roadstead::{
    NodeId,
    tls::authority::{Authority, files},
};
use roadstead_harness::{
    admin,
    cluster::{free_endpoint, roadstead, until},
};
use roadstead_tools::{Tool, require};
use serde_json::json;
use std::{
    fs::{self, File},
    process::Command,
};
use tempfile::TempDir;

fn put_as_json(endpoint: &str, prefix: &str) -> Result<(), String> {
    let response =
        admin::send(endpoint, "POST", &format!("/{prefix}/kv/put"), &json!({ "key": "YQ==" }));
    response.map(drop).map_err(|error| error.to_string())
}

#[test]
fn flags_close_the_json_gateway() {
    // The requests name the host `localhost`.
    for (flag, error) in [
        ("--enable-grpc-gateway=false", Some("disables JSON")),
        ("--host-whitelist db.example", Some("not in --host-whitelist")),
        ("--host-whitelist localhost --enable-grpc-gateway", None),
        ("--host-whitelist db.example,*", None),
    ] {
        let (dir, metrics) = (TempDir::new().unwrap(), free_endpoint());
        let member = Member::new(dir.path(), "a");
        let _running = member.start(
            ours(),
            &[&member],
            &format!("{flag} --listen-metrics-urls http://{metrics}"),
        );
        until("a leader", || admin::text(&metrics, "/health").ok());
        for prefix in ["v3", "v3beta"] {
            let put = || put_as_json(&member.client, prefix);
            match error {
                Some(error) => assert!(put().unwrap_err().contains(error), "{flag}"),
                None => until(flag, || put().ok()),
            }
        }
    }
}

#[test]
#[ignore = "needs etcdctl"]
fn http_urls_and_the_bcrypt_cost_take_effect() {
    require(Tool::Etcdctl);
    let (dir, http) = (TempDir::new().unwrap(), free_endpoint());
    let member = Member::new(dir.path(), "a");
    let flags = format!("--listen-client-http-urls http://{http} --bcrypt-cost 5");
    let _running = member.start(ours(), &[&member], &flags);
    until("a write", || put_as_json(&http, "v3").ok());
    assert!(put_as_json(&member.client, "v3").unwrap_err().contains("disables JSON"));
    assert!(etcdctl(&http, "get a").unwrap_err().contains("serves no gRPC"));
    let native = |endpoint| {
        let get = ["kv", "get", "a", "--group", "1", "--timeout", "1", "--endpoints", endpoint];
        roadstead(&get).status.success()
    };
    until("a native read", || native(&member.client).then_some(()));
    assert!(!native(&http));

    let file = dir.path().join("snapshot");
    does(&member.client, "user add ada:pw");
    does(&member.client, &format!("snapshot save {}", file.display()));
    assert!(fs::read(file).unwrap().windows(7).any(|it| it == b"$2a$05$"));
}

/// Writes `ca.pem`, `node.pem` and certificates for two clients.
fn certificates() -> TempDir {
    let (dir, ca) = (TempDir::new().unwrap(), Authority::new().unwrap());
    for (name, signed) in [
        ("ca", ca.own()),
        ("node", ca.node(NodeId(1), &["127.0.0.1".to_owned()], 1).unwrap()),
        ("allowed", ca.client("api server", 1).unwrap()),
        ("other", ca.client("api", 1).unwrap()),
    ] {
        let (cert, key) = files(dir.path(), name);
        fs::write(cert, signed.cert).unwrap();
        fs::write(key, signed.key).unwrap();
    }
    dir
}

fn start_with_file(dir: &TempDir, member: &Member, settings: &str) -> Running {
    let Member { name, peer, client, .. } = member;
    let text = format!(
        "name: {name}\nlisten-peer-urls: https://{peer}\nlisten-client-urls: https://{client}\n\
         initial-advertise-peer-urls: https://{peer}\n\
         x: &files {{cert-file: node.pem, key-file: node-key.pem, trusted-ca-file: ca.pem}}\n\
         client-transport-security: *files\npeer-transport-security: *files\n{settings}"
    );
    let [file, log] = ["yml", "log"].map(|it| member.data.with_extension(it));
    fs::write(&file, text).unwrap();
    let log = File::create(log).unwrap();
    Running(ours().current_dir(dir).arg("--config-file").arg(file).stderr(log).spawn().unwrap())
}

#[test]
#[ignore = "needs curl and openssl"]
fn tls_settings_of_the_file_restrict_clients() {
    require(Tool::TlsClients);
    let dir = certificates();
    let member = Member::new(dir.path(), "a");
    let settings = "tls-max-version: TLS1.2\n\
                    client-transport-security: {<<: *files, allowed-cn: [api server]}";
    let _running = start_with_file(&dir, &member, settings);
    let succeeds = |program, line: String| {
        let output = Command::new(program).current_dir(&dir).args(line.split_whitespace()).output();
        output.unwrap().status.success()
    };
    let probe = |options: &str| {
        succeeds(
            "curl",
            format!(
                "-f -m 30 --noproxy * --cacert ca.pem {options} https://{}/health",
                member.client
            ),
        )
    };
    let allowed = "--cert allowed.pem --key allowed-key.pem";
    until("a leader", || probe(allowed).then_some(()));
    for options in ["", "--cert other.pem --key other-key.pem", &format!("{allowed} --tlsv1.3")] {
        assert!(!probe(options), "{options}");
    }
    let put = |endpoint: &str| {
        let options = format!("--timeout 1 --cacert ca.pem {allowed} --endpoints {endpoint}");
        succeeds(env!("CARGO_BIN_EXE_roadstead"), format!("kv put a b --group 1 {options}"))
    };
    until("a native write", || put(&member.client).then_some(()));
    assert!(!put(&member.peer));
}

#[test]
fn a_dialled_peer_must_be_in_the_allow_list() {
    let (dir, metrics) = (certificates(), free_endpoint());
    let [a, b] = ["a", "b"].map(|name| Member::new(dir.path(), name));
    let settings = format!(
        "initial-cluster: a=https://{},b=https://{}\nlisten-metrics-urls: http://{metrics}\n\
         peer-transport-security: {{<<: *files, allowed-cn: [some-other-name]}}",
        a.peer, b.peer
    );
    let _a = start_with_file(&dir, &a, &settings);
    let status = || admin::text(&metrics, "/v1/status").ok();
    until("the start", status);
    // It knows no peer, so it never dials.
    let _b = start_with_file(&dir, &b, "");
    until("the refusal", || status().filter(|it| it.contains("some-other-name")));
}
