//! Typed requests to services: each knows the type of its answer. Requests and answers are encoded
//! as one byte that names the format, then postcard.

use crate::state_machine::{StateMachineError, StateRead};
use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};
use std::marker::PhantomData;

/// A typed request that returns a `T` or a service error `E`. Send it with `ServiceClient`.
#[derive(Debug)]
pub struct Call<T, E> {
    /// The command or query.
    pub bytes: Bytes,
    /// Whether the request must be replicated through the log. Reads may be, too.
    pub writes: bool,
    format: u8,
    answer: PhantomData<fn() -> Result<T, E>>,
}

impl<T: DeserializeOwned, E: DeserializeOwned> Call<T, E> {
    /// An encoded request, whose answer begins with the byte `format`.
    pub const fn new(format: u8, bytes: Bytes, writes: bool) -> Self {
        Self { bytes, writes, format, answer: PhantomData }
    }

    /// Decodes a response. Returns `None` if it comes from a different service.
    pub fn read(&self, answer: &[u8]) -> Option<Result<T, E>> {
        decode(self.format, answer)
    }
}

/// Why a state machine has no result for a request.
#[derive(Debug)]
pub enum Stop<E> {
    /// The request is at fault, and nothing has changed.
    Refused(E),
    /// The member is.
    Failed(StateMachineError),
}

impl<E> From<StateMachineError> for Stop<E> {
    fn from(error: StateMachineError) -> Self {
        Self::Failed(error)
    }
}

/// What [`Call::read`] reads.
pub fn answer<T: Serialize, E: Serialize>(
    format: u8,
    result: Result<T, Stop<E>>,
) -> Result<Bytes, StateMachineError> {
    let answer = match result {
        Ok(value) => Ok(value),
        Err(Stop::Refused(why)) => Err(why),
        Err(Stop::Failed(error)) => return Err(error),
    };
    Ok(encode(format, &answer))
}

/// The format byte, and then the message in postcard.
pub fn encode(format: u8, message: &impl Serialize) -> Bytes {
    // Nothing can fail with a vector; and every reader would refuse the empty message.
    postcard::to_extend(message, vec![format]).unwrap_or_default().into()
}

/// The inverse of [`encode`].
pub fn decode<T: DeserializeOwned>(format: u8, bytes: &[u8]) -> Option<T> {
    let (message, rest) = postcard::take_from_bytes(bytes.strip_prefix(&[format])?).ok()?;
    rest.is_empty().then_some(message)
}

/// Decodes what a machine has stored.
pub fn stored<T: DeserializeOwned>(format: u8, bytes: &[u8]) -> Result<T, StateMachineError> {
    let corrupt = || format!("a stored {} is malformed", std::any::type_name::<T>());
    decode(format, bytes).ok_or_else(|| StateMachineError::Corrupt(corrupt()))
}

/// Reads and decodes what a machine has stored under a key.
pub fn load<T: DeserializeOwned>(
    format: u8,
    state: &dyn StateRead,
    key: &[u8],
) -> Result<Option<T>, StateMachineError> {
    state.get(key)?.map(|bytes| stored(format, &bytes)).transpose()
}
