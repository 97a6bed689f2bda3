//! Who may change groups and members.

use super::{ADMIN_TOKEN, Caller, PASSWORD, Site, base64, turn_users_on};
use crate::http::{config, config_showing};
use roadstead::{
    GroupId, GroupOptions, Launcher, NodeId, NodeOptions,
    client::{Client, ClientOptions, KvClient},
    config::{NodeConfig, Token},
    service::kv::{AuthRequest, Request},
    tls::Demands,
};
use roadstead_harness::{
    cluster::{Process, until},
    embedded,
};
use roadstead_tools::free_address;
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    process::Command,
    time::{Duration, Instant},
};

pub(super) fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", base64(&format!("{user}:{password}")))
}

/// Whether the caller gets as far as to learn that there is no group to remove.
async fn is_operator(caller: &Caller) -> bool {
    let answer = caller.ask("DELETE /v1/groups/9").await;
    assert!([403, 404].contains(&answer.status), "{answer:?}");
    answer.status == 404
}

/// What is done on such a node reaches the others, as addresses do.
#[tokio::test]
async fn a_node_without_groups_goes_by_the_users_of_its_peers() {
    let address = free_address();
    let peer = |it: &mut NodeOptions| drop(it.peers.insert(NodeId(2), address.to_string()));
    let site = Site::start(Some(Demands::STRICT), peer).await.with_users().await;
    let options = NodeOptions {
        tls: Some(site.certificates.options(2)),
        peers: [(NodeId(1), site.address.to_string())].into(),
        ..NodeOptions::in_memory(NodeId(2), address)
    };
    let _new = Launcher::bind(address, options).await.unwrap();
    let caller = async |user| {
        Caller::connect(address, Some(config(&site.certificates, Some(user), &["h2"]))).await
    };
    let (guest, root, begun) = (caller("guest").await, caller("root").await, Instant::now());
    loop {
        let route = "DELETE /v1/groups/9";
        let statuses = [guest.ask(route).await.status, root.ask(route).await.status];
        assert!([403, 503].contains(&statuses[0]), "{statuses:?}");
        if statuses == [403, 404] {
            return;
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "{statuses:?}");
        tokio::task::yield_now().await;
    }
}

/// Node 2 has a group, and reaches node 3. The default group is on node 1, which is down.
#[tokio::test]
async fn a_node_whose_users_are_out_of_reach_takes_no_client_for_an_operator() {
    let certificates = crate::Certificates::new();
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = Vec::new();
    for (node, address) in (1..).zip(addresses).skip(1) {
        let peers = (1..).map(NodeId).zip(addresses.map(|it| it.to_string()));
        let own = GroupId::new(10 + node as i32).unwrap();
        let mut options = NodeOptions {
            tls: Some(certificates.options(node)),
            peers: peers.filter(|(peer, _)| peer.0 != node).collect(),
            groups: vec![GroupOptions::raft(own, "kv", &[NodeId(node)])],
            ..NodeOptions::in_memory(NodeId(node), address)
        };
        options.etcd.default_group = Some(super::GROUP);
        nodes.push(Launcher::bind(address, options).await.unwrap());
    }
    let guest = Some(config(&certificates, Some("guest"), &["h2"]));
    let (guest, begun) = (Caller::connect(addresses[1], guest).await, Instant::now());
    loop {
        let has_met = nodes[0].handle().internal().can_relay().await;
        assert_eq!(guest.ask("DELETE /v1/groups/12").await.status, 503);
        if has_met {
            return;
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "node 2 does not reach node 3");
    }
}

/// The last member still leads when the request arrives, and steps down while it reads the users.
#[tokio::test]
async fn a_client_certificate_removes_the_last_replica_while_authentication_is_disabled() {
    let (certificates, mut nodes) = (crate::Certificates::new(), embedded::Nodes::new(2));
    for id in nodes.ids() {
        let groups = vec![GroupOptions::raft(super::GROUP, "kv", &nodes.ids())];
        let tls = Some(certificates.options(id.0));
        nodes.launch(NodeOptions { groups, tls, ..nodes.options(id) }).await;
    }
    let leader = nodes.leader(1).await;
    for id in [NodeId(3 - leader.0), leader] {
        let tls = config(&certificates, Some("guest"), &["h2"]);
        let answer =
            Caller::connect(nodes.address(id), Some(tls)).await.ask("DELETE /v1/groups/1").await;
        assert_eq!(answer.status, 200, "{answer:?}");
    }
    nodes.shutdown().await;
}

