//! Which node writes the archive, and what the others learn from it.

use super::{Backups, Shared, remote::Call};
use futures_util::future::join_all;
use roadstead_backup::archive::Status;
use roadstead_env::{
    clock::unix_time,
    rt::time::{Instant, sleep},
};
use roadstead_spec::{GroupId, archive::Candidate};
use serde::de::DeserializeOwned;
use std::{collections::BTreeSet, time::Duration};
use tokio::sync::watch;

/// If one listing of the store takes longer, another node steps in.
const HUNG_AFTER: Duration = Duration::from_secs(30);
/// How long a request waits for a group's latest changes.
const HURRY_TIME: Duration = Duration::from_secs(3);
const HURRY_PAUSE: Duration = Duration::from_millis(100);

/// This node's part in scheduled backups.
#[derive(Debug, Default)]
pub(super) struct Duty {
    /// Whether the node has a `[backup]` table. `None` while backups are off.
    pub(super) is_configured: Option<bool>,
    /// While the node is on duty.
    pub(super) status: Option<watch::Receiver<Status>>,
    pub(super) round_since: Option<Instant>,
    /// The groups that an operator waits for.
    pub(super) wanted: BTreeSet<i32>,
    /// A moment, and how far the archive of the worst group was behind then.
    pub(super) age: Option<(Instant, Duration)>,
}

/// What a node tells its peers: whether it would write the archive, and if it does, its age.
pub(super) type Standing = (Candidate, Option<Duration>);

impl Backups {
    pub(super) fn standing(&self) -> Option<Standing> {
        let duty = self.shared.duty.lock();
        let status = duty.status.as_ref().map(watch::Receiver::borrow);
        let works = duty.round_since.is_none_or(|it| it.elapsed() < HUNG_AFTER)
            && status.as_ref().is_none_or(|it| it.error.is_none());
        let oldest = status.and_then(|status| {
            let times = status.groups.values().map(|it| it.restorable_at.unwrap_or(it.since));
            times.min().or_else(|| works.then_some(u64::MAX))
        });
        let age = oldest.map(|it| unix_time().saturating_sub(Duration::from_secs(it)));
        Some((
            Candidate { node: self.catalog().node, is_configured: duty.is_configured?, works },
            age,
        ))
    }

    /// The responses of the peers that share this node's archive.
    pub(super) async fn ask_peers<T: DeserializeOwned>(&self, call: Call) -> Vec<T> {
        let peers =
            if self.catalog().exists() { self.node().connected_peers().await } else { Vec::new() };
        let responses =
            join_all(peers.into_iter().map(|it| call.send::<Option<T>>(self.node(), it))).await;
        responses.into_iter().flatten().flatten().collect()
    }

    /// `None` unless this node is on duty.
    pub(super) async fn own_archive(&self, group: Option<GroupId>) -> Option<Status> {
        let status = self.shared.duty.lock().status.clone()?;
        let Some(id) = group.map(GroupId::get) else {
            return Some(Status { now: unix_time().as_secs(), ..status.borrow().clone() });
        };
        // Only a view from the next second has all of this one.
        let (now, begun) = (unix_time(), Instant::now());
        sleep(Duration::from_secs(now.as_secs() + 1).saturating_sub(now)).await;
        let is_done = |it: &Status| {
            it.error.is_some()
                || it.groups.get(&id).is_some_and(|it| it.restorable_at > Some(now.as_secs()))
        };
        while !is_done(&status.borrow()) && begun.elapsed() < HURRY_TIME {
            self.shared.duty.lock().wanted.insert(id);
            self.shared.wake.notify_one();
            sleep(HURRY_PAUSE).await;
        }
        let mut status = Status { now: now.as_secs(), ..status.borrow().clone() };
        status.groups.retain(|it, _| *it == id);
        Some(status)
    }

    /// The state of scheduled backups, from the node that writes them. With a group, that node first
    /// archives its latest changes, and reports only that group.
    pub async fn archive(&self, group: Option<GroupId>) -> Option<Status> {
        let (own, others) =
            tokio::join!(self.own_archive(group), self.ask_peers(Call::Status(group)));
        own.into_iter().chain(others).min_by_key(|it| (it.error.is_some(), it.node))
    }

    /// How far the archive of the worst group is behind. `None` while backups are off.
    pub fn backup_age(&self) -> Option<Duration> {
        self.shared.duty.lock().age.map(|(at, age)| age + at.elapsed())
    }
}

impl Shared {
    /// The newest time that the archive can restore, if this node writes it.
    pub(crate) fn restorable_at(&self, group: GroupId) -> Option<u64> {
        let duty = self.duty.lock();
        duty.status.as_ref()?.borrow().groups.get(&group.get())?.restorable_at
    }
}
