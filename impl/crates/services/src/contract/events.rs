//! Searches for events, and the index of the blocks in which an address has emitted some.

use super::{
    Address, BYTES_MAX, Block, Event, Filter,
    chain::{Chain, key},
    rpc::Page,
};
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateWrite};
use std::{collections::BTreeSet, ops::ControlFlow};

/// Bytes of blocks that one search reads: some 70,000 transfers of a token.
const SEARCH_BYTES_MAX: usize = 32 << 20;
/// Bytes of the events that it finds.
const FOUND_BYTES_MAX: usize = 2 * BYTES_MAX;
/// Blocks that it takes from the index.
const CANDIDATES_MAX: usize = 16_384;
/// Blocks from before the index that one command adds to it. All members must have the same.
const BACKFILL_BLOCKS: u64 = 1_024;

pub(super) fn index(state: &mut dyn StateWrite, block: &Block) {
    for event in block.receipt.iter().flat_map(|it| &it.events) {
        state.put(index_key(event.address, block.number), Bytes::new());
    }
}

/// Indexes some blocks before this one, and returns the first of them.
pub(super) fn backfill(state: &mut dyn StateWrite, before: u64) -> Result<u64, StateMachineError> {
    let first = before.saturating_sub(BACKFILL_BLOCKS);
    for number in first..before {
        if let Some(block) = Chain::latest(state).block(number)? {
            index(state, &block);
        }
    }
    Ok(first)
}

fn index_key(address: Address, number: u64) -> Bytes {
    key(b'e', [&address[..], &number.to_be_bytes()].concat())
}

/// As many of the filter's blocks as the limits allow. The index has those from `indexed_from` on.
pub(super) fn search(
    chain: Chain<'_>,
    filter: &Filter,
    latest: u64,
    indexed_from: u64,
) -> Result<Page, StateMachineError> {
    let (from, to) = (filter.from.unwrap_or(latest), filter.to.unwrap_or(latest).min(latest));
    let (mut page, mut found_bytes, mut read_bytes) =
        (Page { found: Vec::new(), through: to }, 0, 0);
    let is_indexed = !filter.addresses.is_empty() && (indexed_from..=to).contains(&from);
    let numbers = is_indexed.then(|| candidates(chain, filter, from, &mut page.through));
    let mut visit = |block: Block, bytes| {
        let admitted = Vec::from_iter(block.events().filter(|it| admits(filter, &it.event)));
        found_bytes += admitted.iter().map(|it| it.event.bytes()).sum::<usize>();
        read_bytes += bytes;
        if read_bytes > SEARCH_BYTES_MAX || found_bytes > FOUND_BYTES_MAX {
            page.through = block.number.saturating_sub(1);
            return ControlFlow::Break(());
        }
        page.found.extend(admitted.into_iter().map(|it| (it, block.time)));
        ControlFlow::Continue(())
    };
    let Some(numbers) = numbers else {
        return chain.blocks(from..=to, &mut visit).map(|()| page);
    };
    for number in numbers? {
        if chain.sized_block(number)?.is_some_and(|(block, bytes)| visit(block, bytes).is_break()) {
            break;
        }
    }
    Ok(page)
}

/// The blocks with events of the filter's addresses. `to` is lowered if they are too many.
fn candidates(
    chain: Chain<'_>,
    filter: &Filter,
    from: u64,
    to: &mut u64,
) -> Result<BTreeSet<u64>, StateMachineError> {
    let mut numbers = BTreeSet::new();
    for &address in &filter.addresses {
        chain.state.scan(
            &index_key(address, from)..&index_key(address, *to + 1),
            &mut |key, _| {
                let number = key.last_chunk().copied().map_or(0, u64::from_be_bytes);
                if number > *to {
                    return Ok(ControlFlow::Break(()));
                }
                numbers.insert(number);
                if numbers.len() > CANDIDATES_MAX
                    && let Some(beyond) = numbers.pop_last()
                {
                    *to = beyond - 1;
                }
                Ok(ControlFlow::Continue(()))
            },
        )?;
    }
    Ok(numbers)
}

fn admits(filter: &Filter, event: &Event) -> bool {
    (filter.addresses.is_empty() || filter.addresses.contains(&event.address))
        && filter.topics.len() <= event.topics.len()
        && filter
            .topics
            .iter()
            .zip(&event.topics)
            .all(|(set, it)| set.is_empty() || set.contains(it))
}
