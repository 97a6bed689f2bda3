//! Client sessions ([`roadstead_spec::sessions`]) for one group: free slots, and the floor index.

use crate::{keys::SecretKey, signing};
use rand::{RngExt, make_rng, rngs::StdRng};
use roadstead_spec::{
    Index,
    sessions::{Client, SLOTS, Stamp},
    wire::body::Numbered,
};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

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
    key: Option<Arc<SecretKey>>,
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
        let free = self.lock().free.pop();
        let mut slot = free.unwrap_or_else(|| self.open());
        slot.stamp = Stamp { number: slot.stamp.number + 1, floor, ..slot.stamp };
        let mut numbered = Numbered { stamp: slot.stamp, signature: None, command };
        numbered.signature = slot.key.as_ref().map(|key| signing::sign_request(key, &numbered));
        (slot, numbered.to_bytes())
    }

    /// The slot's command was executed, and the log is committed through here.
    pub fn executed(&self, slot: Slot, committed: Index) {
        let mut state = self.lock();
        state.free.push(slot);
        state.floor = Some((committed, Instant::now()));
    }

    /// The first slot of a new session.
    fn open(&self) -> Slot {
        let mut rng: StdRng = make_rng();
        let key = self.signs.then(|| Arc::new(SecretKey::from_bytes(rng.random())));
        let client = match &key {
            Some(key) => Client::Key(*key.public().as_bytes()),
            None => Client::Drawn(rng.random()),
        };
        let slot = |slot| Slot {
            stamp: Stamp { client, slot, number: 0, floor: Index(0) },
            key: key.clone(),
        };
        self.lock().free.extend((1..SLOTS).map(slot));
        slot(0)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