/// Goal: a certificate is an identity, not a right. Method: a node with and without an admin token,
/// before and after users are turned on.
#[tokio::test]
async fn a_certificate_is_no_right() {
    for token in [None, Token::parse(ADMIN_TOKEN)] {
        let has_token = token.is_some();
        let site = Site::start(Some(Demands::STRICT), |it| it.admin_token = token).await;
        let node = site.certificates.authority.node(NodeId(2), &[], 1).unwrap();
        let (nobody, guest) = (site.caller(None).await, site.caller(Some("guest")).await);
        let node = config_showing(&site.certificates, Some(node), &["h2"]);
        let callers = [
            // Each with whether it passes while users are off, and on.
            ("nobody", nobody.clone(), false, false),
            ("a user's certificate", guest.clone(), !has_token, false),
            ("no user's certificate", site.caller(Some("node-2")).await, !has_token, false),
            ("root's certificate", site.caller(Some("root")).await, !has_token, true),
            ("a node's certificate", Caller::connect(site.address, Some(node)).await, true, true),
        ];
        let headers = [
            ("the token", format!("Bearer {ADMIN_TOKEN}"), has_token, has_token),
            ("another token", "Bearer 0123456789abcdeF".to_owned(), false, false),
            ("root's password", basic("root", PASSWORD), false, true),
            ("another password", basic("root", "guess"), false, false),
            ("no password", basic("root", ""), false, false),
            ("a user's password", basic("ann", PASSWORD), false, false),
        ];
        let headers = headers.map(|it| (it.0, nobody.with("authorization", &it.1), it.2, it.3));
        for (who, caller, expected, _) in callers.iter().chain(&headers) {
            assert_eq!(is_operator(caller).await, *expected, "{who}, token: {has_token}");
        }
        turn_users_on(&guest).await;
        for (who, caller, _, expected) in callers.iter().chain(&headers) {
            assert_eq!(is_operator(caller).await, *expected, "{who}, users, token: {has_token}");
        }
    }
}

/// Goal: one member of a PBFT group cannot approve on the other nodes. It has a node's certificate,
/// and can make itself root.
#[tokio::test]
async fn only_the_owner_of_a_node_approves_for_it() {
    for token in [None, Token::parse(ADMIN_TOKEN)] {
        let has_token = token.is_some();
        let site = Site::start(Some(Demands::STRICT), |it| it.admin_token = token).await;
        let node = |id| {
            let certificate = site.certificates.authority.node(NodeId(id), &[], 1).unwrap();
            Caller::connect(
                site.address,
                Some(config_showing(&site.certificates, Some(certificate), &["h2"])),
            )
        };
        let (other, root) = (node(2).await, site.caller(Some("root")).await);
        turn_users_on(&root).await;
        let guest = site.caller(Some("guest")).await;
        let as_root = guest.with("authorization", &basic("root", PASSWORD));
        let callers = [
            ("a user's certificate as root", as_root, !has_token),
            ("its own certificate", node(1).await, true),
            ("the token", other.with("authorization", &format!("Bearer {ADMIN_TOKEN}")), has_token),
            ("root's certificate", root, !has_token),
            ("a user's certificate", guest, false),
            ("another node as root", other.with("authorization", &basic("root", PASSWORD)), false),
            ("another node", other, false),
        ];
        for (who, caller, passes) in callers {
            let answer = caller.ask("POST /v1/groups/9/approvals").await;
            assert_eq!(!answer.is_refusal(), passes, "{who}, token: {has_token}");
        }
    }
}

#[tokio::test]
async fn with_an_admin_token_loopback_gives_no_rights() {
    let site = Site::start(None, |it| it.admin_token = Token::parse(ADMIN_TOKEN)).await;
    let caller = site.caller(None).await;
    assert!(!is_operator(&caller).await);
    assert!(is_operator(&caller.with("authorization", &format!("Bearer {ADMIN_TOKEN}"))).await);
}

/// Goal: users of another group than the default one guard that group, and nothing else: whoever may
/// write there can make himself its root.
#[tokio::test]
async fn the_root_of_another_group_is_no_operator() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await;
    let other = GroupId::new(2).unwrap();
    let group = GroupOptions::raft(other, "kv", &[NodeId(1)]);
    let group = site.node.add_group_of_service(group).await.unwrap();
    let (name, password) = ("root".to_owned(), Some(bcrypt::hash(PASSWORD, 4).unwrap()));
    for request in [
        AuthRequest::AddUser { name: name.clone(), password },
        AuthRequest::GrantRole { user: name.clone(), role: name },
        AuthRequest::Enable { secret: [1; 32] },
    ] {
        group.write(Request::Auth(request).encode()).await.answer().unwrap();
    }
    let its_root = site.caller(None).await.with("authorization", &basic("root", PASSWORD));
    let (ann, both) = (site.caller(Some("ann")).await, site.caller(Some("root")).await);
    for (caller, route, expected) in [
        (&ann, "GET /v1/groups/2/export", 403),
        (&its_root, "GET /v1/groups/2/log", 403),
        (&its_root, "DELETE /v1/groups/1", 403),
        (&its_root, "DELETE /v1/groups/2", 403),
        (&both, "GET /v1/groups/2/export", 200),
        (&both, "DELETE /v1/groups/2", 200),
    ] {
        assert_eq!(caller.ask(route).await.status, expected, "{route}");
    }
}

