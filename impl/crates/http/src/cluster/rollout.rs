//! The readiness checks that ask other nodes. Each returns why it fails.
//!
//! Probes need no login, so concurrent ones share a survey, and surveys are spaced out.

use super::{
    Surveyor,
    collect::{Responses, add_summaries},
};

use futures_util::future::join_all;
use roadstead_api::types::NodeStatus;
use roadstead_env::rt::time::{Instant, sleep};
use roadstead_node::Handle;
use roadstead_spec::{
    GroupId, Index, NodeId,
    cluster::health::{CatchUp, Survey, groups_that_need},
};
use std::time::Duration;
use tokio::sync::Mutex;

/// Time for a commit index to reach the followers.
const SETTLE: Duration = Duration::from_millis(300);
const ENDING: &str = "the node is shutting down";

#[derive(Default)]
pub(super) struct Probes {
    catch_up: Mutex<(CatchUp, Option<Outcome>)>,
    can_stop: Mutex<Option<Outcome>>,
}

/// The time at which a check's result was valid, and why it failed.
type Outcome = (Instant, Option<String>);

fn named(groups: &[GroupId], catalog: Option<GroupId>) -> Option<String> {
    let (first, rest) = groups.split_first()?;
    Some(match rest.len() {
        0 if catalog == Some(*first) => "the catalog".to_owned(),
        0 => format!("group {first}"),
        more => format!("group {first} and {more} more"),
    })
}

pub(crate) async fn caught_up(surveyor: &Surveyor, status: &NodeStatus) -> Option<String> {
    // A task, so that probes with a short timeout still get a later result.
    let check = roadstead_env::rt::spawn(check_caught_up(surveyor.clone(), status.clone()));
    check.await.unwrap_or_else(|_| Some(ENDING.to_owned()))
}

async fn check_caught_up(surveyor: Surveyor, status: NodeStatus) -> Option<String> {
    let (handle, own) = (&surveyor.handle, NodeId(status.node));
    let (catch_up, last) = &mut *surveyor.surveys.probes.catch_up.lock().await;
    if let Some((_, why)) = last.as_ref().filter(|it| catch_up.is_done() || it.0.elapsed() < SETTLE)
    {
        return why.clone();
    }
    let peers = Vec::from_iter(status.peers.iter().map(|it| NodeId(it.id)));
    let asked =
        Vec::from_iter(peers.iter().map(|it| handle.internal().surveys().summaries(Some(*it))));
    let mut survey = Survey::default();
    for (peer, summaries) in peers.into_iter().zip(join_all(asked).await) {
        add_summaries(&mut survey, peer, &summaries.unwrap_or_default());
    }
    let mut behind = Vec::new();
    // Under load, even a follower that keeps up is behind at the first look.
    for is_first in [true, false] {
        survey.replicas.values_mut().for_each(|all| all.retain(|it| it.node != own));
        add_summaries(
            &mut survey,
            own,
            &handle.internal().surveys().summaries(None).await.unwrap_or_default(),
        );
        behind = catch_up.behind(own, (status.uptime_seconds * 1e3) as u64, &survey);
        if behind.is_empty() || !is_first {
            break;
        }
        sleep(SETTLE).await;
    }
    let why = named(&behind, None).map(|it| format!("this node is still catching up in {it}"));
    last.insert((Instant::now(), why)).1.clone()
}

/// Repeats the check until it passes, for up to `wait`.
pub(crate) async fn can_stop(surveyor: &Surveyor, wait: Duration) -> Option<String> {
    let begun = Instant::now();
    loop {
        let why = check_can_stop(surveyor).await;
        if why.is_none() || begun.elapsed() >= wait {
            return why;
        }
        sleep(2 * SETTLE).await;
    }
}

async fn check_can_stop(Surveyor { handle, surveys }: &Surveyor) -> Option<String> {
    let (asked, mut last) = (Instant::now(), surveys.probes.can_stop.lock().await);
    // An earlier survey may have seen a node that the caller has stopped since.
    if let Some((_, why)) = last.as_ref().filter(|it| it.0 > asked) {
        return why.clone();
    }
    let own = handle.internal().surveys().summaries(None).await.unwrap_or_default().into_iter();
    let committed = own.filter_map(|it| Some((GroupId::new(it.id)?, Index(it.commit)))).collect();
    sleep(SETTLE).await;
    let begun = Instant::now();
    let Ok(responses) =
        Responses::collect(handle, |peer| handle.internal().surveys().summaries(peer)).await
    else {
        return Some(ENDING.to_owned());
    };
    let (survey, verdict) = responses.judge(handle, None);
    let needy = groups_that_need(NodeId(responses.own), &survey, &verdict, &committed);
    let why = named(&needy, survey.catalog).map(|it| {
        format!(
            "{it} would have no quorum of up-to-date members without this node; see `roadstead \
             status`"
        )
    });
    last.insert((begun, why)).1.clone()
}

/// For a node without replicas: whether it has a peer to forward requests to.
pub(crate) async fn can_forward(handle: &Handle, status: &NodeStatus) -> Option<String> {
    let group = handle.internal().default_group()?;
    let peers = status
        .peers
        .iter()
        .map(|it| handle.internal().surveys().member_report(Some(NodeId(it.id)), group));
    let reports = join_all(Vec::from_iter(peers)).await;
    let is_served = reports.iter().flatten().flatten().any(|it| it.summary.leader.is_some());
    (!is_served).then(|| {
        format!("this node hosts no groups, and no reachable peer knows a leader of group {group}")
    })
}
