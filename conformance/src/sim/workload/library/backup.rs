//! Saves a group to a file, and loads such a file into a group, as the command line does.

use super::{PATIENCE, handle, lifecycle::any_member};
use crate::sim::workload::{draw, group_id, retry, think};
use bytes::Bytes;
use futures_util::future::join_all;
use roadstead::{Group, GroupOptions, config::Protocol};
use roadstead_backup::{Fault, Plan, Source, Target, file::Writer};
use roadstead_base::restore::{Begin, Progress};
use roadstead_env::fs;
use roadstead_node::Restoring;
use roadstead_spec::{Index, NodeId, wire::body::Consistency};
use std::{cell::Cell, path::PathBuf, sync::Arc};

/// One group of a backup file.
pub(super) struct Backup {
    plan: Arc<Plan>,
    pub(super) applied: Index,
}

impl Backup {
    pub(super) async fn save(node: NodeId, group: i32, consistency: Consistency) -> Option<Self> {
        let saving =
            handle(node)?.internal().backups().save(group_id(group), consistency).await.ok()?;
        // The view must not see what is written meanwhile.
        think(200).await;
        let mut writer = Writer::new(Vec::new()).ok()?;
        saving.write_to(&mut writer).ok()?;
        Self::open(&writer.finish().ok()?, group)
    }

    /// `None` if the file lacks the group.
    pub(super) fn open(file: &[u8], group: i32) -> Option<Self> {
        let path = PathBuf::from(format!("/backup-{}", draw(0..u64::MAX)));
        fs::write(&path, file).expect("the operator's disk has no faults");
        let mut source = Source::open(&path, true).expect("a finished backup is valid");
        source.parts.retain(|it| it.group == group);
        let applied = Index(source.parts.first()?.saved.as_ref()?.0.applied);
        Some(Self { plan: Plan::new(source, 0).expect("the file is valid").into(), applied })
    }

    pub(super) async fn progress(&self, into: &GroupOptions) -> Progress {
        retry(async || through(any_member(into), into).ok()?.check(self.plan.begin(0)).await.ok())
            .await
    }

    /// Closes the group, and sends it some of the pieces, but not the last.
    pub(super) async fn begin(&self, into: &GroupOptions) {
        let targets = [Members { into, pieces: draw(0..self.plan.len()).into() }];
        let mut progress = [Progress::NotBegun];
        retry(async || self.plan.close(&targets, &mut progress, PATIENCE).await.ok()).await;
        let _ = self.plan.load(&targets, &mut progress, PATIENCE, || ()).await;
    }

    /// Resumes where an earlier attempt has stopped.
    pub(super) async fn finish(&self, into: &GroupOptions) {
        let targets = [Members { into, pieces: u64::MAX.into() }];
        retry(async || {
            let mut progress = [self.progress(into).await];
            self.plan.close(&targets, &mut progress, PATIENCE).await.ok()?;
            self.plan.load(&targets, &mut progress, PATIENCE, || ()).await.ok()
        })
        .await;
    }

    /// Has one member propose the restore.
    pub(super) async fn propose(&self, node: NodeId, into: &GroupOptions) -> Option<Progress> {
        through(node, into).ok()?.begin(self.plan.begin(0)).await.ok()
    }
}

fn through(node: NodeId, into: &GroupOptions) -> Result<Restoring, Fault> {
    let handle = handle(node).ok_or_else(|| Fault::Transient("the node is down".into()))?;
    Ok(Restoring { handle, group: into.group, service: into.service.clone() })
}

struct Members<'a> {
    into: &'a GroupOptions,
    /// How many more to send before the restore is interrupted.
    pieces: Cell<u64>,
}

impl Target for Members<'_> {
    fn group(&self) -> i32 {
        self.into.group.get()
    }

    async fn begin(&self, begin: &Begin) -> Result<Progress, Fault> {
        let propose = async |node| through(node, self.into)?.begin(begin).await;
        if self.into.protocol == Protocol::Pbft {
            join_all(self.into.members.iter().map(|it| propose(*it))).await;
        }
        propose(any_member(self.into)).await
    }

    /// Pieces through different members overtake each other.
    async fn write(&self, piece: Bytes) -> Result<Progress, Fault> {
        let left = self.pieces.get().checked_sub(1);
        self.pieces.set(left.ok_or_else(|| Fault::Final("interrupted".into()))?);
        let member = through(any_member(self.into), self.into)?;
        if draw(0..4) > 0 {
            return member.write(piece).await;
        }
        // The native client numbers its writes.
        let response = Group::of(member.handle, member.group, PATIENCE).write_once(piece).await;
        let answer = response.answer().map_err(|it| Fault::Transient(it.to_string()))?;
        Ok(Progress::decode(&answer).expect("a piece is answered with the progress"))
    }
}
