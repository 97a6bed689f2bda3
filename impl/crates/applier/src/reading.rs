//! A slice of a group's data that waits for its [digest](mod@crate::digest).

use crate::{
    digest::{SLICE_COST, SliceDigest, slice},
    ids::{GroupKey, StateEpoch},
    job::{Done, Outcome},
};
use roadstead_env::{batch_size, engine::Read};
use roadstead_spec::wire::body::DigestRequest;

/// A slice that is to be read, on any thread.
pub(super) struct Reading {
    pub(super) key: GroupKey,
    pub(super) epoch: StateEpoch,
    pub(super) request: DigestRequest,
    pub(super) view: Box<dyn Read + Send + Sync>,
}

impl Reading {
    pub(super) fn run(self) -> Done {
        let local = self.key.local;
        let digest = slice(
            &*self.view,
            local,
            self.epoch,
            &self.request.from,
            batch_size(4096, SLICE_COST as usize) as u64,
        );
        let error = digest.as_ref().err().map(ToString::to_string);
        self.answer(digest.ok(), error)
    }

    pub(super) fn answer(self, digest: Option<SliceDigest>, error: Option<String>) -> Done {
        Done::Group(self.key, Outcome::Digested { round: self.request.round, digest, error })
    }
}
