//! When a lease ends.
//!
//! Members agree on the index of a lease's last renewal, and not on the time. Each has a [`Timer`]
//! on a clock of its own. When the leader's runs out, the leader proposes the end of the lease and
//! names the last renewal that it has applied. [`expires`] decides when that proposal is applied.
//!
//! Times are milliseconds of one member's monotonic clock.

/// A proposal that came to nothing is repeated after this time.
pub const RETRY_MS: u64 = 3_000;
/// A new leader gives a lease its whole time to live again, but no more than this: long leases end
/// although leaders change. Source: etcd's interval between checkpoints of leases.
pub const GRACE_MAX_MS: u64 = 300_000;

/// One member's count of one lease's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// The lease was granted, renewed or loaded. Its time begins at the *next* reading of the
    /// clock: the last one may be older than the client's request.
    Renewed,
    /// It runs out at this time.
    Running(u64),
    /// It has run out. The end of the lease is proposed again at this time.
    Expired(u64),
}

impl Timer {
    /// The clock reads `now`. Whether the end of the lease is to be proposed.
    pub fn tick(&mut self, now: u64, ttl: u64) -> bool {
        match *self {
            Self::Renewed => *self = Self::Running(now.saturating_add(ttl)),
            Self::Running(due) | Self::Expired(due) if due <= now => {
                *self = Self::Expired(now.saturating_add(RETRY_MS));
                return true;
            }
            Self::Running(_) | Self::Expired(_) => {}
        }
        false
    }

    /// The timer under a new leader. Without a leader nobody could renew the lease.
    #[must_use]
    pub fn extended(self, now: u64, ttl: u64) -> Self {
        let left = self.remaining(now, ttl).max(ttl.min(GRACE_MAX_MS));
        Self::Running(now.saturating_add(left))
    }

    /// The first time at which [`Timer::tick`] changes something.
    pub const fn due(self) -> u64 {
        match self {
            Self::Renewed => 0,
            Self::Running(due) | Self::Expired(due) => due,
        }
    }

    /// The time that is left.
    pub const fn remaining(self, now: u64, ttl: u64) -> u64 {
        match self {
            Self::Renewed => ttl,
            Self::Running(due) => due.saturating_sub(now),
            Self::Expired(_) => 0,
        }
    }
}

/// Whether a leader proposes what its timers ask for. They know of its leadership when it has
/// applied an entry of its own term.
pub fn may_propose(applied: crate::Term, current: crate::Term) -> bool {
    applied == current
}

/// Whether a proposal that names the renewal at index `named` ends a lease whose last renewal is at
/// index `renewed`. A renewal that comes first in the log wins.
pub const fn expires(named: u64, renewed: u64) -> bool {
    named == renewed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_leases_end_although_leaders_change() {
        let hour = 3_600_000;
        let timer = Timer::Running(hour);
        assert_eq!(timer.extended(hour / 2, hour), timer);
        assert_eq!(timer.extended(hour - 1, hour), Timer::Running(hour - 1 + GRACE_MAX_MS));
    }
}
