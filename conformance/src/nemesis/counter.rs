//! Native clients that count: each put raises the version of one key by one. They send a write
//! again whenever its answer is lost, and it must count once (I-O1). Those of a PBFT group verify,
//! and ask the liar as they ask the others.

use super::{Options, book::stored, process::secret};
use roadstead::{
    GroupId,
    client::{Client, ClientOptions, KvClient, KvFailure, Members, VerifyingClient},
    config::Protocol,
    service::kv::PutRequest,
};
use std::time::Duration;
use tokio::{sync::watch, time::sleep};

/// Longer than most faults.
const PATIENCE: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(10);

/// What a client has counted.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counted {
    /// Puts that were acknowledged.
    pub done: i64,
    /// Puts without an outcome.
    pub unknown: i64,
}

pub(super) fn client(options: &Options) -> Option<KvClient> {
    let group = GroupId::new(*options.groups.first()?)?;
    let nodes =
        (1..=options.nodes).map(|id| (options.ground.node(id).to_string(), secret(id).public()));
    let tls = options.certificates.map(|it| it.of(None).clone());
    let client =
        ClientOptions { timeout: PATIENCE, tls, ..ClientOptions::of(nodes.clone().map(|it| it.0)) };
    Some(match options.protocol {
        Protocol::Raft => KvClient::new(Client::new(client).group(group)),
        Protocol::Pbft => KvClient::verifying(VerifyingClient::new(
            group,
            Members::new(nodes.collect()).ok()?,
            &client,
        )),
    })
}

/// Counts until it is told to stop, or finds a version that its puts do not explain.
pub(super) async fn run(
    kv: KvClient,
    group: i32,
    stop: watch::Receiver<bool>,
) -> Result<Counted, String> {
    let mut counted = Counted::default();
    // Puts without an outcome that are known to have happened.
    let mut happened = 0;
    while !*stop.borrow() {
        match kv
            .put(PutRequest { prev_kv: true, ..PutRequest::new("counter", stored(group, 0)) })
            .await
        {
            Ok(put) => {
                let version = put.prev_kv.map_or(0, |item| item.version);
                if !(happened..=counted.unknown).contains(&(version - counted.done)) {
                    return Err(format!(
                        "I-O1 is violated: the counter is {version} after {counted:?}"
                    ));
                }
                happened = version - counted.done;
                counted.done += 1;
            }
            Err(KvFailure::Unknown(_)) => counted.unknown += 1,
            Err(_) => {}
        }
        sleep(PAUSE).await;
    }
    Ok(counted)
}
