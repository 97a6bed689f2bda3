//! Client sessions ([`roadstead_spec::sessions`]) for one group: free slots, and the floor index.

use crate::{keys::SecretKey, merkle, signing};
use parking_lot::{Mutex, MutexGuard};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_env::{Instant, random};
use roadstead_spec::{
    Index,
    sessions::{Client, SLOTS, Stamp},
    wire::body::{Numbered, Signature},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// An older floor is not used: the table may have forgotten what came behind it.
const FLOOR_AGE_MAX: Duration = Duration::from_secs(5);

/// Has as many slots as writes were ever under way at once.
#[derive(Debug, Default)]
pub struct Sessions {
    /// Whether each session has a key, and signs with it.
    signs: bool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    free: Vec<Slot>,
    floor: Option<(Index, Instant)>,
}

/// A slot with the stamp of its last command. One that is not given back is never used again.
#[derive(Debug)]
pub struct Slot {
    stamp: Stamp,
    signer: Option<Arc<Signer>>,
}

/// The key of a session, and its commands that wait for a signature, by slot.
#[derive(Debug)]
struct Signer {
    key: SecretKey,
    gathered: Mutex<Gathered>,
}

#[derive(Debug, Default)]
struct Gathered {
    unsigned: BTreeMap<u8, merkle::Hash>,
    signed: BTreeMap<u8, (Signature, Vec<u8>)>,
}

/// A numbered command that shares its signature with the others of its session that wait.
#[derive(Debug)]
pub struct Unsigned<'a>(Slot, Numbered<'a>);

impl Unsigned<'_> {
    /// Signs all of them, unless another has done so.
    pub fn sign(self) -> (Slot, Vec<u8>) {
        let Self(slot, numbered) = self;
        let signed = slot.signer.as_ref().and_then(|signer| {
            let mut it = signer.gathered.lock();
            if it.unsigned.contains_key(&slot.stamp.slot) {
                let (slots, leaves): (Vec<_>, _) =
                    std::mem::take(&mut it.unsigned).into_iter().unzip();
                let (signature, paths) = signing::sign_tree(&signer.key, leaves);
                it.signed
                    .extend(slots.into_iter().zip(paths.into_iter().map(|path| (signature, path))));
            }
            it.signed.remove(&slot.stamp.slot)
        });
        let (signature, path) = signed.unzip();
        let mut bytes = Numbered { signature, ..numbered }.to_bytes();
        bytes.extend(path.unwrap_or_default());
        (slot, bytes)
    }
}

impl Sessions {
    /// Each session has a key, and signs with it.
    pub fn signing() -> Self {
        Self { signs: true, ..Self::default() }
    }

    /// A committed index that was heard of recently.
    pub fn floor(&self) -> Option<Index> {
        self.lock().floor.filter(|(_, at)| at.elapsed() < FLOOR_AGE_MAX).map(|(floor, _)| floor)
    }

    /// The last word counts, not the highest: a group may have been made anew.
    pub fn set_floor(&self, committed: Option<Index>) {
        self.lock().floor = committed.map(|index| (index, Instant::now()));
    }

    /// Gives a command the next number of a free slot.
    pub fn number(&self, floor: Index, command: &[u8]) -> (Slot, Vec<u8>) {
        let Unsigned(slot, mut numbered) = self.stamp(floor, command);
        numbered.signature =
            slot.signer.as_ref().map(|it| signing::sign_request(&it.key, &numbered));
        (slot, numbered.to_bytes())
    }

    /// The same, to be signed with others.
    pub fn gather<'a>(&self, floor: Index, command: &'a [u8]) -> Unsigned<'a> {
        let Unsigned(slot, numbered) = self.stamp(floor, command);
        if let Some(signer) = &slot.signer {
            let leaf = merkle::leaf(&signing::of_request(&numbered));
            signer.gathered.lock().unsigned.insert(slot.stamp.slot, leaf);
        }
        Unsigned(slot, numbered)
    }

    fn stamp<'a>(&self, floor: Index, command: &'a [u8]) -> Unsigned<'a> {
        let free = self.lock().free.pop();
        let mut slot = free.unwrap_or_else(|| self.open());
        slot.stamp = Stamp { number: slot.stamp.number + 1, floor, ..slot.stamp };
        let numbered = Numbered { stamp: slot.stamp, signature: None, command };
        Unsigned(slot, numbered)
    }

    /// The slot's command was executed, and the log is committed through here.
    pub fn executed(&self, slot: Slot, committed: Index) {
        let mut state = self.lock();
        state.free.push(slot);
        state.floor = Some((committed, Instant::now()));
    }

    /// The first slot of a new session.
    fn open(&self) -> Slot {
        let mut seed = [0; 32];
        random::fill(&mut seed).expect("the system provides random numbers");
        let mut rng = StdRng::from_seed(seed);
        let key = self.signs.then(|| SecretKey::from_bytes(rng.random()));
        let client = match &key {
            Some(key) => Client::Key(*key.public().as_bytes()),
            None => Client::Drawn(rng.random()),
        };
        let signer = key.map(|key| Arc::new(Signer { key, gathered: Mutex::default() }));
        let slot = |slot| Slot {
            stamp: Stamp { client, slot, number: 0, floor: Index(0) },
            signer: signer.clone(),
        };
        self.lock().free.extend((1..SLOTS).map(slot));
        slot(0)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
