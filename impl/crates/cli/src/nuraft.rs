//! `roadstead nuraft`: shows how far a node has followed a NuRaft cluster, and takes over from it.

use crate::{block_on, endpoints::Writer, failure::Failure, members::Nodes, output::Output};
use clap::Subcommand;
use roadstead_api::types::{ErrorCode, NuRaftStatus, TakeOver};
use roadstead_base::settings::HostPort;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the progress of a group that is replicating from a NuRaft cluster
    #[command(after_help = "Example:\n  roadstead nuraft status --endpoints 10.0.0.1:7400")]
    Status(Writer),
    /// Complete the migration after NuRaft has stopped, and let the group accept client requests
    #[command(after_help = "Example, if the last log index on NuRaft's leader was 52310:\n  \
                            roadstead nuraft take-over --last-index 52310")]
    TakeOver {
        /// The value that `get_last_log_idx` returned on NuRaft's leader, after all writers had
        /// stopped
        #[arg(long, value_name = "INDEX")]
        last_index: u64,
        #[command(flatten)]
        writer: Writer,
    },
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    let (Command::Status(writer) | Command::TakeOver { writer, .. }) = command;
    let status = block_on(async {
        let nodes = Nodes::find(writer).await?;
        let (address, status) = learner(&nodes, writer).await?;
        let Command::TakeOver { last_index, .. } = command else { return Ok(status) };
        Ok(nodes.admin.post(&address, "/v1/nuraft/take-over", &TakeOver::new(*last_index)).await?)
    })?;
    output.value(&status, describe)?;
    status.problem.map_or(Ok(()), |problem| Err(Failure::failed(problem)))
}

/// The node that follows. Of several that follow into one group, the one that NuRaft talks to.
async fn learner(nodes: &Nodes, writer: &Writer) -> Result<(HostPort, NuRaftStatus), Failure> {
    let mut found = Vec::new();
    for address in nodes.addresses.values() {
        match nodes.admin.get::<NuRaftStatus>(address, "/v1/nuraft").await {
            Ok(status) => found.push((address.clone(), status)),
            Err(it) if matches!(it.code(), Some(ErrorCode::BadRequest | ErrorCode::NotFound)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let is_ambiguous = |all: &[(HostPort, NuRaftStatus)]| {
        all.iter().zip(all.iter().skip(1)).any(|(one, next)| one.1.group != next.1.group)
    };
    if is_ambiguous(&found) {
        found.retain(|(address, _)| writer.endpoints.nodes().contains(address));
        if found.is_empty() || is_ambiguous(&found) {
            let why = "several groups are replicating from NuRaft clusters; select one learner node \
                 with --endpoints";
            return Err(Failure::refused(why));
        }
    }
    let rank = |it: &NuRaftStatus| (it.leader.is_some(), it.applied, it.problem.is_some());
    found.into_iter().max_by_key(|(_, status)| rank(status)).ok_or_else(|| {
        Failure::refused(
            "no reachable node is replicating from NuRaft; see docs/use/from-nuraft.md",
        )
    })
}

fn describe(status: &NuRaftStatus) -> String {
    let NuRaftStatus { group, applied, commit, .. } = status;
    let leader = match status.leader.zip(status.heard_seconds_ago) {
        Some((server, seconds)) => format!("heard from server {server} {seconds:.1} s ago"),
        None => "no contact with a NuRaft leader since the node started".to_owned(),
    };
    if status.taken_over {
        format!("group {group} has taken over from NuRaft, at its entry {applied}")
    } else if !status.joined {
        format!("group {group} is waiting for NuRaft's `add_srv`")
    } else if status.receives_snapshot {
        format!("group {group} is receiving a snapshot; {leader}")
    } else {
        format!("group {group} has applied {applied} of {commit} committed entries; {leader}")
    }
}
