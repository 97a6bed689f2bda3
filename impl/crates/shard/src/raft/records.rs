//! Builds the trace records of writes and messages, as `roadstead_spec::trace` defines them.

use super::core::Core;
use crate::context::Context;
use roadstead_spec::{
    Index, NodeId,
    outbox::Ticket,
    raft::Message,
    trace::{Content, Digest, Fact, Written},
    wire::body::PayloadSpan,
};
use roadstead_store::submission;

/// The record of a write to the log; other writes have none.
pub(super) fn issued(ticket: Ticket, write: &submission::Write) -> Option<Fact> {
    let (write, append) = match write {
        submission::Write::Persist { hard, truncate_from, append } => {
            (Written::Persist { hard: *hard, truncate_from: *truncate_from }, append.as_ref())
        }
        submission::Write::Install { hard, at, keep_suffix, .. } => {
            (Written::Install { hard: *hard, at: *at, keep_suffix: *keep_suffix }, None)
        }
        submission::Write::Compact { through } => {
            return Some(Fact::Compacted { through: *through });
        }
        submission::Write::Keep { .. }
        | submission::Write::KeepMembers(_)
        | submission::Write::Registry(_) => {
            return None;
        }
    };
    let content = append.map_or_else(Content::none, |append| {
        roadstead_store::entry::content(append.first, &append.entries)
    });
    Some(Fact::Issued { ticket, write, content })
}

/// The record of a received message.
pub(crate) fn received(
    from: NodeId,
    message: &Message,
    spans: &[PayloadSpan],
    body: &[u8],
    translated: bool,
) -> Fact {
    let digest = |span: &PayloadSpan| {
        Digest::of(span.kind as u8, body.get(span.range.clone()).unwrap_or_default())
    };
    let first = spans.first().map_or(Index(0), |span| span.index);
    let content = Content::new(first, spans.iter().map(|span| (span.term, digest(span))));
    Fact::Received { from, message: message.clone(), content, translated }
}

/// Records that a message leaves.
pub(super) fn sent(
    ctx: &mut Context,
    core: &Core,
    to: NodeId,
    message: &Message,
    after: Ticket,
    content: impl FnOnce() -> Content,
) {
    let translated = ctx.net.legacy.carries(core.group, to);
    let fact =
        || Fact::Sent { to, message: message.clone(), after, content: content(), translated };
    core.note_whole(&mut ctx.records, fact);
}
