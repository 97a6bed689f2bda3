//! Cuts a source into the pieces of a restore, and works out their hashes beforehand. So all of
//! the file has been read before anything is written, and a repeated restore has the same pieces.

use super::{Error, Part, Source, damaged, source::Event};
use bytes::Bytes;
use roadstead_base::{
    restore::{Begin, Body, Hash, Message, link},
    state_machine::{KEY_BYTES_MAX, VALUE_BYTES_MAX},
};
use roadstead_env::batch_size;
use roadstead_kv::{
    restore::{Opening, is_item, is_lender},
    tenant::{charge_of_record, charge_of_users},
};
use sha2::{Digest, Sha256};

/// Bytes of a piece. With what is around it, it stays below 1 MiB.
const PIECE_BYTES: usize = 960 << 10;
/// What an item takes beside its key and value, in memory and so also in a piece.
const ITEM_BYTES: usize = 64;

/// Larger values are sent in parts, and joined. The id of a restore depends on this.
const UNJOINED_BYTES_MAX: usize = 8 << 20;

/// All that a restore will write.
#[derive(Debug)]
pub struct Plan {
    pub(super) source: Source,
    pub(super) bump: i64,
    /// For each part.
    pub(super) chains: Vec<Chain>,
}

/// The pieces of one group.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub(super) struct Chain {
    pub(super) begin: Begin,
    /// For each piece, the link of the one behind it.
    pub(super) next: Vec<Hash>,
    items: u64,
    #[serde(skip)]
    bytes: u64,
    #[serde(skip)]
    charge: u64,
}

/// The items of one part.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tally {
    items: u64,
    charge: u64,
}

impl Plan {
    /// Reads the source once. `bump` raises the revision of each group of keys.
    pub fn new(source: Source, bump: i64) -> Result<Self, Error> {
        let mut plan = Self { source, bump, chains: Vec::new() };
        let mut hashes = vec![Vec::<Hash>::new(); plan.parts().len()];
        let mut sizes = vec![0; hashes.len()];
        let tallies = plan.pieces(&mut |part, body| {
            sizes[part] += body.len() as u64;
            hashes[part].push(Sha256::digest(body).into());
            Ok(())
        })?;
        for (((part, mut next), tally), bytes) in
            plan.source.parts.iter().zip(hashes).zip(tallies).zip(sizes)
        {
            // From the last piece back, each hash gives way to the link behind it.
            let first = next
                .iter_mut()
                .rev()
                .fold([0; 32], |behind, hash| link(&std::mem::replace(hash, behind), &behind));
            // A tenant's genesis is its identity, which no restore changes.
            let saved = part.saved.as_ref().filter(|_| part.tenant.is_none());
            let origin = saved.map(|(header, _)| header.origin.clone());
            let Tally { items, charge } =
                tally.ok_or_else(|| damaged(format!("group {} has no end marker", part.group)))?;
            plan.chains.push(Chain { begin: Begin { first, origin }, next, items, bytes, charge });
        }
        Ok(plan)
    }

    /// What it restores.
    pub const fn source(&self) -> &Source {
        &self.source
    }

    /// Reads the source again, and emits each piece as a command, with the index of its part.
    pub fn commands(
        &self,
        emit: &mut dyn FnMut(usize, Bytes) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut chains =
            Vec::from_iter(self.chains.iter().map(|it| (it.begin.id(), it.next.iter())));
        self.pieces(&mut |part, body| {
            let (id, links) = &mut chains[part];
            let next = links.next().copied().unwrap_or_default();
            emit(part, Message::Piece { id: *id, next, body }.encode())
        })?;
        Ok(())
    }

    /// What becomes groups.
    pub fn parts(&self) -> &[Part] {
        &self.source.parts
    }

    /// What begins the restore of a part.
    pub fn begin(&self, part: usize) -> &Begin {
        &self.chains[part].begin
    }

    /// How many items a part has. Of a group of keys, only the changes of keys count.
    pub fn items(&self, part: usize) -> u64 {
        self.chains[part].items
    }

    /// The size of a part's stored keys and values.
    pub fn bytes(&self, part: usize) -> u64 {
        self.chains[part].bytes
    }

