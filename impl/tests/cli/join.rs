//! `roadstead node --join`.

use roadstead_harness::cluster::{Around, Cluster, Process, free_endpoint, until};
use std::{fs, path::PathBuf, process::Command};
use tempfile::TempDir;

const TOKEN: &str = "--token-file cluster/admin.token";

/// A cluster of `cluster init`, and addresses for further nodes.
struct Site {
    dir: TempDir,
    addresses: [String; 5],
    credentials: &'static str,
}

impl Site {
    fn new(nodes: usize, has_tls: bool) -> Self {
        let tls =
            "--cacert cluster/n1/ca.pem --cert cluster/n1/node.pem --key cluster/n1/node-key.pem";
        let (flag, credentials) = if has_tls { ("--tls", tls) } else { ("--insecure", "") };
        let addresses = [(); 5].map(|()| free_endpoint());
        let site = Self { dir: TempDir::new().unwrap(), addresses, credentials };
        site.run(&format!("cluster init --nodes {} {flag}", site.addresses[..nodes].join(",")))
            .unwrap();
        for id in 1..=nodes {
            site.edit(id, |it| it + "[timers]\nprofile = \"fast\"\n");
        }
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn edit(&self, id: usize, change: impl Fn(String) -> String) {
        let file = self.path(&format!("cluster/n{id}/node.toml"));
        fs::write(&file, change(fs::read_to_string(&file).unwrap())).unwrap();
    }

    fn run(&self, line: &str) -> Result<String, String> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
        let ended = command.args(line.split_whitespace()).current_dir(&self.dir).output().unwrap();
        let said = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
        if ended.status.success() { Ok(said) } else { Err(said) }
    }

    /// Repeats a command on a node until it succeeds and prints this.
    fn expect(&self, id: usize, line: &str, text: &str) -> String {
        let line = format!("{line} --endpoints {} {}", self.addresses[id - 1], self.credentials);
        until(&line, || self.run(&line).ok().filter(|it| it.contains(text)))
    }

    fn spawn(&self, id: usize, file: &str) -> Process {
        Process::spawn(&self.path(file), &self.path(&format!("{id}.log")), &Around::default(), &[])
    }

    fn founder(&self, id: usize) -> Process {
        self.spawn(id, &format!("cluster/n{id}/node.toml"))
    }

    /// Joins without a file. The node stops once it has started, since its stdin is closed.
    fn join(&self, id: usize, flags: &str) -> Result<String, String> {
        let (seed, own) = (&self.addresses[0], &self.addresses[id - 1]);
        self.run(&format!("node --exit-with-stdin --join {seed} --listen {own} {flags}"))
    }

    #[track_caller]
    fn refuses(&self, id: usize, flags: &str, why: &str) {
        let said = self.join(id, flags).unwrap_err();
        assert!(said.contains(why), "{said}");
        assert!(!self.path("roadstead-data").exists());
    }

    fn wait_for_log(&self, id: usize, text: &str) {
        let log = self.path(&format!("{id}.log"));
        until(text, || fs::read_to_string(&log).ok().filter(|it| it.contains(text)));
    }
}

#[test]
fn a_node_joins_with_its_certificate_and_recovers_a_lost_disk_without_the_catalog() {
    let site = Site::new(3, true);
    let [first, second, third] = [1, 2, 3].map(|id| site.founder(id));
    site.expect(1, "kv put order paid", "OK");
    let [seed, .., own, _] = &site.addresses;
    site.run(&format!("certs add cluster/tls --node 7 --host {}", own.split_once(':').unwrap().0))
        .unwrap();
    let client = "--cacert cluster/tls/ca.pem --cert cluster/tls/client.pem --key cluster/tls/client-key.pem";
    site.refuses(4, client, "does not identify exactly one node");
    let tls = "ca = 'cluster/tls/ca.pem'\ncert = 'cluster/tls/node-7.pem'\nkey = 'cluster/tls/node-7-key.pem'";
    let config = format!("join = '{seed}'\nadvertise = '{own}'\n[tls]\n{tls}");
    fs::write(site.path("new.toml"), config).unwrap();
    site.run("config check new.toml").unwrap();

    let joined = site.spawn(4, "new.toml");
    site.expect(4, "kv get order", "paid");
    let anonymous =
        format!("kv get order --timeout 1 --endpoints {own} --cacert cluster/tls/ca.pem");
    site.run(&anonymous).expect_err("it inherits the demand for client certificates");
    // The diagnosis has a time limit, which a busy machine can miss.
    let said = || format!("{:?}", site.run(&anonymous));
    assert!((0..10).any(|_| said().contains("requires a client certificate")), "{}", said());
    site.expect(1, "group add 2 --members 1,7 --consensus-protocol raft", "");
    site.expect(1, "kv put stock counted --group 2", "OK");

    drop((joined, second, third));
    fs::remove_dir_all(site.path("roadstead-data")).unwrap();
    let joined = site.spawn(4, "new.toml");
    site.wait_for_log(4, "has lost its disk");
    site.expect(4, "kv put stock recounted --group 2", "OK");

    drop((joined, first));
    let _alone = site.spawn(4, "new.toml");
    site.expect(4, "group list --json", "\"raft\"");
}

