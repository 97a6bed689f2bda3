//! The program of a node: the production node, but for a disk that a fault file makes slow.

use super::faulty_disk;
use clap::Args;
use roadstead::{api::types::PeerState, config::NodeConfig, launcher::Launcher, node::NodeOptions};
use roadstead_store::{Expected, Store};
use rustix::process::{Signal, set_parent_process_death_signal};
use std::{
    error::Error,
    io::{Read, stdin},
    net::SocketAddr,
    path::PathBuf,
    thread,
    time::Duration,
};
use tokio::{select, sync::oneshot, time::sleep};

const LOOK: Duration = Duration::from_millis(20);

/// A node of a run.
#[derive(Args, Debug)]
pub struct Host {
    #[arg(long)]
    config: PathBuf,
    #[arg(long)]
    trace: PathBuf,
    #[arg(long)]
    fault_file: PathBuf,
    /// As that of `roadstead node`
    #[arg(long, value_parser = |text: &str| u128::from_str_radix(text, 16))]
    replaces: Option<u128>,
    /// The folder is wiped, and the node does not know it
    #[arg(long)]
    wiped: bool,
}

/// Runs a node until its stdin ends; it does not outlive who started it, even while it is stopped.
///
/// # Errors
/// Why it cannot start or go on.
pub async fn run(host: &Host) -> Result<(), Box<dyn Error>> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let config = NodeConfig::load(&host.config)?;
    let (listen, deadline) = (config.listen, config.timers.shutdown);
    if let Some(store) = host.replaces {
        let expected = Expected { cluster: config.cluster.0, node: config.node };
        Store::replace(&config.data, expected, store)?;
    }
    let builder = || {
        let options = NodeOptions {
            trace: Some(host.trace.clone()),
            engines: faulty_disk::governed_by(host.fault_file.clone()),
            ..NodeOptions::from(config.clone())
        };
        Launcher::builder(options)
    };
    if host.wiped {
        // A wiped founder cannot know better than to serve, until a peer refuses it. So far it runs
        // where no client finds it. What it has learned then must outlive a restart.
        let hidden = builder().bind(SocketAddr::new(listen.ip(), 0)).await?;
        while !is_refused(&hidden).await {
            sleep(LOOK).await;
        }
        hidden.shutdown(deadline).await?;
    }
    // None, one or two, so that faults meet each way of serving clients on any machine.
    let threads = config.node.0 as usize % 3;
    let mut launcher = builder().threads(threads).bind(listen).await?;
    select! {
        ended = launcher.ended() => return Ok(ended?),
        _ = end_of_stdin() => {}
    }
    Ok(launcher.shutdown(deadline).await?)
}

/// Also true of a node that has ended: its shutdown says why.
async fn is_refused(launcher: &Launcher) -> bool {
    let status = launcher.status().await;
    status.is_none_or(|status| status.peers.iter().any(|peer| peer.state == PeerState::Refused))
}

fn end_of_stdin() -> oneshot::Receiver<()> {
    let (sender, receiver) = oneshot::channel();
    // Not a task: reading stdin cannot be cancelled, and must not hold up the end of the runtime.
    thread::spawn(move || {
        while stdin().read(&mut [0; 64]).is_ok_and(|read| read > 0) {}
        drop(sender);
    });
    receiver
}
