//! Merkle trees, by which one signature serves many requests or receipts.
//!
//! A node is SHA-256(1 · the smaller child · the larger one), so a path needs no directions. A node
//! without a sibling moves up. A leaf is SHA-256(0 · its bytes).

use roadstead_spec::wire::body::{PATH_MAX, Path};
use sha2::{Digest, Sha256};

pub(crate) type Hash = [u8; 32];

pub(crate) const LEAVES_MAX: usize = 1 << PATH_MAX;

pub(crate) fn leaf(bytes: &[u8]) -> Hash {
    Sha256::new_with_prefix([0]).chain_update(bytes).finalize().into()
}

fn parent(one: Hash, other: &Hash) -> Hash {
    let hash = Sha256::new_with_prefix([1]).chain_update(one.min(*other));
    hash.chain_update(one.max(*other)).finalize().into()
}

/// Where a path leads from a leaf.
pub(crate) fn root(leaf: Hash, path: &Path) -> Hash {
    path.iter().fold(leaf, parent)
}

/// The root over at most [`LEAVES_MAX`] leaves, and the path of each as it is sent.
pub(crate) fn tree(mut level: Vec<Hash>) -> (Hash, Vec<Vec<u8>>) {
    let (mut paths, mut height) = (vec![Vec::new(); level.len()], 0);
    while level.len() > 1 {
        for (place, path) in paths.iter_mut().enumerate() {
            path.extend_from_slice(level.get((place >> height) ^ 1).map_or(&[], |it| it));
        }
        level = level.chunks(2).map(|pair| root(pair[0], &pair[1..])).collect();
        height += 1;
    }
    paths.iter_mut().for_each(|path| path.push((path.len() / size_of::<Hash>()) as u8));
    (level.pop().unwrap_or_default(), paths)
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_spec::wire::body::split_path;

    #[test]
    fn a_path_leads_from_its_own_leaf_to_the_root_and_from_no_other() {
        for count in (1..20).chain([LEAVES_MAX]) {
            let of = |place: usize| leaf(&place.to_le_bytes());
            let (top, paths) = tree((0..count).map(of).collect());
            for (place, path) in paths.iter().enumerate() {
                let (_, path) = split_path(path).unwrap();
                assert_eq!(root(of(place), path), top);
                assert_ne!(root(of(place + 1), path), top);
            }
        }
    }
}
