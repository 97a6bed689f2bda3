//! Bounds the answers for callers in this process. A caller on a busy thread may take its answer
//! long after the event loop has sent it, so the answer is charged when it is sent.

use roadstead_base::{
    flow::{Account, Permit},
    outcome::Outcome,
    response::{Rejection, Response},
};

/// A waiting call is charged more than this in any case.
const UNCHARGED_BYTES: usize = 4 << 10;

/// What the answers of a [`Handle`](crate::Handle) may take.
#[derive(Clone, Debug, Default)]
pub(crate) struct Allowance {
    pub(crate) bytes_max: Option<usize>,
    pub(crate) account: Option<Account>,
}

/// The outcome with the permit for its answer, or a refusal if there is no memory for it.
pub(crate) fn admit(account: Option<&Account>, outcome: Outcome) -> (Outcome, Option<Permit>) {
    let Outcome::Plain(response) = &outcome else { return (outcome, None) };
    let bytes = response.answer_bytes();
    let Some(account) = account.filter(|_| bytes > UNCHARGED_BYTES) else { return (outcome, None) };
    let refusal = match (account.acquire(bytes), response) {
        (Ok(permit), _) => return (outcome, Some(permit)),
        (Err(_), Response::Committed { .. }) => Response::Unknown {
            why: "the write was committed, but its response was dropped because of a memory limit"
                .to_owned(),
        },
        (Err(_), _) => Response::Rejected(Rejection::Busy(
            "the response would exceed the node's memory limit for clients",
        )),
    };
    (refusal.into(), None)
}
