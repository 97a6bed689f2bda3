//! Deduplication: records the client commands ([`roadstead_spec::sessions`]) and PBFT bundles that
//! were executed, and how far a [restore](super::restore) is. It changes in one batch with the
//! data, and is part of a snapshot.
//!
//! A node's bundles are executed in the order of their numbers. One that is ordered after a later
//! one is skipped: its node sees that, and submits the commands again under a new number.

use crate::{
    data::{self, Encoder},
    failure::Failure,
    ids::StateEpoch,
    replacement::Replacement,
    restore::Restore,
};
use bytes::Bytes;
use roadstead_base::{restore::Origin, sha256, signing};
use roadstead_env::{
    batch_size,
    engine::{Batch, Read, Space},
};
use roadstead_spec::{
    EntryId, Index, NodeId,
    sessions::{ANSWER_BYTES_MAX, Client, Execution, Kept, TABLE_BYTES_MAX, Table, Verdict},
    wire::body::{Bundle, Numbered, Receipt},
};
use roadstead_store::{
    prefix::{self, Local},
    record::{self, RecordError},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::ControlFlow,
};

/// Of one group.
#[derive(Debug, Default)]
pub(super) struct Executed {
    /// Boot and number of each member's newest bundle.
    bundles: BTreeMap<NodeId, (u64, u64)>,
    clients: Table,
    pub(super) restore: Restore,
    /// Records that are newer than what is stored.
    changed: BTreeSet<Record>,
    /// The newest answers to verifying clients that the table keeps only a digest of. Otherwise
    /// only the member whose copy was executed could give them, and that may be the liar. Not
    /// replicated.
    large: VecDeque<(EntryId, Bytes)>,
    verifier: signing::Verifier,
}

/// Bytes of [`Executed::large`].
const LARGE_BYTES_MAX: usize = 2 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Record {
    Bundles,
    Horizon,
    Restore,
    Replacement,
    Session(Client),
}

// Their keys lie behind that of the applied entry.
const BUNDLES: &[u8] = b"executed";
const HORIZON: &[u8] = b"horizon";
const RESTORE: &[u8] = b"restore";
const REPLACEMENT: &[u8] = b"replacement";
const SESSION: u8 = b's';

/// In a group's own database, records have the keys that they would have in the state
/// database, under these numbers.
pub(super) const LOCAL: Local = Local(0);
pub(super) const EPOCH: StateEpoch = StateEpoch(0);

impl Executed {
    /// What belongs to the data of this epoch.
    pub(super) fn read(read: &dyn Read, local: Local, epoch: StateEpoch) -> Result<Self, Failure> {
        let prefix = prefix::state_applied(local, epoch.0);
        let (mut bundles, mut horizon, mut sessions) = (BTreeMap::new(), Index(0), BTreeMap::new());
        let (mut restore, mut replacement) = (Restore::default(), Replacement::default());
        let mut take = |key: &[u8], value: &[u8]| {
            match key.strip_prefix(prefix.as_slice()) {
                Some(BUNDLES) => bundles = record::decode(key, value)?,
                Some(HORIZON) => horizon = record::decode(key, value)?,
                Some(RESTORE) => restore = record::decode(key, value)?,
                Some(REPLACEMENT) => replacement = record::decode(key, value)?,
                Some([SESSION, client @ ..]) => {
                    let client = postcard::from_bytes(client).map_err(|_| RecordError::Content)?;
                    sessions.insert(client, record::decode(key, value)?);
                }
                _ => return Err(RecordError::Content),
            }
            Ok(())
        };
        let mut taken = Ok(());
        read.scan(Space::State, &prefix.key(&[0])..&prefix.end(), &mut |key, value| {
            taken = take(key, &value);
            if taken.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })
        .map_err(Failure::unreadable)?;
        taken.map_err(Failure::unreadable)?;
        restore.replacement = replacement;
        Ok(Self { bundles, clients: Table::new(horizon, sessions), restore, ..Self::default() })
    }

    /// As it travels with a snapshot, unless it is empty. Equal tables give equal bytes.
    pub(super) fn to_bytes(&self) -> Option<Vec<u8>> {
        let (horizon, sessions) = (self.clients.horizon(), self.clients.sessions());
        let table = postcard::to_stdvec(&(&self.bundles, horizon, sessions)).ok()?;
        if self.restore.replacement != Replacement::default() {
            return postcard::to_extend(&(&self.restore, &self.restore.replacement), table).ok();
        }
        if self.restore != Restore::default() {
            return postcard::to_extend(&self.restore, table).ok();
        }
        (!self.bundles.is_empty() || !sessions.is_empty()).then_some(table)
    }

