//! How a request ended, as the inside of a node sees it.
//!
//! The public [`Rejection`] takes no further variants, so several causes share one and differ only
//! in their message. An [`Outcome`] keeps them apart. It becomes a [`Response`] at the edge.

use crate::{
    answer_limit,
    response::{Rejection, Response},
    restore::{CLOSED, FOLLOWS},
};
use bytes::Bytes;

pub use roadstead_spec::wire::body::Reason;

/// See the [module](self).
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "the request may have failed"]
pub enum Outcome {
    /// The response says all there is to know.
    Plain(Response),
    /// The replica does not serve. The request has had no effect.
    Unavailable(Reason),
}

impl Outcome {
    /// Whether the state machine has answered.
    pub const fn is_done(&self) -> bool {
        matches!(self, Self::Plain(Response::Committed { .. } | Response::Answered { .. }))
    }

    /// The rejection, unless there is a more specific [reason](Self::reason).
    pub const fn rejection(&self) -> Option<&Rejection> {
        if let Self::Plain(Response::Rejected(rejection)) = self { Some(rejection) } else { None }
    }

    /// Why the replica does not serve.
    pub const fn reason(&self) -> Option<Reason> {
        if let Self::Unavailable(reason) = self { Some(*reason) } else { None }
    }

    /// Decodes a peer's response. `code` is `None` if the peer's release sends no reason codes.
    pub fn from_peer(response: Response, code: Option<u64>) -> Self {
        let reason = match (&response, code) {
            (Response::Rejected(_), Some(code)) => Reason::from_code(code),
            (Response::Rejected(Rejection::GroupFailed(text)), None) => reason_of_v0_3(text),
            _ => None,
        };
        reason.map_or(Self::Plain(response), Self::Unavailable)
    }

    /// Decodes a response whose answer comes from the applier. Call it exactly once.
    #[inline]
    pub fn from_applier(mut response: Response) -> Self {
        if let Response::Committed { answer, .. } | Response::Answered { answer, .. } =
            &mut response
            && let Some(code) = code_of(answer)
        {
            if let Some(reason) = Reason::from_code(code.into()) {
                return Self::Unavailable(reason);
            }
            *answer = answer.slice(TAG.len() + 1..);
        }
        Self::Plain(response.unless_omitted())
    }
}

impl From<Response> for Outcome {
    fn from(response: Response) -> Self {
        Self::Plain(response)
    }
}

impl From<Rejection> for Outcome {
    fn from(rejection: Rejection) -> Self {
        Self::Plain(Response::Rejected(rejection))
    }
}

impl From<Reason> for Outcome {
    fn from(reason: Reason) -> Self {
        Self::Unavailable(reason)
    }
}

impl From<Outcome> for Response {
    #[inline]
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Plain(response) => response,
            Outcome::Unavailable(reason) => Self::Rejected(public_rejection(reason)),
        }
    }
}

/// What callers and earlier releases get for a reason.
pub fn public_rejection(reason: Reason) -> Rejection {
    match reason {
        Reason::AwaitsUsers => Rejection::NotLeader { leader: None },
        Reason::Restoring | Reason::FollowsNuRaft => Rejection::GroupFailed(message(reason).into()),
        _ => Rejection::Busy(message(reason)),
    }
}

/// A reason in words.
pub fn message(reason: Reason) -> &'static str {
    match reason {
        Reason::Opening => "the group is still loading its data",
        Reason::CatchingUp => "this member is new or has lost data, and has not caught up yet",
        Reason::Disputed => {
            "members of the group have different histories; see `roadstead status`, and \
             `roadstead group recover --help` if this persists"
        }
        Reason::Restoring => CLOSED,
        Reason::FollowsNuRaft => FOLLOWS,
        _ => "this member is not ready",
    }
}

/// Decodes the texts that the formats of release 0.3 have in place of a code. Never reword them.
pub fn reason_of_v0_3(text: &str) -> Option<Reason> {
    const RESTORING: &str =
        "it is being restored from a backup; if that has broken off, repeat the restore";
    const FOLLOWS_NURAFT: &str = "it follows a NuRaft cluster, and serves only stale reads until \
                                  the takeover; see `roadstead nuraft status`";
    match text {
        RESTORING => Some(Reason::Restoring),
        FOLLOWS_NURAFT => Some(Reason::FollowsNuRaft),
        _ => None,
    }
}

/// The applier's public types carry an answer as plain bytes. So a refusal is this tag and a reason
/// code, and an answer that begins with the tag is escaped with code 0. Neither leaves the process.
const TAG: &[u8] = b"\xff\0roadstead reason\0\xff";

#[inline]
fn code_of(answer: &[u8]) -> Option<u8> {
    answer.strip_prefix(TAG)?.first().copied()
}

pub(crate) fn refusal(reason: Reason) -> Bytes {
    [TAG, &[reason.code()]].concat().into()
}

/// Encodes a state machine's answer for [`Outcome::from_applier`].
#[inline]
pub fn escape(answer: Bytes) -> Bytes {
    if answer.starts_with(TAG) { [TAG, &[0], &answer].concat().into() } else { answer }
}

/// Whether [`Outcome::from_applier`] leaves this answer as it is.
pub fn is_verbatim(answer: &[u8]) -> bool {
    code_of(answer).is_none() && answer_limit::omitted_size(answer).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_spec::{Index, Term};

    fn committed(answer: Bytes) -> Response {
        Response::Committed { index: Index(1), term: Term(1), answer }
    }

    #[test]
    fn a_copied_refusal_is_still_a_refusal() {
        for &reason in Reason::ALL {
            let copy = Bytes::copy_from_slice(&refusal(reason));
            assert_eq!(Outcome::from_applier(committed(copy)), reason.into());
        }
    }

    #[test]
    fn a_machine_cannot_answer_a_refusal() {
        let refusal = refusal(Reason::Restoring);
        for answer in [escape(refusal.clone()), refusal, TAG.into(), CLOSED.into(), Bytes::new()] {
            let decoded = Outcome::from_applier(committed(escape(answer.clone())));
            assert_eq!(decoded, committed(answer).into());
        }
    }

    /// Release 0.3 and `backup restore` read these texts, so this also fails if they are reworded.
    #[test]
    fn a_text_counts_only_from_a_peer_without_codes() {
        for reason in [Reason::Restoring, Reason::FollowsNuRaft] {
            let sent = Response::Rejected(public_rejection(reason));
            assert_eq!(Outcome::from_peer(sent.clone(), None), reason.into());
            for unknown in [0, 200] {
                assert_eq!(Outcome::from_peer(sent.clone(), Some(unknown)).reason(), None);
            }
        }
    }
}
