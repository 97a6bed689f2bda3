//! `roadstead group set`.

use crate::{endpoints::Writer, failure::Failure, members, output::Output};
use roadstead_command::ids::Ids;
use roadstead_spec::cluster::Request;

/// Change the desired state of groups in the catalog
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  roadstead group set 1..1000 --replicas 3")]
pub(crate) struct Args {
    /// The group's id, or a range such as 100..199
    #[arg(value_parser = Ids::valid)]
    id: Ids,
    /// Number of voters to maintain, on nodes that the cluster chooses automatically
    #[arg(long, value_name = "COUNT", required_unless_present_any = ["pin", "public", "private"])]
    replicas: Option<usize>,
    /// Do not move or replace the members automatically, even if they are down
    #[arg(long, conflicts_with = "replicas")]
    pin: bool,
    /// Admit every client, unless the group has its own users. Without this, only administrators
    /// may use the group if the cluster is closed, or if it is a kv group beside a default group
    /// with authentication enabled
    #[arg(long)]
    public: bool,
    /// Undo --public
    #[arg(long, conflicts_with = "public")]
    private: bool,
    #[command(flatten)]
    writer: Writer,
}

pub(super) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let nodes = members::Nodes::reach(&args.writer, &[]).await?;
    let ([first, last], is_pinned) = (args.id.ends(), args.pin.then_some(true));
    let is_public = (args.public || args.private).then_some(args.public);
    let request = Request::SetGroups { first, last, replicas: args.replicas, is_pinned, is_public };
    let job = crate::intent::Job::state(&nodes, args.id, request).await?;
    let (ids, count) = (job.groups.iter().copied(), job.groups.len());
    if args.replicas.is_some() {
        let batch = members::batch::Batch::new(output, "moving", members::COPIES_MAX);
        let failed = batch.run(ids, |id| job.follow(id, &batch), |_| Ok(())).await?;
        members::all_done(failed, || format!("{failed} of {count} groups have not changed yet"))?;
    }
    let value = serde_json::json!({ "groups": job.groups });
    output.value(&value, |_| format!("{}: {count} updated", args.id))
}
