//! Periodic auto-compaction of old revisions, like etcd's `--auto-compaction-retention`.
//!
//! Every member notes the revision of its groups now and then, and the leader compacts a group to
//! its newest note that is old enough. So a change of leader delays nothing. The notes are kept in
//! a [file](NotesFile). They age only while the node runs, since no clock is trusted across a
//! restart: that can lengthen retention but never shorten it.

mod file;

use self::file::{NotesFile, Saved, SavedGroup};
use super::{asked::Asked, groups::Groups, settings::Settings};
use bytes::Bytes;
use roadstead_env::rt::time::{Instant, sleep};
use roadstead_kv::{
    ChangesRequest, ChangesResponse, CompactRequest, KvError, NodeRequest, Request,
};
use roadstead_node::Data;
use roadstead_shard::Summary;
use roadstead_spec::{GroupId, tenant::TenantState};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

/// Notes per time that revisions are kept, and twice as many rounds: revisions live up to a tenth
/// longer.
const NOTES: u32 = 20;
/// Longest time between two rounds. A restart loses that much of the notes' age.
const ROUND_MAX: Duration = Duration::from_secs(60);
/// A tenant's own setting counts as at least this long for the time between two rounds, because
/// each round lists all replicas.
const PACED_BY_MIN: Duration = Duration::from_secs(40);
/// How often a node that compacts nothing looks at the setting.
const OFF_INTERVAL: Duration = Duration::from_secs(5);

/// What is noted of a group.
#[derive(Debug, Default)]
struct Noted {
    generation: u64,
    /// Oldest first.
    notes: VecDeque<Note>,
    /// The last revision that it was compacted to, as far as this node knows.
    compacted: i64,
    /// Of a tenant: an applied index and the revision there, so that an idle one is not queried.
    seen: Option<(u64, i64)>,
    /// When its last round was.
    visited: Option<Instant>,
}

/// How long a group keeps old revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Retention {
    kept: Duration,
    /// The time between two of its rounds.
    round: Duration,
}

impl Retention {
    /// A tenant's `own` setting, in milliseconds, overrides that of the cluster.
    fn of(own: Option<u64>, cluster: Option<Duration>) -> Option<Self> {
        let (kept, paced_by) = match own.map(Duration::from_millis) {
            None => (cluster?, cluster?),
            Some(kept) if kept.is_zero() => return None,
            Some(kept) => (kept, kept.max(PACED_BY_MIN)),
        };
        Some(Self { kept, round: (paced_by / NOTES / 2).min(ROUND_MAX) })
    }
}

/// A revision that this member had.
#[derive(Clone, Copy, Debug)]
struct Note {
    revision: i64,
    /// Its age at some moment.
    age: (Duration, Instant),
}

impl Note {
    fn age(self, now: Instant) -> Duration {
        self.age.0.saturating_add(now.saturating_duration_since(self.age.1))
    }
}

impl Noted {
    /// The member has this revision now. Returns the one to compact to, if there is any.
    fn note(&mut self, revision: i64, now: Instant, kept: Duration) -> Option<i64> {
        if self.notes.back().map_or(self.compacted, |last| last.revision) > revision {
            // The member has another history, or applies its log again.
            self.notes.retain(|note| note.revision <= revision);
            self.compacted = 0;
        }
        let is_due = self.notes.back().map_or(revision > self.compacted, |last| {
            revision > last.revision && last.age(now) >= kept / NOTES
        });
        if is_due {
            self.notes.push_back(Note { revision, age: (Duration::ZERO, now) });
        }
        let is_old = |note: &&Note| note.age(now) >= kept;
        while self.notes.get(1).filter(is_old).is_some() {
            self.notes.pop_front();
        }
        self.notes.front().filter(is_old).map(|note| note.revision)
    }

    /// Whether it takes part in this round: the group with the shortest retention sets their pace.
    /// Half of its own time is enough, so that a round that comes early is not skipped.
    fn takes_round(&mut self, now: Instant, round: Duration) -> bool {
        let is_due = self.visited.is_none_or(|at| now.saturating_duration_since(at) >= round / 2);
        if is_due {
            self.visited = Some(now);
        }
        is_due
    }