/// Goal: with users on, the commands work with a password; root, and nobody else, repairs the users'
/// group when it has no quorum; the log warns of open peers and holds no secret. Method: two nodes,
/// of which the second is lost.
#[tokio::test]
#[ignore = "step slow-tests"]
async fn root_uses_the_commands_and_repairs_the_group_of_the_users() {
    let (folder, [first, second]) =
        (tempfile::tempdir().unwrap(), [(); 2].map(|()| free_address()));
    let [one, two] = [(1, first), (2, second)].map(|(node, listen)| {
        let file = folder.path().join(format!("{node}.toml"));
        let text = format!(
            "node = {node}\ncluster = 'c'\ndata = 'd{node}'\ntimers.profile = 'fast'\n\
             listen = {{ addr = '{listen}', allowed_origins = ['https://app.example'] }}\n\
             peer = [{{ id = 1, addr = '{first}' }}, {{ id = 2, addr = '{second}' }}]\n\
             group = [{{ id = 1, members = [1, 2], consensus_protocol = 'raft' }}]\n"
        );
        fs::write(&file, text).map(|()| file).unwrap()
    });
    let (program, log) = (env!("CARGO_BIN_EXE_roadstead"), folder.path().join("log"));
    let _first = Process::spawn(&one, &log, &Default::default(), &["--log-level", "trace"]);
    let lost = Launcher::bind(second, NodeOptions::from(NodeConfig::load(&two).unwrap()));
    let lost = lost.await.unwrap();
    let kv = KvClient::new(Client::new(ClientOptions::of([first.to_string()])).group(super::GROUP));
    embedded::until("a leader", || async { kv.get("x").await.ok() }).await;
    turn_users_on(&Caller::connect(first, None).await.with("origin", "https://app.example")).await;

    let run = |user: &str, words: &str| {
        let mut command = Command::new(program);
        command.args(words.split(' ')).args(["--timeout", "20"]);
        command.env("ROADSTEAD_ENDPOINTS", first.to_string());
        if !user.is_empty() {
            command.args(["--user", user]).env("ROADSTEAD_PASSWORD", PASSWORD);
        }
        let output = command.output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() { Ok(said) } else { Err(said) }
    };
    let refused = |user, words, why| {
        let said = run(user, words).unwrap_err();
        assert!(said.contains(why), "{words}: {said}");
    };
    run("ann", "kv put mine/a 1").unwrap();
    refused("ann", "kv get other/secret", "permission denied");
    refused("ann:guess", "kv get mine/a", "authentication failed");
    refused("", "kv get mine/a", "add --user");
    refused("", "kv watch mine/a", "add --user");
    refused("ann:guess", "bench --seconds 1", "authentication failed");
    refused("ann", "kv watch other/secret --json", r#""code":"forbidden""#);
    refused("", "log show", "operator add COMMON_NAME --certificate");
    refused("ann", "log show", "requires the root role");
    assert!(run("root", "log show").unwrap().contains("put mine/a"));
    run("", "status").unwrap();

    lost.shutdown(Duration::ZERO).await.unwrap();
    let backup = folder.path().join("backup");
    for save in ["backup save --without-node 2", "kv save"] {
        run("root", &format!("{save} {} --consistency stale", backup.display())).unwrap();
        assert!(fs::read(&backup).unwrap().starts_with(b"roadstead backup"), "{save}");
    }
    assert_eq!(fs::metadata(backup).unwrap().permissions().mode() & 0o077, 0);
    let (address, recover) = (format!("node address 2 {second}"), "group recover 1 --lost 2 --yes");
    refused("", &address, "requires the root role");
    refused("ann", recover, "requires the root role");
    run("root", &address).unwrap();
    until("the recovery", || run("root", recover).inspect_err(|it| println!("{it}")).ok());
    assert_eq!(run("ann", "kv get mine/a --value-only").unwrap(), "1\n");

    let read = || fs::read_to_string(&log).unwrap();
    until("the warning", || read().find("can pose as a peer"));
    for secret in [PASSWORD, super::SECRET, "$2a$", "$2b$", &basic("root", PASSWORD)] {
        assert!(!read().contains(secret), "{secret}");
    }
}
