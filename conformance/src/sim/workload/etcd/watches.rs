//! Watches from past revisions, through any node.

use super::{
    ROOT, Space,
    connection::{PATIENCE, Session},
    history::Watched,
};
use crate::sim::{
    tally::Check,
    workload::{check, draw, now, think},
};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use roadstead_proto::{
    etcdserverpb::{self as pb, watch_client::WatchClient, watch_request::RequestUnion},
    mvccpb::Event,
};
use roadstead_rt::time::timeout;
use std::time::Duration;

/// The interval of progress notifications.
pub(super) const PROGRESS: Duration = Duration::from_millis(500);

fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |it| it.mod_revision)
}

impl Space {
    /// Records every revision, and resumes on another node after a failure.
    pub(super) async fn record(&self) {
        loop {
            let from = self.history.borrow().recorded() + 1;
            self.watch(self.all(), from, usize::MAX, |events| {
                let revisions = events.chunk_by(|one, next| revision_of(one) == revision_of(next));
                self.history
                    .borrow_mut()
                    .revisions
                    .extend(revisions.map(|it| (it.to_vec(), now())));
            })
            .await;
            think(100).await;
        }
    }

    pub(super) async fn watch_at_random(&self) {
        while think(300).await {
            let from = self.recent_revision() + draw(0..5);
            self.watch(self.any_range(), from, draw(2..12), |_| ()).await;
        }
    }

    async fn watch(
        &self,
        (key, range_end): (Bytes, Bytes),
        start_revision: i64,
        responses: usize,
        take: impl Fn(&[Event]),
    ) {
        let request = pb::WatchCreateRequest {
            key,
            range_end,
            start_revision,
            progress_notify: true,
            ..Default::default()
        };
        let create =
            pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(request.clone())) };
        let open = async |channel| WatchClient::new(channel).watch(stream::iter([create])).await;
        let Ok(stream) = Session::new(ROOT, None).call(open).await else { return };
        let (mut stream, mut watched) =
            (stream.take(responses), Watched { request, events: Vec::new(), through: 0 });
        while let Ok(Some(Ok(response))) = timeout(PATIENCE, stream.next()).await {
            if response.compact_revision > 0 {
                let next = start_revision.max(watched.through + 1);
                let holds =
                    (next..=self.history.borrow().compacting).contains(&response.compact_revision);
                check(Check::EtcdCompaction, holds, || {
                    format!("a watch at {next} gets {response:?}")
                });
            }
            if response.canceled {
                break;
            } else if !response.created {
                let progress = response.header.unwrap_or_default().revision;
                let first = response.events.first().map_or(i64::MAX, revision_of);
                check(Check::EtcdWatch, first > watched.through, || {
                    format!("{response:?} follows {watched:?}")
                });
                watched.through =
                    response.events.last().map_or(progress, revision_of).max(watched.through);
                take(&response.events);
                watched.events.extend(response.events);
                let highest = &mut self.history.borrow_mut().highest;
                *highest = watched.through.max(*highest);
            }
        }
        self.history.borrow_mut().watches.push(watched);
    }
}
