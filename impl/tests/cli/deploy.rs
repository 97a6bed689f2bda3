//! The steps of docs/operate/deploy.md, in a shell.

use roadstead_harness::cluster::{Around, Process, free_endpoint, until};
use roadstead_net::tls::authority::{Authority, Signed};
use roadstead_spec::NodeId;
use std::{fs, path::Path, process::Command};
use tempfile::TempDir;

/// The directories that `cluster init` wrote.
struct Site {
    dir: TempDir,
    addresses: Vec<String>,
}

impl Site {
    fn new(nodes: usize, options: &str) -> Self {
        let addresses = Vec::from_iter((0..nodes).map(|_| free_endpoint()));
        let site = Self { dir: TempDir::with_prefix("it's here").unwrap(), addresses };
        site.does(&format!(
            "roadstead cluster init --nodes {} {options}",
            site.addresses.join(",")
        ));
        site
    }

    fn start(&self) -> Vec<Process> {
        let nodes = Vec::from_iter((1..=self.addresses.len()).map(|id| {
            let home = self.dir.path().join(format!("n{id}"));
            fs::rename(self.dir.path().join(format!("cluster/n{id}")), &home).unwrap();
            Process::spawn(&home.join("node.toml"), &home.join("log"), &Around::default(), &[])
        }));
        until("the cluster", || self.run(". cluster/env && roadstead status").ok());
        nodes
    }

    /// All that a script prints; as an error if it fails.
    fn run(&self, script: &str) -> Result<String, String> {
        let programs = Path::new(env!("CARGO_BIN_EXE_roadstead")).parent().unwrap();
        let mut shell = Command::new("/bin/sh");
        shell.args(["-ec", script]).current_dir(&self.dir).env_clear().env("PATH", programs);
        let ended = shell.output().unwrap();
        let said = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
        if ended.status.success() { Ok(said) } else { Err(said) }
    }

    #[track_caller]
    fn does(&self, script: &str) -> String {
        self.run(script).unwrap()
    }

    #[track_caller]
    fn refuses(&self, script: &str, why: &str) {
        let said = self.run(script).unwrap_err();
        assert!(said.contains(why), "{script}: {said}");
    }
}

#[test]
fn a_new_cluster_requires_certificates_and_creates_a_tenant_without_a_warning() {
    let site = Site::new(3, "");
    let _nodes = site.start();
    let said = site.does(". cluster/env; roadstead tenant create acme --out acme/ --timeout 60");
    assert!(!said.contains("warning"), "{said}");
    site.does(". cluster/env; cd /; roadstead kv put a b --timeout 60");
    site.does("roadstead certs add cluster/tls --client app");
    let app =
        ". cluster/env; ROADSTEAD_CERT=cluster/tls/app.pem ROADSTEAD_KEY=cluster/tls/app-key.pem";
    for line in ["kv get a --group 1 --timeout 1", "cluster pause"] {
        site.run(&format!("{app} roadstead {line}")).unwrap_err();
    }
    let anonymous = ". cluster/env; unset ROADSTEAD_CERT ROADSTEAD_KEY";
    for script in [anonymous.to_owned(), format!("{anonymous} ROADSTEAD_CACERT")] {
        site.run(&format!("{script}; roadstead kv get a --group 1 --timeout 1")).unwrap_err();
    }
}

#[test]
fn plain_text_needs_insecure() {
    let site = Site::new(1, "--insecure");
    site.refuses("roadstead cluster init --nodes a --insecure --tls", "cannot be used with");
    site.refuses(
        &format!("roadstead cluster init --nodes {}", site.addresses[0]),
        "does not match",
    );
    let _nodes = site.start();
    site.does(". cluster/env; roadstead cluster pause --timeout 60");
}

