//! The probes `/livez` and `/readyz` for orchestrators and load balancers, in the format of etcd
//! and Kubernetes: `ok` or 503; `?verbose` adds a line per check, `?exclude=NAME` skips a check,
//! and `/readyz/NAME` makes only that one.
//!
//! They check this node, not the cluster: a live node must not be restarted because its peers are
//! down. Only `/readyz/can_stop` is about the others.

use crate::{
    cluster::{Surveyor, rollout},
    parameters::Parameters,
};
use axum::{
    Router,
    extract::{Path, State},
    http::{Extensions, StatusCode, Uri},
    routing::get,
};
use roadstead_api::types::{Alarm, GroupCounts};
use roadstead_node::Conditions;
use std::{fmt::Write, time::Duration};

const CAUGHT_UP: &str = "caught_up";
const CAN_STOP: &str = "can_stop";
const WAIT_SECONDS_MAX: u64 = 3_600;

/// A request extension: the caller may be a tenant, so reasons, which name groups, are withheld.
#[derive(Clone, Copy, Debug)]
pub struct Terse;

/// A request extension: the caller is a tenant. The checks see only why that is not ready.
#[derive(Clone, Debug)]
pub struct TenantHealth(pub Option<String>);

/// What the checks look at.
#[derive(Default)]
struct Node {
    groups: GroupCounts,
    conditions: Conditions,
    /// The reason of an alarm `corrupt` about this node.
    corrupt: Option<String>,
    /// Why clients should go to another node.
    unready: Option<String>,
    /// Why it has not caught up since its start.
    behind: Option<String>,
    /// Why it must not stop now.
    needed: Option<String>,
    /// See [`Terse`].
    is_terse: bool,
}

/// A question about a node, and why the answer is no.
type Check = (&'static str, fn(&Node) -> Option<String>);

/// A process that does not pass them is to be restarted. That it answers at all says that its event
/// loop runs.
const LIVE: &[Check] = &[("ping", |_| None)];
/// A node that does not pass them is to get no requests.
const READY: &[Check] = &[
    ("ping", |_| None),
    ("leader", leader),
    ("apply", apply),
    (CAUGHT_UP, |node| node.behind.clone()),
];
/// Not part of `/readyz`: a node that the others need must get requests all the more.
const ROLLOUT: &[Check] = &[(CAN_STOP, |node| node.needed.clone())];

/// The names that etcd has, for probes that were written for it. Source: etcd's
/// `server/etcdserver/api/etcdhttp/health.go`.
const LIVE_OF_ETCD: &[Check] = &[("serializable_read", |_| None)];
const READY_OF_ETCD: &[Check] = &[
    ("data_corruption", |node| node.corrupt.clone()),
    ("serializable_read", apply),
    // The cause comes first: a PBFT member whose disk stalls soon knows no leader either.
    ("linearizable_read", |node| apply(node).or_else(|| default_leader(node))),
    // A learner serves all requests here.
    ("non_learner", |_| None),
];

pub(super) fn router(surveyor: Surveyor) -> Router {
    let all = |checks: &'static [Check]| {
        get(move |State(surveyor): State<Surveyor>, uri: Uri, caller: Extensions| async move {
            probe(&surveyor, checks, &uri, &caller).await
        })
    };
    let one = |known: &'static [&'static [Check]]| {
        get(
            move |State(surveyor): State<Surveyor>,
                  Path(name): Path<String>,
                  uri: Uri,
                  caller: Extensions| async move {
                let checks = known.concat();
                let Some(check) = checks.iter().find(|check| check.0 == name).copied() else {
                    let names = Vec::from_iter(checks.iter().map(|check| check.0)).join(", ");
                    return (
                        StatusCode::NOT_FOUND,
                        format!("no such check; the available health checks are {names}\n"),
                    );
                };
                probe(&surveyor, &[check], &uri, &caller).await
            },
        )
    };
    Router::new()
        .route("/livez", all(LIVE))
        .route("/livez/{id}", one(&[LIVE, LIVE_OF_ETCD]))
        .route("/readyz", all(READY))
        .route("/readyz/{id}", one(&[READY, READY_OF_ETCD, ROLLOUT]))
        .with_state(surveyor)
}

