//! A node as a process of its own: it runs until a signal comes, or its supervisor ends.

#![expect(
    clippy::disallowed_methods,
    reason = "signals and standard input belong to a real process"
)]

use crate::launcher::Launcher;
use roadstead_command::{block_on, failure::Failure, signals::Stop};
use roadstead_config::{HeaderPolicy, NodeConfig};
use roadstead_node::{Data, NodeOptions};
use sd_notify::NotifyState;
use std::{io::Read, path::PathBuf, thread, time::Duration};
use tokio::sync::oneshot;
use tracing::info;

/// Prepares the data directory, which may take long, and completes the configuration.
type Prepare<'a> = &'a dyn Fn(&mut NodeConfig) -> Result<(), Failure>;

/// Runs the node of this configuration to its end. It records into the folder `trace`.
pub fn serve(
    mut config: NodeConfig,
    prepare: Option<Prepare<'_>>,
    trace: Option<PathBuf>,
    exit_with_stdin: bool,
) -> Result<(), Failure> {
    config.cgroup_nodes.get_or_insert(std::num::NonZero::<u64>::MIN);
    if let Some(prepare) = prepare {
        let _probes = block_on(serve_probes(config.clone()))?;
        prepare(&mut config)?;
    }
    config.catalog.adopts = config.header != HeaderPolicy::Legacy;
    let options = NodeOptions { trace, ..NodeOptions::from(config) };
    block_on(run(options, exit_with_stdin))
}

/// A node without data, groups or peers on the same addresses. It is live but not ready, and tells
/// clients that their group is unavailable.
async fn serve_probes(config: NodeConfig) -> Result<Launcher, Failure> {
    let (listen, groups, peers) = (config.listen, Vec::new(), Default::default());
    let options = NodeOptions { data: Data::Memory, groups, peers, ..config.into() };
    let started = Launcher::builder(options).bind(listen).await;
    let launcher = started.map_err(|error| Failure::logged(error.exit_code(), &error))?;
    notify(NotifyState::Ready);
    Ok(launcher)
}

async fn run(options: NodeOptions, exit_with_stdin: bool) -> Result<(), Failure> {
    let mut stop = Stop::listen()?;
    let (node, listen, deadline) = (options.node, options.listen, options.timers.shutdown);
    #[cfg(feature = "etcd")]
    let import = crate::import::Import::of(&options)?;
    let started = Launcher::builder(options).bind(listen).await;
    let mut launcher = started.map_err(|error| Failure::logged(error.exit_code(), &error))?;
    info!(%node, version = env!("CARGO_PKG_VERSION"), "listening on {}", launcher.local_addr());
    notify(NotifyState::Ready);
    launcher.handle().internal().cluster().keep_catalog();
    let mut stdin_end = end_of_stdin(exit_with_stdin);
    #[cfg(feature = "etcd")]
    let importing = import.run(launcher.handle().clone());
    #[cfg(not(feature = "etcd"))]
    let importing = std::future::ready(Ok(()));
    tokio::select! {
        biased;
        Err(failure) = importing => return Err(failure),
        ended = launcher.ended() => return ended.map_err(|error| Failure::logged(1, &error)),
        () = stop.asked() => {}
        Ok(()) = &mut stdin_end => {}
    }
    notify(NotifyState::Stopping);
    shut_down(launcher, deadline, stop).await
}

/// Tells systemd, if that has started the process.
fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "failed to notify systemd of the node's state");
    }
}

/// A second signal does not wait: everything acknowledged is on disk at any moment.
async fn shut_down(launcher: Launcher, deadline: Duration, mut stop: Stop) -> Result<(), Failure> {
    info!("stopping; waiting up to {deadline:?} for groups to finish in-flight requests");
    tokio::select! {
        biased;
        ended = launcher.shutdown(deadline) => ended.map_err(|error| Failure::logged(1, &error)),
        () = stop.asked() => Err(Failure::logged(1, &"stopped immediately after a second signal; no acknowledged writes are lost")),
    }
}

/// Resolves to `Ok` when stdin ends; to an error, which means nothing, if nobody wants to know.
fn end_of_stdin(wanted: bool) -> oneshot::Receiver<()> {
    let (sender, receiver) = oneshot::channel();
    if wanted {
        // Not a task: reading stdin cannot be cancelled, and must not hold up the end of the
        // runtime.
        thread::spawn(move || {
            let mut buffer = [0; 64];
            while std::io::stdin().read(&mut buffer).is_ok_and(|read| read > 0) {}
            let _ = sender.send(());
        });
    }
    receiver
}
