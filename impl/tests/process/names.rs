//! Peers that are known by name, and name servers that are slow or silent: nodes find each other
//! all the same, and nothing else waits for an answer.

use crate::{
    cluster::Cluster,
    mounts::Mounts,
    steps::edit,
    writers::{Background, kv},
};
use roadstead::service::kv::PutRequest;
use roadstead_tools::{Tool, dns, require};
use std::{
    fs,
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, Ordering::SeqCst},
    },
    thread,
    time::Duration,
};

/// Longer than an attempt to connect may take with `profile = "fast"`.
const SLOW: Duration = Duration::from_millis(1_500);

/// A name server that knows every name as 127.0.0.1, takes [`SLOW`] to say so, and says nothing of
/// names that end in `silent`.
struct NameServer {
    address: Ipv4Addr,
    over: Arc<AtomicBool>,
}

impl NameServer {
    #[track_caller]
    fn start() -> Self {
        require(Tool::Root);
        require(Tool::SmallDisks);
        let [.., high, low] = std::process::id().to_be_bytes();
        // Tests of one process, and processes, are served side by side.
        static STARTED: AtomicU8 = AtomicU8::new(0);
        let address = Ipv4Addr::new(127, 53 + STARTED.fetch_add(1, SeqCst), high, low.max(1));
        let socket = UdpSocket::bind((address, 53)).unwrap();
        let over = Arc::new(AtomicBool::new(false));
        let ends = Arc::clone(&over);
        socket.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        thread::spawn(move || {
            let mut query = [0; 512];
            while !ends.load(SeqCst) {
                if let Ok((length, from)) = socket.recv_from(&mut query)
                    && let Some(answer) = dns::answer(&query[..length], address_of)
                {
                    let socket = socket.try_clone().unwrap();
                    thread::spawn(move || late(&socket, &answer, from));
                }
            }
        });
        Self { address, over }
    }

    /// The nodes ask this server and no other.
    fn serve(&self, cluster: &mut Cluster) -> Mounts {
        let file = cluster.nodes[0].folder.join("resolv.conf");
        fs::write(&file, format!("nameserver {}\noptions timeout:30 attempts:3\n", self.address))
            .unwrap();
        Mounts::hold(cluster, &format!("mount --bind {} /etc/resolv.conf", file.display()))
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        self.over.store(true, SeqCst);
    }
}

fn late(socket: &UdpSocket, answer: &[u8], to: SocketAddr) {
    thread::sleep(SLOW); // the fault itself
    let _ = socket.send_to(answer, to); // whoever asked may be gone
}

fn address_of(name: &str) -> Option<Ipv4Addr> {
    (!name.ends_with("silent")).then_some(Ipv4Addr::LOCALHOST)
}

fn port(address: &str) -> &str {
    address.rsplit_once(':').unwrap().1
}

#[test]
#[ignore = "needs root"]
fn slow_name_servers_keep_no_nodes_apart() {
    let server = NameServer::start();
    let mut cluster =
        Cluster::linked(&[1], "", |_, peer, address| format!("n{peer}.example:{}", port(address)));
    let _mounts = server.serve(&mut cluster);
    cluster.start_all();
    let background = Background::start();
    background
        .block_on(
            kv(&cluster.client(Duration::from_secs(10)), 1).put(PutRequest::new("key", "value")),
        )
        .unwrap();
}

/// Goal: look-ups that hang take no thread from those who read logs. Method: each node has more
/// peers with silent names than it ever had threads to share; a member that was away needs entries
/// that only the others' disks have.
#[test]
#[ignore = "needs root"]
fn silent_name_servers_stop_no_group() {
    let server = NameServer::start();
    let silent: String = (11..=20)
        .map(|id| format!("[[peer]]\nid = {id}\naddr = \"n{id}.silent:7400\"\n"))
        .collect();
    // A group's first start waits for most peers.
    let mut cluster = Cluster::start(&[1], "[limits]\nlog_cache_bytes = 1_048_576\n");
    cluster.kill_all();
    cluster.nodes.iter().for_each(|node| edit(node, |text| text + "\n" + &silent));
    let _mounts = server.serve(&mut cluster);
    cluster.start_all();
    let away = cluster.follower(1);
    cluster.node(away).kill();
    let background = Background::start();
    let client = kv(&cluster.client(Duration::from_secs(10)), 1);
    for number in 0..40 {
        background
            .block_on(client.put(PutRequest::new(format!("key{number}"), vec![b'x'; 100 << 10])))
            .unwrap();
    }
    cluster.node(away).start();
    cluster.wait_until_level();
}
