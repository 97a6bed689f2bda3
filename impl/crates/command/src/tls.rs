//! Diagnoses TLS flags that do not match the nodes' configuration.

use crate::{
    admin::{Admin, innermost},
    block_on,
    failure::Failure,
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use roadstead_api::types::ErrorCode;
use roadstead_base::{close::CloseReason, settings::HostPort};
use roadstead_net::{
    port::{Address, Stream, TLS_ALERT, tune},
    tls::{ClientTls, TlsError},
};
use roadstead_spec::wire::{
    ClusterId,
    negotiation::{Caller, Dialer, Target},
};
use std::{error::Error, io, iter::successors, thread, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

/// How long [`check`] waits for further nodes, once one has failed.
pub const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) const HINT: &str = "docs/operate/tls.md describes the TLS settings of nodes and clients";

pub(crate) const REQUIRED: &str =
    "the node accepts TLS connections only; pass the cluster's CA certificate with --cacert FILE";

/// What is wrong and which flag fixes it; `None` if TLS is not the cause.
fn diagnose(reason: &CloseReason) -> Option<String> {
    Some(match reason {
        CloseReason::TlsOnly => REQUIRED.to_owned(),
        CloseReason::TlsRefused => "the node does not accept TLS; connect without https://, \
            --cacert (ROADSTEAD_CACERT), --cert and --key, or add [tls] to the node's configuration"
            .to_owned(),
        CloseReason::InvalidCertificate(why) => format!(
            "failed to verify the node's certificate ({why}); check that --cacert is the CA \
             certificate of this cluster"
        ),
        CloseReason::NoCertificate(_) => "the node requires a client certificate; \
            pass --cert FILE and --key FILE"
            .to_owned(),
        CloseReason::OwnCertificate(why) => format!(
            "the node rejected the client certificate, or requires one ({why}); pass a valid \
             certificate from a CA that the node trusts with --cert FILE and --key FILE"
        ),
        CloseReason::ExpiredCertificate(_)
        | CloseReason::OtherCertificate { .. }
        | CloseReason::Tenant => reason.to_string(),
        _ => return None,
    })
}

/// The cause of a failed HTTP or gRPC request, with advice if it is TLS.
pub fn describe(error: &(dyn Error + 'static)) -> String {
    let reason = successors(Some(error), |&it| it.source()).find_map(|it| {
        match it.downcast_ref::<io::Error>() {
            Some(wrapper) => wrapper.get_ref()?.downcast_ref::<CloseReason>(),
            None => it.downcast_ref::<CloseReason>(),
        }
    });
    reason.and_then(diagnose).unwrap_or_else(|| innermost(error))
}

/// Fails if TLS keeps a native client from all nodes that are up. The client itself would retry
/// until its timeout, and report only its last attempt. Returns `false` if no node has responded or
/// failed within `time`.
pub fn check(nodes: &[HostPort], tls: Option<&ClientTls>, time: Duration) -> Result<bool, Failure> {
    let run = || block_on(probe_all(nodes, tls, time));
    // The caller may be inside a runtime already.
    thread::scope(|scope| thread::Builder::new().spawn_scoped(scope, run).ok()?.join().ok())
        .unwrap_or(Ok(true))
}

async fn probe_all(
    nodes: &[HostPort],
    tls: Option<&ClientTls>,
    time: Duration,
) -> Result<bool, Failure> {
    let mut probes: FuturesUnordered<_> =
        nodes.iter().map(|node| async move { (node, probe(node, tls, time).await) }).collect();
    let (mut verdict, mut left) = (Ok(false), time);
    loop {
        match timeout(left, probes.next()).await {
            Ok(Some((node, Err(reason)))) => {
                let failed = |why| format!("failed to connect to {node}: {why}");
                verdict = match diagnose(&reason) {
                    Some(why) => Err(Failure::unavailable(failed(why), HINT)),
                    None => verdict.map(|_| true),
                };
                left = PROBE_TIMEOUT;
            }
            Ok(None) => return verdict,
            // A node that is slow may still accept the client.
            Err(_) => return Ok(verdict.unwrap_or(true)),
            Ok(Some((_, Ok(())))) => return Ok(true),
        }
    }
}

/// Opens a native connection as far as the first byte of the node's response.
async fn probe(
    node: &HostPort,
    tls: Option<&ClientTls>,
    time: Duration,
) -> Result<(), CloseReason> {
    let address = node.to_string();
    // The caller's timeout comes first, so a slow node does not count as down.
    let tcp = Address::new(&address).dial(2 * time).await;
    let tcp = tcp.map_err(|error| CloseReason::Io(error.to_string()))?;
    tune(&*tcp)?;
    let mut stream = match tls {
        Some(tls) => {
            let cipher = tls.connect(&address, None, &*tcp).await?;
            Stream::from(tcp).encrypted(cipher)
        }
        None => Stream::from(tcp),
    };
    let caller = Caller::Client { cluster: ClusterId::ANY, boot: 1, features: 0 };
    let mut bytes = Vec::new();
    let _ = Dialer::start(caller, Target { node: None, store: None, start: None }, 1, &mut bytes);
    stream.write_all(&bytes).await?;
    stream.flush().await?;
    bytes.clear();
    match stream.read_buf(&mut bytes).await.map_err(CloseReason::from) {
        Ok(1..) if bytes.first() == TLS_ALERT.first() => Err(CloseReason::TlsOnly),
        Ok(1..) => Ok(()),
        // The protocol has no frame in which a node could ask for a certificate.
        Ok(_) | Err(CloseReason::Ended | CloseReason::Io(_))
            if tls.is_some_and(|it| it.user().is_none()) =>
        {
            drop(stream);
            let is_confirmed = refuses_clients(node, tls, time).await;
            Err(if is_confirmed {
                CloseReason::NoCertificate("clients")
            } else {
                CloseReason::Ended
            })
        }
        Ok(_) => Err(CloseReason::Ended),
        Err(reason) => Err(reason),
    }
}

/// Whether the node forbids a route that needs only what `[tls] clients` requires. A node that
/// closes connections because it is full or dying does not.
async fn refuses_clients(node: &HostPort, tls: Option<&ClientTls>, time: Duration) -> bool {
    let Ok(admin) = Admin::with(time, None, tls.cloned()) else { return false };
    let response = admin.get::<serde_json::Value>(node, "/v1/route").await;
    response.is_err_and(|error| error.code() == Some(ErrorCode::Forbidden))
}

/// Names the flag where the error's own text names a key of a node's configuration.
pub(crate) fn load_failure(error: &TlsError) -> Failure {
    let (key, file, why) = match error {
        TlsError::Unreadable { key, file, source } => (*key, file, source.to_string()),
        TlsError::Malformed { key, file, why } => (*key, file, why.clone()),
        _ => return Failure::Usage(error.to_string()),
    };
    let flag = if key == "ca" { "cacert" } else { key };
    Failure::Usage(format!("--{flag} {}: {why}", file.display()))
}
