//! Consistent reads. The segments that a view can see are neither deleted nor recycled.

use super::{
    Shared,
    index::{Direction, Key},
};
use bytes::Bytes;
use roadstead_env::engine::{EngineError, Read, Space, Visit};
use std::{
    io,
    ops::{ControlFlow, Range},
    sync::Arc,
};

pub(super) struct View {
    shared: Arc<Shared>,
    id: u64,
}

impl View {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let id = shared.index().open_view();
        Self { shared, id }
    }

    fn visit(
        &self,
        space: Space,
        range: Range<&[u8]>,
        direction: Direction,
        visit: Visit<'_>,
    ) -> io::Result<()> {
        let unknown = || io::Error::other(format!("this database has no keyspace {space:?}"));
        let key = |bytes| Key::at_or_after(space, bytes).ok_or_else(unknown);
        let mut range = key(range.start)?..key(range.end)?;
        let mut next = || self.shared.index().next(self.id, &mut range, direction);
        while let Some((key, at)) = next() {
            let value = self.shared.directory.read(at)?;
            if visit(key.bytes(&mut [0; 16]).1, value.into()).is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl Read for View {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let mut found = None;
        self.scan(space, key..&[key, &[0]].concat(), &mut |_, value| {
            found = Some(value);
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.visit(space, range, Direction::Forward, visit).map_err(self.shared.error("read"))
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.visit(space, range, Direction::Backward, visit).map_err(self.shared.error("read"))
    }
}

impl Drop for View {
    fn drop(&mut self) {
        self.shared.index().close_view(self.id);
    }
}