    fn compacted_to(&mut self, revision: i64) {
        self.compacted = revision;
        self.notes.retain(|note| note.revision > revision);
    }

    /// Ages end at `kept`, so that the file of an idle node stays as it is.
    fn save(&self, now: Instant, kept: Duration) -> SavedGroup {
        let saved = |note: &Note| (note.revision, note.age(now).min(kept).as_millis() as u64);
        (self.generation, self.notes.iter().map(saved).collect())
    }

    fn load((generation, notes): SavedGroup, now: Instant) -> Self {
        let note = |(revision, ms)| Note { revision, age: (Duration::from_millis(ms), now) };
        Self { generation, notes: notes.into_iter().map(note).collect(), ..Self::default() }
    }
}

/// Compacts what is older than each group's [`Retention`], for as long as the node serves.
pub(super) fn keep(groups: &Arc<Groups>, settings: Settings, data: &Data) {
    let shared = Arc::downgrade(groups);
    let (mut file, saved) = NotesFile::open(data);
    let load = |(id, saved)| Some((GroupId::new(id)?, Noted::load(saved, Instant::now())));
    let mut noted: BTreeMap<_, _> = saved.into_iter().filter_map(load).collect();
    roadstead_env::rt::spawn(async move {
        let mut next = Instant::now();
        loop {
            sleep(next.saturating_duration_since(Instant::now())).await;
            let Some(groups) = shared.upgrade() else { return };
            let (cluster, begun) = (settings.retention(&groups.handle), Instant::now());
            let shared_retention = Retention::of(None, cluster);
            next = begun + shared_retention.map_or(OFF_INTERVAL, |it| it.round);
            let Some(tenants) = compacted_tenants(&groups, cluster).await else { continue };
            if cluster.is_none() && tenants.is_empty() {
                continue;
            }
            let default = groups.policy.default_group.zip(cluster);
            let mut kept = BTreeMap::from_iter(default);
            for (group, replica, retention) in tenants {
                next = next.min(begun + retention.round);
                kept.insert(group, retention.kept);
                let noted = noted.entry(group).or_default();
                if noted.takes_round(begun, retention.round) {
                    forget_in_tenant(&groups, group, &replica, noted, retention.kept).await;
                }
            }
            if let Some((group, kept)) = default {
                forget(&groups, group, noted.entry(group).or_default(), kept).await;
            }
            noted.retain(|group, _| kept.contains_key(group));
            let save = |(id, it): (&GroupId, &Noted)| (id.get(), it.save(Instant::now(), kept[id]));
            file.write(noted.iter().map(save).collect::<Saved>());
        }
    });
}

/// One round for a group. What fails is repeated in the next one.
async fn forget(groups: &Groups, group: GroupId, noted: &mut Noted, kept: Duration) {
    let asked = &Asked::by_this_node();
    let Ok((revision, _)) = groups.revision(asked, group, true).await else { return };
    let Ok(status) = groups.replicas().status(group).await else { return };
    if noted.generation != status.generation {
        // The revision may still be one of the group before.
        *noted = Noted { generation: status.generation, ..Noted::default() };
        return;
    }
    let Some(old) = noted.note(revision, Instant::now(), kept) else { return };
    if groups.leads(&status) {
        compact_to(groups, group, noted, old).await;
    }
}

/// The local replicas of the tenants that serve and have a retention. The data of the others
/// stays as it is.
async fn compacted_tenants(
    groups: &Groups,
    cluster: Option<Duration>,
) -> Option<Vec<(GroupId, Summary, Retention)>> {
    if !groups.handle.internal().has_tenants() {
        return Some(Vec::new());
    }
    let retentions = groups.handle.internal().with_catalog(|catalog| {
        let retentions = catalog.intent.groups().iter().filter_map(|(id, group)| {
            let tenant = group.tenant.as_ref()?;
            let retention = Retention::of(tenant.history_ms, cluster)?;
            (tenant.policy.state == TenantState::Serving).then_some((*id, retention))
        });
        retentions.collect::<BTreeMap<GroupId, Retention>>()
    })?;
    if retentions.is_empty() {
        return Some(Vec::new());
    }
    let replicas = groups.handle.internal().surveys().summaries(None).await.ok()?;
    let with_retention = |replica: Summary| {
        let group = GroupId::new(replica.id)?;
        Some((group, replica, *retentions.get(&group)?))
    };
    Some(replicas.into_iter().filter_map(with_retention).collect())
}

