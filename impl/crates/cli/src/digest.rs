//! `roadstead group digest`: whether the members of a group hold the same state.

use super::{
    admin::Admin,
    block_on,
    endpoints::Writer,
    failure::Failure,
    members::Nodes,
    nodes::pick,
    output::{Output, lines, table},
};
use roadstead_api::types::{GroupStatus, StateDigest};
use roadstead_base::settings::HostPort;
use roadstead_command::ids::Ids;
use std::{collections::BTreeMap, time::Duration};
use tokio::{task::JoinSet, time::sleep};

const AFTER_HELP: &str = "\
Each member hashes its entire state. Different digests prove nothing unless the members have the \
same applied index, so run the command while no client is writing. Exits with 0 if the digests \
are equal.

Example:
  roadstead group digest 1 --timeout 60";

/// How often members are asked until they have applied the same.
const ATTEMPTS: u32 = 6;
/// Followers apply the last write a little later. The pause doubles with each attempt.
const FIRST_PAUSE: Duration = Duration::from_millis(50);

/// Check that all members of a group have the same data, by comparing hashes
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Group id, or a range such as 100..199
    #[arg(value_parser = Ids::valid)]
    id: Ids,
    #[command(flatten)]
    writer: Writer,
}

/// By node.
type Digests = BTreeMap<u32, StateDigest>;

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    block_on(async {
        let nodes = Nodes::reach(&args.writer, &[]).await?;
        nodes.each(args.id, output, async |id| run_one(args, &nodes, id, output).await).await
    })
}

async fn run_one(args: &Args, nodes: &Nodes, id: i32, output: Output) -> Result<(), Failure> {
    let (admin, path) = (&nodes.admin, format!("/v1/groups/{id}"));
    let (_, group): (_, GroupStatus) = admin.get_any(&args.writer.endpoints, &path).await?;
    let members = pick(&nodes.known, &group.everybody())?;
    // In a range, asking it again would cost a timeout for each group.
    if let Some((node, address)) = members.iter().find(|(node, _)| nodes.silent.contains(node)) {
        return Err(Failure::unavailable(
            format!("member {node} at {address} does not respond"),
            "the digests of all members are needed; start the node, or increase --timeout",
        ));
    }
    let mut digests = ask(admin, &members, &path).await?;
    for attempt in 0..ATTEMPTS - 1 {
        if all(&digests, |a, b| a.applied == b.applied) {
            break;
        }
        sleep(FIRST_PAUSE * (1 << attempt)).await;
        digests = ask(admin, &members, &path).await?;
    }
    if args.id.single().is_none() {
        compare(&digests)?;
        let value = serde_json::json!({ "id": id, "digests": digests });
        return output.value(&value, |_| format!("group {id}: all members have the same state"));
    }
    output.value(&digests, |digests| {
        let mut table = table(&[">NODE", ">APPLIED", "SHA-256"]);
        table.add_rows(
            digests
                .iter()
                .map(|(node, it)| [node.to_string(), it.applied.to_string(), it.sha256.clone()]),
        );
        lines(&table)
    })?;
    compare(&digests)
}

async fn ask(admin: &Admin, members: &[(u32, HostPort)], group: &str) -> Result<Digests, Failure> {
    let questions = members.iter().cloned().map(|(node, endpoint)| {
        let (admin, path) = (admin.clone(), format!("{group}/digest"));
        async move { Ok((node, admin.post(&endpoint, &path, &()).await?)) }
    });
    questions.collect::<JoinSet<_>>().join_all().await.into_iter().collect()
}

fn compare(digests: &Digests) -> Result<(), Failure> {
    if !all(digests, |a, b| a.applied != b.applied || a.sha256 == b.sha256) {
        return Err(Failure::failed(
            "the replicas have diverged: their data differs at the same applied index; keep the \
             data directories, and report this as a bug",
        ));
    }
    // The indexes may never agree: in a PBFT group, every linearizable read appends an entry, and
    // a node may need such a read to authorize this very request.
    if !all(digests, |a, b| a.sha256 == b.sha256) {
        return Err(Failure::unavailable(
            "cannot compare the digests, because the members are at different applied indexes",
            "retry while no client is writing",
        ));
    }
    Ok(())
}

fn all(digests: &Digests, holds: impl Fn(&StateDigest, &StateDigest) -> bool) -> bool {
    digests.values().all(|a| digests.values().all(|b| holds(a, b)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_digests_count_only_at_the_same_index() {
        let judged = |digests: [(u64, &str); 3]| {
            let digests = digests.map(|(applied, it)| StateDigest { applied, sha256: it.into() });
            format!("{:?}", compare(&(1..).zip(digests).collect()))
        };
        assert_eq!(judged([(7, "a"), (7, "a"), (7, "a")]), "Ok(())");
        assert_eq!(judged([(7, "a"), (9, "a"), (7, "a")]), "Ok(())");
        assert!(judged([(7, "a"), (8, "b"), (7, "a")]).contains("different applied"));
        assert!(judged([(7, "a"), (8, "b"), (7, "c")]).contains("have diverged"));
    }
}
