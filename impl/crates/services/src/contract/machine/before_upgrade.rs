//! Reads that are in a log before its [upgrade](crate::contract::upgrade). Members keep the
//! responses to commands, so a replay must compute the same ones.

use super::{answer, queries::View};
use crate::contract::{
    calls::{OfState, Request},
    rpc::At,
};
use bytes::Bytes;
use roadstead_base::state_machine::StateMachineError;

/// Messages run in the next block, and an estimate asks only for success.
pub(super) fn read(
    view: View<'_>,
    at: Option<u64>,
    question: OfState,
) -> Result<Bytes, StateMachineError> {
    let evm = || view.chain(at).and_then(|_| view.evm(At::Next));
    match question {
        OfState::Call(message) => answer(evm().and_then(|it| it.call(&message.into()))),
        OfState::Estimate(message) => {
            answer(evm().and_then(|it| it.estimate_for_success(&message.into())))
        }
        other => view.read(Ok(Request::At(at, other))),
    }
}
