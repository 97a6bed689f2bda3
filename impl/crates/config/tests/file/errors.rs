//! What a configuration may not say, and what the user is told about it.

use std::path::Path;

use roadstead_config::{ConfigError, LogLevel, NodeConfig, Sources, Timers};

const GOOD: &str = r#"node = 1
cluster = "test"
data = "data"

[listen]
addr = "127.0.0.1:7400"

[[peer]]
id = 2
addr = "127.0.0.1:7401"

[[peer]]
id = 3
addr = "127.0.0.1:7402"

[[group]]
id = 5
members = [3, 1, 2]
consensus_protocol = "Raft"
"#;

fn parse(text: &str) -> Result<NodeConfig, ConfigError> {
    NodeConfig::parse(Path::new("folder/n1.toml"), text)
}

/// One change to the good file, and the whole sentence that the user reads.
fn check(from: &str, to: &str, expected: &str) {
    assert_eq!(GOOD.matches(from).count(), 1, "{from:?} must be in the file once");
    let text = GOOD.replacen(from, to, 1);
    match parse(&text) {
        Ok(_) => panic!("accepted:\n{text}"),
        Err(error) => assert_eq!(error.to_string(), expected),
    }
}

fn append(more: &str, expected: &str) {
    check(
        "consensus_protocol = \"Raft\"\n",
        &format!("consensus_protocol = \"Raft\"\n{more}"),
        expected,
    );
}

#[test]
fn the_tenants_domain_is_checked() {
    let file = |domain| format!("{GOOD}[tenants]\ndomain = \"{domain}\"\n");
    let error = |domain| parse(&file(domain)).unwrap_err().to_string();
    assert!(error("*.db.example").contains("without a wildcard"));
    assert_eq!(parse(&file("db.example")).unwrap().tenant_domain.unwrap().as_str(), "db.example");
}

#[test]
fn the_good_file_is_good() {
    let config = parse(GOOD).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(config.data, Path::new("folder/data"));
    assert_eq!(config.groups.len(), 1);
    let group = &config.groups[0];
    assert_eq!(
        (group.id.get(), group.generation, group.service.as_str(), group.protocol.name()),
        (5, 1, "kv", "raft")
    );
    assert_eq!(group.members.iter().map(|member| member.0).collect::<Vec<_>>(), [1, 2, 3]);
}

#[test]
fn too_little_memory_is_refused_with_what_would_do() {
    check(
        "data = \"data\"\n",
        "data = \"data\"\nmemory_bytes = \"100MiB\"\n",
        "folder/n1.toml:4: memory_bytes: 104857600 conflicts with another setting: with these peers and [limits] \
         it must be at least \"201MiB\"",
    );
}

#[test]
fn a_rate_takes_a_unit_and_has_a_floor() {
    check(
        "data = \"data\"\n",
        "data = \"data\"\ncopy_bytes_per_second = \"1KiB\"\n",
        "folder/n1.toml:4: copy_bytes_per_second: \"1KiB\" is not allowed; allowed: a whole \
         number, 1048576 to 1099511627776",
    );
}

#[test]
fn a_priority_is_at_most_255() {
    check(
        "data = \"data\"\n",
        "data = \"data\"\npriority = 256\n",
        "folder/n1.toml:4: priority: 256 is not allowed; allowed: a whole number, 0 to 255",
    );
    append(
        "priority = 256\n",
        "folder/n1.toml:20: group 5: priority: 256 is not allowed; allowed: a whole number, 0 to \
         255",
    );
}

#[test]
fn keys_must_be_known() {
    check(
        "data = \"data\"\n",
        "data = \"data\"\ndatta = 3\n",
        "folder/n1.toml:4: datta: unknown key; allowed here: node, cluster, data, key, header, \
         max_cluster_version, \
         zone, priority, threads, memory_bytes, copy_bytes_per_second, join, advertise, listen, \
         peer, group, etcd, jwt, timers, limits, storage, tls, admin, log, backup, catalog, \
         tenants",
    );
    append(
        "[timers]\nheartbeat = 3\n",
        &format!(
            "folder/n1.toml:21: timers.heartbeat: unknown key; allowed here: profile, {}",
            timer_keys()
        ),
    );
    append(
        "[group.more]\n",
        "folder/n1.toml:20: [[group]] 1: more: unknown key; allowed here: id, generation, service, \
         genesis, genesis_sha256, members, consensus_protocol, priority",
    );
}

fn timer_keys() -> String {
    Timers::PARAMETERS.iter().map(|parameter| parameter.key).collect::<Vec<_>>().join(", ")
}

