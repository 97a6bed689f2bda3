//! Before the faults and after them: the cluster serves, and in the end all members hold the same.

use super::{
    Failed, Options, admin,
    book::Shared,
    clients::{self, Client},
    cluster::Cluster,
    process::Node,
    survey::Survey,
};
use roadstead::api::types::GroupStatus;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// What a cluster without faults has not done by then it does not do.
const DEADLINE: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(50);

/// Every group takes a write in, through every node.
pub(super) async fn serve(client: &mut Client, options: &Options) -> Result<(), String> {
    let begun = Instant::now();
    for group in &options.served() {
        for (node, (id, _)) in options.honest().iter().enumerate() {
            while !client.write(node, *group).await {
                if begun.elapsed() > DEADLINE {
                    return Err(format!(
                        "group {group} accepts no write through node {id}, {DEADLINE:?} after the \
                         last fault"
                    ));
                }
                sleep(LOOK).await;
            }
        }
    }
    Ok(())
}

/// When the faults are over: everything works, all members catch up and hold the same, every key in
/// use is read through every node. Then all nodes end in order.
pub(super) async fn settle(
    cluster: &mut Cluster,
    client: &mut Client,
    book: &Shared,
    options: &Options,
) -> Result<Vec<String>, Failed> {
    let mut violations = cluster.revive([].into_iter())?;
    violations.extend(cluster.members.restored().await);
    violations.extend(cluster.losses.ready().await);
    if let Err(violation) = serve(client, options).await {
        violations.push(violation);
        return Ok(violations);
    }
    // A member passes writes on while it still waits for a snapshot, but cannot read.
    violations.extend(level(options).await.err());
    let (ids, targets): (Vec<_>, Vec<_>) = options.honest().into_iter().unzip();
    let in_use = book.lock().in_use();
    for (place, node) in
        in_use.into_iter().flat_map(|place| (0..ids.len()).map(move |node| (place, node)))
    {
        if !client.read(node, place).await {
            violations.push(format!(
                "key {} of group {} cannot be read through node {}, although all faults have ended",
                place.1, place.0, ids[node]
            ));
        }
    }
    violations.extend(delivered(book).await.err());
    for group in &options.served() {
        match clients::hashes(&targets, *group).await {
            Ok(hashes) if hashes.len() == 1 => {}
            Ok(hashes) => violations.push(format!(
                "members of group {group} report different hashes and revisions of their data: \
                 {hashes:?}"
            )),
            Err(status) => {
                violations.push(format!("a member of group {group} reports no hash: {status}"))
            }
        }
    }
    violations.extend(cluster.revive([].into_iter())?);
    violations.extend(end(&mut cluster.nodes).await);
    Ok(violations)
}

/// Those against whom members have evidence.
pub(super) async fn accused(options: &Options) -> BTreeSet<u32> {
    let mut accused = BTreeSet::new();
    for (_, target) in options.honest() {
        let groups = admin::groups(target).await.unwrap_or_default();
        accused.extend(groups.iter().flat_map(|it| &it.equivocations).map(|it| it.member));
    }
    accused
}

/// All watchers have got the last change.
async fn delivered(book: &Shared) -> Result<(), String> {
    let begun = Instant::now();
    while !book.lock().revisions.values().all(|revisions| revisions.are_delivered()) {
        if begun.elapsed() > DEADLINE {
            return Err(format!(
                "a watcher is still missing events {DEADLINE:?} after the last write"
            ));
        }
        sleep(LOOK).await;
    }
    Ok(())
}

/// Every group and the catalog have their number of voters, and all members have applied what any of
/// them knows to be committed.
pub(super) async fn level(options: &Options) -> Result<(), String> {
    let begun = Instant::now();
    loop {
        let survey = Survey::of(&options.targets()).await;
        let is_level = |group: i32| {
            let commit = survey.newest(group).map(|it| it.commit);
            let has_all = |it: &GroupStatus| Some(it.applied) == commit && it.applied == it.commit;
            survey.has_members((group, options.voters(group)), options.liar(), has_all)
        };
        let Some(group) = options.replicated().into_iter().find(|it| !is_level(*it)) else {
            return Ok(());
        };
        if begun.elapsed() > DEADLINE {
            return Err(format!(
                "group {group} still lacks its {} voters, or their applied indices differ, \
                 {DEADLINE:?} after the last write: {:?}",
                options.voters(group),
                Vec::from_iter(survey.replicas(group))
            ));
        }
        sleep(LOOK).await;
    }
}

async fn end(nodes: &mut [Node]) -> Vec<String> {
    nodes.iter_mut().for_each(Node::ask_to_end);
    let (begun, mut violations) = (Instant::now(), Vec::new());
    while nodes.iter().any(Node::runs) {
        for node in nodes.iter_mut() {
            match node.ended() {
                Some(status) if !status.success() => violations.push(format!(
                    "node {} failed during a graceful shutdown ({status}): {}",
                    node.id,
                    node.last_error()
                )),
                _ => {}
            }
        }
        if begun.elapsed() > DEADLINE {
            violations.push(format!("not all nodes have shut down within {DEADLINE:?}"));
            break;
        }
        sleep(LOOK).await;
    }
    violations
}
