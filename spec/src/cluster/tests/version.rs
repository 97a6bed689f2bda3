use super::fake::pause;
use crate::{
    NodeId,
    cluster::{Intent, Node, NodeReport, NodeState, Observed, Record, decide, raise_version},
    version::Release,
};

/// Nodes 1 and 2 allow this release. Node 3 is in `state`, and reports this limit if it is up.
fn cluster(state: NodeState, third: Option<Option<Release>>) -> (Intent, Observed) {
    let (mut intent, mut observed) = (Intent::default(), Observed::default());
    let current = (NodeState::Active, Some(Some(Release::CURRENT)));
    for (id, (state, limit)) in (1..).map(NodeId).zip([current, current, (state, third)]) {
        intent.extend([Record::Node(id, Node { state, ..Node::default() })]);
        let report = |max_version| NodeReport { max_version, ..NodeReport::default() };
        observed.set_node(id, limit.map(report));
    }
    (intent, observed)
}

#[test]
fn the_version_rises_only_when_every_node_allows_it() {
    use NodeState::{Active, Draining, Removed};
    for (state, third, expected, what) in [
        (Active, Some(Some(Release::CURRENT)), Release::CURRENT, "upgraded"),
        (Active, Some(Some(Release::PREVIOUS)), Release::PREVIOUS, "held back"),
        (Active, Some(None), Release::PREVIOUS, "not upgraded"),
        (Active, None, Release::PREVIOUS, "down"),
        (Draining, None, Release::PREVIOUS, "down, and being removed"),
        (Removed, None, Release::CURRENT, "removed"),
    ] {
        let (mut intent, observed) = cluster(state, third);
        intent.extend(raise_version(&intent, &observed));
        assert_eq!(intent.version(), expected, "{what}");
        assert_eq!(raise_version(&intent, &observed), None, "{what}");
    }
    assert_eq!(raise_version(&Intent::default(), &Observed::default()), None);
}

#[test]
fn the_version_never_falls() {
    let (mut intent, observed) = cluster(NodeState::Removed, None);
    intent.extend(raise_version(&intent, &observed));
    let (_, held) = cluster(NodeState::Active, Some(Some(Release::PREVIOUS)));
    intent.extend([Record::Node(NodeId(3), Node::default())]);
    intent.extend(raise_version(&intent, &held));
    intent.extend(decide(&intent, &held, &pause(true)).unwrap());
    intent.extend(intent.restored());
    assert_eq!(intent.version(), Release::CURRENT);
}
