//! `roadstead repair DATA`: truncates a torn write at the end of the log, if and only if the witness
//! file has recorded nothing of it, and keeps the bytes.
//!
//! A start discards such a write by itself, except in formats 1 to 3: fjall refuses to open a
//! journal whose last batch is whole in length but wrong in content. Everything else is damage, and
//! is refused: data at or below the witness's batch, damage with good batches behind it, damage of
//! unknown age, a missing segment.
//!
//! `roadstead repair DATA --group N`: discards the folder's data of one group, which then catches
//! up from its other members.

use super::{
    check::{GroupReport, Report, check},
    format::{self, Expected, FolderLock},
    journal::{Damage, JournalError, Verdict},
    migrate,
    open::{Folder, OpenError, Store},
    submission::{Submission, Write},
};
use roadstead_env::fs::{self, Mode};
use roadstead_spec::{GroupId, Incarnation};
use std::{
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
};

/// What a repair would do, or has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repair {
    /// The segment or journal to cut.
    pub file: PathBuf,
    /// Where.
    pub offset: u64,
    /// How much goes.
    pub bytes: u64,
    /// Where the bytes are kept.
    pub backup: PathBuf,
    /// The last batch that stays.
    pub last_batch: u64,
    /// The last batch that the witness remembers; not above `last_batch`.
    pub witnessed: u64,
}

/// Why nothing is repaired.
#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    /// The folder cannot be looked at.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The damage is no torn tail.
    #[error("nothing was changed: {0}")]
    Refused(String),
    /// Cutting failed; the file is as it was, or cut with its backup complete.
    #[error("failed to repair {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// Looks at a folder that no process uses; with `yes` carries out what it finds, else only says it.
/// `None`: nothing to repair.
///
/// # Errors
/// When the folder cannot be looked at, when the damage is not repairable, or when cutting fails.
pub fn repair(dir: &Path, yes: bool) -> Result<Option<Repair>, RepairError> {
    let folder = Folder(dir);
    let identity = format::require_identity(dir).map_err(OpenError::from)?;
    let _lock = FolderLock::take(dir).map_err(OpenError::from)?;
    let witness = folder.open_witness(identity.store).map_err(OpenError::from)?;
    let witnessed = witness.newest().batch;
    let examined = migrate::examine(dir, identity, &witness)?;
    let damage = examined.journal.damage.clone();
    // A dry run must change nothing, and a repair keeps what it cuts.
    if !examined.opening_truncates() {
        examined.open().map_err(|error| RepairError::Refused(error.to_string()))?;
    }
    let Some(damage) = damage else { return Ok(None) };
    let last_batch = match (damage.verdict(witnessed), damage.last_batch) {
        (Verdict::TornTail, Some(last)) => last,
        (Verdict::Lost, _) => {
            return Err(RepairError::Refused(
                JournalError::Damaged { damage, witnessed }.to_string(),
            ));
        }
        (Verdict::Unknown | Verdict::TornTail, _) => {
            return Err(RepairError::Refused(JournalError::Undated { damage }.to_string()));
        }
    };
    let Damage { file, offset, .. } = damage;
    let failed = |source| RepairError::Io { path: file.clone(), source };
    let length = fs::open(&file, Mode::Read).and_then(|it| it.size()).map_err(failed)?;
    let name =
        file.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned());
    let backup = dir.join(format!("cut-from-{name}-at-{offset}"));
    let repair = Repair {
        bytes: length - offset,
        file: file.clone(),
        offset,
        backup,
        last_batch,
        witnessed,
    };
    if yes {
        repair.carry_out(dir).map_err(failed)?;
    }
    Ok(Some(repair))
}

/// Looks at a group of a folder that no process uses; with `yes` gives up its term, vote, log and
/// data here. At the next start the group asks its other members how far it was, and takes all of
/// it from them.
///
/// # Errors
/// When the folder cannot be opened, when the group is not there, or when it has no other member.
pub fn reset_group(dir: &Path, group: GroupId, yes: bool) -> Result<GroupReport, RepairError> {
    let Report { identity, groups, problems, .. } = check(dir)?;
    let Some(found) = groups.into_iter().find(|found| found.group == group) else {
        let why = if problems.is_empty() {
            format!("group {group} is not in this data directory")
        } else {
            problems.join("; ")
        };
        return Err(RepairError::Refused(why));
    };
    if found.members.len() < 2 {
        return Err(RepairError::Refused(format!(
            "group {group} has no other member to recover its data from; if its data is damaged, \
             restore the group from a backup"
        )));
    }
    if yes {
        let mut store =
            Store::open(dir, Expected { cluster: identity.cluster, node: identity.node })?;
        let refuse = |error: &dyn std::fmt::Display| RepairError::Refused(error.to_string());
        let change = store.registry.plan_reset(group).map_err(|error| refuse(&error))?;
        let submission = Submission {
            local: change.local(),
            incarnation: Incarnation::default(),
            ticket: 0,
            write: Write::Registry(change),
        };
        store.storage.turn(&mut vec![submission]).map_err(|error| refuse(&error))?;
    }
    Ok(found)
}

impl Repair {
    /// Saves the tail, makes the copy durable, then cuts.
    fn carry_out(&self, dir: &Path) -> io::Result<()> {
        let mut journal = fs::open(&self.file, Mode::Update)?;
        journal.seek(SeekFrom::Start(self.offset))?;
        let mut backup = fs::open(&self.backup, Mode::Truncate)?;
        io::copy(&mut (&mut journal).take(self.bytes), &mut backup)?;
        backup.sync_all()?;
        fs::sync_dir(dir)?;
        journal.set_len(self.offset)?;
        journal.sync_all()
    }
}
