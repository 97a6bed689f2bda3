//! Answers queries about users directly from a `kv` group's stored state. So a member knows who may
//! repair the group even while the group has stopped or does not serve.

use super::ReadHandler;
use bytes::Bytes;
use roadstead_base::{
    response::Rejection,
    state_machine::{StateMachine, StateMachineError, StateRead, VisitState},
};
use roadstead_env::engine::{Read, Space};
use roadstead_kv::Kv;
use roadstead_spec::GroupId;
use roadstead_store::prefix::{self, Prefix};
use std::ops::Range;
use tokio::sync::oneshot;

pub(crate) const BUSY: Rejection = Rejection::Busy("the node's disk queue is full");

type Answer = Result<Bytes, Rejection>;

impl ReadHandler<'_> {
    pub(crate) fn stored_users(
        &self,
        group: GroupId,
        query: Bytes,
        reply: oneshot::Sender<Answer>,
    ) {
        let Some(record) = self.registry.group(group).cloned() else {
            return drop(reply.send(Err(Rejection::NoSuchGroup)));
        };
        let (reader, state) = (self.readers.reader.clone(), self.readers.state.clone());
        let answer = move || {
            let failed = |why: &dyn ToString| Rejection::GroupFailed(why.to_string());
            let epoch = || reader.state_epoch(&record).map_err(|why| failed(&why));
            // The data of an epoch is whole for as long as the log database names it.
            let (before, view) = (epoch()?, state.snapshot());
            if epoch()? != before {
                return Err(BUSY);
            }
            let prefix = prefix::state_data(record.local, before);
            let (records, mut machine) = (Records { view: &*view, prefix }, Kv::default());
            let answer = machine.open(&records).and_then(|()| machine.query(&query, &records));
            answer.map_err(|why| failed(&why))
        };
        // If it is refused its caller hears it from the reply, which is dropped with it.
        let _ = self.readers.background.run(move || drop(reply.send(answer())));
    }
}

/// A group's data without what is scanned, which are its keys and leases.
struct Records<'a> {
    view: &'a dyn Read,
    prefix: Prefix,
}

impl StateRead for Records<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateMachineError> {
        Ok(self.view.get(Space::State, &self.prefix.key(key))?)
    }

    fn scan(&self, _: Range<&[u8]>, _: VisitState<'_>) -> Result<(), StateMachineError> {
        Ok(())
    }
}
