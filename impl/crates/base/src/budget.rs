//! Bytes that many take from one bound and give back.

use crate::sync::{Arc, AtomicUsize, Relaxed};

/// What all have taken. Clones are the same budget.
#[derive(Clone, Debug)]
pub struct Budget {
    taken: Arc<AtomicUsize>,
    max: usize,
}

/// One of those who take from a budget, in many parts. Clones are the same one.
#[derive(Clone, Debug)]
pub struct Taker {
    budget: Budget,
    taken: Arc<AtomicUsize>,
}

/// Bytes that somebody has taken; given back when dropped.
#[derive(Debug)]
pub struct Taken {
    by: Taker,
    bytes: usize,
}

/// Bytes with the place that they have in a budget, until they are dropped. An answer is given to
/// the network like this: it counts until its last byte has left, or its connection has ended.
#[derive(Clone, Debug)]
pub struct Counted<T> {
    bytes: T,
    #[expect(dead_code, reason = "dropping it is its use")]
    taken: Arc<Taken>,
}

/// The bound is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exceeded;

impl Budget {
    /// A budget of `max` bytes, of which none is taken.
    pub fn new(max: usize) -> Self {
        Self { taken: Arc::new(AtomicUsize::new(0)), max }
    }

    /// Somebody new who may take from it.
    pub fn taker(&self) -> Taker {
        Taker { budget: self.clone(), taken: Arc::new(AtomicUsize::new(0)) }
    }

    /// Nothing yet, of this budget, by somebody who takes nothing else.
    pub fn taken(&self) -> Taken {
        self.taker().taken()
    }
}

impl Taker {
    /// A part of what this one takes; nothing yet.
    pub fn taken(&self) -> Taken {
        Taken { by: self.clone(), bytes: 0 }
    }
}

impl Taken {
    /// Takes more. What was granted to all together never passes the bound. Refused bytes are
    /// counted until this is dropped, too: who is refused gives up, and until then others may be
    /// refused for it, but nobody is granted what is not there.
    pub fn add(&mut self, bytes: usize) -> Result<(), Exceeded> {
        let before = self.by.budget.taken.fetch_add(bytes, Relaxed);
        self.by.taken.fetch_add(bytes, Relaxed);
        self.bytes += bytes;
        if before.saturating_add(bytes) > self.by.budget.max { Err(Exceeded) } else { Ok(()) }
    }
}

#[allow(dead_code, reason = "only what the feature `etcd` serves lasts long enough for it")]
impl Taken {
    /// Takes more, unless its taker would have more than is left then. However much one wants, half
    /// of the budget stays for others; two leave a quarter, and so on: whoever comes late and needs
    /// little finds room.
    pub fn add_fairly(&mut self, bytes: usize) -> Result<(), Exceeded> {
        let Taker { budget, taken } = &self.by;
        let left = budget.max.saturating_sub(budget.taken.load(Relaxed));
        if taken.load(Relaxed).saturating_add(bytes) > left.saturating_sub(bytes) {
            return Err(Exceeded);
        }
        let taken = self.add(bytes);
        if taken.is_err() {
            self.give_back(bytes); // this one goes on without them
        }
        taken
    }

    /// Gives some of it back.
    pub fn give_back(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        self.by.taken.fetch_sub(bytes, Relaxed);
        self.by.budget.taken.fetch_sub(bytes, Relaxed);
    }
}

impl<T> Counted<T> {
    /// Several parts may share a place.
    pub fn new(bytes: T, taken: Arc<Taken>) -> Self {
        Self { bytes, taken }
    }
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for Counted<T> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        self.by.taken.fetch_sub(self.bytes, Relaxed);
        self.by.budget.taken.fetch_sub(self.bytes, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_greedy_leave_room() {
        let budget = Budget::new(1_000);
        let mut greedy: Vec<Taken> = (0..4).map(|_| budget.taken()).collect();
        for taken in &mut greedy {
            while taken.add_fairly(1).is_ok() {}
        }
        assert_eq!(greedy.iter().map(|taken| taken.bytes).collect::<Vec<_>>(), [500, 250, 125, 62]);
        let mut late = budget.taken();
        late.add_fairly(30).unwrap();
        greedy[0].give_back(100);
        late.add_fairly(50).unwrap();
        drop((greedy, late));
        assert_eq!(budget.taken.load(Relaxed), 0);
    }

    #[test]
    fn parts_of_one_taker_count_together() {
        let budget = Budget::new(1_000);
        let greedy = budget.taker();
        let parts: Vec<Taken> = (0..10)
            .map_while(|_| {
                let mut part = greedy.taken();
                part.add_fairly(100).ok().map(|()| part)
            })
            .collect();
        assert_eq!(parts.len(), 5);
        budget.taken().add_fairly(200).unwrap();
        drop(parts);
        assert_eq!((greedy.taken.load(Relaxed), budget.taken.load(Relaxed)), (0, 0));
    }
}
