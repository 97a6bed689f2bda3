//! What `get` and `range` have in common: options of a read, and the read itself.

use clap::ValueEnum;

use roadstead_client::Consistency;
use roadstead_kv::{RangeRequest, SortOrder, SortTarget};

use super::{
    Target,
    print::{Show, range_json, range_text},
};
use crate::{failure::Failure, output::Output};

/// Options of a read.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct Read {
    /// Print values without their keys
    #[arg(long, conflicts_with_all = ["keys_only", "count_only"])]
    value_only: bool,
    /// Print keys without their values
    #[arg(long, conflicts_with = "count_only")]
    keys_only: bool,
    /// Print how many keys there are
    #[arg(long)]
    count_only: bool,
    /// Maximum number of keys; 0 means no limit
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(i64).range(0..))]
    limit: i64,
    /// Read as of this revision; 0 means the latest
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(i64).range(0..))]
    rev: i64,
    /// Field to sort by
    #[arg(long, value_enum, default_value_t = SortBy::Key)]
    sort_by: SortBy,
    /// Sort in descending order
    #[arg(long)]
    descending: bool,
    /// A linearizable read sees every acknowledged write; a stale read uses one node's local state
    #[arg(long, value_enum, default_value_t = Freshness::Linearizable)]
    consistency: Freshness,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum SortBy {
    Key,
    Version,
    Create,
    Mod,
    Value,
}

/// Read consistency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Freshness {
    Linearizable,
    Stale,
}

impl From<Freshness> for Consistency {
    fn from(freshness: Freshness) -> Self {
        match freshness {
            Freshness::Linearizable => Self::Linearizable,
            Freshness::Stale => Self::Stale,
        }
    }
}

impl Read {
    /// Reads a range (with its key and end set) and prints it.
    pub(super) fn run(
        &self,
        target: &Target,
        range: RangeRequest,
        output: Output,
    ) -> Result<(), Failure> {
        let request = self.request(range);
        let consistency = self.consistency.into();
        let response =
            super::tenant::call(target, async |it| it.range(&request, consistency).await)
                .unwrap_or_else(|| target.ask(async |kv| kv.range(request, consistency).await))?;
        let encoding = target.encoding();
        output.answer(
            || range_json(&response, encoding),
            || range_text(&response, self.show(), encoding),
        )
    }

    fn request(&self, range: RangeRequest) -> RangeRequest {
        let sort_target = match self.sort_by {
            SortBy::Key => SortTarget::Key,
            SortBy::Version => SortTarget::Version,
            SortBy::Create => SortTarget::Create,
            SortBy::Mod => SortTarget::Mod,
            SortBy::Value => SortTarget::Value,
        };
        RangeRequest {
            limit: self.limit,
            revision: self.rev,
            sort_order: if self.descending { SortOrder::Descend } else { SortOrder::Ascend },
            sort_target,
            keys_only: self.keys_only,
            count_only: self.count_only,
            ..range
        }
    }

    fn show(&self) -> Show {
        match (self.count_only, self.keys_only, self.value_only) {
            (true, _, _) => Show::Count,
            (_, true, _) => Show::Keys,
            (_, _, true) => Show::Values,
            _ => Show::Both,
        }
    }
}
