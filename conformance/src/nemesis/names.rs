//! The name server of the nodes, which can hang.

use super::{Failed, ground};
use roadstead_tools::dns;
use std::{
    fs,
    net::SocketAddr,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::{net::UdpSocket, spawn, sync::watch};

const DOMAIN: &str = ".nemesis";
/// Says whom the system asks for names.
pub(super) const RESOLV_CONF: &str = "/etc/resolv.conf";
/// May name others who are asked first.
const NSSWITCH_CONF: &str = "/etc/nsswitch.conf";

/// `HOST:PORT` for an address, with a name that only this server knows.
pub(super) fn name_of(address: SocketAddr) -> String {
    format!("{}:{}", host_of(address), address.port())
}

pub(super) fn host_of(address: SocketAddr) -> String {
    address.ip().to_string().replace('.', "-") + DOMAIN
}

/// Answers at once, or when it hangs no more.
#[derive(Default)]
pub(super) struct NameServer {
    hangs: watch::Sender<bool>,
    held: Arc<AtomicU64>,
}

impl NameServer {
    /// From now on the namespaces ask this server and no other. Its files go into `folder`.
    pub(super) async fn start(&self, folder: &Path) -> Result<(), Failed> {
        let socket = UdpSocket::bind((ground::HUB, 53)).await;
        let socket = Arc::new(socket.map_err(Failed::io("the name server"))?);
        let asked = format!("nameserver {}\noptions timeout:30\n", ground::HUB);
        for (name, system, text) in [
            ("resolv.conf", RESOLV_CONF, asked.as_str()),
            ("nsswitch.conf", NSSWITCH_CONF, "hosts: dns\n"),
        ] {
            if Path::new(system).exists() {
                let file = folder.join(name);
                fs::write(&file, text).map_err(Failed::io(&file))?;
                ground::bind(&file, system)?;
            }
        }
        spawn(serve(socket, self.hangs.subscribe(), Arc::clone(&self.held)));
        Ok(())
    }

    /// Whether it hangs from now on.
    pub(super) fn hang(&self, hangs: bool) {
        self.hangs.send_replace(hangs);
    }

    /// Queries that came while it hung.
    pub(super) fn held(&self) -> u64 {
        self.held.load(Ordering::Relaxed)
    }
}

async fn serve(socket: Arc<UdpSocket>, hangs: watch::Receiver<bool>, held: Arc<AtomicU64>) {
    let mut query = [0; 512];
    while let Ok((length, from)) = socket.recv_from(&mut query).await {
        let address = |name: &str| name.strip_suffix(DOMAIN)?.replace('-', ".").parse().ok();
        let Some(answer) = dns::answer(&query[..length], address) else { continue };
        held.fetch_add(u64::from(*hangs.borrow()), Ordering::Relaxed);
        let (socket, mut hangs) = (Arc::clone(&socket), hangs.clone());
        spawn(async move {
            if hangs.wait_for(|hangs| !hangs).await.is_ok() {
                let _ = socket.send_to(&answer, from).await; // whoever asked may be gone
            }
        });
    }
}
