//! Recovery at startup: rebuilds the store's in-memory state with one pass over the records and one
//! over the log items.

use super::{
    advice::RESET,
    entry::Entry,
    item,
    item::Item,
    log::GroupLog,
    log_error::LogError,
    log_size::LogSize,
    meta,
    meta::{MetaError, SnapshotMeta},
    prefix::{Local, Prefix, Purpose},
    reader::LogReader,
    registry::{FIRST_EPOCH, GroupRecord, Protocol},
    rounds::Group,
};
use bytes::Bytes;
use roadstead_env::engine::{Engine, EngineError, Read, Space};
use roadstead_spec::{
    EntryId, GroupId, Index,
    history::History,
    raft::{Configs, HardState, Run},
};
use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc};

/// A group as the disk holds it.
#[derive(Debug)]
pub struct OpenedGroup {
    /// Its record.
    pub record: GroupRecord,
    /// Epoch of the state database under which its data lies.
    pub state_epoch: u64,
    /// Its log, or why it does not verify: then the group starts as failed and says so, and the
    /// others run.
    pub log: Result<Recovered, GroupDamage>,
    /// How large the log is.
    pub size: LogSize,
}

impl OpenedGroup {
    /// Reads what the group's protocol kept beside its log.
    pub(crate) fn read_kept(&mut self, engine: &Arc<dyn Engine>) {
        let Ok(log) = &mut self.log else { return };
        match Kept::read(engine, &self.record, log.base.index) {
            Ok(kept) => log.kept = kept,
            Err(why) => self.log = Err(GroupDamage { group: self.record.group, why }),
        }
    }
}

/// Term, vote and shape of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// Term and vote.
    pub hard: HardState,
    /// The entry before the first one.
    pub base: EntryId,
    /// Terms of the entries; the first run begins at `base.index + 1`.
    pub runs: Vec<Run>,
    /// Index of the last entry, `base.index` if there is none.
    pub last: Index,
    /// The configuration at the base, and those in the log.
    pub configs: Configs,
    /// The openings of its terms.
    pub history: History,
    /// What the protocol kept beside that, see [`super::submission::Write::Keep`].
    pub kept: Kept,
}

impl Recovered {
    /// Whether a group of this protocol has stopped because a NuRaft server led it. That is all that
    /// Raft keeps; an empty record takes it back.
    pub fn has_met_nuraft(&self, protocol: Protocol) -> bool {
        protocol == Protocol::Raft && self.kept.record.as_ref().is_some_and(|it| !it.is_empty())
    }
}

/// What a group's protocol finds of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kept {
    /// Its record; `None` if it never kept one.
    pub record: Option<Bytes>,
    /// The entry before the first of `entries`.
    pub since: Index,
    /// All entries behind that.
    pub entries: Vec<Entry>,
    /// See [`super::submission::Write::KeepMembers`].
    pub members: Option<Bytes>,
}

impl Kept {
    /// Raft wants no entries, and has a record only in group 0: [`Recovered::has_met_nuraft`].
    pub(crate) fn read(
        engine: &Arc<dyn Engine>,
        record: &GroupRecord,
        base: Index,
    ) -> Result<Self, Damage> {
        let is_raft = record.protocol == Protocol::Raft;
        if is_raft && record.group != GroupId::DEFAULT {
            return Ok(Self::default());
        }
        let kept = meta::get_kept(&**engine, record)?;
        if is_raft {
            return Ok(Self { record: kept.map(|kept| kept.record), ..Self::default() });
        }
        // A snapshot that was installed since begins the log anew.
        let since = kept.as_ref().map_or(base, |kept| kept.since.max(base));
        let reader = LogReader::new(Arc::clone(engine));
        let entries = reader.read(record.local, since.next(), usize::MAX, usize::MAX)?;
        let members = meta::get_members(&**engine, record)?;
        Ok(Self { record: kept.map(|kept| kept.record), since, entries, members })
    }
}

/// What is wrong with one group's data.
#[derive(Debug, thiserror::Error)]
#[error("group {group}: {why}; the other groups are not affected. To repair the group, {RESET}")]
pub struct GroupDamage {
    /// The group.
    pub group: GroupId,
    /// What was found.
    pub why: Damage,
}

/// The part of a group's data that cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Damage {
    /// A record beside its log.
    #[error(transparent)]
    Meta(#[from] MetaError),
    /// Its log.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// All that recovery found.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) opened: Vec<OpenedGroup>,
    pub(crate) healthy: BTreeMap<Local, Box<Group>>,
    /// Fingerprints of groups whose log does not verify, but whose term and vote do.
    pub(crate) failed: BTreeMap<Local, u64>,
    /// Items that belong to no group.
    pub(crate) removed: Vec<GroupLog>,
    /// Sum of the fingerprints of all terms and votes that were read.
    pub(crate) sum: u64,
    /// The same, if all could be read: what the last batch must say.
    pub(crate) digest: Option<u64>,
}

