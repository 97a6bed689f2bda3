//! `roadstead check DATA`: verifies a whole data folder and reports what it found. It changes
//! nothing that a start would not change, and does not migrate an earlier format.

use super::{
    format::{self, FolderLock, Identity},
    journal::Journal,
    meta, migrate,
    open::{Folder, OpenError},
    recover,
    witness::Mark,
};
use roadstead_spec::{EntryId, GroupId, Index, NodeId, raft::HardState};
use std::path::Path;

/// What a data folder holds.
#[derive(Clone, Debug)]
pub struct Report {
    /// Whose folder it is.
    pub identity: Identity,
    /// How far the log database had come, by the witness.
    pub witness: Mark,
    /// Its segments, or the journal of an earlier format.
    pub journal: Journal,
    /// How far it has come, by its own word; `None` if it was not opened, because a problem was
    /// found before.
    pub database: Option<Mark>,
    /// Its groups; empty if it was not opened.
    pub groups: Vec<GroupReport>,
    /// What an operator must look at, each in a sentence that says what to do. Empty: the folder is
    /// sound.
    pub problems: Vec<String>,
}

/// One group of a folder.
#[derive(Clone, Debug)]
pub struct GroupReport {
    /// Its number.
    pub group: GroupId,
    /// The number that its keys carry.
    pub local: super::prefix::Local,
    /// Which service it is.
    pub service: String,
    /// Its members.
    pub members: Vec<NodeId>,
    /// What its log verifies to.
    pub log: Option<LogReport>,
}

/// A log that verifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogReport {
    /// Term and vote.
    pub hard: HardState,
    /// The entry before the first one.
    pub base: EntryId,
    /// Index of the last entry.
    pub last: Index,
    /// Items on disk.
    pub items: u64,
    /// Their bytes.
    pub bytes: u64,
}

/// Checks a data folder that no process uses.
///
/// # Errors
/// When it cannot be looked at: in use, unreadable, or no data folder. Damage is not an error but a
/// problem in the report.
pub fn check(dir: &Path) -> Result<Report, OpenError> {
    let folder = Folder(dir);
    let identity = format::require_identity(dir)?;
    let _lock = FolderLock::take(dir)?;
    let witness = folder.open_witness(identity.store)?;
    let newest = witness.newest();
    let examined = migrate::examine(dir, identity, &witness)?;
    let mut report = Report {
        identity,
        witness: newest,
        journal: examined.journal.clone(),
        database: None,
        groups: Vec::new(),
        problems: Vec::new(),
    };
    let opened = examined.open().and_then(|log| {
        report.database = Some(meta::get_mark(&*log)?);
        migrate::preview(log)
    });
    let log = match opened {
        Ok(log) => log,
        Err(error) => {
            report.problems.push(error.to_string());
            return Ok(report);
        }
    };
    let (records, _) = meta::get_registry(&*log)?;
    let found = recover::recover(&*log, records)?;
    let mark = meta::get_mark(&*log)?;
    if found.digest.is_some_and(|digest| digest != mark.digest) {
        report
            .problems
            .push(OpenError::OtherVotes { who: "the last batch", batch: newest.batch }.to_string());
    }
    for group in found.opened {
        let healthy = found
            .healthy
            .get(&group.record.local)
            .map(|healthy| (healthy.log.items() as u64, healthy.log.bytes()));
        // Also of a log that is damaged: who repairs it must know whether there are other members.
        let configs =
            meta::get_snapshot(&*log, &group.record).map(|it| it.configs).unwrap_or_default();
        let members =
            configs.newest().map_or(group.record.members, |(_, it)| it.members().collect());
        let log = match group.log {
            Ok(log) => healthy.map(|(items, bytes)| LogReport {
                hard: log.hard,
                base: log.base,
                last: log.last,
                items,
                bytes,
            }),
            Err(damage) => {
                report.problems.push(damage.to_string());
                None
            }
        };
        report.groups.push(GroupReport {
            group: group.record.group,
            local: group.record.local,
            service: group.record.service,
            members,
            log,
        });
    }
    if let Err(error) = migrate::verify_state(dir, identity) {
        report.problems.push(error.to_string());
    }
    Ok(report)
}
