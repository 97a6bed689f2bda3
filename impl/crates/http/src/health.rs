//! The probes `/livez` and `/readyz` for orchestrators and load balancers, in the format of etcd
//! and Kubernetes: `ok` or 503; `?verbose` adds a line per check, and `?exclude=NAME` skips a
//! check.
//!
//! They check this node, not the cluster: a live node must not be restarted because its peers are
//! down.

use axum::{
    Router,
    extract::{RawQuery, State},
    http::StatusCode,
    routing::get,
};
use roadstead_base::api_types::{GroupCounts, NodeStatus};
use roadstead_node::Handle;
use std::fmt::Write;

/// A question about a node, and why the answer is no.
type Check = (&'static str, fn(&NodeStatus) -> Result<(), String>);

/// A process that does not pass them is to be restarted. That it answers at all says that its event
/// loop runs.
const LIVE: &[Check] = &[("ping", |_| Ok(()))];
/// A node that does not pass them is to get no requests.
const READY: &[Check] = &[("ping", |_| Ok(())), ("leader", |status| leader(status.groups))];

pub(super) fn router(handle: Handle) -> Router {
    let asked = |checks: &'static [Check]| {
        get(move |State(handle): State<Handle>, RawQuery(query): RawQuery| async move {
            let status = handle.status().await;
            status.map_or(
                (StatusCode::SERVICE_UNAVAILABLE, "the node is shutting down\n".to_owned()),
                |status| answer(checks, &status, query.as_deref().unwrap_or_default()),
            )
        })
    };
    Router::new().route("/livez", asked(LIVE)).route("/readyz", asked(READY)).with_state(handle)
}

fn answer(checks: &[Check], status: &NodeStatus, query: &str) -> (StatusCode, String) {
    let excluded =
        |name: &str| query.split('&').any(|part| part.strip_prefix("exclude=") == Some(name));
    let verbose = query.split('&').any(|part| part.split('=').next() == Some("verbose"));
    let (mut lines, mut passed) = (String::new(), true);
    for (name, check) in checks.iter().filter(|(name, _)| !excluded(name)) {
        let _ = match check(status) {
            Ok(()) => writeln!(lines, "[+]{name} ok"),
            Err(why) => {
                passed = false;
                writeln!(lines, "[-]{name} failed: {why}")
            }
        };
    }
    match passed {
        true if verbose => (StatusCode::OK, lines + "ok\n"),
        true => (StatusCode::OK, "ok\n".to_owned()),
        false => (StatusCode::SERVICE_UNAVAILABLE, lines),
    }
}

/// One group that has lost its quorum does not make the others worse; a node without any leader is
/// cut off, or has just started.
fn leader(groups: GroupCounts) -> Result<(), String> {
    let GroupCounts { total, leaderless, failed, .. } = groups;
    if total > 0 && leaderless + failed == total {
        return Err(format!(
            "none of the node's {total} groups knows a leader; `roadstead status` says why"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_base::api_types::StorageStatus;

    fn node(groups: GroupCounts) -> NodeStatus {
        NodeStatus {
            node: 1,
            cluster: String::new(),
            version: String::new(),
            pid: 1,
            uptime_seconds: 1.0,
            listen: String::new(),
            peers: Vec::new(),
            storage: StorageStatus::default(),
            groups,
            alarms: Vec::new(),
        }
    }

    #[test]
    fn answers_have_the_form_of_etcds() {
        let served = node(GroupCounts { total: 3, leading: 0, leaderless: 1, failed: 1 });
        let cut_off = node(GroupCounts { total: 3, leading: 0, leaderless: 2, failed: 1 });
        let ready = |status, query| answer(READY, status, query);
        let text = |text: &str| text.to_owned();
        assert_eq!(ready(&served, ""), (StatusCode::OK, text("ok\n")));
        assert_eq!(
            ready(&served, "verbose"),
            (StatusCode::OK, text("[+]ping ok\n[+]leader ok\nok\n"))
        );
        assert_eq!(
            ready(&cut_off, "exclude=leader&verbose=true"),
            (StatusCode::OK, text("[+]ping ok\nok\n"))
        );
        let refused = "[+]ping ok\n\
                       [-]leader failed: none of the node's 3 groups knows a leader; `roadstead \
                       status` says why\n";
        assert_eq!(ready(&cut_off, ""), (StatusCode::SERVICE_UNAVAILABLE, text(refused)));
        assert_eq!(
            answer(LIVE, &cut_off, ""),
            (StatusCode::OK, text("ok\n")),
            "a restart would not help"
        );
        assert_eq!(
            ready(&node(GroupCounts::default()), ""),
            (StatusCode::OK, text("ok\n")),
            "groups may be added"
        );
    }
}
