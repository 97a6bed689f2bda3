//! A quota that threads share: it limits the bytes that all of them hold together.
//!
//! Give each connection an [`AtomicQuota::account`]. Call [`Account::acquire`] before taking
//! memory, and keep the [`Permit`] for as long as the memory. Where no permit can travel with the
//! bytes, call [`AtomicQuota::charge`] and later [`AtomicQuota::release`].

use crate::sync::{Arc, AtomicUsize, Relaxed};
use bytes::Bytes;

/// See the [module](self). Clones are the same quota.
#[derive(Clone, Debug)]
pub struct AtomicQuota(Arc<Level>);

#[derive(Debug)]
struct Level {
    used: AtomicUsize,
    max: usize,
    /// The quota that this one is a part of.
    whole: Option<AtomicQuota>,
}

/// One user of a quota, whose permits count together. Clones are the same account.
#[derive(Clone, Debug)]
pub struct Account(Arc<Balance>);

#[derive(Debug)]
struct Balance {
    quota: AtomicQuota,
    held: AtomicUsize,
    /// The account that this one is a part of.
    parent: Option<Account>,
}

/// Bytes that are charged to an account until this is dropped.
#[derive(Debug)]
pub struct Permit {
    account: Account,
    bytes: usize,
}

/// The quota has no room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exceeded;

impl AtomicQuota {
    /// A quota of `max` bytes, all available.
    pub fn new(max: usize) -> Self {
        Self(Arc::new(Level { used: AtomicUsize::new(0), max, whole: None }))
    }

    /// A quota of at most `max` bytes, which also count against this one.
    #[must_use]
    pub fn part(&self, max: usize) -> Self {
        let (used, max) = (AtomicUsize::new(0), max.min(self.0.max));
        Self(Arc::new(Level { used, max, whole: Some(self.clone()) }))
    }

    fn levels(&self) -> impl Iterator<Item = &Level> {
        std::iter::successors(Some(&*self.0), |it| it.whole.as_ref().map(|whole| &*whole.0))
    }

    /// A new account.
    pub fn account(&self) -> Account {
        self.account_within(None)
    }

    fn account_within(&self, parent: Option<Account>) -> Account {
        Account(Arc::new(Balance { quota: self.clone(), held: AtomicUsize::new(0), parent }))
    }

    /// Bytes that are charged.
    pub fn used(&self) -> usize {
        self.0.used.load(Relaxed)
    }

    /// Bytes that can still be charged.
    pub fn available(&self) -> usize {
        self.levels().map(|it| it.max.saturating_sub(it.used.load(Relaxed))).min().unwrap_or(0)
    }

    /// Counts bytes, also if they exceed the quota: so two threads never get the same room.
    pub fn charge(&self, bytes: usize) -> Result<(), Exceeded> {
        let exceeds = |it: &Level| it.used.fetch_add(bytes, Relaxed).saturating_add(bytes) > it.max;
        if self.levels().filter(|it| exceeds(it)).count() > 0 { Err(Exceeded) } else { Ok(()) }
    }

    /// Stops counting bytes that were charged.
    pub fn release(&self, bytes: usize) {
        self.levels().for_each(|it| _ = it.used.fetch_sub(bytes, Relaxed));
    }
}

impl Account {
    /// A new account within this one. Such accounts divide its share as accounts divide the quota,
    /// so opening more of them gains nothing. They nest only one level deep.
    #[must_use]
    pub fn subaccount(&self) -> Self {
        self.0.quota.account_within(Some(self.0.parent.as_ref().unwrap_or(self).clone()))
    }

    /// The bytes of its permits, and those of its subaccounts.
    pub fn held(&self) -> usize {
        self.0.held.load(Relaxed)
    }

    /// A permit for no bytes yet.
    pub fn permit(&self) -> Permit {
        Permit { account: self.clone(), bytes: 0 }
    }

    /// The most that [`Self::acquire`] would grant now.
    pub fn available(&self) -> usize {
        self.unused().saturating_sub(self.held()) / 2
    }

    /// The most that [`Self::acquire`] can ever grant.
    pub fn capacity(&self) -> usize {
        self.0.quota.0.max / if self.0.parent.is_some() { 4 } else { 2 }
    }

    /// A permit for `bytes`, if [`Permit::add_fairly`] admits them.
    pub fn acquire(&self, bytes: usize) -> Result<Permit, Exceeded> {
        let mut permit = self.permit();
        permit.add_fairly(bytes).map(|()| permit)
    }