    /// What came with a snapshot, to be written.
    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let ((bundles, horizon, sessions), rest) = postcard::take_from_bytes(bytes).ok()?;
        let (mut restore, rest) = if rest.is_empty() {
            (Restore::default(), rest)
        } else {
            postcard::take_from_bytes(rest).ok()?
        };
        if !rest.is_empty() {
            restore.replacement = postcard::from_bytes(rest).ok()?;
        }
        let clients = Table::new(horizon, sessions);
        let mut executed = Self { bundles, clients, restore, ..Self::default() };
        executed.change_all();
        Some(executed)
    }

    /// The next [`Executed::put`] writes every record: they go to a store that lacks them.
    pub(super) fn change_all(&mut self) {
        let sessions = self.clients.sessions().keys().copied().map(Record::Session);
        self.changed.extend(sessions.chain([
            Record::Bundles,
            Record::Horizon,
            Record::Restore,
            Record::Replacement,
        ]));
    }

    /// The record of restores, to be changed.
    pub(super) fn restore_mut(&mut self) -> &mut Restore {
        self.changed.extend([Record::Restore, Record::Replacement]);
        &mut self.restore
    }

    /// A PBFT group has other members. No bundle of the epoch before is valid now, so a node under
    /// a new key need not know the old one's numbers. Liars of several epochs must not add up.
    pub(super) fn forget_members(&mut self) {
        self.bundles.clear();
        self.changed.insert(Record::Bundles);
        self.restore_mut().consents.clear();
    }

    /// Whether this bundle's commands are executed now; they are not a second time.
    pub(super) fn admits(&mut self, bundle: &Bundle) -> bool {
        let newest = self.bundles.entry(bundle.by).or_default();
        let is_new = (bundle.boot, bundle.number) > *newest;
        *newest = (bundle.boot, bundle.number).max(*newest);
        self.changed.insert(Record::Bundles);
        is_new
    }

    /// Executes the numbered command of entry `at` if it is new, and hands its receipt to `answer`.
    pub(super) fn once(
        &mut self,
        at: EntryId,
        payload: &Bytes,
        execute: impl FnOnce(Bytes) -> Result<Bytes, Failure>,
        answer: impl FnOnce(Receipt<'_>),
    ) -> Result<(), Failure> {
        // A member that lies can put anything into the log.
        let Ok((numbered, path)) = Numbered::split(payload) else {
            answer(Receipt::Expired);
            return Ok(());
        };
        let command = sha256::digest(numbered.command).first_chunk().copied().unwrap_or_default();
        match self.clients.judge(&numbered.stamp, command, at.index) {
            Verdict::New if self.verifier.is_authentic(&numbered, path) => {
                let bytes = execute(payload.slice_ref(numbered.command))?;
                self.clients
                    .record(&numbered.stamp, Execution { command, at, answer: kept(&bytes) });
                self.changed.insert(Record::Session(numbered.stamp.client));
                // The smallest table still holds one full session.
                let bytes_max = batch_size(TABLE_BYTES_MAX / 56, TABLE_BYTES_MAX);
                while let Some(client) = self.clients.evict(bytes_max) {
                    self.changed.extend([Record::Session(client), Record::Horizon]);
                }
                answer(Receipt::Answer(at, &bytes));
                if numbered.signature.is_some() {
                    self.keep_large(at, bytes);
                }
            }
            Verdict::Seen(before) => answer(match &before.answer {
                Kept::Whole(bytes) => Receipt::Answer(before.at, bytes),
                Kept::Digest(digest) => match self.large.iter().find(|(at, _)| *at == before.at) {
                    Some((at, bytes)) => Receipt::Answer(*at, bytes),
                    None => Receipt::Digest(before.at, *digest),
                },
            }),
            Verdict::New | Verdict::Expired => answer(Receipt::Expired),
        }
        Ok(())
    }

    fn keep_large(&mut self, at: EntryId, answer: Bytes) {
        if (ANSWER_BYTES_MAX + 1..=LARGE_BYTES_MAX).contains(&answer.len()) {
            self.large.push_front((at, answer));
            let mut bytes = 0;
            self.large.retain(|(_, answer)| {
                bytes += answer.len();
                bytes <= LARGE_BYTES_MAX
            });
        }
    }

    /// Puts what changed into the batch that has the commands' changes.
    pub(super) fn put(
        &mut self,
        encoder: &mut Encoder,
        batch: &mut Batch,
        local: Local,
        epoch: StateEpoch,
    ) {
        let prefix = prefix::state_applied(local, epoch.0);
        while let Some(changed) = self.changed.pop_first() {
            let key = match changed {
                Record::Bundles => encoder.key(prefix, BUNDLES),
                Record::Horizon => encoder.key(prefix, HORIZON),
                Record::Restore => encoder.key(prefix, RESTORE),
                Record::Replacement => encoder.key(prefix, REPLACEMENT),
                Record::Session(of) => encoder.encoded_key(prefix, &(SESSION, of)),
            };
            let value = match changed {
                Record::Bundles => Some(encoder.value(&key, &self.bundles)),
                Record::Horizon => Some(encoder.value(&key, &self.clients.horizon())),
                Record::Restore => {
                    (self.restore != Restore::default()).then(|| encoder.value(&key, &self.restore))
                }
                Record::Replacement => (self.restore.replacement != Replacement::default())
                    .then(|| encoder.value(&key, &self.restore.replacement)),
                Record::Session(of) => {
                    self.clients.sessions().get(&of).map(|it| encoder.value(&key, it))
                }
            };
            match value {
                Some(value) => batch.put(Space::State, key, value),
                None => batch.delete(Space::State, key),
            }
        }
    }
}