#[test]
fn required_keys_must_be_there() {
    check("node = 1\n", "", "folder/n1.toml:1: node: missing; add for example: node = 1");
    check(
        "cluster = \"test\"\n",
        "",
        "folder/n1.toml:1: cluster: missing; add for example: cluster = \"example\"",
    );
    check(
        "data = \"data\"\n",
        "",
        "folder/n1.toml:1: data: missing; add for example: data = \"data\"",
    );
    check(
        "[listen]\naddr = \"127.0.0.1:7400\"\n",
        "",
        "folder/n1.toml:1: listen.addr: missing; add for example: addr = \"0.0.0.0:7400\" under \
         [listen]",
    );
    check(
        "members = [3, 1, 2]\n",
        "",
        "folder/n1.toml:16: group 5: members: missing; add for example: members = [1, 2, 3]",
    );
}

#[test]
fn values_must_be_of_their_type_and_in_range() {
    check(
        "node = 1",
        "node = 0",
        "folder/n1.toml:1: node: 0 is not allowed; allowed: a whole number, 1 to 2147483647",
    );
    check(
        "node = 1",
        "node = true",
        "folder/n1.toml:1: node: true is not allowed; expected a whole number, 1 to \
         2147483647",
    );
    check(
        "id = 5",
        "id = -5",
        "folder/n1.toml:17: [[group]] 1: id: -5 is not allowed; allowed: a whole number, 0 to \
         2147483647",
    );
    check(
        "id = 5",
        "id = 2147483648",
        "folder/n1.toml:17: [[group]] 1: id: 2147483648 is not allowed; allowed: a whole number, 0 \
         to 2147483647",
    );
    check(
        "127.0.0.1:7400",
        "127.0.0.1:0",
        "folder/n1.toml:6: listen.addr: \"127.0.0.1:0\" is not allowed; allowed: IP:PORT, for \
         example 0.0.0.0:7400, with a port of 1 to 65535",
    );
    check(
        "127.0.0.1:7402",
        "nowhere",
        "folder/n1.toml:14: peer 3: addr: \"nowhere\" is not allowed; allowed: expected HOST:PORT, \
         for example 10.0.0.1:7400, node1.example:7400 or [::1]:7400, with a port of 1 to 65535",
    );
    append(
        "[timers]\nheartbeat_ms = 4\n",
        "folder/n1.toml:21: timers.heartbeat_ms: 4 is not allowed; allowed: a whole number, 5 to \
         60000",
    );
    append(
        "[limits]\nmax_entry_bytes = \"lots\"\n",
        "folder/n1.toml:21: limits.max_entry_bytes: the string \"lots\" is not allowed; expected a whole \
         number, 1024 to 67108864, or one with a unit, such as \"64MiB\"",
    );
    append(
        "[storage]\nthreads = 2\n",
        "folder/n1.toml:21: storage.threads: unknown key; allowed here: id, reserve_bytes; `threads` \
         goes at the top of the file, before the first table",
    );
    append(
        "[limits]\nmax_entry_bytes = 1e6\n",
        "folder/n1.toml:21: limits.max_entry_bytes: the number 1e6 is not allowed; expected a whole \
         number, 1024 to 67108864",
    );
    append(
        "[admin]\ntoken = \"short\"\n",
        "folder/n1.toml:21: admin.token: this token is not allowed; allowed: 16 to 256 printable \
         ASCII characters without spaces",
    );
    append(
        "[log]\nlevel = \"loud\"\n",
        "folder/n1.toml:21: log.level: \"loud\" is not allowed; allowed: \"error\", \"warn\", \
         \"info\", \"debug\" or \"trace\"",
    );
    append(
        "service = \"sql\"\n",
        "folder/n1.toml:20: group 5: service: \"sql\" is not allowed; allowed: \"kv\" or \
         \"contract\" or \"utxo\" or \"ledger\"",
    );
}

#[test]
fn settings_must_fit_each_other() {
    append(
        "[timers]\nheartbeat_ms = 400\n",
        "folder/n1.toml:20: timers.election_timeout_ms: 1000 conflicts with another setting: it must be at least 3 \
         times heartbeat_ms (400), or one lost heartbeat triggers an election",
    );
    append(
        "[limits]\napply_queue_bytes = 1048576\n",
        "folder/n1.toml:21: limits.apply_queue_bytes: 1048576 conflicts with another setting: it must be at least \
         max_entry_bytes (8388608), or the largest entry would not fit",
    );
}

#[test]
fn nothing_is_there_twice() {
    append(
        "[[group]]\nid = 5\nmembers = [1]\nconsensus_protocol = \"raft\"\n",
        "folder/n1.toml:21: group 5: id: group 5 is listed more than once; remove the duplicate",
    );
    append(
        "[[peer]]\nid = 2\naddr = \"a:1\"\n",
        "folder/n1.toml:21: peer 2: id: peer 2 is listed more than once; remove the duplicate",
    );
    check(
        "[3, 1, 2]",
        "[1, 2, 2]",
        "folder/n1.toml:18: group 5: members: 2 is listed more than once; remove the duplicate",
    );
    check(
        "data = \"data\"\n",
        "data = \"data\"\ndata = \"data\"\n",
        "folder/n1.toml:4: not valid TOML: duplicate key",
    );
}

