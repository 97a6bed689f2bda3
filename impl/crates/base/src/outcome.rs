//! How a request ended, as the inside of a node sees it.
//!
//! Several causes share one [`Rejection`], because callers treat them alike, and differ only
//! in their message. An [`Outcome`] keeps them apart. It becomes a [`Response`] at the edge.

use crate::{
    answer::{Answer, Withheld},
    response::{Rejection, Response},
    restore::{CLOSED, FOLLOWS},
};
use roadstead_spec::{EntryId, wire::ExtendedHeader};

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

    /// Decodes a peer's response. The header of a rejection has the reason code in place of a term.
    pub fn from_peer(response: Response, header: &ExtendedHeader) -> Self {
        let is_rejected = matches!(response, Response::Rejected(_)) && !header.accepted;
        let reason = Reason::from_code(header.term).filter(|_| is_rejected);
        reason.map_or(Self::Plain(response), Self::Unavailable)
    }

    /// How the write in this entry ended.
    #[inline]
    pub fn of_write(EntryId { index, term }: EntryId, answer: Answer) -> Self {
        match answer {
            Ok(answer) => Response::Committed { index, term, answer }.into(),
            Err(Withheld::Closed(reason)) => reason.into(),
            Err(Withheld::TooLarge(size)) => {
                let why = format!(
                    "the write is committed, but there was not enough memory for its response of \
                     {size} bytes"
                );
                Response::Unknown { why }.into()
            }
        }
    }

    /// How a query ended that saw the state after this entry.
    #[inline]
    pub fn of_query(EntryId { index: applied, term }: EntryId, answer: Answer) -> Self {
        match answer {
            Ok(answer) => Response::Answered { applied, term, answer }.into(),
            Err(Withheld::Closed(reason)) => reason.into(),
            Err(Withheld::TooLarge(size)) => Rejection::AnswerTooLarge { size }.into(),
        }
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

/// What callers get for a reason.
pub fn public_rejection(reason: Reason) -> Rejection {
    match reason {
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
