//! `roadstead group lead`.

use crate::{
    endpoints::Writer,
    failure::Failure,
    members::{ELECTION_MAX, Nodes, Seen, is_transient, pause},
    output::Output,
};
use roadstead_api::types::{GroupStatus, Led, NextLeader, Role};
use roadstead_command::{ids::Ids, nodes::pick};
use tokio::time::Instant;

pub(super) const HELP: &str = "\
The leader stops accepting writes, brings the target's log up to date, and tells it to start an \
election at once. Clients wait for some milliseconds.
The command exits with 0 if the node becomes or already is the leader, and with 1 if the transfer \
fails; the old leader then continues.

Examples:
  roadstead group lead 7 --to 2
  roadstead group lead 7 --to 2 --endpoints 10.0.0.1:7400 --token \"$TOKEN\"";

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    /// The group's id, or a range such as 100..199
    #[arg(value_parser = Ids::valid)]
    id: Ids,
    /// Id of the node to transfer leadership to
    #[arg(long, value_name = "NODE")]
    to: u32,
    #[command(flatten)]
    writer: Writer,
}

pub(super) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let nodes = Nodes::reach(&args.writer, &[]).await?;
    let lead = async |id| {
        let path = format!("/v1/groups/{id}");
        nodes.admin.get_any::<GroupStatus>(&args.writer.endpoints, &path).await?;
        let led = transfer(&nodes, &nodes.group(id).await?, args.to).await?;
        output.value(&led, |led| format!("group {id}: node {} leads", led.leader))
    };
    nodes.each(args.id, output, lead).await
}

/// Only a leader can transfer, and leaders also move by themselves, as to a node that has come back.
/// So if a leader fails and its term is over, the next one is asked, which may be the same node.
async fn transfer(nodes: &Nodes, seen: &Seen, to: u32) -> Result<Led, Failure> {
    let (id, mut term, mut first_failure) = (seen.status.id, seen.status.epoch, None);
    let mut from = seen.status.leader.ok_or_else(|| {
        let hint = "`roadstead status` shows why; try again when the group has a leader";
        Failure::unavailable(format!("group {id} has no leader"), hint)
    })?;
    let path = format!("/v1/groups/{id}/lead");
    loop {
        let (_, address) = pick(&nodes.known, &[from])?.remove(0);
        let error = match nodes.admin.post(&address, &path, &NextLeader { to }).await {
            Err(error) if error.code().is_none_or(is_transient) => error,
            answer => return Ok(answer?),
        };
        let since = *first_failure.get_or_insert_with(Instant::now);
        (from, term) = loop {
            let Seen { node, status } = nodes.group(id).await?;
            let leader = (status.role == Role::Leader).then_some((node, status.epoch));
            match leader {
                _ if leader == Some((from, term)) || since.elapsed() >= ELECTION_MAX => {
                    return Err(error.into());
                }
                Some(next) => break next,
                None => pause(since).await,
            }
        };
    }
}
