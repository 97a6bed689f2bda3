//! A tenant's journal: when and by whom its revisions were made, and how its leases and users have
//! changed. With the items, it gives the [archive](roadstead_spec::archive) everything after a mark.
//!
//! It begins with the first [time](crate::NodeRequest::Time) in the log, and gains an entry for each
//! new second, author, or change of a lease or user. These rules are part of the stored format.

use crate::{
    auth,
    codec::{self, Malformed},
    compaction,
    error::corrupt,
    export::Record,
    item::{self, ITEMS_END, Revision},
    leases,
};
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateRead, StateWrite, VisitState};
use roadstead_spec::{
    archive::{Mark, has_changes},
    tenant::Fingerprint,
};
use serde::{Deserialize, Serialize};
use std::ops::{ControlFlow, Range};

/// Followed by an entry's number. It sorts before all items.
const ENTRIES: &[u8] = b"\0journal";
const ENTRIES_END: &[u8] = b"\0journam";
/// An outage of the archive's store that is shorter than this leaves no gap.
const KEPT_SECONDS: u64 = 3_600;
/// The journal is outside the quota, so it is limited to this part of it, within these bounds.
const QUOTA_PART: u64 = 8;
const BYTES: Range<u64> = 64 << 10..32 << 20;
/// What an entry takes beside its value.
const ENTRY_BYTES: u64 = 64;
/// Entries that one command removes for their age.
const TRIMMED_MAX: usize = 4_096;
/// A time that is earlier by less than this is another member's clock, and not a correction.
const SKEW_SECONDS: u64 = 60;

/// Who has made a change. The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Author {
    /// The cluster, as when a lease expires.
    #[default]
    Node,
    /// A client of a public tenant without authentication.
    Anonymous,
    /// A client of a tenant without authentication.
    Certificate(Fingerprint),
    /// A user of the tenant.
    User(String),
    /// An operator who restores keys.
    Operator(String),
}

/// It applies to the revisions after its own, up to that of the next entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Unix time in seconds.
    pub time: u64,
    /// The revision before its command.
    pub revision: i64,
    /// Who has sent the last command that changed something.
    pub author: Author,
    /// The records of leases and users that its command has stored or deleted.
    pub records: Vec<(Bytes, Option<Bytes>)>,
}

impl Entry {
    /// The entry in a stored key and value, with its number. `None` for any other record.
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Option<(u64, Self)>, Malformed> {
        let Some(number) = key.strip_prefix(ENTRIES) else { return Ok(None) };
        let number = u64::from_be_bytes(number.try_into().map_err(|_| Malformed)?);
        codec::whole(value).map(|it| Some((number, it)))
    }
}

/// Whether a stored key is that of an entry.
pub(crate) fn is_entry(key: &[u8]) -> bool {
    key.starts_with(ENTRIES)
}

/// Whether a stored key is that of a lease or of the users.
pub fn is_journaled(key: &[u8]) -> bool {
    key == auth::RECORD || leases::is_record(key)
}

fn key(number: u64) -> Vec<u8> {
    [ENTRIES, &number.to_be_bytes()].concat()
}

fn decode(key: &[u8], value: &[u8]) -> Result<(u64, Entry), StateMachineError> {
    let decoded = Entry::decode(key, value).ok().flatten();
    decoded.ok_or_else(|| corrupt(format_args!("the journal entry {key:02x?} cannot be read")))
}

/// The journal of an open tenant.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    numbers: Range<u64>,
    /// The last entry, without its records.
    last: Option<Entry>,
    bytes: u64,
}

