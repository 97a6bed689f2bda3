//! All four members of PBFT groups are replaced under load. Node 1 lies, and goes last.

use roadstead::{
    GroupId, NodeId,
    client::{ClientOptions, KvClient, Members, ServiceClient, VerifyingClient},
    config::NodeConfig,
    service::{
        contract::{Address, Message, Wallet, calls},
        kv::PutRequest,
    },
};
use roadstead_conformance::{liar::Liar, nemesis::Lies};
use roadstead_harness::cluster::{Cluster, DEADLINE, free_endpoint, until};
use roadstead_spec::wire::{Header, Limits, Version, next_frame};
use std::{
    io::{self, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    thread,
};

const SHORT_LOGS: &str = "[limits]\nsnapshot_entries = 100\nsnapshot_keep_entries = 10\n";
const CONTRACTS: &str = r#"[[group]]
id = 2
members = [1, 2, 3, 4]
service = "contract"
genesis = "../genesis"
genesis_sha256 = "c6aa09c3d8082867f8c10b07c789e1acb2e6d69ada28236af3cd47e7b994c576""#;

/// Waits for the first frame of a connection, which names who has dialled, and leaves it unread.
fn is_from_liar(stream: &TcpStream) -> bool {
    let mut buffer = [0; 4096];
    while let Ok(read @ 1..) = stream.peek(&mut buffer) {
        match next_frame(Version::Legacy, &buffer[..read], &Limits::default()) {
            Ok(None) => thread::yield_now(),
            Ok(Some(span)) => {
                return matches!(span.header, Header::LegacyRequest(it) if it.src == 1);
            }
            Err(_) => break,
        }
    }
    false
}

/// Passes what the liar dials on to a node, with its lies. Members of the catalog learn the relay's
/// address from the liar, and what they send passes unchanged.
fn relay(listener: &TcpListener, target: &str, lies: &Lies) {
    for mut liar in listener.incoming().flatten() {
        let Ok(mut node) = TcpStream::connect(target) else { continue };
        node.set_nodelay(true).unwrap();
        let (mut back, mut lies) =
            ((node.try_clone().unwrap(), liar.try_clone().unwrap()), lies.clone());
        thread::spawn(move || {
            (io::copy(&mut back.0, &mut back.1), back.1.shutdown(Shutdown::Both))
        });
        thread::spawn(move || {
            let mut buffer = vec![0; 1 << 16];
            if !is_from_liar(&liar) {
                let _ = io::copy(&mut liar, &mut node);
                return node.shutdown(Shutdown::Both);
            }
            while let Ok(read @ 1..) = liar.read(&mut buffer)
                && node.write_all(&lies.twist(&buffer[..read])).is_ok()
            {}
            node.shutdown(Shutdown::Both)
        });
    }
}

/// Acknowledged writes of each service.
#[derive(Default)]
struct Counts {
    puts: AtomicU64,
    transactions: AtomicU64,
    is_over: AtomicBool,
}

/// Each put must find the version that the acknowledged ones explain.
async fn put(client: VerifyingClient, counts: Arc<Counts>) {
    let kv = KvClient::verifying(client);
    while !counts.is_over.load(SeqCst) {
        let put = PutRequest { prev_kv: true, ..PutRequest::new("count", "") };
        let version = kv.put(put).await.unwrap().prev_kv.map_or(0, |it| it.version);
        assert_eq!(version as u64, counts.puts.fetch_add(1, SeqCst));
    }
}

/// Each transaction must have the next nonce.
async fn transact(client: VerifyingClient, wallet: Wallet, counts: Arc<Counts>) {
    let client = ServiceClient::Verified(client);
    let about = client.call(calls::about()).await.unwrap();
    while !counts.is_over.load(SeqCst) {
        let message = Message { to: Some(Address::repeat_byte(7)), ..Message::default() };
        let signed = wallet.sign(&about, counts.transactions.load(SeqCst), message);
        assert!(client.call(calls::send(signed)).await.unwrap().1);
        counts.transactions.fetch_add(1, SeqCst);
    }
}

#[test]
#[ignore = "step fault-tests"]
fn all_members_are_replaced_and_the_first_file_still_verifies() {
    let (endpoints, mut relays) = ([(); 4].map(|()| free_endpoint()), Vec::new());
    let link = |from, to, address: &str| {
        if from != 1 {
            return address.to_owned();
        }
        let own = free_endpoint();
        relays.push((TcpListener::bind(&own).unwrap(), to, address.to_owned()));
        own
    };
    let mut cluster = Cluster::placed(&endpoints, &[1], &[SHORT_LOGS, CONTRACTS].concat(), link);
    let genesis = cluster.node(1).folder.with_file_name("genesis");
    std::fs::write(genesis, "chain_id = 7401\nhard_fork = \"osaka\"\n").unwrap();
    let config = NodeConfig::load(&cluster.node(1).config()).unwrap();
    let keys = config.keys.unwrap();
    let groups = config.groups.into_iter().map(Into::into).collect();
    let liar = Arc::new(Mutex::new(Liar::new(config.node, &keys, groups, 1)));
    let lie_to = |(listener, to, target): (TcpListener, u32, String)| {
        let lies = Lies::new(Arc::clone(&liar), NodeId(to));
        thread::spawn(move || relay(&listener, &target, &lies));
    };
    relays.into_iter().for_each(lie_to);
    // The controller would move a tenant to each new node, and `node replace` refuse that node.
    cluster.start_without_tenant();

    let first = Members::new(endpoints.iter().cloned().zip(keys.nodes.values().copied()).collect())
        .unwrap();
    let client = |group, endpoints: &[String]| {
        let options = ClientOptions { timeout: DEADLINE, ..ClientOptions::of(endpoints.to_vec()) };
        VerifyingClient::new(GroupId::new(group).unwrap(), first.clone(), &options)
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (counts, wallet) = (Arc::new(Counts::default()), Wallet::generate().unwrap());
    let account = wallet.address();
    let writers = (
        put(client(1, &[]), Arc::clone(&counts)),
        transact(client(2, &[]), wallet, Arc::clone(&counts)),
    );
    let load = thread::spawn(move || {
        (runtime.block_on(async { tokio::join!(writers.0, writers.1) }), runtime)
    });
    let writes_go_on = || {
        for count in [&counts.puts, &counts.transactions] {
            let goal = count.load(SeqCst) + 10;
            until("more writes", || {
                (count.load(SeqCst) >= goal || load.is_finished()).then_some(())
            });
        }
    };
    for old in [4, 3, 2, 1] {
        writes_go_on();
        let new = cluster.add_node(SHORT_LOGS);
        cluster.node(new).start();
        cluster.node(new).wait_until_up();
        cluster.does(&format!("node address {new} {}", cluster.endpoint(new)));
        let face = free_endpoint();
        lie_to((TcpListener::bind(&face).unwrap(), new, cluster.endpoint(new).to_owned()));
        let address = serde_json::json!({"node": new, "addr": face});
        roadstead_harness::admin::send(cluster.endpoint(1), "POST", "/v1/nodes", &address).unwrap();
        cluster.does(&format!("node replace {old} {new}"));
        cluster.node(old).kill();
    }
    writes_go_on();
    counts.is_over.store(true, SeqCst);
    let (_, runtime) = load.join().unwrap();
    assert!(cluster.nodes[4..].iter().any(|it| it.log().contains("malicious")));

    // New clients, whose file names only nodes that are gone.
    let last = &cluster.endpoints()[7..];
    runtime.block_on(async {
        let put = PutRequest { prev_kv: true, ..PutRequest::new("count", "") };
        let count = KvClient::verifying(client(1, last)).put(put).await.unwrap().prev_kv.unwrap();
        assert_eq!(count.version as u64, counts.puts.load(SeqCst));
        let found =
            ServiceClient::Verified(client(2, last)).call(calls::account(account, None)).await;
        assert_eq!(found.unwrap().nonce, counts.transactions.load(SeqCst));
    });
    for group in [1, 2] {
        assert!(cluster.does(&format!("group members {group}")).contains(": 5, 6, 7, 8"));
        until("equal digests", || {
            cluster.command(&format!("group digest {group}")).0.then_some(())
        });
    }
}
