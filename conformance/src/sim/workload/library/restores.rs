//! An operator restores backups into one generation of a group after another.

use super::{
    CONFIGURED, COPY, KV, KV_COPY, OWN, PATIENCE, awaiting,
    backup::Backup,
    caller::{Caller, draw_consistency},
    disruptions::inflict,
    handle, history, is_database,
    lifecycle::{self, any_member},
    service,
    table::{TableId, draw_value},
};
use crate::sim::{
    plan::{FaultKind, Plan, SECOND},
    tally::Check,
    workload::{any_node, check, draw, retry, think, with_cluster},
};
use futures_util::future::{join, join_all};
use roadstead::{
    Group, GroupOptions,
    config::Protocol,
    service::kv::{self, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse},
};
use roadstead_base::restore::Progress;
use roadstead_spec::{NodeId, wire::body::Consistency};

/// A backup of a table that is not empty.
struct Saved {
    backup: Backup,
    table: TableId,
    version: usize,
}

impl Saved {
    fn new(backup: Backup, table: TableId) -> Option<Self> {
        let version = history(table, |it| it.version_at(backup.applied));
        (version > 0).then_some(Self { backup, table, version })
    }

    async fn take(node: NodeId, table: TableId, consistency: Consistency) -> Option<Self> {
        Caller::on(any_node(), table)?.write().await;
        let floor = history(table, |it| it.seen);
        let backup = Backup::save(node, table.group, consistency).await?;
        let version = history(table, |it| it.version_at(backup.applied));
        check(Check::Restore, version >= floor || consistency == Consistency::Stale, || {
            format!("a backup of {table:?} has version {version}, after {floor}")
        });
        Self::new(backup, table)
    }

    async fn any(table: TableId) -> Self {
        let scheduled = with_cluster(|it| it.workloads.library.scheduled.take());
        match scheduled.and_then(|it| Self::new(Backup::open(&it, table.group)?, table)) {
            Some(saved) => saved,
            None => retry(async || Self::take(any_node(), table, draw_consistency()).await).await,
        }
    }
}

fn draw_options(plan: &Plan, group: i32, generation: u64, service: &str) -> GroupOptions {
    let members = 1..=[1, 3, 4, 4][draw(0..4_usize)];
    GroupOptions {
        generation,
        is_new: draw(0..2) == 0,
        ..plan.workload_group(group, service, members)
    }
}

pub(super) async fn of_tables(plan: &Plan) {
    let (mut removed, mut of_copy) = (Vec::new(), None);
    let source = [OWN, CONFIGURED][draw(0..2_usize)];
    while think(1000).await {
        let copy = TableId { group: COPY, generation: removed.len() as u64 + 1 };
        let mut options = draw_options(plan, COPY, copy.generation, service(plan, source));
        if !is_database(plan, source) && draw(0..2) == 0 {
            options.genesis = "replaced by the backup's".into();
        }
        let saved = match of_copy.take() {
            Some(saved) => saved,
            None => awaiting("a backup", Saved::any(source)).await,
        };
        awaiting("a new group", lifecycle::add(&options)).await;
        awaiting("an empty group", read_everywhere(copy, &options)).await;
        let other = if draw(0..2) == 0 {
            Some(Saved::any([OWN, CONFIGURED][draw(0..2_usize)]).await)
        } else {
            None
        };
        let other = other.filter(|it| (it.table, it.version) != (saved.table, saved.version));
        awaiting("a restore", restore(&saved, other.as_ref(), copy, &options)).await;
        if draw(0..3) == 0 {
            of_copy = Saved::take(any_member(&options), copy, Consistency::Linearizable).await;
        }
        let removal = join(poke(copy, &options), async {
            think(50).await;
            lifecycle::remove(&options).await;
        });
        awaiting("the removal of a group", removal).await;
        removed.push(options);
    }
    join_all(removed.iter().map(lifecycle::check_removed)).await;
}

async fn read_everywhere(table: TableId, options: &GroupOptions) {
    let read = async |node| Caller::on(node, table)?.read_all(Consistency::Linearizable).await;
    join_all(options.members.iter().map(|it| retry(async || read(*it).await))).await;
}

/// Whether a read, a write, a barrier or a backup succeeds.
async fn poke(table: TableId, options: &GroupOptions) -> bool {
    let Some(caller) = Caller::on(any_member(options), table) else { return false };
    match draw(0..5) {
        0 => caller.read_all(Consistency::Linearizable).await.is_some(),
        1 => caller.group.barrier().await.is_ok(),
        2 => Backup::save(caller.node, table.group, Consistency::Linearizable).await.is_some(),
        _ => caller.write().await.is_some(),
    }
}