#[test]
fn the_default_group_must_make_sense() {
    let etcd = parse(&format!("{GOOD}[etcd]\ndefault_group = 77\n")).unwrap().etcd;
    assert_eq!(etcd.default_group.map(|group| group.get()), Some(77), "another node may host it");
    append(
        "[etcd]\ndefault = 5\n",
        "folder/n1.toml:21: etcd.default: unknown key; allowed here: default_group, \
         history_minutes, progress_seconds",
    );
    append(
        "[etcd]\ndefault_group = -1\n",
        "folder/n1.toml:21: etcd.default_group: -1 is not allowed; allowed: a whole number, 0 to \
         2147483647",
    );
}

/// To ignore it would make the keys of the other group look deleted.
#[test]
fn a_removed_table_is_refused_with_the_upgrade_steps() {
    let text = format!("{GOOD}[[route]]\nprefix = \"/a/\"\ngroup = 6\n");
    let said = parse(&text).map(drop).unwrap_err().to_string();
    assert!(said.starts_with("folder/n1.toml:20: route: no longer supported: "), "{said}");
    for advice in ["nothing was changed", "`route = []`", "tenant create NAME --from-group ID"] {
        assert!(said.contains(advice), "{said}");
    }
    parse(&format!("route = []\n{GOOD}")).unwrap();
}

#[test]
fn members_must_make_sense_on_this_node() {
    check(
        "[3, 1, 2]",
        "[1, 2, 4]",
        "folder/n1.toml:18: group 5: members: member 4 has no address; add a [[peer]] with id = 4 \
         and its addr",
    );
    check(
        "[3, 1, 2]",
        "[3, 2]",
        "folder/n1.toml:18: group 5: members: node 1 is not among the members [2, 3]; add it, or \
         configure this group only on its members",
    );
    check(
        "[3, 1, 2]",
        "[]",
        "folder/n1.toml:18: group 5: members: a list of 0 is not allowed; allowed: 1 to 7 node ids",
    );
    check(
        "[3, 1, 2]",
        "[1,2,3,4,5,6,7,8]",
        "folder/n1.toml:18: group 5: members: a list of 8 is not allowed; allowed: 1 to 7 node ids",
    );
}

/// Absence means pbft, as planned; there is no falling back to weaker guarantees.
#[test]
fn the_protocol_is_never_guessed() {
    let line = "To use Raft (it tolerates crashed members, not Byzantine ones), add this line to the \
                group:\n    consensus_protocol = \"raft\"";
    let three = "pbft needs at least 4 members and this group has 3";
    let protocol = "consensus_protocol = \"Raft\"\n";
    check(
        protocol,
        "",
        &format!(
            "folder/n1.toml:16: group 5: consensus_protocol: the default is \"pbft\", but {three}. \
             {line}"
        ),
    );
    for word in ["pbft", "PBFT"] {
        let to = format!("consensus_protocol = \"{word}\"\n");
        check(
            protocol,
            &to,
            &format!(
                "folder/n1.toml:19: group 5: consensus_protocol: \"pbft\" was requested, but \
                 {three}. {line}"
            ),
        );
    }
    let four = GOOD
        .replace("[3, 1, 2]", "[1, 2, 3, 4]")
        .replace("[[group]]", "[[peer]]\nid = 4\naddr = \"d:1\"\n\n[[group]]");
    let error = parse(&four.replace(protocol, "")).map(|_| ()).unwrap_err().to_string();
    assert!(
        error.contains("the default is \"pbft\", but this node has no key")
            && error.ends_with(line),
        "{error}"
    );
    check(
        protocol,
        "consensus_protocol = \"paxos\"\n",
        "folder/n1.toml:19: group 5: consensus_protocol: \"paxos\" is not allowed; allowed: \
         \"raft\" or \"pbft\"",
    );
    for word in ["raft", "RAFT", "rAfT"] {
        assert!(parse(&GOOD.replace("Raft", word)).is_ok(), "{word}");
    }
}

#[test]
fn the_profile_sets_defaults_and_written_numbers_win() {
    let fast = parse(&format!("{GOOD}[timers]\nprofile = \"fast\"\nheartbeat_ms = 60\n"))
        .unwrap_or_else(|error| panic!("{error}"));
    let expected = Timers { heartbeat: std::time::Duration::from_millis(60), ..Timers::fast() };
    assert_eq!(fast.timers, expected);
    assert!(Timers::default().election_timeout.as_millis() >= 1_000);
}

