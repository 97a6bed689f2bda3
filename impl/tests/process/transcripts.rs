//! The transcripts under docs/operate are what the commands say.

use crate::{
    cluster::{Cluster, until},
    steps::bring_up,
};

const DEPLOY: &str = include_str!("../../../docs/operate/deploy.md");
const MEMBERS: &str = include_str!("../../../docs/operate/members.md");

fn cluster() -> Cluster {
    Cluster::new(&[1, 2], "[etcd]\ndefault_group = 1")
}

/// Runs the first transcript under a heading. Its comments say what happens to the nodes, and `…`
/// stands for a word that differs from run to run.
fn run(cluster: Cluster, page: &str, heading: &str) {
    let section = page.split_once(&format!("## {heading}\n")).unwrap().1;
    let transcript = section.split_once("```console").unwrap().1.split_once("```").unwrap().0;
    let mut cluster = cluster.start_steady();
    until("the leaders to be in their places", || cluster.command("group balance").0.then_some(()));
    wait_until_at_rest(&cluster);
    for step in transcript.split("\n$ ").skip(1) {
        let (line, expected) = step.split_once('\n').unwrap_or((step, ""));
        let Some(command) = line.strip_prefix("roadstead ") else {
            happen(&mut cluster, line);
            continue;
        };
        let newest = cluster.endpoints().pop().unwrap();
        let said = cluster.does(&command.replace("10.0.0.4:7400", &newest));
        let said = said.replace(&newest, "10.0.0.4:7400");
        let (words, wanted) = (said.split_whitespace(), expected.split_whitespace());
        let fits =
            words.clone().zip(wanted.clone()).all(|(it, as_)| it == as_ || as_.contains('…'));
        assert!(fits && words.count() == wanted.count(), "{line} says\n{said}");
    }
}

/// A leader passes its group on only when it has committed the first entry of its term.
fn wait_until_at_rest(cluster: &Cluster) {
    for group in [1, 2] {
        until("the leader to commit its log", || {
            let status = cluster.nodes[cluster.leader(group) as usize - 1].group(group)?;
            (status["role"] == "leader" && status["commit"] == status["last"]).then_some(())
        });
    }
}

fn happen(cluster: &mut Cluster, comment: &str) {
    match comment {
        "# node 3 is lost; node 4 is started" => {
            cluster.node(3).kill();
            cluster.wait_for_leaders();
            let id = cluster.add_node("");
            bring_up(cluster.node(id));
        }
        "# node 2 gets SIGTERM, and is started again" => {
            cluster.node(2).terminate();
            cluster.node(2).start();
            wait_until_at_rest(cluster);
        }
        "# nodes 2 and 3 are lost" => {
            cluster.wait_until_level();
            [2, 3].into_iter().for_each(|id| cluster.node(id).kill());
            until("the survivor's disk", || {
                (cluster.node(1).group(1)?["queues"]["persist"] == 0).then_some(())
            });
        }
        other => panic!("nobody knows how to do this: {other}"),
    }
}

#[test]
fn replace_a_node() {
    run(cluster(), MEMBERS, "Replace a node");
}

#[test]
fn restart_node_by_node() {
    run(cluster(), DEPLOY, "Restart node by node");
}

#[test]
fn a_quorum_is_lost() {
    run(cluster(), MEMBERS, "A quorum is lost");
}
