//! What the store does before, during and after a restore.

use super::Kv;
use crate::{
    auth::Auth,
    codec, encoding,
    error::{Failure, KvError},
    gaps::Gap,
    item::{self, REVISION_MAX},
    message::{Opening, Request},
    users::UsersVersion,
};
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachine, StateMachineError, StateRead, StateWrite};

/// The users at the time of sealing. Unlike their own record, this one is set aside with the data.
const SEALED_USERS: &[u8] = b"\0sealed";
/// Follows the seal. Release 0.4 writes none, and its members all compact after an undo.
const KEEPS_HISTORY: &[u8] = &[1];

impl Kv {
    pub(super) fn restored(
        &mut self,
        opening: Opening,
        state: &mut dyn StateWrite,
    ) -> Result<(), Failure> {
        let Opening { users, revision, compacted, bump } = opening;
        if let Some(users) = users {
            self.auth.restore(*users, state).map_err(KvError::from)?;
        }
        self.raise(self.current.max(revision).saturating_add(bump), state);
        let compacted = if bump > 0 { self.current } else { compacted.min(self.current) };
        if compacted > self.compaction.revision().max(0) {
            self.compaction.begin(compacted, state)?;
        }
        Ok(())
    }

    fn raise(&mut self, revision: i64, state: &mut dyn StateWrite) {
        let raised = revision.min(REVISION_MAX);
        if raised > self.current {
            self.current = raised;
            state.put(Bytes::from_static(item::REVISION), raised.to_be_bytes().to_vec().into());
        }
    }

    pub(super) fn seal(&self, state: &mut dyn StateWrite, keeps_history: bool) -> Bytes {
        state.put(SEALED_USERS.into(), encode(&self.auth.users().unwrap_or_default()));
        let mark = if keeps_history { KEEPS_HISTORY } else { &[] };
        [&encode(&(self.current, self.auth.version())), mark].concat().into()
    }

    /// Moves the revision past the sealed one. A backup loses its history, whose revisions clients
    /// have seen with other data. Data that returns loses only those that were used meanwhile.
    pub(super) fn resume(
        &mut self,
        seal: &[u8],
        state: &mut dyn StateWrite,
    ) -> Result<(), Failure> {
        let malformed = |_| KvError::Malformed;
        let ((sealed, version), mark): ((i64, UsersVersion), _) =
            postcard::take_from_bytes(seal).map_err(|_| KvError::Malformed)?;
        let kept =
            state.get(SEALED_USERS)?.map(|it| codec::whole(&it)).transpose().map_err(malformed)?;
        state.delete(SEALED_USERS.into());
        // An up-to-date watch waits for `sealed + 1`, so that revision must be compacted too.
        if kept.is_some() && mark == KEEPS_HISTORY {
            let last = self.current;
            self.raise(last.max(sealed) + 2, state);
            self.gaps.add(Gap { last, next: self.current }, self.compaction.revision(), state);
        } else {
            self.restored(Opening { revision: sealed + 1, bump: 1, ..Opening::default() }, state)?;
        }
        Ok(self.auth.succeed(version, kept, state).map_err(KvError::from)?)
    }

    pub(super) fn query_stored_users(
        query: &[u8],
        state: &dyn StateRead,
    ) -> Result<Bytes, StateMachineError> {
        if !matches!(encoding::decode_request(query), Ok((_, Request::Auth(_)))) {
            return Ok(Bytes::new());
        }
        Self { auth: Auth::load(state)?, ..Self::default() }.query(query, state)
    }
}

fn encode(value: &impl serde::Serialize) -> Bytes {
    postcard::to_allocvec(value).unwrap_or_default().into()
}
