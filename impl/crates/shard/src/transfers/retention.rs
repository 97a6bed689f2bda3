//! Keeps the entries that a replica needs to catch up from being compacted, within bounds.

use crate::context::{Context, Quotas};
use roadstead_spec::Index;
use roadstead_store::LogSize;

/// A log may retain so many times `snapshot_bytes`, and so may all logs of a node in memory.
const TIMES_SNAPSHOT_BYTES: u64 = 10;
/// What a log may retain however small `snapshot_bytes` is.
const BYTES_MIN: u64 = 1 << 30;
/// It may also retain so many times its state, since a large snapshot takes long.
const TIMES_STATE_BYTES: u64 = 2;

/// What all logs of a node share.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    /// Free bytes of the disk beyond its reserve. Logs retain no more than that, so they take at
    /// most half of what would be free without them.
    spare_bytes: Option<u64>,
    retained_bytes: u64,
}

impl Budget {
    pub(crate) const fn set_spare(&mut self, bytes: u64) {
        self.spare_bytes = Some(bytes);
    }
}

/// The part of one log that is retained.
#[derive(Debug, Default)]
pub(crate) struct Retained {
    after: Option<Index>,
    pub(crate) bytes: u64,
}

impl Retained {
    /// Retains the entries after `needed` of a log that ends at `last`, or the newest of them.
    pub(crate) fn update(
        &mut self,
        ctx: &mut Context,
        (size, last): (&LogSize, Index),
        needed: Option<Index>,
        state_bytes: u64,
    ) {
        self.release(&mut ctx.quotas);
        let Some(needed) = needed.filter(|_| !ctx.space.is_short()) else { return };
        let usual = ctx.options.limits.snapshot_bytes.saturating_mul(TIMES_SNAPSHOT_BYTES);
        let own = usual.max(BYTES_MIN).saturating_add(TIMES_STATE_BYTES * state_bytes);
        let Budget { spare_bytes, retained_bytes } = &mut ctx.quotas.retention;
        let allowed = own.min(spare_bytes.unwrap_or(usual).saturating_sub(*retained_bytes));
        let after = needed.max(Index(last.0.saturating_sub(size.entries_within(last, allowed))));
        *self = Self { after: Some(after), bytes: size.bytes_after(after) };
        *retained_bytes += self.bytes;
    }

    pub(crate) fn release(&mut self, quotas: &mut Quotas) {
        quotas.retention.retained_bytes -= std::mem::take(self).bytes;
    }

    /// How far the log may be compacted instead of `through`.
    pub(crate) fn limit(&self, through: Index) -> Index {
        self.after.map_or(through, |after| after.min(through))
    }
}
