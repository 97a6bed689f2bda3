//! Commands, queries and answers as Rust types, encoded with serde and postcard.
//!
//! The log keeps the encoded commands, and postcard names no fields or variants. So add variants
//! only at the end of an enum, change none, and send a new one only when all members know it.

use super::Group;
use bytes::Bytes;
use roadstead_base::{
    response::{NoAnswer, Rejection, Response},
    state_machine::{Command, StateMachine, StateMachineError, StateRead, StateWrite},
};
use roadstead_spec::EntryId;
use serde::{Serialize, de::DeserializeOwned};
use std::{fmt, marker::PhantomData};

/// A [`StateMachine`] that uses Rust types instead of bytes. The same rules apply. Wrap it in
/// [`Typed`] to run it.
pub trait TypedMachine: Send + 'static {
    /// A request that changes the data.
    type Command: Serialize + DeserializeOwned;
    /// The response to a command.
    type Answer: Serialize + DeserializeOwned;
    /// A request that reads the data.
    type Query: Serialize + DeserializeOwned;
    /// The response to a query.
    type Reply: Serialize + DeserializeOwned;

    /// See [`StateMachine::open`].
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        let _ = state;
        Ok(())
    }

    /// See [`StateMachine::apply`]. `id` is the command's place in the log.
    fn apply(
        &mut self,
        id: EntryId,
        command: Self::Command,
        state: &mut dyn StateWrite,
    ) -> Result<Self::Answer, StateMachineError>;

    /// See [`StateMachine::query`].
    fn query(
        &self,
        query: Self::Query,
        state: &dyn StateRead,
    ) -> Result<Self::Reply, StateMachineError>;
}

/// Adapts a [`TypedMachine`] to [`StateMachine`]. A request that cannot be decoded changes nothing,
/// and its sender gets an error.
#[derive(Clone, Debug, Default)]
pub struct Typed<M>(pub M);

impl<M: TypedMachine> StateMachine for Typed<M> {
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.0.open(state)
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            let answer = decode(&command.payload)
                .map(|it| self.0.apply(command.id, it, state))
                .transpose()?;
            answers.push(encode(&answer).map_err(StateMachineError::Corrupt)?);
        }
        Ok(())
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        let reply = decode(query).map(|query| self.0.query(query, state)).transpose()?;
        encode(&reply).map_err(StateMachineError::Corrupt)
    }
}

/// A [`Group`] that runs `Typed<M>`; made by [`Group::typed`]. Errors are those of
/// [`Response::answer`].
pub struct TypedGroup<M> {
    group: Group,
    machine: PhantomData<fn() -> M>,
}

impl Group {
    /// Returns a typed handle to this group, whose state machine must be a [`Typed<M>`].
    pub fn typed<M: TypedMachine>(&self) -> TypedGroup<M> {
        TypedGroup { group: self.clone(), machine: PhantomData }
    }
}

impl<M: TypedMachine> TypedGroup<M> {
    /// See [`Group::write`].
    pub async fn write(&self, command: &M::Command) -> Result<M::Answer, NoAnswer> {
        answer(self.group.write(encode(command).map_err(Rejection::Malformed)?).await)
    }

    /// See [`Group::write_once`].
    pub async fn write_once(&self, command: &M::Command) -> Result<M::Answer, NoAnswer> {
        answer(self.group.write_once(encode(command).map_err(Rejection::Malformed)?).await)
    }

    /// See [`Group::query`].
    pub async fn query(&self, query: &M::Query) -> Result<M::Reply, NoAnswer> {
        answer(self.group.query(encode(query).map_err(Rejection::Malformed)?).await)
    }
}

impl<M> Clone for TypedGroup<M> {
    fn clone(&self) -> Self {
        Self { group: self.group.clone(), machine: PhantomData }
    }
}

impl<M> fmt::Debug for TypedGroup<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedGroup").field(&self.group.id()).finish()
    }
}

fn encode(value: &impl Serialize) -> Result<Bytes, String> {
    let encoded = postcard::to_allocvec(value);
    encoded
        .map(Bytes::from)
        .map_err(|error| format!("failed to serialize a value with postcard: {error}"))
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::take_from_bytes(bytes)
        .ok()
        .filter(|(_, rest)| rest.is_empty())
        .map(|(value, _)| value)
}

fn answer<T: DeserializeOwned>(response: Response) -> Result<T, NoAnswer> {
    match decode::<Option<T>>(&response.answer()?) {
        Some(Some(answer)) => Ok(answer),
        Some(None) => Err(Rejection::Malformed(
            "the state machine failed to decode the request; check the type passed to \
                 `Group::typed`"
                .into(),
        )
        .into()),
        None => Err(NoAnswer::Unknown(
            "failed to decode the state machine's response; check the type passed to \
             `Group::typed`"
                .into(),
        )),
    }
}
