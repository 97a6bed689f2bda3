//! Adapts admin API responses for the CLI of releases 0.1 and 0.2 where it cannot parse them.

use axum::http::{HeaderMap, header};
use roadstead_base::api_types::{EntryKind, LogPage};

/// Whether a read comes from such a command. Both releases send `Host` and no other header, so they
/// cannot be told apart; later ones, like other HTTP clients, send a `User-Agent`.
pub(super) fn is_asking(headers: &HeaderMap) -> bool {
    headers.len() == 1 && headers.contains_key(header::HOST)
}

/// Release 0.1 refuses a whole page for one entry of kind `members`, which any Raft group may get.
/// Both releases know `noop`, which changes no data either, and print the entry's text.
///
/// The kinds of PBFT stay: 0.1 has no such groups, and 0.2 shows them.
pub(super) fn log(mut page: LogPage) -> LogPage {
    for entry in page.entries.iter_mut().filter(|entry| entry.kind == EntryKind::Members) {
        entry.kind = EntryKind::Noop;
        entry.command = Some(format!("members: {}", entry.command.as_deref().unwrap_or_default()));
    }
    page
}