    /// What a part that has keys counts against a tenant's quota.
    pub fn charge(&self, part: usize) -> u64 {
        self.chains[part].charge
    }

    /// The number of all pieces.
    pub fn len(&self) -> u64 {
        self.chains.iter().map(|chain| chain.next.len() as u64).sum()
    }

    /// Whether it has no part.
    pub fn is_empty(&self) -> bool {
        self.chains.is_empty()
    }

    /// Hands out each piece with the index of its part. Returns the tally of each part that ended.
    pub(super) fn pieces(
        &self,
        emit: &mut dyn FnMut(usize, Bytes) -> Result<(), Error>,
    ) -> Result<Vec<Option<Tally>>, Error> {
        let parts = self.parts();
        let room = PIECE_BYTES;
        let mut fillings = Vec::from_iter(parts.iter().map(|_| Filling::default()));
        let mut ended = vec![None; parts.len()];
        self.source.read(&mut |part, event| {
            let filling = &mut fillings[part];
            match event {
                Event::Item(key, value)
                    if key.len() > KEY_BYTES_MAX || value.len() > VALUE_BYTES_MAX =>
                {
                    Err(damaged("it contains a key or value larger than any group can store"))
                }
                Event::Item(key, _) if parts[part].has_keys() && is_lender(&key) => Ok(()),
                Event::Item(key, value) => {
                    filling.tally.items += u64::from(!parts[part].has_keys() || is_item(&key));
                    filling.tally.charge += charge_of_record(&key, &value);
                    filling.add((key, value), room, &mut |body| emit(part, body))
                }
                Event::End(opening) => {
                    let users = opening.as_ref().and_then(|it| it.users.as_deref());
                    filling.tally.charge += users.map_or(0, charge_of_users);
                    ended[part] = Some(filling.tally);
                    emit(part, filling.take(false))?;
                    let command = opening.map(|it| Opening { bump: self.bump, ..it }.command());
                    emit(part, Body::Open(Vec::from_iter(command)).encode())
                }
            }
        })?;
        Ok(ended)
    }
}

/// The next piece of a part.
#[derive(Default)]
struct Filling {
    items: Vec<(Bytes, Bytes)>,
    continues: bool,
    bytes: usize,
    tally: Tally,
}

impl Filling {
    /// A value that does not fit into a piece of its own is cut.
    fn add(
        &mut self,
        (key, mut value): (Bytes, Bytes),
        room: usize,
        emit: &mut dyn FnMut(Bytes) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if value.len() > UNJOINED_BYTES_MAX {
            return self.add_in_parts((key, value), room, emit);
        }
        let around = key.len() + ITEM_BYTES;
        let room = batch_size(512, room).max(around + 1);
        if self.bytes + around + value.len() > room && !self.items.is_empty() {
            emit(self.take(false))?;
        }
        while around + value.len() > room {
            self.items.push((key.clone(), value.split_to(room - around)));
            emit(self.take(true))?;
        }
        self.bytes += around + value.len();
        self.items.push((key, value));
        Ok(())
    }

    /// The keys of the parts derive from the item's hash, so no other item has them.
    fn add_in_parts(
        &mut self,
        (key, value): (Bytes, Bytes),
        room: usize,
        emit: &mut dyn FnMut(Bytes) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let hash = Sha256::new_with_prefix(&key).chain_update(&value).finalize();
        let mut parts = Vec::new();
        for (number, bytes) in (0_u32..).zip(value.chunks(room - 2 * ITEM_BYTES)) {
            let part = Bytes::from([&b"\xffpart"[..], &hash, &number.to_be_bytes()].concat());
            self.add((part.clone(), value.slice_ref(bytes)), room, emit)?;
            parts.push(part);
        }
        emit(self.take(false))?;
        emit(Body::Join { key, parts }.encode())
    }

    /// `is_cut`: its last value goes on in the next piece.
    fn take(&mut self, is_cut: bool) -> Bytes {
        self.bytes = 0;
        let continues = std::mem::replace(&mut self.continues, is_cut);
        Body::Items { continues, items: std::mem::take(&mut self.items) }.encode()
    }
}