#[test]
fn a_file_that_cannot_be_read_is_named() {
    let error =
        NodeConfig::load(Path::new("/nonexistent/node.toml")).map(|_| ()).unwrap_err().to_string();
    assert!(
        error.starts_with("/nonexistent/node.toml: cannot be read: ")
            && error.ends_with("; check the path of the configuration file (--config)"),
        "{error}"
    );
}

#[test]
fn keys_of_tokens_are_checked_with_the_file() {
    let folder = tempfile::TempDir::new().unwrap();
    for name in ["one", "two"] {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        std::fs::write(folder.path().join(format!("{name}.key")), pair.serialize_pem()).unwrap();
        std::fs::write(folder.path().join(format!("{name}.pub")), pair.public_key_pem()).unwrap();
    }
    let with = |algorithm: &str, private: &str| {
        let table =
            format!("[jwt]\nalgorithm = {algorithm:?}\npublic_key = \"one.pub\"\n{private}");
        NodeConfig::parse(&folder.path().join("n1.toml"), &format!("{GOOD}{table}"))
    };
    for private in ["", "private_key = \"one.key\""] {
        let jwt = with("ES256", private).unwrap().etcd.jwt.unwrap();
        assert_eq!(jwt.sign("ann".to_owned(), 1).is_some(), !private.is_empty());
    }
    for (algorithm, private, expected) in [
        ("none", "", "jwt.algorithm: unsupported JWT algorithm; use one of RS256"),
        ("RS256", "", "jwt.public_key: not a valid public key for the JWT algorithm"),
        ("ES256", "private_key = \"two.key\"", "jwt.private_key: the private key does not match"),
        ("ES256", "private_key = \"absent\"", "absent cannot be read"),
    ] {
        let error = with(algorithm, private).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn limits_that_no_snapshot_would_pass_are_refused() {
    for (limits, rule) in [
        ("peer_queue_bytes = 1048576", "the largest entry or frame must fit"),
        ("snapshot_chunk_bytes = 65536\nsnapshot_window_bytes = 16384", "one chunk must fit"),
    ] {
        let error = parse(&format!("{GOOD}[limits]\n{limits}")).unwrap_err().to_string();
        assert!(error.contains(rule), "{error}");
    }
}

#[test]
fn a_value_may_be_spelt_as_a_variable_gives_it() {
    let digits = "1234567890".repeat(5);
    let more = format!(
        "[etcd]\nhistory_minutes = '2h'\nprogress_seconds = 0x10\n[log]\nlevel = ' WARN '\n\
         [admin]\ntoken = {digits}\n[catalog]\nfounders = '3, 1 2'\n"
    );
    let config = parse(&(GOOD.replace("[listen]", "[listen]\ninsecure = 'True'") + &more)).unwrap();
    let seconds = [config.etcd.history, config.etcd.progress].map(|it| it.unwrap().as_secs());
    assert_eq!((seconds, config.log.level), ([7200, 16], LogLevel::Warn));
    assert_eq!(config.admin_token.unwrap().expose(), digits);
    assert!(config.is_insecure && config.catalog.founders.len() == 3);
}

#[test]
fn lists_and_tables_do_not_stand_for_each_other() {
    for (line, expected) in [
        ("log = ['json']", "1: log: a list is not allowed; expected a table"),
        ("route = ''", "1: route: the string \"\" is not allowed; expected tables [[route]]"),
        ("log.level = { warn = {} }", "1: log.level: a table is not allowed; expected \"error\""),
        ("catalog.operators = [\n1]", "2: catalog.operators: the number 1 is not allowed"),
        ("zone = 1_0", "1: zone: the number 10 is not allowed; expected a name"),
        (
            "etcd.level = 1",
            "1: etcd.level: unknown key; allowed here: default_group, history_minutes, \
         progress_seconds; `level` belongs in the table `log`",
        ),
        ("\n'log.level' = 1", "2: log.level: unknown key"),
    ] {
        let said = parse(&format!("{line}\n{GOOD}")).unwrap_err().to_string();
        assert!(said.starts_with(&format!("folder/n1.toml:{expected}")), "{said}");
    }
}

#[test]
fn an_error_names_the_variable_or_the_flag() {
    let variables = [("ROADSTEAD_CONFIG_NODE".to_owned(), "0".to_owned())];
    let mut sources = Sources::read(None, variables).unwrap();
    let said = |sources: &Sources| sources.load(None).unwrap_err().to_string();
    assert!(said(&sources).starts_with("$ROADSTEAD_CONFIG_NODE:1: node: \"0\" is not allowed"));
    sources.set("--id", "node", "zero");
    assert!(said(&sources).starts_with("--id:1: node: the string \"zero\" is not allowed"));
    sources.set("--id", "node", "4");
    sources.set("--join", "join", "a:1");
    assert_eq!(sources.load(None).unwrap().listen.port(), 7400);
}
