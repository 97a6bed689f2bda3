//! Phrases that several commands print.

/// The items with a separator between them.
pub(crate) fn joined(items: impl IntoIterator<Item: ToString>, separator: &str) -> String {
    Vec::from_iter(items.into_iter().map(|it| it.to_string())).join(separator)
}

/// `1 key`, `2 keys`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The cell of a leader or a vote.
pub(crate) fn node_or_none(node: Option<impl std::fmt::Display>) -> String {
    node.map_or("none".to_owned(), |node| format!("node {node}"))
}