/// `other` is restored in part first, and must leave no trace.
async fn restore(saved: &Saved, other: Option<&Saved>, copy: TableId, into: &GroupOptions) {
    let expect = |found: Option<Progress>, expected| {
        check(Check::Restore, found.is_none_or(|it| it == expected), || {
            format!("the restore of {copy:?} is {found:?}; expected {expected:?}")
        });
    };
    if into.protocol == Protocol::Pbft {
        let minority = [1, 2, 2].map(|it| saved.backup.propose(NodeId(it), into));
        join_all(minority).await.into_iter().for_each(|it| expect(it, Progress::NotBegun));
    }
    let model = history(saved.table, |it| it.fork(copy, saved.version));
    history(copy, |it| *it = model);

    if draw(0..3) == 0 {
        let lag = [FaultKind::StalledDisk, FaultKind::Isolated][draw(0..2_usize)];
        inflict(0, draw(SECOND..2 * SECOND), any_member(into), lag);
    }
    other.unwrap_or(saved).backup.begin(into).await;
    let served = join_all((0..16).map(|_| poke(copy, into))).await;
    check(Check::Restore, !served.contains(&true), || format!("{copy:?} serves incomplete data"));
    lifecycle::maybe_crash(into);
    compact_some(copy, into).await;
    join(saved.backup.finish(into), poke(copy, into)).await;

    lifecycle::maybe_crash(into);
    compact_some(copy, into).await;
    let progress = saved.backup.progress(into).await;
    let is_unchanged = history(copy, |it| it.newest() == saved.version);
    expect(is_unchanged.then_some(progress), Progress::Done);
    retry(async || Caller::on(any_member(into), copy)?.write().await).await;
    expect(saved.backup.propose(any_member(into), into).await, Progress::Changed);
    if let Some(other) = other {
        expect(other.backup.propose(any_member(into), into).await, Progress::InUse);
    }
    read_everywhere(copy, into).await;
}

/// A member that lags then gets the restore's state in a snapshot.
async fn compact_some(table: TableId, options: &GroupOptions) {
    let members = options.members.iter().filter(|_| draw(0..2) == 0);
    let callers = members.filter_map(|it| Caller::on(*it, table));
    join_all(callers.map(async |it| it.group.snapshot().await)).await;
}

/// A restored `kv` group must have the keys and the history of its source.
pub(super) async fn of_keys(plan: &Plan) {
    let (source, mut generation) = (plan.workload_group(KV, "kv", 1..=3), 0);
    awaiting("a kv group", lifecycle::add(&source)).await;
    while think(2000).await {
        generation += 1;
        let copy = draw_options(plan, KV_COPY, generation, "kv");
        awaiting("the restore of a kv group", copy_keys(&source, &copy)).await;
    }
}

async fn copy_keys(source: &GroupOptions, copy: &GroupOptions) {
    let change = async |_| {
        let key = format!("key-{}", draw(0..8));
        let request = match draw(0..4) {
            0 => kv::Request::DeleteRange(DeleteRangeRequest::key(key)),
            _ => kv::Request::Put(PutRequest::new(key, draw_value())),
        };
        Some(any_replica(source)?.write(request.encode()).await)
    };
    join_all((0..8).map(&change)).await;
    let floor = keys_at(source, 0).await.revision;
    let save =
        retry(async || Backup::save(any_member(source), KV, Consistency::Linearizable).await);
    let (backup, _) = join(save, change(0)).await;
    lifecycle::add(copy).await;
    backup.begin(copy).await;
    lifecycle::maybe_crash(copy);
    backup.finish(copy).await;
    let newest = keys_at(copy, 0).await.revision;
    for revision in [newest, draw(1..=newest)] {
        let (found, expected) = join(keys_at(copy, revision), keys_at(source, revision)).await;
        check(Check::Restore, newest >= floor && found.kvs == expected.kvs, || {
            format!("a backup after revision {floor} has {found:?} at {revision}, not {expected:?}")
        });
    }
    lifecycle::remove(copy).await;
}

fn any_replica(options: &GroupOptions) -> Option<Group> {
    Some(Group::of(handle(any_member(options))?, options.group, PATIENCE))
}

async fn keys_at(options: &GroupOptions, revision: i64) -> RangeResponse {
    let query =
        kv::Request::Range(RangeRequest { revision, ..RangeRequest::prefix("key") }).encode();
    let answer =
        retry(async || any_replica(options)?.query(query.clone()).await.answer().ok()).await;
    match kv::decode::<kv::Answer>(&answer) {
        Ok(Ok(kv::Response::Range(range))) => range,
        other => panic!("group {} returns {other:?} for revision {revision}", options.group),
    }
}
