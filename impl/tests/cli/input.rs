//! Files and options as people write them, and the commands that prepare a cluster.

use roadstead_harness::cluster::{Around, Cluster, Process, free_endpoint, until};
use std::{fs, path::Path, process::Command};
use tempfile::TempDir;

const CONFIG: &str = "node = 1\ncluster = \"test\"\ndata = \"data\"\n[listen]\naddr = \
                      \"127.0.0.1:7400\"\n[[group]]\nid = 1\nmembers = [1]\nconsensus_protocol = \
                      \"raft\"\n";

/// The exit code, and all that was said.
fn run(dir: &Path, line: &str, variables: &[(&str, &str)]) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    let ended = command
        .args(line.split(' '))
        .current_dir(dir)
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    (
        ended.status.code().unwrap(),
        String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap(),
    )
}

fn check(content: impl AsRef<[u8]>, variables: &[(&str, &str)]) -> (i32, String) {
    let dir = TempDir::new().unwrap();
    fs::write(dir.path().join("node.toml"), content).unwrap();
    run(dir.path(), "config check node.toml", variables)
}

#[test]
fn a_file_gives_the_clean_result_however_it_was_saved() {
    let clean = check(CONFIG, &[]);
    assert_eq!(
        clean,
        (
            0,
            "node.toml: valid; node 1 on 127.0.0.1:7400, data in data; peers: 0, groups: 1\n"
                .to_owned()
        )
    );
    let windows = format!("\u{feff}{}", CONFIG.replace('\n', "\r\n"));
    assert_eq!(check(&windows, &[]), clean);
    assert_eq!(
        check(Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes)), &[]),
        clean
    );
    for (written, typed) in [
        ("127.0.0.1:7400", " http://localhost:7400/ "),
        ("node = 1", "node = \"1\""),
        ("[1]", "\"1,\""),
        (
            "[listen]",
            "[timers]\nshutdown_ms = \"5s\"\n[storage]\nreserve_bytes = \"1GiB\"\n[listen]",
        ),
    ] {
        assert_eq!(check(CONFIG.replace(written, typed), &[]), clean, "{typed}");
    }
    assert!(
        check(CONFIG.replace("\"data\"", "\"~/data\""), &[("HOME", "/home/ada")])
            .1
            .contains("in /home/ada/data;")
    );
    assert!(check(CONFIG.replace("node = 1", "node =\u{a0}1"), &[]).1.contains("U+00A0"));
    let (code, said) = check([CONFIG.as_bytes(), b"# \xe9\n"].concat(), &[]);
    assert!(
        code == 2 && said.contains("node.toml") && said.contains("line 10 is not UTF-8"),
        "{said}"
    );
}

#[test]
fn variables_go_before_the_file_and_errors_name_them() {
    let variables = [
        ("ROADSTEAD_CONFIG_LISTEN_ADDR", ":7500"),
        ("ROADSTEAD_CONFIG_PEER", "[{ id = 2, addr = \"b:7400\" }]"),
        ("ROADSTEAD_CONFIG_DATA", ""),
    ];
    assert!(
        check(CONFIG, &variables)
            .1
            .ends_with("on 0.0.0.0:7500, data in data; peers: 1, groups: 1\n")
    );
    for name in ["ROADSTEAD_CONFIG_NODE", "ROADSTEAD_CONFIG_LISTEN_PORT"] {
        let (code, said) = check(CONFIG, &[(name, "zero")]);
        assert!(code == 2 && said.contains(name), "{said}");
    }
}

#[test]
fn only_a_first_start_in_plain_text_beyond_loopback_needs_insecure() {
    let config = CONFIG.replace("127.0.0.1:7400", &free_endpoint().replace("127.0.0.1", "0.0.0.0"));
    let variable = [("ROADSTEAD_CONFIG_LISTEN_INSECURE", "true")];
    for (flag, variables) in [(" --insecure", &[][..]), ("", &variable[..])] {
        let (dir, node) = (TempDir::new().unwrap(), "node --exit-with-stdin --config node.toml");
        fs::write(dir.path().join("node.toml"), &config).unwrap();
        let (code, said) = run(dir.path(), node, &[]);
        assert!(code == 2 && said.contains("--insecure"), "{said}");
        assert!(!dir.path().join("data").exists());
        assert_eq!(run(dir.path(), &format!("{node}{flag}"), variables).0, 0);
        assert_eq!(run(dir.path(), node, &[]).0, 0);
    }
}