    /// What is left for this account and its siblings.
    fn unused(&self) -> usize {
        let available = self.0.quota.available();
        self.0.parent.as_ref().map_or(available, |it| available.saturating_sub(it.held()) / 2)
    }
}

impl Permit {
    /// The bytes that it holds.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds bytes that exist already. They count even if they exceed the quota.
    pub fn add(&mut self, bytes: usize) -> Result<(), Exceeded> {
        self.bytes += bytes;
        self.account.0.held.fetch_add(bytes, Relaxed);
        if let Some(parent) = &self.account.0.parent {
            parent.0.held.fetch_add(bytes, Relaxed);
        }
        self.account.0.quota.charge(bytes)
    }

    /// Adds bytes unless the account would then hold more than stays available. So one account
    /// leaves half of the quota, two leave a quarter, and a late, small request finds room.
    pub fn add_fairly(&mut self, bytes: usize) -> Result<(), Exceeded> {
        if self.account.held().saturating_add(bytes) > self.account.unused().saturating_sub(bytes) {
            return Err(Exceeded);
        }
        self.add(bytes).inspect_err(|_| self.release(bytes))
    }

    /// Releases some of its bytes early.
    pub fn release(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        self.account.0.held.fetch_sub(bytes, Relaxed);
        if let Some(parent) = &self.account.0.parent {
            parent.0.held.fetch_sub(bytes, Relaxed);
        }
        self.account.0.quota.release(bytes);
    }

    /// Keeps the permit for as long as `bytes` live: a response counts until it has left the node.
    pub fn attach(self: Arc<Self>, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        Bytes::from_owner(Attached { bytes, _permit: self })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.release(self.bytes);
    }
}

struct Attached<T> {
    bytes: T,
    _permit: Arc<Permit>,
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for Attached<T> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_greedy_leave_room() {
        let quota = AtomicQuota::new(1_000);
        let mut greedy: Vec<Permit> = (0..4).map(|_| quota.account().permit()).collect();
        for permit in &mut greedy {
            while permit.add_fairly(1).is_ok() {}
        }
        assert_eq!(
            greedy.iter().map(|permit| permit.bytes).collect::<Vec<_>>(),
            [500, 250, 125, 62]
        );
        let mut late = quota.account().permit();
        late.add_fairly(30).unwrap();
        greedy[0].release(100);
        late.add_fairly(50).unwrap();
        drop((greedy, late));
        assert_eq!(quota.used(), 0);
    }

    #[test]
    fn parts_of_one_account_count_together() {
        let quota = AtomicQuota::new(1_000);
        let greedy = quota.account();
        let parts: Vec<Permit> = (0..10)
            .map_while(|_| {
                let mut part = greedy.permit();
                part.add_fairly(100).ok().map(|()| part)
            })
            .collect();
        assert_eq!(parts.len(), 5);
        quota.account().permit().add_fairly(200).unwrap();
        drop(parts);
        assert_eq!((greedy.held(), quota.used()), (0, 0));
    }

    #[test]
    fn subaccounts_divide_the_share_of_one_account() {
        let quota = AtomicQuota::new(1_000);
        let tenant = quota.account();
        let mut greedy: Vec<Permit> = (0..100).map(|_| tenant.subaccount().permit()).collect();
        for permit in &mut greedy {
            while permit.add_fairly(1).is_ok() {}
        }
        assert_eq!([greedy[0].bytes(), greedy[1].bytes(), tenant.held()], [250, 125, 499]);
        assert_eq!(quota.account().subaccount().available(), 125);
        drop(greedy);
        assert_eq!((tenant.held(), quota.available()), (0, 1_000));
    }

    #[test]
    fn bytes_beyond_the_quota_count_until_they_are_dropped() {
        let quota = AtomicQuota::new(10);
        assert_eq!((quota.charge(4), quota.available()), (Ok(()), 6));
        let mut permit = quota.account().permit();
        assert_eq!((permit.add(6), permit.add(1)), (Ok(()), Err(Exceeded)));
        let rest = Arc::new(permit).attach("answer").slice(3..);
        quota.release(4);
        assert_eq!((&rest[..], quota.available()), (&b"wer"[..], 3));
        drop(rest);
        assert_eq!(quota.available(), 10);
    }
}
