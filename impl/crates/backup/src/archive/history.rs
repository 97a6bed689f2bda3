//! What has happened in a tenant, as its archive tells it.

use super::{
    Listing,
    folder::Records,
    state::{is_selected, scan, undecodable},
};
use crate::Error;
use roadstead_kv::{
    export::Record,
    journal::{Author, Entry},
};
use roadstead_spec::archive::{Content, Mark};
use std::{collections::VecDeque, ops::RangeInclusive};

/// One line of a tenant's history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Unix time in seconds.
    pub time: u64,
    /// The revision after it.
    pub revision: i64,
    /// Who has caused it.
    pub author: Author,
    /// What it was.
    pub what: Happening,
}

/// What an [`Event`] was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Happening {
    /// One revision.
    Keys {
        /// The keys that it has set.
        puts: u64,
        /// The keys that it has deleted.
        deletions: u64,
        /// What all those keys begin with.
        prefix: Vec<u8>,
    },
    /// Leases were granted, and others revoked or expired.
    Leases {
        /// How many began.
        granted: u64,
        /// How many ended.
        ended: u64,
    },
    /// Users or roles have changed.
    Users,
    /// Nothing is known before this event, since this time. `None` at the beginning of the archive.
    Gap(Option<u64>),
}

type Emit<'a> = &'a mut dyn FnMut(Event) -> Result<(), Error>;

impl Listing {
    /// Emits the events of these times in order. With prefixes, only those of their keys and the gaps.
    pub fn history(
        &self,
        times: RangeInclusive<u64>,
        prefixes: &[String],
        emit: Emit<'_>,
    ) -> Result<(), Error> {
        let (mut before, mut unread) = (None::<(Mark, u64)>, Vec::new());
        let flush = |unread: &mut Vec<usize>, emit: Emit<'_>| {
            self.folder.read(&self.named(std::mem::take(unread)), |object, records| {
                let Content::Changes { from } = object.content else { return Ok(()) };
                let is_wanted = |it: &Event| {
                    times.contains(&it.time)
                        && (prefixes.is_empty() || matches!(it.what, Happening::Keys { .. }))
                };
                events(records, from, prefixes, &mut |it| {
                    if is_wanted(&it) { emit(it) } else { Ok(()) }
                })
            })
        };
        for (at, period) in self.chain().periods(0) {
            let object = self.objects[at];
            let (first, last) = (*times.start(), *times.end());
            match object.content {
                Content::Changes { from } if from.time <= last && object.to.time >= first => {
                    unread.push(at)
                }
                Content::Base { .. } if before.is_none_or(|it| it.0 != object.to) => {
                    let (time, since) = (*period.start(), before.map(|it| it.1));
                    if time > first && since.is_none_or(|it| it <= last) {
                        flush(&mut unread, emit)?;
                        let (revision, what) = (object.to.revision, Happening::Gap(since));
                        emit(Event { time: object.to.time, revision, author: Author::Node, what })?;
                    }
                }
                _ => {}
            }
            before = Some((object.to, *period.end()));
        }
        flush(&mut unread, emit)
    }
}

/// Merges an object's journal with its items, which follow all entries.
fn events(
    records: &mut Records,
    from: Mark,
    prefixes: &[String],
    emit: Emit<'_>,
) -> Result<(), Error> {
    let mut merge = Merge::default();
    scan(records, |key, value| {
        if let Some((number, mut entry)) = Entry::decode(key, value).map_err(undecodable)? {
            // The object before has told of them.
            entry.records.retain(|_| number > from.entry);
            merge.entries.push_back(entry);
        } else if let Record::Change { kv, is_deletion, .. } =
            Record::decode(key, value).map_err(undecodable)?
            && is_selected(kv.key, prefixes)
        {
            merge.advance(kv.mod_revision, emit)?;
            let (puts, deletions, common) =
                merge.keys.get_or_insert_with(|| (0, 0, kv.key.to_vec()));
            *(if is_deletion { deletions } else { puts }) += 1;
            common.truncate(common.iter().zip(kv.key).take_while(|(a, b)| a == b).count());
        }
        Ok(())
    })?;
    merge.advance(i64::MAX, emit)
}

#[derive(Default)]
struct Merge {
    entries: VecDeque<Entry>,
    /// The last entry before `revision`.
    entry: Entry,
    revision: i64,
    /// The puts and deletions of `revision` so far, and their common prefix.
    keys: Option<(u64, u64, Vec<u8>)>,
}

impl Merge {
    /// Emits everything before a revision.
    fn advance(&mut self, revision: i64, emit: Emit<'_>) -> Result<(), Error> {
        let event = |it: &Entry, revision, what| Event {
            time: it.time,
            revision,
            author: it.author.clone(),
            what,
        };
        if let Some((puts, deletions, prefix)) = self.keys.take_if(|_| revision != self.revision) {
            emit(event(&self.entry, self.revision, Happening::Keys { puts, deletions, prefix }))?;
        }
        self.revision = revision;
        while let Some(entry) = self.entries.pop_front_if(|it| it.revision < revision) {
            let (mut granted, mut ended) = (0, 0);
            for (key, value) in &entry.records {
                match value.as_ref().map(|value| Record::decode(key, value)) {
                    Some(Ok(Record::Users(_))) => {
                        emit(event(&entry, entry.revision, Happening::Users))?
                    }
                    Some(_) => granted += 1,
                    None => ended += 1,
                }
            }
            if granted + ended > 0 {
                emit(event(&entry, entry.revision, Happening::Leases { granted, ended }))?;
            }
            self.entry = entry;
        }
        Ok(())
    }
}
