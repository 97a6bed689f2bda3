//! Takes the steps of a restore to a group's members, as the command line does. Besides the faults
//! of the run, it loses responses and delivers requests again much later.

use crate::sim::workload::{
    draw,
    etcd::{chance, conditions::disk_was_full, pause, pick},
    with_cluster,
};
use bytes::Bytes;
use futures_util::future::join_all;
use roadstead::{
    GroupOptions,
    node::{GroupError, Handle},
};
use roadstead_backup::{Fault, Restorable, Target};
use roadstead_base::restore::{Begin, Hash, Order, Progress, Status};
use roadstead_env::rt::time::timeout;
use roadstead_node::Restoring;
use roadstead_spec::NodeId;
use roadstead_store::RegistryError;
use std::{cell::Cell, time::Duration};
use tokio::sync::oneshot;

const TIMEOUT: Duration = Duration::from_millis(1200);

/// Runs a call in a node's process. It goes on if the caller stops waiting.
pub(super) async fn on_node<T: 'static>(
    node: NodeId,
    call: impl AsyncFnOnce(Handle) -> T + 'static,
) -> Option<T> {
    let (sender, result) = oneshot::channel();
    with_cluster(|it| it.call_library(node, async move |node| sender.send(call(node).await)));
    timeout(TIMEOUT, result).await.ok()?.ok()
}

pub(super) struct Members<'a> {
    options: &'a GroupOptions,
    pub(super) exists: Cell<bool>,
    /// How many more pieces it sends.
    pub(super) pieces: Cell<u64>,
    /// It stays with a member until a request fails.
    current: Cell<NodeId>,
}

impl<'a> Members<'a> {
    pub(super) fn of(options: &'a GroupOptions) -> Self {
        let current = pick(&options.members).into();
        Self { options, exists: true.into(), pieces: u64::MAX.into(), current }
    }

    async fn send<T: 'static>(
        &self,
        node: NodeId,
        step: impl AsyncFnOnce(Restoring) -> Result<T, Fault> + Clone + 'static,
    ) -> Result<T, Fault> {
        let (group, service) = (self.options.group, self.options.service.clone());
        let step = async move |handle| step(Restoring { handle, group, service }).await;
        if chance(6) {
            let (step, delay) = (step.clone(), draw(0..3000));
            roadstead_env::rt::spawn_local(async move {
                pause(delay).await;
                on_node(node, step).await;
            });
        }
        let response = on_node(node, step).await.filter(|_| !chance(16));
        response.unwrap_or_else(|| Err(Fault::Transient("no response".into()))).map_err(|fault| {
            tracing::debug!(%node, %fault, "a step of a restore has failed");
            self.current.set(pick(&self.options.members));
            match fault {
                Fault::Final(why) if disk_was_full() => Fault::Transient(why),
                fault => fault,
            }
        })
    }

    /// Succeeds if any member does.
    async fn send_to_all<T: 'static>(
        &self,
        step: impl AsyncFnOnce(Restoring) -> Result<T, Fault> + Clone + 'static,
    ) -> Result<T, Fault> {
        let all = join_all(self.options.members.iter().map(|it| self.send(*it, step.clone())));
        all.await.into_iter().reduce(Result::or).expect("a group has members")
    }
}

impl Target for Members<'_> {
    fn group(&self) -> i32 {
        self.options.group.get()
    }

    async fn begin(&self, begin: &Begin) -> Result<Progress, Fault> {
        let begin = begin.clone();
        self.send_to_all(async move |it| it.begin(&begin).await).await
    }

    async fn write(&self, piece: Bytes) -> Result<Progress, Fault> {
        let left = self.pieces.get().checked_sub(1);
        self.pieces.set(left.ok_or_else(|| Fault::Final("interrupted".into()))?);
        self.send(self.current.get(), async move |it| it.write(piece).await).await
    }
}

impl Restorable for Members<'_> {
    fn exists(&self) -> bool {
        self.exists.get()
    }

    async fn create(&self) -> Result<(), Fault> {
        let add = async |node: &NodeId| {
            let options = self.options.clone();
            matches!(
                on_node(*node, async move |it| it
                    .internal()
                    .backups()
                    .add_closed_group(options)
                    .await)
                .await,
                Some(Ok(_) | Err(GroupError::Registry { reason: RegistryError::Exists(_), .. }))
            )
        };
        self.exists.set(!join_all(self.options.members.iter().map(add)).await.contains(&false));
        self.exists().then_some(()).ok_or_else(|| Fault::Transient("a replica is missing".into()))
    }

    async fn validate(&self, begin: &Begin) -> Result<(), Fault> {
        let begin = begin.clone();
        self.send(self.current.get(), async move |it| it.validate(&begin).await).await
    }

    async fn status(&self, id: Hash) -> Result<Status, Fault> {
        self.send(self.current.get(), async move |it| it.status(id).await).await
    }

    async fn advance(&self, id: Hash) -> Result<Status, Fault> {
        self.send(self.current.get(), async move |it| it.advance(id).await).await
    }

    async fn order(&self, order: &Order) -> Result<(), Fault> {
        let order = order.clone();
        self.send_to_all(async move |it| it.order(&order).await).await
    }
}