#[test]
#[ignore = "step slow-tests"]
fn a_cluster_that_has_grown_is_restored_offline_with_unchanged_files() {
    let site = Site::new(3, false);
    let founders = [1, 2, 3].map(|id| site.founder(id));
    site.expect(1, "kv put order paid", "OK");
    let [_, seed, _, own, _] = &site.addresses;
    let admin = "[admin]\ntoken_file = 'cluster/admin.token'";
    fs::write(site.path("new.toml"), format!("join = '{seed}'\nadvertise = '{own}'\n{admin}"))
        .unwrap();
    let joined = site.spawn(4, "new.toml");
    site.expect(4, "kv get order", "paid");
    site.expect(1, &format!("group add 2 --members 2,4 --consensus-protocol raft {TOKEN}"), "");
    site.expect(1, "kv put stock counted --group 2", "OK");
    site.expect(1, &format!("group members 1 replace 1 4 {TOKEN}"), "");
    site.expect(1, &format!("backup save all.backup {TOKEN}"), "");
    drop((founders, joined));

    for dir in ["cluster/n1/data", "cluster/n2/data", "cluster/n3/data", "roadstead-data"] {
        fs::remove_dir_all(site.path(dir)).unwrap();
    }
    let restore = |node: &str| site.run(&format!("backup restore all.backup {node}"));
    assert!(restore("--config new.toml").unwrap_err().contains("--id"));
    restore("--data-dir roadstead-data --id 4").unwrap();
    let _founders = [1, 2].map(|id| {
        restore(&format!("--config cluster/n{id}/node.toml")).unwrap();
        site.founder(id)
    });
    let _joined = site.spawn(4, "new.toml");
    for id in [1, 4] {
        assert!(site.expect(id, "kv get order", "").contains("paid"));
        assert!(site.expect(id, "kv get stock --group 2", "").contains("counted"));
    }
    let _empty = site.founder(3);
    site.expect(3, "kv get order --consistency stale", "paid");
    site.expect(1, &format!("group add 3 --members 1,3,4 --consensus-protocol raft {TOKEN}"), "");
    site.expect(1, "status", "");
}

#[test]
#[ignore = "step slow-tests"]
fn a_refused_join_changes_nothing() {
    let site = Site::new(1, false);
    let _founder = site.founder(1);
    site.expect(1, "kv put order paid", "OK");
    assert!(site.join(2, &format!("{TOKEN} --data two")).unwrap().contains("as node 2"));
    fs::write(site.path("wrong.token"), "not-the-admin-token").unwrap();
    assert!(!site.join(2, "--data two").unwrap().contains("joined"), "a restart needs no token");
    site.refuses(3, "", "pass the admin token");
    site.refuses(3, "--token-file wrong.token", "pass the admin token");
    site.refuses(3, "--token-file missing.token", "--token-file: admin.token_file: ");
    site.refuses(3, &format!("{TOKEN} --id 1"), "node id 1 is in use");
    site.refuses(3, &format!("{TOKEN} --id 2"), "node id 2 is in use");
    site.refuses(2, &format!("{TOKEN} --id 9"), "is in use by node 2");
    site.refuses(1, TOKEN, "cannot listen on");
    site.refuses(3, "--advertise 0.0.0.0:7400", "at which other nodes reach this one");
    site.refuses(3, &format!("{TOKEN} --advertise {}", site.addresses[4]), "cannot be reached at");
    site.refuses(3, &format!("{TOKEN} --data two --id 3"), "belongs to node 2");

    let mut other = Cluster::new(&[1], "").without_catalog();
    other.start_all();
    let line = format!(
        "node --exit-with-stdin --join {} --listen {}",
        other.endpoint(1),
        site.addresses[2]
    );
    assert!(site.run(&line).unwrap_err().contains("the cluster has no catalog"));
    other.kill_all();
    let data = other.nodes[0].data();
    site.refuses(3, &format!("{TOKEN} --data {}", data.display()), "belongs to another cluster");

    site.expect(1, &format!("node remove 2 {TOKEN}"), "");
    site.refuses(2, &format!("{TOKEN} --id 2"), "node 2 was removed");
    assert!(site.join(3, TOKEN).unwrap().contains("as node 3"));
}

#[test]
fn founders_with_empty_disks_do_not_found_the_cluster_again() {
    let site = Site::new(3, false);
    for id in 1..=3 {
        site.edit(id, |it| {
            format!("join = '{}'\n{}", site.addresses[0], it.replace("id = \"", "# "))
        });
    }
    let founders = [1, 2, 3].map(|id| site.founder(id));
    site.expect(1, "kv put order paid", "OK");
    site.expect(3, &format!("group digest 1 {TOKEN}"), "");
    site.expect(3, &format!("group add 2 --members 1,3 --consensus-protocol raft {TOKEN}"), "");
    site.expect(3, "kv put met yes --group 2", "OK");
    drop(founders);
    let _empty = [1, 2].map(|id| {
        fs::remove_dir_all(site.path(&format!("cluster/n{id}/data"))).unwrap();
        fs::remove_file(site.path(&format!("{id}.log"))).unwrap();
        site.founder(id)
    });
    site.wait_for_log(1, "waiting to join: node 3");
    let _survivor = site.founder(3);
    site.wait_for_log(1, "has lost its disk");
}

#[test]
fn mistakes_in_the_catalog_table_are_named() {
    for (old, new, why) in [
        ("founders = [1, 2, 3]", "founders = [1, 2]", "1, 3 or 5 distinct"),
        ("founders = [1, 2, 3]", "founders = [1, 2, 2]", "1, 3 or 5 distinct"),
        ("founders = [1, 2, 3]", "founders = [1, 2, 9]", "node 9 has no address"),
        ("[catalog]", "[catalog]\nreplace_after = '5ms'", "one second to ten years"),
        ("node = 1", "node = 1\nheader = 'legacy'", "does not support the cluster catalog"),
        ("[[group]]\nid = 1", "[[group]]\nid = 2147483646", "another id"),
        ("[[group]]", "[[group]]\nservice = 'roadstead.catalog'", "is not allowed"),
    ] {
        let site = Site::new(4, false);
        site.edit(1, |it| it.replace(old, new));
        let said = site.run("config check cluster/n1/node.toml").unwrap_err();
        assert!(said.contains(why), "{said}");
    }
}