#[test]
fn config_check_rejects_a_certificate_that_peers_would_reject() {
    let (site, check) = (Site::new(1, ""), "roadstead config check cluster/n1/node.toml");
    let (own, other) =
        (Authority::load(&site.dir.path().join("cluster/tls")).unwrap(), Authority::new().unwrap());
    let issue = |ca: &Authority, node, days| ca.node(NodeId(node), &[], days).unwrap();
    let install = |it: Signed| {
        fs::write(site.dir.path().join("cluster/n1/node.pem"), it.cert).unwrap();
        fs::write(site.dir.path().join("cluster/n1/node-key.pem"), it.key).unwrap();
    };
    for (files, why) in [
        (issue(&own, 1, -1), "expired at"),
        (issue(&own, 2, 1), "not issued for this node"),
        (issue(&other, 1, 1), "other nodes will reject"),
        (Signed { key: issue(&own, 1, 1).key, ..issue(&own, 1, 1) }, "does not match"),
    ] {
        install(files);
        site.refuses(check, why);
    }
    install(issue(&own, 1, 1));
    site.does(check);
}

#[test]
fn kv_stays_inside_the_tenant_whose_env_is_loaded() {
    let site = Site::new(1, "");
    let _nodes = site.start();
    site.does(". cluster/env; roadstead tenant create acme --out acme/ --timeout 60");
    let (operator, tenant) = (". acme/env; . cluster/env", ". cluster/env; . acme/env");
    let kv =
        |shell: &str, line: &str| site.does(&format!("{shell}; roadstead kv {line} --timeout 60"));

    // Each command prints what it does in a plain group, which has the same history.
    for line in [
        "put b 1",
        "put a 2 --json",
        "put b '' --prev-kv --json",
        "put 00ff 00ff --hex",
        "get b --rev 2",
        "get none --json",
        "get b --prefix --count-only",
        "range --sort-by mod --descending --limit 2 --json",
        "range a --keys-only --consistency stale",
        "del a c --prev-kv --json",
    ] {
        assert_eq!(kv(tenant, line), kv(operator, line), "{line}");
    }

    kv(tenant, "put card 4711");
    let dead_first =
        format!("{tenant}; ETCDCTL_ENDPOINTS=https://{},$ETCDCTL_ENDPOINTS", free_endpoint());
    for shell in [dead_first, format!("{tenant}; unset ROADSTEAD_TENANT")] {
        assert_eq!(kv(&shell, "get card"), "card\n4711\n");
    }
    for (script, why) in [
        ("roadstead kv get card --rev 99", "future revision"),
        ("roadstead kv get card --user ada:secret", "authentication is not enabled"),
        ("roadstead kv put card 1 --group 1", "--group does not apply"),
        ("roadstead kv put card 1 --endpoints localhost:1", "sets the endpoints"),
        ("roadstead kv history card", "etcdctl does the rest"),
        ("ETCDCTL_CERT=moved.pem roadstead kv put card 1", "check the paths"),
        (
            "ETCDCTL_CERT=$ROADSTEAD_CERT ETCDCTL_KEY=$ROADSTEAD_KEY roadstead kv put card 1",
            "selects it",
        ),
    ] {
        site.refuses(&format!("{tenant}; {script}"), why);
    }
    assert_eq!(kv(operator, "get card"), "");
}

#[test]
fn a_lost_cluster_returns_on_fewer_nodes_and_its_clients_keep_their_files() {
    let mut site = Site::new(3, "");
    let nodes = site.start();
    site.does(". cluster/env; roadstead tenant create acme --out acme/ --timeout 60");
    site.does(". acme/env; roadstead kv put key kept --timeout 60");
    site.does(". cluster/env; roadstead backup save all.backup --timeout 60");
    drop(nodes);
    for lost in ["n1", "n2", "n3"] {
        fs::remove_dir_all(site.dir.path().join(lost)).unwrap();
    }
    fs::rename(site.dir.path().join("cluster"), site.dir.path().join("old")).unwrap();
    site.addresses.truncate(1);
    let init = format!("roadstead cluster init --nodes {} --ca", site.addresses[0]);
    site.refuses(&format!("{init} acme"), "ca-key.pem");
    site.does(&format!("{init} old/tls; {init} old/tls"));
    site.refuses(&format!("roadstead certs init other; {init} other"), "does not match");
    let restore = "roadstead backup restore all.backup --config cluster/n1/node.toml";
    site.refuses(restore, "--members");
    site.does(&format!("{restore} --members 1"));
    let _nodes = site.start();
    assert!(site.does(". acme/env; roadstead kv get key --timeout 60").contains("kept"));
}
