//! The real etcd that answers are compared with.

use crate::support::{connect, until as eventually};
use roadstead_harness::cluster::until;
use roadstead_proto::etcdserverpb::{self as pb, maintenance_client::MaintenanceClient};
use roadstead_tools::{Tool, etcd, free_address, require, restore_for_etcd};
use std::{
    net::{SocketAddr, TcpStream},
    path::Path,
    process::{Child, Stdio},
};
use tempfile::TempDir;

/// A real etcd with an empty data folder, ended by its own process id when dropped. It is the
/// program that the variable `ETCD` names, or else the one that is installed.
pub(crate) struct Etcd {
    process: Child,
    _folder: TempDir,
    pub(crate) address: SocketAddr,
}

impl Etcd {
    pub(crate) fn start() -> Self {
        Self::with(&[])
    }

    pub(crate) fn with(options: &[&str]) -> Self {
        Self::members(1, options, None).remove(0)
    }

    /// A single member, with the data of a snapshot if there is one.
    pub(crate) fn restored(snapshot: Option<&Path>) -> Self {
        let fast = ["--heartbeat-interval", "20", "--election-timeout", "200"];
        Self::members(1, &fast, snapshot).remove(0)
    }

    /// Three members; the leader comes last.
    pub(crate) async fn cluster() -> Vec<Self> {
        // A busy machine must not depose the leader.
        let mut members = Self::members(3, &["--election-timeout", "3000"], None);
        let client = MaintenanceClient::new(connect(members[0].address).await);
        let leader = eventually("etcd to have a leader", || async {
            let status = client.clone().status(pb::StatusRequest {}).await.ok()?.into_inner();
            (status.leader != 0).then_some(status.leader)
        })
        .await;
        for place in 0..members.len() {
            let mut client = MaintenanceClient::new(connect(members[place].address).await);
            let status = client.status(pb::StatusRequest {}).await.unwrap().into_inner();
            if status.header.unwrap().member_id == leader {
                members.swap(place, 2);
                break;
            }
        }
        members
    }

    fn members(count: usize, options: &[&str], snapshot: Option<&Path>) -> Vec<Self> {
        require(Tool::Etcd);
        let peers: Vec<_> = (0..count).map(|_| format!("http://{}", free_address())).collect();
        let named = peers.iter().enumerate().map(|(number, peer)| format!("m{number}={peer}"));
        let all = named.collect::<Vec<_>>().join(",");
        let spawn = |(number, peer): (usize, &String)| {
            let (folder, address) = (TempDir::new().unwrap(), free_address());
            let client = format!("http://{address}");
            let (name, data) = (format!("m{number}"), folder.path().join("data"));
            if let Some(snapshot) = snapshot {
                restore_for_etcd(snapshot, &data, &name, peer);
            }
            let process = etcd()
                .arg("--data-dir")
                .arg(data)
                .args(["--name", &name, "--initial-cluster", &all])
                .args(["--logger", "zap", "--log-level", "error"])
                .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
                .args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])
                .args(options)
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn();
            let process = process.unwrap_or_else(|error| {
                panic!(
                    "this test compares with a real etcd and cannot start one ({error}); name it \
                     with ETCD, or install it: apt-get install etcd-server etcd-client"
                )
            });
            Self { process, _folder: folder, address }
        };
        let mut members: Vec<Self> = peers.iter().enumerate().map(spawn).collect();
        for etcd in &mut members {
            until("etcd to accept connections", || {
                assert!(etcd.process.try_wait().unwrap().is_none(), "etcd ended");
                TcpStream::connect(etcd.address).ok()
            });
        }
        members
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        let _ = self.process.kill(); // it may have ended already
        let _ = self.process.wait();
    }
}
