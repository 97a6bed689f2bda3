//! Binds a group's identity to its genesis, the text that its first state is made from.

/// What [`roadstead_spec::Incarnation::of`] takes for the cluster, so that groups with different
/// genesis never talk.
pub fn salt(cluster: u128, genesis: &str) -> u128 {
    cluster ^ if genesis.is_empty() { 0 } else { xxhash_rust::xxh3::xxh3_128(genesis.as_bytes()) }
}