impl Journal {
    pub(crate) fn load(state: &dyn StateRead) -> Result<Self, StateMachineError> {
        let mut journal = Self { numbers: 1..1, ..Self::default() };
        state.scan(ENTRIES..ENTRIES_END, &mut |key, value| {
            let (number, entry) = decode(key, &value)?;
            let first = if journal.last.is_some() { journal.numbers.start } else { number };
            journal.numbers = first..number + 1;
            journal.last = Some(Entry { records: Vec::new(), ..entry });
            journal.bytes += ENTRY_BYTES + value.len() as u64;
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(journal)
    }

    pub(crate) const fn has_begun(&self) -> bool {
        self.last.is_some()
    }

    /// The following commands happen at this time.
    pub(crate) fn set_time(
        &mut self,
        (time, revision): (u64, i64),
        quota: Option<u64>,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        let last = self.last.clone().unwrap_or_default();
        if time == 0 || (time..time.saturating_add(SKEW_SECONDS)).contains(&last.time) {
            return Ok(());
        }
        self.append(Entry { time, revision, ..last }, quota, state)
    }

    /// A command has changed something.
    pub(crate) fn note(
        &mut self,
        entry: Entry,
        quota: Option<u64>,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        match &self.last {
            Some(last) if last.author != entry.author || !entry.records.is_empty() => {
                self.append(Entry { time: last.time, ..entry }, quota, state)
            }
            _ => Ok(()),
        }
    }

    fn append(
        &mut self,
        entry: Entry,
        quota: Option<u64>,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        let value = postcard::to_allocvec(&entry).unwrap_or_default();
        let bytes_max =
            quota.map_or(BYTES.end, |it| (it / QUOTA_PART).clamp(BYTES.start, BYTES.end));
        let is_new_minute = self.last.as_ref().is_some_and(|it| it.time / 60 != entry.time / 60);
        if is_new_minute || self.bytes > bytes_max {
            self.trim(entry.time, bytes_max - bytes_max / 8, state)?;
        }
        self.bytes += ENTRY_BYTES + value.len() as u64;
        state.write_borrowed(&key(self.numbers.end), Some(value.into()));
        self.numbers.end += 1;
        self.last = Some(Entry { records: Vec::new(), ..entry });
        Ok(())
    }

    /// An entry goes when its successor is old, so that an idle tenant keeps the one that its archive
    /// ends with.
    fn trim(
        &mut self,
        now: u64,
        bytes_max: u64,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        let (mut count, mut previous) = (0, None);
        state.scan(&key(self.numbers.start)[..]..ENTRIES_END, &mut |key, value| {
            if let Some(bytes) = previous.replace(ENTRY_BYTES + value.len() as u64) {
                let is_old = decode(key, &value)?.1.time.abs_diff(now) > KEPT_SECONDS;
                if self.bytes <= bytes_max && (!is_old || count >= TRIMMED_MAX) {
                    return Ok(ControlFlow::Break(()));
                }
                self.bytes -= bytes;
                count += 1;
            }
            Ok(ControlFlow::Continue(()))
        })?;
        for number in self.numbers.by_ref().take(count) {
            state.write_borrowed(&key(number), None);
        }
        Ok(())
    }
}

/// Collects the records of leases and users that a command writes.
pub(crate) struct Recorder<'a> {
    pub(crate) state: &'a mut dyn StateWrite,
    pub(crate) records: Vec<(Bytes, Option<Bytes>)>,
}

impl StateRead for Recorder<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateMachineError> {
        self.state.get(key)
    }

    fn scan(&self, range: Range<&[u8]>, visit: VisitState<'_>) -> Result<(), StateMachineError> {
        self.state.scan(range, visit)
    }
}

impl StateWrite for Recorder<'_> {
    fn put(&mut self, key: Bytes, value: Bytes) {
        self.write_borrowed(&key, Some(value));
    }

    fn delete(&mut self, key: Bytes) {
        self.write_borrowed(&key, None);
    }

    fn write_borrowed(&mut self, key: &[u8], value: Option<Bytes>) {
        if is_journaled(key) {
            self.records.push((Bytes::copy_from_slice(key), value.clone()));
        }
        self.state.write_borrowed(key, value);
    }
}

/// Where a view of a tenant is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Its entry is 0 if the journal has not begun, or not since a restore.
    pub mark: Mark,
    /// Whether the view has everything that happened after the mark that was asked about.
    pub continues: bool,
}

/// The stored keys and values in a range of a view.
pub type Scan<'a> =
    &'a dyn Fn(Range<&[u8]>) -> Box<dyn Iterator<Item = Result<(Bytes, Bytes), String>> + Send>;

/// Finds the mark of a view, and whether it continues from an earlier one.
pub fn locate(scan: Scan<'_>, from: Option<Mark>) -> Result<Position, String> {
    let read = |key: &[u8]| {
        let found = scan(key..&[key, &[0]].concat()).next().transpose()?;
        match found.as_ref().map(|(key, value)| Record::decode(key, value)) {
            Some(Ok(Record::Compaction { revision, .. } | Record::Revision(revision))) => {
                Ok(revision)
            }
            Some(_) => Err(Malformed.to_string()),
            None => Ok(0),
        }
    };
    let (compacted, raised) = (read(compaction::META_KEY)?, read(item::REVISION)?);
    let (mut mark, mut continues) = (Mark::default(), false);
    for stored in scan(&key(from.map_or(0, |it| it.entry))[..]..ENTRIES_END) {
        let (key, value) = stored?;
        let (number, entry) = decode(&key, &value).map_err(|error| error.to_string())?;
        // A replica from an old copy of a disk has the same numbers for other changes.
        continues = from.is_some_and(|from| match number == from.entry {
            true => entry.time == from.time && entry.revision <= from.revision,
            false => continues && entry.revision >= from.revision,
        });
        mark = Mark { entry: number, time: entry.time, revision: entry.revision };
    }
    if mark.entry == 0 && from.is_some() {
        return locate(scan, None);
    } else if mark.entry == 0 || mark.revision < raised {
        return Ok(Position::default());
    }
    for stored in scan(&after(mark.revision)[..]..ITEMS_END) {
        mark.revision = Revision::of_key(&stored?.0).map_err(|error| error.to_string())?.main;
    }
    let is_whole = |from: Mark| has_changes(from, compacted.max(raised), mark);
    Ok(Position { mark, continues: continues && from.is_some_and(is_whole) })
}

/// The ranges of stored keys that hold the changes between two marks.
pub fn between(from: Mark, to: Mark) -> [Range<Vec<u8>>; 2] {
    [key(from.entry)..key(to.entry + 1), after(from.revision)..after(to.revision)]
}

fn after(revision: i64) -> Vec<u8> {
    Revision { main: revision + 1, sub: 0 }.key().to_vec()
}
