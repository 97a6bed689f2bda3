//! `roadstead cluster`: adopts groups into the catalog, rebuilds it, and changes its settings.

use crate::{
    block_on, endpoints::Writer, failure::Failure, init, members::Nodes, output::Output, settings,
};
use roadstead_api::catalog::Applied;
use roadstead_command::{catalog::Catalog, ids::Ids};
use roadstead_spec::cluster::Request;
use serde_json::json;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    Init(init::Init),
    /// Add unlisted groups to the catalog (cluster metadata), pinned to their nodes, or create it
    #[command(after_help = "Example:\n  roadstead cluster adopt --yes")]
    Adopt {
        /// Write the catalog (default: dry run)
        #[arg(long)]
        yes: bool,
        /// Replace a catalog that has permanently lost its quorum with the newest copy on any node
        #[arg(long)]
        rebuild: bool,
        #[command(flatten)]
        writer: Writer,
    },
    /// Stop the controller from moving replicas and leaders
    #[command(after_help = "The controller runs on the leader of the catalog (cluster metadata). \
        It creates, moves and repairs replicas. Moves in progress still finish after a \
        pause.\n\nExample:\n  roadstead cluster pause")]
    Pause(Writer),
    /// Let the controller move replicas and leaders again
    #[command(after_help = "Example:\n  roadstead cluster resume")]
    Resume(Writer),
    Set(settings::Set),
    Close(crate::operator::Close),
    /// List recent administrative changes, and who made them
    #[command(after_help = "Example:\n  roadstead cluster audit")]
    Audit(Writer),
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    match command {
        Command::Init(args) => init::run(args, output),
        Command::Close(args) => crate::operator::close(args, output),
        Command::Audit(writer) => crate::operator::audit(writer, output),
        Command::Adopt { yes, rebuild, writer } => block_on(adopt(writer, *yes, *rebuild, output)),
        Command::Pause(writer) => settings::pause(writer, true, output),
        Command::Resume(writer) => settings::pause(writer, false, output),
        Command::Set(args) => settings::set(args, output),
    }
}

async fn adopt(writer: &Writer, yes: bool, rebuild: bool, output: Output) -> Result<(), Failure> {
    let nodes = Nodes::find(writer).await?;
    let before = nodes.catalog(Ids::ALL).await;
    let listed = Vec::from_iter(before.iter().flat_map(Catalog::groups).map(|it| it.0));
    let ids = nodes.all().map(|it| it.status.id).filter(|id| listed.binary_search(id).is_err());
    let (groups, mut catalog) = (Vec::from_iter(ids), before.map(|it| it.group));
    let verb = if rebuild { "rebuild" } else { catalog.map_or("create", |_| "keep") };
    let count = groups.len();
    let mut text = format!(
        "would {verb} the catalog, and pin {count} existing groups to their current nodes, so \
         that they are not moved or repaired automatically; add --yes to apply"
    );
    output.warn_of_silent(
        &nodes.silent,
        "groups that exist only on unreachable nodes cannot be added to the catalog",
    );
    if yes {
        let (node, _) =
            nodes.admin.get_any::<serde_json::Value>(&writer.endpoints, "/v1/status").await?;
        let path = if rebuild { "/v1/catalog/rebuild" } else { "/v1/catalog" };
        let applied = nodes.admin.patient().post::<Applied>(&node, path, &Request::Adopt).await?;
        let id = *catalog.insert(applied.head.lineage.group);
        text = match count {
            0 => format!("the catalog is group {id}; no further groups needed to be adopted\n"),
            _ => format!(
                "the catalog is group {id}; it adopted {count} existing groups, and pinned them \
                 to their current nodes, so they are not moved or repaired automatically\n"
            ),
        };
        text += if rebuild {
            "replica moves are paused; check `roadstead status`, and run `roadstead cluster \
             resume`"
        } else {
            "`roadstead group set IDS --replicas N` unpins groups, so that the cluster repairs \
             and moves them automatically"
        };
    }
    output.value(&json!({ "catalog": catalog, "groups": groups, "done": yes }), |_| text)
}
