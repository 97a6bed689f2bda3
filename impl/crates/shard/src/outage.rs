//! Keeps a state machine from ending what its clients could not renew.
//!
//! A machine sees that time passes, but not whether its group took writes meanwhile. So the leader
//! tells it of each outage. Proposals that the machine has made before it knew are dropped.

use crate::io::Outputs;
use roadstead_applier::{GroupKey, Work};
use roadstead_base::flow::Usage;

/// What renewals may use beyond a group's quota of writes.
pub(crate) const RENEWALS_ROOM: Usage = Usage { items: 256, bytes: 256 << 10 };

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Outage {
    /// The applier was told, and has not answered.
    is_under_way: bool,
}

impl Outage {
    /// The group could not take a renewal just now.
    pub(crate) fn report(&mut self, out: &mut Outputs, key: GroupKey) {
        if !std::mem::replace(&mut self.is_under_way, true) {
            out.job(key, Work::Outage);
        }
    }

    /// The applier has answered.
    pub(crate) const fn noted(&mut self) {
        self.is_under_way = false;
    }

    /// Whether the proposals that arrive now were made with knowledge of all outages.
    pub(crate) const fn is_known(&self) -> bool {
        !self.is_under_way
    }
}