#[test]
fn the_folders_of_cluster_init_form_a_cluster() {
    let (dir, nodes) = (TempDir::new().unwrap(), [(); 4].map(|()| free_endpoint()));
    let run = |line: &str| run(dir.path(), line, &[]);
    let init = format!("cluster init --nodes {}, --protocol pbft --tls", nodes.join(","));
    assert_eq!((run(&init).0, run(&init).0, run("cluster init --nodes a,b,c").0), (0, 0, 1));
    assert_eq!(run("cluster init --nodes a,b,c --protocol pbft --dir other").0, 2);
    assert_eq!([(); 2].map(|()| run("certs add cluster/tls --client ada").0), [0, 1]);
    let _nodes = [1, 2, 3, 4].map(|id| {
        let folder = dir.path().join(format!("cluster/n{id}"));
        Process::spawn(&folder.join("node.toml"), &folder.join("log"), &Around::default(), &[])
    });
    let ada = format!(
        "--endpoints {} --timeout 30s --cacert cluster/tls/ca.pem --cert \
                       cluster/tls/ada.pem --key cluster/tls/ada-key.pem",
        nodes[2]
    );
    let add = "operator add ada --certificate --cacert cluster/tls/ca.pem --cert \
               cluster/tls/client.pem --key cluster/tls/client-key.pem --endpoints";
    until("an operator", || (run(&format!("{add} {}", nodes[2])).0 == 0).then_some(()));
    assert_eq!(run(&format!("kv put a b {ada}")), (0, "OK\n".to_owned()));
    until("all nodes", || (run(&format!("group digest 1 {ada}")).0 == 0).then_some(()));
    for said in ["added", "was there already"] {
        assert_eq!(
            run(&format!("group add 5 --members 1,2,3,4, {ada}")).1.matches(said).count(),
            4
        );
    }
}

#[test]
fn a_node_of_cluster_init_takes_an_empty_directory_for_a_lost_disk() {
    let (dir, nodes) = (TempDir::new().unwrap(), [(); 3].map(|()| free_endpoint()));
    let at =
        |id: usize, line: &str| run(dir.path(), line, &[("ROADSTEAD_ENDPOINTS", &nodes[id - 1])]);
    let path = |id: usize, name| dir.path().join(format!("cluster/n{id}/{name}"));
    let start =
        |id| Process::spawn(&path(id, "node.toml"), &path(id, "log"), &Around::default(), &[]);
    assert_eq!(at(1, &format!("cluster init --insecure --nodes {}", nodes.join(","))).0, 0);
    let founders = [1, 2].map(start);
    until("a write", || (at(1, "kv put order paid").0 == 0).then_some(()));
    drop(founders);
    assert!(!path(1, "data/first-start").exists());
    fs::remove_dir_all(path(1, "data")).unwrap();

    // Node 3 has met nobody, so it would found the group again with an empty node 1.
    let _quorum = [1, 3].map(start);
    until("the fence", || at(1, "status").1.contains("start node 2").then_some(()));
    let _survivor = start(2);
    until("the write", || {
        at(1, "kv get order --consistency stale").1.contains("paid").then_some(())
    });
}

#[test]
fn cluster_init_creates_a_directory_that_must_be_moved_only_on_request() {
    for (flag, advice) in [("", "--create-data"), (" --create-data", "move its nID/data")] {
        let dir = TempDir::new().unwrap();
        let init = format!("cluster init --nodes 127.0.0.1 --data ../elsewhere{flag}");
        assert!(run(dir.path(), &init, &[]).1.contains(advice));
        let config = fs::read_to_string(dir.path().join("cluster/n1/node.toml")).unwrap();
        let is_created = dir.path().join("cluster/n1/data/first-start").exists();
        assert_eq!([config.contains("[storage]"), is_created], [!flag.is_empty(); 2]);
    }
}

#[test]
#[cfg(feature = "evm")]
fn a_new_genesis_takes_numbers_and_no_account_twice() {
    let cluster = Cluster::start(&[1], "");
    let (file, account) = (
        cluster.nodes[0].folder.join("genesis.toml"),
        "0x9d8A62f656a8d1615C1294fd71e9CFb3E4855A4F",
    );
    let once = format!("chain_id = 1\nhard_fork = \"osaka\"\n[balances]\n\"{account}\" = 1000\n");
    let add = format!(
        "group add 2 --members 1,2,3 --consensus-protocol raft --service contract --genesis {}",
        file.display()
    );
    fs::write(&file, format!("{once}\"{}\" = 5\n", account.to_lowercase())).unwrap();
    let (code, said) =
        run(Path::new("."), &format!("{add} --endpoints {}", cluster.endpoint(1)), &[]);
    assert!(code == 1 && said.contains("lines 4 and 5"), "{said}");
    fs::write(&file, once).unwrap();
    cluster.does(&add);
}
