//! `roadstead cluster`: adopts groups into the catalog, rebuilds it, and changes its settings.

use crate::{block_on, endpoints::Writer, failure::Failure, init, members::Nodes, output::Output};
use roadstead_base::{catalog::Applied, input};
use roadstead_command::{catalog::Catalog, ids::Ids};
use roadstead_spec::cluster::Request;
use serde_json::json;
use std::time::Duration;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    Init(init::Command),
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
    /// Set when a dead node's replicas are rebuilt, and how many groups move at once
    #[command(after_help = "Example:\n  roadstead cluster set --replace-after 10m --moves 16")]
    Set {
        /// How long a node must be down before its replicas are rebuilt on other nodes
        #[arg(long, value_name = "TIME", value_parser = millis, required_unless_present = "moves")]
        replace_after: Option<u64>,
        /// Maximum number of groups that change members concurrently
        #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=256))]
        moves: Option<u16>,
        #[command(flatten)]
        writer: Writer,
    },
    Close(crate::operator::Close),
    Audit(crate::operator::Audit),
}

fn millis(text: &str) -> Result<u64, &'static str> {
    let time = input::duration(text, Duration::from_secs(1)).filter(|it| it.as_secs() >= 1);
    time.and_then(|it| it.as_millis().try_into().ok())
        .ok_or("expected a duration of at least 1s, such as 10m")
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    let (writer, is_paused, replace_after_ms, moves) = match command {
        Command::Init(command) => return init::run(command, output),
        Command::Close(args) => return crate::operator::close(args, output),
        Command::Audit(args) => return crate::operator::audit(args, output),
        Command::Adopt { yes, rebuild, writer } => {
            return block_on(adopt(writer, *yes, *rebuild, output));
        }
        Command::Pause(writer) => (writer, Some(true), None, None),
        Command::Resume(writer) => (writer, Some(false), None, None),
        Command::Set { replace_after, moves, writer } => (writer, None, *replace_after, *moves),
    };
    block_on(async {
        let nodes = Nodes::reach(writer, &[]).await?;
        let find = async || nodes.require_catalog(Ids::ALL).await;
        find().await?.submit(&Request::Set { is_paused, replace_after_ms, moves }).await?;
        output.value(find().await?.intent.settings(), |it| {
            let mut text =
                format!("replica moves are {}", if it.is_paused { "paused" } else { "enabled" });
            let time =
                it.replace_after_ms.map(Duration::from_millis).map(humantime::format_duration);
            text.extend(it.moves.map(|count| format!(", {count} at a time")));
            text.extend(time.map(|time| format!("; a dead node is replaced after {time}")));
            text
        })
    })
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
