//! Lends parts of the node to a handler for one call. A handler's fields list all that it can touch.

use super::{EventLoop, conditions::ConditionHandler};
use crate::{
    fence::FenceHandler, founding::FoundingHandler, lifecycle::GroupHandler, peers::PeerHandler,
    purge::PurgeHandler, readers::ReadHandler, set_aside::SetAsideHandler, status::StatusView,
};

impl EventLoop {
    pub(crate) fn group_handler(&mut self) -> GroupHandler<'_> {
        GroupHandler {
            started: self.started,
            shard: &mut self.shard,
            registry: &mut self.registry,
            workers: &mut self.workers,
            port: &self.port,
            options: &self.options,
            waiting: &mut self.waiting,
            unclaimed: &mut self.unclaimed,
            callers: &mut self.callers,
            told: &self.told,
            nuraft: self.nuraft.as_ref(),
        }
    }

    pub(crate) fn peer_handler(&mut self) -> PeerHandler<'_> {
        PeerHandler {
            shard: &mut self.shard,
            registry: &mut self.registry,
            workers: &mut self.workers,
            port: &self.port,
            options: &mut self.options,
            waiting: &mut self.waiting,
            peers: &mut self.peers,
            unclaimed: &self.unclaimed,
        }
    }

    pub(crate) fn fence_handler(&mut self) -> FenceHandler<'_> {
        FenceHandler {
            started: self.started,
            shard: &mut self.shard,
            registry: &mut self.registry,
            workers: &mut self.workers,
            port: &self.port,
            options: &self.options,
            waiting: &mut self.waiting,
            unclaimed: &mut self.unclaimed,
            told: &mut self.told,
            census: &mut self.census,
        }
    }

    pub(crate) fn set_aside_handler(&mut self) -> SetAsideHandler<'_> {
        SetAsideHandler {
            started: self.started,
            shard: &mut self.shard,
            registry: &mut self.registry,
            workers: &mut self.workers,
            readers: &self.readers,
            options: &self.options,
            space: self.data_dir.space.as_ref(),
            alarms: &self.data_dir.set_aside,
            copies: &self.data_dir.copies,
            waiting: &mut self.waiting,
        }
    }

    pub(crate) fn founding_handler(&mut self) -> FoundingHandler<'_> {
        FoundingHandler {
            started: self.started,
            shard: &mut self.shard,
            registry: &self.registry,
            port: &self.port,
            options: &self.options,
            founding: &mut self.waiting.founding,
        }
    }

    pub(crate) fn purge_handler(&mut self) -> PurgeHandler<'_> {
        PurgeHandler {
            registry: &mut self.registry,
            workers: &mut self.workers,
            readers: &self.readers,
            catalog: &self.catalog,
            data_dir: &mut self.data_dir,
            waiting: &mut self.waiting,
        }
    }

    pub(crate) fn condition_handler(&mut self) -> ConditionHandler<'_> {
        ConditionHandler {
            shard: &mut self.shard,
            registry: &self.registry,
            options: &self.options,
            conditions: &self.conditions,
            router: &self.router,
            surveyed: &mut self.surveyed,
            callers: &mut self.callers,
            not_applying: &mut self.not_applying,
            catalog: &self.catalog,
            hooks: &mut *self.hooks,
        }
    }

    pub(crate) fn read_handler(&self) -> ReadHandler<'_> {
        ReadHandler {
            shard: &self.shard,
            registry: &self.registry,
            readers: &self.readers,
            options: &self.options,
        }
    }

    pub(crate) fn status_view(&self) -> StatusView<'_> {
        StatusView {
            started: self.started,
            catalog: &self.catalog,
            hooks: &*self.hooks,
            shard: &self.shard,
            registry: &self.registry,
            workers: &self.workers,
            port: &self.port,
            options: &self.options,
            data_dir: &self.data_dir,
            surveyed: &self.surveyed,
            waiting: &self.waiting,
            peers: &self.peers,
            not_applying: &self.not_applying,
            nuraft: self.nuraft.as_ref(),
        }
    }
}