async fn probe(
    surveyor: &Surveyor,
    checks: &[Check],
    uri: &Uri,
    caller: &Extensions,
) -> (StatusCode, String) {
    let query = Parameters::of(uri);
    if let Some(TenantHealth(problem)) = caller.get() {
        let needed = Some("this health check is not permitted for tenants".to_owned());
        let (unready, corrupt) = (problem.clone(), problem.clone());
        return answer(checks, &Node { unready, corrupt, needed, ..Node::default() }, &query);
    }
    let runs = |name| checks.iter().any(|it| it.0 == name) && !is_excluded(&query, name);
    let wait = query.value("wait").filter(|_| runs(CAN_STOP));
    let Ok(wait @ ..=WAIT_SECONDS_MAX) = wait.map_or(Ok(0), str::parse::<u64>) else {
        let error =
            format!("`wait` must be an integer number of seconds, at most {WAIT_SECONDS_MAX}\n");
        return (StatusCode::BAD_REQUEST, error);
    };
    let is_liveness = checks.iter().all(|it| it.0 == "ping");
    let Some(mut node) = look(surveyor, is_liveness, runs(CAUGHT_UP)).await else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the node is shutting down\n".to_owned());
    };
    if runs(CAN_STOP) {
        node.needed = rollout::can_stop(surveyor, Duration::from_secs(wait)).await;
    }
    node.is_terse = caller.get::<Terse>().is_some();
    answer(checks, &node, &query)
}

/// A liveness probe must not wait for peers.
async fn look(surveyor: &Surveyor, is_liveness: bool, checks_catch_up: bool) -> Option<Node> {
    let (handle, status) = (&surveyor.handle, surveyor.handle.status().await?);
    let behind = if checks_catch_up { rollout::caught_up(surveyor, &status).await } else { None };
    let is_own = |it: &&Alarm| it.kind == Alarm::CORRUPT && it.node == status.node;
    let corrupt = status.all_alarms().find(is_own).map(|alarm| alarm.reason.clone());
    let conditions = handle.internal().conditions();
    let unready = if !is_liveness && handle.internal().is_spare() {
        rollout::can_forward(handle, &status).await
    } else if handle.internal().has_left() && conditions.troubles().next().is_none() {
        Some("this node was removed from the cluster; stop it".to_owned())
    } else {
        conditions.unready()
    };
    Some(Node { groups: status.groups, conditions, corrupt, unready, behind, ..Node::default() })
}

fn is_excluded(query: &Parameters, name: &str) -> bool {
    query.iter().any(|it| it == ("exclude", name))
}

fn answer(checks: &[Check], node: &Node, query: &Parameters) -> (StatusCode, String) {
    let verbose = query.iter().any(|(name, _)| name == "verbose");
    let (mut lines, mut passed) = (String::new(), true);
    for (name, check) in checks.iter().filter(|(name, _)| !is_excluded(query, name)) {
        let _ = match check(node) {
            None => writeln!(lines, "[+]{name} ok"),
            Some(why) => {
                passed = false;
                let why = if node.is_terse { "reason withheld" } else { &why };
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
fn leader(node: &Node) -> Option<String> {
    let GroupCounts { total, leaderless, failed, .. } = node.groups;
    (total > 0 && leaderless + failed == total).then(|| {
        format!(
            "none of the node's {total} groups has a known leader; run `roadstead status` for the \
             cause"
        )
    })
}

fn default_leader(node: &Node) -> Option<String> {
    let Some(default) = node.conditions.of_default_group() else { return leader(node) };
    let why = "the default group has no known leader; run `roadstead status` for the cause";
    default.leader.is_none().then(|| why.to_owned())
}

fn apply(node: &Node) -> Option<String> {
    node.unready.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(checks: &[Check], node: &Node, query: &str) -> (StatusCode, String) {
        super::answer(checks, node, &Parameters::of(&format!("/?{query}").parse().unwrap()))
    }

    fn node(groups: GroupCounts) -> Node {
        Node { groups, ..Node::default() }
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
            (StatusCode::OK, text("[+]ping ok\n[+]leader ok\n[+]apply ok\n[+]caught_up ok\nok\n"))
        );
        assert_eq!(
            ready(&cut_off, "exclude=leader&verbose=true"),
            (StatusCode::OK, text("[+]ping ok\n[+]apply ok\n[+]caught_up ok\nok\n"))
        );
        let refused = "[+]ping ok\n\
                       [-]leader failed: none of the node's 3 groups has a known leader; run \
                       `roadstead status` for the cause\n\
                       [+]apply ok\n[+]caught_up ok\n";
        assert_eq!(ready(&cut_off, ""), (StatusCode::SERVICE_UNAVAILABLE, text(refused)));
        let terse = Node { is_terse: true, ..node(cut_off.groups) };
        assert!(answer(READY, &terse, "").1.contains("[-]leader failed: reason withheld\n"));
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
