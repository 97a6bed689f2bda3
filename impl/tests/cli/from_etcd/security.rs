//! etcd's security settings take effect on a running member.

use super::{Member, Process, does, etcdctl, ours};
use roadstead::NodeId;
use roadstead_harness::{
    admin,
    cluster::{free_endpoint, roadstead, until},
};
use roadstead_net::tls::authority::{Authority, files};
use roadstead_tools::{Tool, require};
use serde_json::json;
use std::{
    fs::{self, File},
    io::{Read, Write},
    process::{Command, Stdio},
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
        ("--enable-grpc-gateway=false", Some("gateway is disabled")),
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
    assert!(put_as_json(&member.client, "v3").unwrap_err().contains("gateway is disabled"));
    assert!(etcdctl(&http, "get a").unwrap_err().contains("does not serve gRPC"));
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

fn start_with_file(dir: &TempDir, member: &Member, settings: &str) -> Process {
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
    Process(ours().current_dir(dir).arg("--config-file").arg(file).stderr(log).spawn().unwrap())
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

fn openssl(dir: &TempDir, line: &str) {
    let output = Command::new("openssl").current_dir(dir).args(line.split(' ')).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Writes `crl.pem`, which openssl makes a version 1 list.
fn revoke(dir: &TempDir, names: &[&str]) {
    fs::write(dir.path().join("index"), "").unwrap();
    fs::write(dir.path().join("ca.cnf"), "[ca]\ndatabase = index").unwrap();
    let ca = "ca -config ca.cnf -name ca -md sha256 -cert ca.pem -keyfile ca-key.pem";
    names.iter().for_each(|name| openssl(dir, &format!("{ca} -revoke {name}.pem")));
    openssl(dir, &format!("{ca} -gencrl -crldays 1 -out crl.pem"));
}

#[test]
#[ignore = "needs curl and openssl"]
fn a_revocation_locks_out_new_and_open_connections() {
    require(Tool::TlsClients);
    let (dir, node) = (certificates(), free_endpoint());
    revoke(&dir, &[]);
    let member = Member::new(dir.path(), "a");
    let _member = start_with_file(&dir, &member, "client-crl-file: crl.pem");
    let config = dir.path().join("node.toml");
    let tls = "cert = 'node.pem', key = 'node-key.pem', ca = 'ca.pem', crl = 'crl.pem'";
    let text =
        format!("node = 1\ncluster = 'c'\ndata = 'n'\nlisten.addr = '{node}'\ntls = {{{tls}}}");
    fs::write(&config, text).unwrap();
    let embedded = roadstead::config::NodeConfig::load(&config).unwrap();
    let options = roadstead::NodeOptions::from(embedded);
    assert!(options.listeners.policy.crl.unwrap().ends_with("crl.pem"));
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    let _node = Process(
        command.args(["node", "--config"]).arg(config).stderr(Stdio::null()).spawn().unwrap(),
    );

    let connect = |endpoint: &str, name: &str| {
        let line =
            format!("s_client -quiet -connect {endpoint} -cert {name}.pem -key {name}-key.pem");
        let mut command = Command::new("openssl");
        command.current_dir(&dir).args(line.split(' ')).stderr(Stdio::null());
        Process(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
    };
    let is_served = |Process(client): &mut Process| {
        let request = b"HEAD /livez HTTP/1.1\r\nhost: localhost\r\n\r\n";
        client.stdin.as_mut().unwrap().write_all(request).is_ok()
            && client.stdout.as_mut().unwrap().read(&mut [0; 4096]).unwrap() > 0
    };
    let endpoints = [&member.client, &node];
    let mut open = endpoints.map(|endpoint| {
        until("the start", || {
            let mut client = connect(endpoint, "other");
            is_served(&mut client).then_some(client)
        })
    });
    // A failed renewal must not hold the list back.
    fs::write(dir.path().join("node.pem"), "damaged").unwrap();
    revoke(&dir, &["other"]);
    for client in &mut open {
        until("the disconnect", || (!is_served(client)).then_some(()));
    }
    fs::write(dir.path().join("crl.pem"), "damaged").unwrap();
    let log = || fs::read_to_string(member.data.with_extension("log")).unwrap();
    until("the error", || log().contains("keeping the previous revocation list").then_some(()));
    for endpoint in endpoints {
        assert_eq!(
            ["allowed", "other"].map(|it| is_served(&mut connect(endpoint, it))),
            [true, false]
        );
    }
}

#[test]
#[ignore = "needs curl and openssl"]
fn a_revocation_ends_a_peer_link() {
    require(Tool::TlsClients);
    let (dir, metrics) = (certificates(), free_endpoint());
    revoke(&dir, &[]);
    let [a, b] = ["a", "b"].map(|name| Member::new(dir.path(), name));
    let cluster = format!("initial-cluster: a=https://{},b=https://{}", a.peer, b.peer);
    let settings =
        format!("{cluster}\nlisten-metrics-urls: http://{metrics}\npeer-crl-file: crl.pem");
    let _running = [start_with_file(&dir, &a, &settings), start_with_file(&dir, &b, &cluster)];
    until("a leader", || admin::text(&metrics, "/health").ok());
    revoke(&dir, &["node"]);
    until("the refusal", || {
        admin::text(&metrics, "/v1/status").ok().filter(|it| it.contains("is revoked"))
    });
}

/// Starts either system with authentication enabled.
fn start_with_tokens(
    mut program: Command,
    dir: &TempDir,
    name: &str,
    tokens: &str,
) -> (String, Process) {
    let member = Member::new(dir.path(), name);
    program.current_dir(dir);
    let flags = format!("--bcrypt-cost 4 --auth-token={tokens}");
    let running = member.start(program, &[&member], &flags);
    until("a leader", || put_as_json(&member.client, "v3").ok());
    for (path, body) in [
        ("user/add", json!({ "name": "root", "password": "pw" })),
        ("user/grant", json!({ "user": "root", "role": "root" })),
        ("enable", json!({})),
    ] {
        admin::send(&member.client, "POST", &format!("/v3/auth/{path}"), &body).unwrap();
    }
    (member.client, running)
}

fn login(endpoint: &str) -> Option<String> {
    let body = json!({ "name": "root", "password": "pw" });
    let response = admin::send(endpoint, "POST", "/v3/auth/authenticate", &body).ok()?;
    Some(response["token"].as_str()?.to_owned())
}

#[test]
fn an_empty_auth_token_disables_logins() {
    let dir = TempDir::new().unwrap();
    for (name, tokens) in [("a", ""), ("b", "simple")] {
        let (endpoint, _running) = start_with_tokens(ours(), &dir, name, tokens);
        assert_eq!(login(&endpoint).is_none(), tokens.is_empty());
        assert!(put_as_json(&endpoint, "v3").is_err());
    }
}

#[test]
#[ignore = "needs etcd"]
fn tokens_are_interchangeable_with_those_of_etcd() {
    require(Tool::Etcd);
    require(Tool::TlsClients);
    let dir = TempDir::new().unwrap();
    let accepts = |endpoint: &str, token: &str| {
        let line = format!(
            "-f -m 30 --noproxy * -H authorization:{token} -d {{}} {endpoint}/v3/auth/user/list"
        );
        Command::new("curl").args(line.split(' ')).output().unwrap().status.success()
    };
    for (method, generate, public) in [
        ("HS256", "rand -out key 32", ""),
        ("RS256", "genrsa -traditional -out key 2048", ""),
        ("PS384", "req -x509 -newkey rsa:2048 -nodes -subj /CN=a -keyout key -out cert", "cert"),
        ("ES256", "ecparam -genkey -noout -name prime256v1 -out key", ""),
        ("ES512", "ecparam -genkey -noout -name secp521r1 -out key", ""),
    ] {
        openssl(&dir, generate);
        let tokens = format!("jwt,sign-method={method},priv-key=key,pub-key={public}");
        let [(a, _a), (b, _b)] = [("ours", ours()), ("etcd", roadstead_tools::etcd())]
            .map(|(name, it)| start_with_tokens(it, &dir, &format!("{name}-{method}"), &tokens));
        let [own, of_etcd] = [&a, &b].map(|it| login(it).unwrap());
        assert!(accepts(&a, &own) && accepts(&a, &of_etcd) && accepts(&b, &own), "{method}");
        let [(message, _), (_, signature)] =
            [&own, &of_etcd].map(|it| it.rsplit_once('.').unwrap());
        assert!(!accepts(&a, &format!("{message}.{signature}")), "{method}");
    }
}
