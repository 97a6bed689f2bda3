//! `roadstead tenant`, and the files that it writes.

use crate::support::{Client, Fixture, until};
use roadstead::config::NodeConfig;
use roadstead_harness::cluster::free_endpoint;
use roadstead_net::tls::authority::{self, Authority};
use serde_json::json;
use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Child, Command, Stdio},
};

const FILES: [&str; 4] = ["ca.pem", "client-key.pem", "client.pem", "env"];

fn files(dir: &Path) -> BTreeMap<String, String> {
    let read = |it: fs::DirEntry| {
        (it.file_name().into_string().unwrap(), fs::read_to_string(it.path()).unwrap())
    };
    fs::read_dir(dir).unwrap().map(Result::unwrap).map(read).collect()
}

fn can_write(client: &Client) -> bool {
    client.http(1, "POST", "/v3/kv/put", r#"{"key": "YQ=="}"#).0 == 200
}

#[test]
fn create_converges_and_overwrites_nothing() {
    let fixture = Fixture::start(1);
    let (create, dir) =
        ("tenant create acme --quota 1GiB --rate 500 --out acme/", fixture.path("acme"));

    let error_without = |words: &str, variables: &[&str]| {
        let mut command = fixture.command(words);
        for variable in variables {
            command.env_remove(format!("ROADSTEAD_{variable}"));
        }
        String::from_utf8(command.output().unwrap().stderr).unwrap()
    };
    let error = error_without("tenant suspend acme", &["CERT", "KEY"]);
    assert!(error.contains("because it manages tenants"), "{error}");

    // Interrupted before the request, the command has published nothing.
    let (nobody, node) = (free_endpoint(), fixture.cluster.endpoint(1));
    fixture.refuses(
        &format!("{create} --endpoints {nobody} --client-endpoints {node}"),
        "failed to reach any endpoint",
    );
    assert_eq!(Vec::from_iter(files(&dir).into_keys()), [".pending.pem"]);
    let pending = fs::read_to_string(dir.join(".pending.pem")).unwrap();

    assert_eq!(fixture.json(create)["changed"], true);
    let written = files(&dir);
    assert_eq!(Vec::from_iter(written.keys()), FILES);
    assert!(pending.ends_with(&written["client-key.pem"]));
    assert_eq!(dir.join("client-key.pem").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(can_write(&fixture.client("acme")));

    // Interrupted after the request, before each of its files.
    let order = ["client-key.pem", "client.pem", "ca.pem", "env"];
    for done in 0..=order.len() {
        order[done..].iter().for_each(|file| fs::remove_file(dir.join(file)).unwrap());
        fs::write(dir.join(".pending.pem"), &pending).unwrap();
        assert_eq!(fixture.json(create)["changed"], false);
        assert_eq!(files(&dir), written, "after {done} files");
    }

    fs::write(dir.join("env"), "edited").unwrap();
    let edited = files(&dir);
    fixture.does(create);
    fixture.refuses("tenant create acme --out again", "already exists");
    assert!(!fixture.path("again").exists());
    fixture.refuses("tenant create other --out acme", "is for tenant acme, not other");
    fixture.refuses("tenant create other --out tls", "client.pem");
    fixture.refuses("tenant show other", "no such tenant");

    // The old certificate stays invalid: after a deletion, a purge, and a new tenant of that name.
    fixture.refuses("tenant delete acme", "add --yes");
    for step in ["delete acme --yes", "delete acme --yes --purge", "create acme --out new"] {
        fixture.does(&format!("tenant {step}"));
        fixture.refuses(create, "deleted tenant");
        fixture.refuses("tenant cert issue acme --out acme", "deleted tenant");
        assert!(!can_write(&fixture.client("acme")));
    }
    assert_eq!(files(&dir), edited);

    let set = fixture.json("tenant set acme --quota 1.5GB --watches unlimited --rate 20/s");
    let limits = ["quota_bytes", "watches", "rate"].map(|it| &set["tenant"]["limits"][it]);
    assert_eq!(json!(limits), json!([1_500_000_000, null, 20]));
    for (line, why) in [
        ("set acme", "--quota"),
        ("set acme --rate 0", "or `unlimited`"),
        ("set acme --quota 1,5G", "such as 512MiB"),
        ("create Acme_1", "DNS label"),
        ("delete acme --yes --grace 30", "with a unit"),
    ] {
        fixture.refuses(&format!("tenant {line}"), why);
    }
}

#[test]
fn certificates_are_issued_rotated_registered_and_revoked() {
    let fixture = Fixture::with(1, "[admin]\ntoken = \"a-token-for-the-commands\"");
    fixture.does("operator add client --certificate --token a-token-for-the-commands");
    let root = fixture.create("acme", "");
    env_is_literal_and_holds_no_operator_secret(&fixture);
    own_certificates_are_read_however_they_were_saved(&fixture);

    fixture.does("tenant cert issue acme --common-name ada --out ada");
    fixture.refuses("tenant cert issue acme --out ada", "of user \"ada\"");
    assert!(fixture.does("tenant cert rotate acme ada").contains("user ada, valid until"));
    let (new, mut old) = (fixture.client("ada"), fixture.anonymous());
    old.identity = Some(authority::files(&fixture.path("ada"), "previous"));
    assert_eq!([&new, &old].map(can_write), [true, true]);
    fixture.refuses("tenant cert rotate acme ada", "cert revoke acme ada/previous.pem");
    fixture.does("tenant cert revoke acme ada/previous.pem");
    assert_eq!([&new, &old].map(can_write), [true, false]);

    let shown = fixture.does("tenant show acme");
    let (fingerprint, _) = shown.lines().find_map(|line| line.split_once(" ada ")).unwrap();
    fixture.does(&format!("tenant cert revoke acme {fingerprint}"));
    fixture.refuses("tenant cert issue acme --common-name ada --out ada", "revoked");
    fixture.refuses("tenant cert rotate acme ada", "revoked");
    assert_eq!([&new, &root].map(can_write), [false, true]);

    // Beside tenants, even commands that only read need credentials.
    for line in ["group list", "group show 1", "node list", "tenant list"] {
        let mut command = fixture.command(line);
        command.env_remove("ROADSTEAD_CERT").env_remove("ROADSTEAD_KEY");
        assert!(!command.output().unwrap().status.success(), "{line}");
        let output = command.env("ROADSTEAD_TOKEN", "a-token-for-the-commands").output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }
    assert!(fixture.does("group list").contains("tenant acme"));
    let group = &fixture.json("tenant show acme")["tenant"]["group"];
    fixture.refuses(&format!("group remove {group}"), "roadstead tenant delete acme");
    fixture.refuses(&format!("kv get a --group {group}"), "cannot reach a tenant");
}

fn env_is_literal_and_holds_no_operator_secret(fixture: &Fixture) {
    let (tls, name) = (files(&fixture.path("tls")), "it's \"$HOME\" `pwd`");
    fs::write(fixture.path("bundle.pem"), tls["ca-key.pem"].clone() + &tls["ca.pem"]).unwrap();
    let mut issue = fixture.command("tenant cert issue acme --cacert bundle.pem --out");
    assert!(issue.arg(name).output().unwrap().status.success());
    let script = r#". "$0"/env && cat "$ETCDCTL_CACERT" && printenv ETCDCTL_ENDPOINTS"#;
    let shell = Command::new("sh").args(["-c", script]).arg(fixture.path(name)).output().unwrap();
    let expected = format!("{}https://{}\n", tls["ca.pem"], fixture.cluster.endpoint(1));
    assert_eq!(String::from_utf8_lossy(&shell.stdout), expected);
}

fn own_certificates_are_read_however_they_were_saved(fixture: &Fixture) {
    let ca = Authority::new().unwrap();
    let issue = |name: &str, days| ca.tenant(&name.parse().unwrap(), "app", days).unwrap();
    let (own, add) = (issue("acme", 1), "tenant cert add acme saved");
    own.save(&fixture.path(""), "client").unwrap();
    assert!(!can_write(&fixture.client("")));
    let windows = format!("\u{feff}{}", own.cert.replace('\n', "\r\n"));
    let variants: [Vec<u8>; 5] = [
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        own.cert.replace('\n', " \n    ").into(),
        own.cert.replace('\n', "").into(),
        [b"subject=M\xfcller\n", own.cert.as_bytes()].concat(),
        format!("{}{}{}", own.key, own.cert, ca.own().cert).into(),
    ];
    for (index, content) in variants.iter().enumerate() {
        fs::write(fixture.path("saved"), content).unwrap();
        assert_eq!(fixture.json(add)["changed"], index == 0);
    }
    assert!(can_write(&fixture.client("")));
    for (content, why) in [
        (issue("acme", -1).cert, "has expired"),
        (issue("other", 1).cert, "is for tenant other"),
        (ca.client("app", 1).unwrap().cert, "roadstead://tenant/"),
        (own.key, "no complete PEM certificate"),
    ] {
        fs::write(fixture.path("saved"), content).unwrap();
        fixture.refuses(add, why);
    }
}

/// A `roadstead dev`. Its nodes stop with it.
struct Dev(Child);

impl Drop for Dev {
    fn drop(&mut self) {
        let _ = self.0.kill(); // it may have exited
        let _ = self.0.wait();
    }
}

fn roadstead(dir: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    command.current_dir(dir).env_clear().args(line.split_whitespace()).stdin(Stdio::null());
    command
}

#[test]
fn dev_needs_no_credentials_in_its_directory() {
    for (option, url) in [("--tls", "https://127.0.0.1"), ("", "http://acme.db.localhost")] {
        let (dir, port) = (tempfile::tempdir().unwrap(), roadstead_tools::free_ports(1));
        let (dir, log) = (dir.path(), dir.path().join("log"));
        let mut dev = roadstead(dir, &format!("dev --nodes 1 --groups 1 --port {port} {option}"));
        let _dev = Dev(dev.stdout(fs::File::create(&log).unwrap()).spawn().unwrap());
        until("dev to be ready", || fs::read_to_string(&log).unwrap().find("\nready: "));
        for line in ["tenant create acme --out acme/", "group list", "kv put hello world"] {
            let line = format!("{line} --endpoints 127.0.0.1:{port} --timeout 60");
            let output = roadstead(dir, &line).output().unwrap();
            assert!(output.status.success(), "{line}: {output:?}");
        }
        assert!(files(&dir.join("acme"))["env"].contains(&format!("ENDPOINTS={url}:{port}\n")));
    }
}

#[test]
fn cluster_init_configures_the_domain_and_certifies_it() {
    let dir = tempfile::tempdir().unwrap();
    let init = |domain: &str| {
        let line = format!("cluster init --nodes 127.0.0.1 --tls --tenant-domain {domain}");
        roadstead(dir.path(), &line).output().unwrap().status.success()
    };
    assert_eq!(["db.test", "db.test", "other.test"].map(init), [true, true, false]);
    let config = NodeConfig::load(&dir.path().join("cluster/n1/node.toml")).unwrap();
    assert_eq!(config.tenant_domain.unwrap().as_str(), "db.test");
    let tls = config.tls.unwrap();
    assert!(authority::is_usable(&tls.cert, &tls.key, &["acme.db.test".to_owned()], 1));
}

#[test]
fn a_public_tenant_needs_no_certificate_where_other_clients_do() {
    let fixture = Fixture::with(1, "clients = \"certificate\"");
    fixture.does("tenant create open --public");
    fixture.does("tenant create private");
    let anonymous = fixture.anonymous();
    let clients = [anonymous.named("open"), anonymous.named("private"), anonymous];
    assert_eq!(clients.each_ref().map(can_write), [true, false, false]);
}