fn kept(answer: &[u8]) -> Kept {
    if answer.len() <= ANSWER_BYTES_MAX {
        Kept::Whole(answer.to_vec())
    } else {
        Kept::Digest(sha256::digest(answer))
    }
}

/// What a backup must know of a group beside its keys and values.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Standing {
    /// The last entry that the data includes.
    pub applied: Index,
    /// Whether the group is being restored.
    pub is_closed: bool,
    /// Whether any restore has ever begun in it.
    pub has_begun: bool,
    /// What it has taken over from a backup.
    pub origin: Option<Origin>,
}

/// How a group stands in this view of the state database.
pub fn standing(view: &dyn Read, local: Local, epoch: StateEpoch) -> Result<Standing, Failure> {
    let (applied, restore) =
        (data::applied(view, local, epoch)?.index, Executed::read(view, local, epoch)?.restore);
    Ok(Standing {
        applied,
        is_closed: restore.is_closed(),
        has_begun: restore.has_begun(),
        origin: restore.origin,
    })
}

pub(super) fn changed_records(executed: &mut Executed, applied: EntryId) -> Batch {
    let (mut records, mut encoder) = (Batch::default(), Encoder::default());
    executed.put(&mut encoder, &mut records, LOCAL, EPOCH);
    encoder.put_applied(&mut records, LOCAL, EPOCH, applied);
    records
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_base::keys::SecretKey;
    use roadstead_spec::sessions::Stamp;

    #[test]
    fn every_member_has_the_newest_large_answers_for_a_verifying_client() {
        let (mut executed, key) = (Executed::default(), SecretKey::from_bytes([1; 32]));
        let (client, mut whole) = (Client::Key(*key.public().as_bytes()), Vec::new());
        for (slot, index) in [0, 1, 2, 2, 1, 0].into_iter().zip(1..) {
            let stamp = Stamp { client, slot, number: 1, floor: Index(0) };
            let mut request = Numbered { stamp, signature: None, command: b"" };
            request.signature = Some(signing::sign_request(&key, &request));
            let at = EntryId { index: Index(index), ..EntryId::default() };
            let execute = |_| Ok(vec![0; LARGE_BYTES_MAX / 2].into());
            let answer = |it: Receipt<'_>| whole.push(matches!(it, Receipt::Answer(..)));
            executed.once(at, &request.to_bytes().into(), execute, answer).unwrap();
        }
        assert_eq!(whole, [true, true, true, true, true, false]);
    }

    #[test]
    fn new_members_start_their_bundles_at_any_number() {
        let signature = roadstead_spec::wire::body::Signature([[0; 32]; 2]);
        let bundle = Bundle { by: NodeId(1), boot: 1, number: 1, count: 1, signature };
        let mut executed = Executed::default();
        assert_eq!(executed.to_bytes(), None);
        assert!(executed.admits(&bundle) && !executed.admits(&bundle));
        executed.forget_members();
        assert!(executed.admits(&bundle));
    }

    #[test]
    fn an_answer_is_kept_in_the_table_or_in_memory_but_not_in_both() {
        for (bytes, is_large) in [(ANSWER_BYTES_MAX, false), (ANSWER_BYTES_MAX + 1, true)] {
            let mut executed = Executed::default();
            executed.keep_large(EntryId::default(), vec![0; bytes].into());
            assert_eq!(executed.large.len(), usize::from(is_large));
            assert_eq!(matches!(kept(&vec![0; bytes]), Kept::Digest(_)), is_large);
        }
    }
}
