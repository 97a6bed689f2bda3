//! Clients that keep using a group while it is saved and restored. Each response shows all its keys.

use super::{
    Group, LEASE,
    timeline::{HEAD, Keys, head},
};
use crate::sim::{
    plan::Micros,
    tally::Check,
    workload::{
        draw,
        etcd::{
            chance,
            connection::{PATIENCE, Session, User, rpc},
            error::Error,
            keys::{call, may_lag},
            model::Reply,
            requests::{KEYS, below, delete, equals, only, put, read, txn},
            watch_stream::revision_of,
            watches::watch,
        },
        now, retry, think,
    },
};
use bytes::Bytes;
use futures_util::{StreamExt, future::join4, stream};
use roadstead_env::rt::time::timeout;
use roadstead_proto::{
    etcdserverpb::{
        self as pb, compare::TargetUnion, kv_client::KvClient, request_op::Request,
        watch_client::WatchClient, watch_request::RequestUnion,
    },
    mvccpb::{Event, event::EventType},
};
use roadstead_spec::NodeId;
use tonic::Code;

impl<'a> Group<'a> {
    /// Never ends.
    pub(in crate::sim) async fn run_clients(&self) {
        join4(self.run_client(), self.run_client(), self.run_cache(), self.run_guest()).await;
    }