/// A group while its items are read.
struct Reading {
    record: GroupRecord,
    hard: Result<HardState, Damage>,
    snapshot: Option<SnapshotMeta>,
    log: Result<GroupLog, Damage>,
}

/// Reads records and items of all groups.
pub(crate) fn recover(engine: &dyn Read, records: Vec<GroupRecord>) -> Result<Found, EngineError> {
    let mut groups: BTreeMap<Local, Reading> =
        records.into_iter().map(|record| (record.local, Reading::begin(engine, record))).collect();
    let mut found = Found::default();
    read_items(engine, &mut groups, &mut found.removed)?;
    let mut complete = true;
    for (local, reading) in groups {
        let Reading { record, hard, snapshot, log } = reading;
        let state_epoch = snapshot.as_ref().map_or(FIRST_EPOCH, |snapshot| snapshot.state_epoch);
        let log = log.and_then(|log| Ok(log.recover_end().map(|()| log)?));
        if let Ok(hard) = hard {
            let fingerprint = meta::fingerprint(local, record.incarnation, hard);
            found.sum = found.sum.wrapping_add(fingerprint);
            if log.is_err() {
                found.failed.insert(local, fingerprint);
            }
        }
        complete &= hard.is_ok();
        let mut size = LogSize::default();
        let log = match (hard, log) {
            (Ok(hard), Ok(log)) => {
                let (configs, mut history) =
                    snapshot.map(|it| (it.configs, it.history)).unwrap_or_default();
                // Release 0.2 may have had the folder meanwhile. It cuts a log, and not this.
                history.retain(|it| {
                    it.index <= log.base().index || log.term_of(it.index) == Some(it.term)
                });
                let recovered = Recovered {
                    configs: configs.clone(),
                    history: history.clone(),
                    hard,
                    base: log.base(),
                    runs: log.runs().to_vec(),
                    last: log.last(),
                    kept: Kept::default(),
                };
                log.sizes().for_each(|(first, bytes)| size.append(first, bytes));
                let group = Group::new(
                    record.group,
                    record.incarnation,
                    hard,
                    state_epoch,
                    log,
                    configs,
                    history,
                );
                found.healthy.insert(local, Box::new(group));
                Ok(recovered)
            }
            (Err(why), _) | (_, Err(why)) => Err(GroupDamage { group: record.group, why }),
        };
        found.opened.push(OpenedGroup { record, state_epoch, log, size });
    }
    found.digest = complete.then_some(found.sum);
    Ok(found)
}

impl Reading {
    fn begin(engine: &dyn Read, record: GroupRecord) -> Self {
        let hard = meta::get_hard(engine, &record).map_err(Damage::from);
        let (log, snapshot) = match meta::get_snapshot(engine, &record) {
            Ok(snapshot) => (Ok(GroupLog::new(record.local, snapshot.base)), Some(snapshot)),
            Err(error) => (Err(error.into()), None),
        };
        Self { record, hard, snapshot, log }
    }

    /// Takes the next item; after an error the rest of the group's items are passed over.
    fn take(&mut self, key: &[u8], first: Index, value: Bytes) {
        let Ok(log) = &mut self.log else { return };
        let length = value.len();
        let local = self.record.local;
        let taken =
            Item::parse(key, value).map_err(|source| LogError::Damaged { local, first, source });
        if let Err(error) = taken.and_then(|item| log.recover_item(first, &item, length)) {
            self.log = Err(error.into());
        }
    }
}

/// One pass over all items; they are sorted by group and index.
fn read_items(
    engine: &dyn Read,
    groups: &mut BTreeMap<Local, Reading>,
    removed: &mut Vec<GroupLog>,
) -> Result<(), EngineError> {
    let space = [Purpose::Log as u8]..[Purpose::Log as u8 + 1];
    // The group of the item before, so that a million items cost no million look-ups.
    let mut current: Option<&mut Reading> = None;
    let mut rest = groups.iter_mut();
    engine.scan(Space::Log, &space.start..&space.end, &mut |key, value| {
        let Some(local) = Prefix::of_key(key).map(|prefix| prefix.local()) else {
            return ControlFlow::Continue(());
        };
        let Some(first) = item::first_index(local, key) else { return ControlFlow::Continue(()) };
        while current.as_ref().is_none_or(|reading| reading.record.local < local) {
            let Some((_, next)) = rest.next() else { break };
            current = Some(next);
        }
        match &mut current {
            Some(reading) if reading.record.local == local => reading.take(key, first, value),
            _ => GroupLog::adopt(removed, local, first),
        }
        ControlFlow::Continue(())
    })
}