/// One round for a tenant.
async fn forget_in_tenant(
    groups: &Groups,
    group: GroupId,
    replica: &Summary,
    noted: &mut Noted,
    kept: Duration,
) {
    if noted.generation != replica.generation {
        // An empty store is at revision 1, and need not wake up to compact that.
        *noted = Noted { generation: replica.generation, compacted: 1, ..Noted::default() };
    }
    if noted.seen.is_none_or(|(applied, _)| applied != replica.applied) {
        noted.seen = tenant_revision(groups, group).await.map(|it| (replica.applied, it));
    }
    if let Some((_, revision)) = noted.seen
        && let Some(old) = noted.note(revision, Instant::now(), kept)
        && replica.leader.map(u64::from) == Some(groups.member_id())
    {
        compact_to(groups, group, noted, old).await;
    }
}

/// A tenant answers ranges only to its clients, so this reads the changes of no keys.
async fn tenant_revision(groups: &Groups, group: GroupId) -> Option<i64> {
    let key = Bytes::from_static(&[1]);
    let none = ChangesRequest { key: key.clone(), range_end: key, from: 1, prev_kv: false };
    let (asked, request) = (&Asked::by_this_node(), &NodeRequest::Changes(none));
    let (_, changes): (u64, ChangesResponse) =
        groups.node_query(asked, group, request, true).await.ok()?;
    Some(changes.revision)
}

async fn compact_to(groups: &Groups, group: GroupId, noted: &mut Noted, old: i64) {
    let asked = &Asked::by_this_node();
    let request = Request::Compact(CompactRequest { revision: old });
    let Ok(answered) = groups.write(asked, group, &request).await else { return };
    // Refused when somebody has compacted it as far, or further.
    if matches!(answered.refusal(), None | Some(KvError::Compacted)) {
        noted.compacted_to(old);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEPT: Duration = Duration::from_secs(200);

    /// Goal: restarts neither stop compaction nor hasten it. Method: the revision is the second,
    /// there is a round every five, and a restart after each.
    #[test]
    fn revisions_live_their_time_and_a_tenth_however_often_the_node_restarts() {
        let (begun, mut noted) = (Instant::now(), Noted::default());
        for second in (5..1_000).step_by(5) {
            let now = begun + Duration::from_secs(second as u64);
            let old = noted.note(second, now, KEPT).unwrap_or(0);
            assert!(old == 0 || old <= second - 200, "{old} at {second}");
            assert!(old > second - 215 && noted.notes.len() <= NOTES as usize + 1);
            noted = Noted::load(noted.save(now, KEPT), now);
        }
    }

    #[test]
    fn an_idle_group_is_compacted_until_that_has_succeeded() {
        let (now, mut noted) = (Instant::now(), Noted::default());
        assert_eq!(
            [0, 1, 2].map(|n| noted.note(7, now + n * KEPT, KEPT)),
            [None, Some(7), Some(7)]
        );
        noted.compacted_to(7);
        assert_eq!([3, 4].map(|n| noted.note(7, now + n * KEPT, KEPT)), [None, None]);
    }

    #[test]
    fn a_tenants_setting_overrides_the_clusters_and_causes_one_round_a_second_at_most() {
        let seconds = |own, cluster| {
            Retention::of(own, cluster).map(|it| (it.kept.as_secs(), it.round.as_secs()))
        };
        assert_eq!([seconds(None, None), seconds(Some(0), Some(KEPT))], [None, None]);
        assert_eq!(seconds(None, Some(KEPT)), Some((200, 5)));
        assert_eq!(seconds(Some(1_000), Some(KEPT)), Some((1, 1)));
        assert_eq!(seconds(Some(3_600_000), None), Some((3_600, 60)));
    }

    #[test]
    fn notes_of_another_history_compact_nothing() {
        let (now, mut noted) = (Instant::now(), Noted::default());
        let revisions = [(9, 0), (4, 1), (12, 2)];
        let old = revisions.map(|(revision, n)| noted.note(revision, now + n * KEPT, KEPT));
        assert_eq!(old, [None, None, Some(4)]);
    }
}