    pub(in crate::sim) fn session(&self) -> Session<'a> {
        self.address(self.etcd.session())
    }

    pub(in crate::sim) fn session_at(&self, node: NodeId) -> Session<'a> {
        self.address(self.etcd.session_at(node))
    }

    pub(super) fn address(&self, mut session: Session<'a>) -> Session<'a> {
        if let Some(tenant) = &self.tenant {
            return session.with_user(&User::Tenant(tenant.clone()));
        }
        session.group = (!self.is_default() || chance(2)).then_some(self.id());
        if !self.is_default() && self.etcd.swarm.authentication {
            session.user = User::RootOf(self.id());
        }
        session
    }

    async fn run_client(&self) {
        let mut session = self.session();
        loop {
            think(if self.is_restoring.get() { 200 } else { 600 }).await;
            if chance(8) {
                session = self.session();
            }
            match draw(0..12) {
                0 => self.compact().await,
                1 => self.read_history(&mut session).await,
                2..5 => drop(self.list(&mut session, !chance(4)).await),
                _ if self.is_reserved.get() => {}
                _ => drop(self.write(&mut session).await),
            }
        }
    }

    async fn run_guest(&self) {
        if !self.etcd.swarm.authentication || self.tenant.is_some() {
            return;
        }
        loop {
            think(if self.is_restoring.get() { 400 } else { 2000 }).await;
            let mut guest = self.session().with_user(&User::Guest(None));
            let result = self.send(&mut guest, read(below(self.prefix))).await;
            self.check(Check::EtcdPermission, result.is_err(), || {
                format!("node {} serves an anonymous read", guest.node)
            });
        }
    }

    /// The errors that need no fault. A node may not have heard of a new group yet.
    fn errors(&self) -> Vec<Error> {
        let unknown = self.is_copy().then_some(Error::Other(Code::NotFound));
        unknown.into_iter().chain([Error::Compacted]).collect()
    }

    /// Returns the revision in the header, and the keys of the request's last operation.
    async fn send(&self, via: &mut Session<'_>, request: Request) -> Result<(i64, Keys), Error> {
        let (begun, tenant) = (now(), self.tenant.as_ref().filter(|_| !may_lag(&request)));
        let result = via.call("kv", &self.errors(), async |it| call(it, request).await).await;
        tenant.inspect(|it| it.judge_access(begun, result.is_ok()));
        let (header, reply) = result?;
        let keys = match &reply {
            Reply::Txn(_, replies) => replies.last().map(Reply::kvs).unwrap_or_default(),
            Reply::Keys { kvs, .. } => kvs,
        };
        Ok((header.revision, keys.to_vec()))
    }

    fn range(&self, revision: i64, serializable: bool) -> Request {
        let (key, range_end) = below(self.prefix);
        let all = pb::RangeRequest { key, range_end, ..Default::default() };
        Request::RequestRange(pb::RangeRequest { revision, serializable, ..all })
    }

    fn judge_response(&self, floor: i64, (revision, keys): &(i64, Keys)) {
        self.observe(Check::CompleteState, *revision, keys);
        self.check(Check::RevisionOrder, *revision >= floor, || {
            format!("a response has revision {revision}, after {floor}")
        });
    }

    pub(in crate::sim) async fn list(
        &self,
        via: &mut Session<'_>,
        is_stale: bool,
    ) -> Option<(i64, Keys)> {
        let floor = self.floor(is_stale);
        let response = self.send(via, self.range(0, is_stale)).await.ok();
        response.inspect(|it| self.judge_response(floor, it))
    }

    /// Returns the revision, if the write is known to have taken effect.
    pub(in crate::sim) async fn write(&self, via: &mut Session<'_>) -> Option<i64> {
        let (begun, floor) = (now(), self.floor(false));
        let value = Bytes::from(format!("{}{}", self.etcd.unique(), self.mark()));
        let request = self.draw_write(&value);
        self.timeline.borrow_mut().propose(value.clone(), request.clone());
        match self.send(via, request).await.inspect(|it| self.judge_response(floor, it)) {
            Ok((at, keys)) if head(&keys).is_some_and(|it| it.value == value) => {
                self.check_quota(begun, at);
                return Some(at);
            }
            Err(Error::Unknown) => {}
            refused => {
                let was_pending = self.timeline.borrow_mut().withdraw(&value);
                self.check(Check::CompleteState, was_pending, || {
                    format!("write {value:?} has taken effect, but returns {refused:?}")
                });
            }
        }
        None
    }

    fn quota_since(&self, begun: Micros) -> Option<u64> {
        self.tenant.as_ref()?.quota_since(begun)
    }

    fn check_quota(&self, begun: Micros, revision: i64) {
        if let Some(quota) = self.quota_since(begun) {
            let bytes = self.timeline.borrow().retained_bytes(self.compactable(), revision);
            self.check(Check::Quota, bytes <= quota, || {
                format!("revision {revision} brings it to {bytes} bytes, with a quota of {quota}")
            });
        }
    }

    fn draw_write(&self, value: &Bytes) -> Request {
        let key = |name: &str| Bytes::from(format!("{}{name}", self.prefix));
        let expected = head(self.timeline.borrow().newest()).map_or(0, |it| it.mod_revision);
        let compare = equals(only(&key(HEAD)), TargetUnion::ModRevision(expected));
        // A large value spans several pieces of a restore.
        let is_large = chance(20) || self.quota_since(now()).is_some();
        let data = value.repeat(if is_large { 500 } else { 1 }).into();
        let lease = if !self.is_copy() && chance(4) { LEASE } else { 0 };
        let other = key(&draw(0..KEYS).to_string());
        let change = if chance(5) { delete(only(&other)) } else { put(&other, data, lease) };
        let (swap, all) = (put(&key(HEAD), value.clone(), 0), read(below(self.prefix)));
        txn(vec![compare], vec![swap, change, all.clone()], vec![all])
    }

    fn recent_revision(&self) -> i64 {
        let (timeline, age) = (self.timeline.borrow(), draw(0..8));
        timeline.revisions().nth(age).unwrap_or(timeline.first)
    }

    pub(super) async fn read_history(&self, via: &mut Session<'_>) {
        let revision = self.recent_revision();
        match self.send(via, self.range(revision, false)).await {
            Ok((_, keys)) => self.observe(Check::CompleteState, revision, &keys),
            Err(Error::Compacted) => self.check_compacted(revision),
            Err(_) => {}
        }
    }

    /// The etcd workload's auto-compaction is a setting of the nodes, and also applies to tenants.
    fn compactable(&self) -> i64 {
        if self.etcd.expired_until().is_some() {
            i64::MAX
        } else {
            self.timeline.borrow().compactable
        }
    }

    fn check_compacted(&self, revision: i64) {
        let holds = revision < self.compactable();
        self.check(Check::EtcdCompaction, holds, || format!("revision {revision} is compacted"));
    }

    pub(in crate::sim) async fn compact(&self) {
        let request = pb::CompactionRequest { revision: self.recent_revision(), physical: false };
        let compactable = self.timeline.borrow().compactable.max(request.revision);
        self.timeline.borrow_mut().compactable = compactable;
        let compact = async |channel| KvClient::new(channel).compact(request).await;
        let _ = self.session().in_group(self.id()).call("compact", &self.errors(), compact).await;
    }

    /// Keeps a cache as a Kubernetes informer does: it lists again only when a watch tells it to.
    async fn run_cache(&self) {
        loop {
            let (revision, mut keys) =
                retry(async || self.list(&mut self.session(), false).await).await;
            self.cached.set(revision);
            retry(async || self.follow(&mut keys).await).await;
            self.check_compacted(self.cached.get());
        }
    }

    /// Applies a watch's events until its revision is compacted. `None` after any other failure.
    async fn follow(&self, keys: &mut Keys) -> Option<()> {
        let create = watch(below(self.prefix), self.cached.get() + 1);
        let create = pb::WatchCreateRequest { progress_notify: true, ..create };
        let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let (requests, mut via) =
            (stream::iter([request]).chain(stream::pending()), self.session());
        let mut responses = rpc!(via, WatchClient::watch(requests)).await.ok()?;
        loop {
            let response = timeout(PATIENCE, responses.message()).await.ok()?.ok()??;
            if response.canceled {
                return (response.compact_revision > 0).then_some(());
            }
            for events in response.events.chunk_by(|a, b| revision_of(a) == revision_of(b)) {
                let revision = revision_of(&events[0]);
                let cached = self.cached.replace(revision);
                self.check(Check::WatchCache, revision == cached + 1, || {
                    format!("a watch on node {} skips from {cached} to {revision}", via.node)
                });
                events.iter().for_each(|it| apply(keys, it));
                self.observe(Check::WatchCache, revision, keys);
            }
            // Every revision has events or is a jump, so none may pass in a progress notification.
            if response.events.is_empty() && !response.created {
                let (cached, revision) = (self.cached.get(), response.header?.revision);
                self.check(Check::WatchCache, revision <= cached, || {
                    format!("node {} reports progress from {cached} to {revision}", via.node)
                });
            }
        }
    }
}

fn apply(keys: &mut Keys, event: &Event) {
    let Some(changed) = &event.kv else { return };
    keys.retain(|it| it.key != changed.key);
    if event.r#type() == EventType::Put {
        keys.insert(keys.partition_point(|it| it.key < changed.key), changed.clone());
    }
}
