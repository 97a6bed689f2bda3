//! Digests of a group's data, and the mark of data that differs from a quorum's.

use crate::support::{FIRST_EPOCH, Node, group, open};
use roadstead_applier::{Outcome, SliceDigest, Work, digest};
use roadstead_base::state_machine::KEY_BYTES_MAX;
use roadstead_env::engine::Engine;
use roadstead_spec::{Index, wire::body::DigestRequest};
use roadstead_store::memory::Survivors;
use sha2::{Digest, Sha256};

fn slice(node: &mut Node, at: u64, from: &[u8]) -> Option<SliceDigest> {
    let request =
        DigestRequest { round: 4, at: Index(at), from: from.to_vec(), members: Vec::new() };
    match node.one(group(1), Work::Digest(request)) {
        Outcome::Digested { round: 4, digest, .. } => digest,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_digest_covers_keys_and_values_at_the_requested_entry() {
    let mut node = Node::with_groups(&[1]);
    node.applied(group(1), 1, &["put key vv"]);
    let hash: [u8; 32] = Sha256::digest(b"\0\0\0\0\0\0\0\x03key\0\0\0\0\0\0\0\x02vv").into();
    assert_eq!(digest(node.engine.snapshot(), group(1).local, FIRST_EPOCH), Ok((Index(1), hash)));
    assert_eq!(slice(&mut node, 1, b"").map(|it| (it.hash, it.cost)), Some((hash, 261)));
    assert_eq!(slice(&mut node, 2, b""), None);
    assert!(slice(&mut node, 1, &vec![0; KEY_BYTES_MAX + 1]).is_some());
    assert!(slice(&mut node, 1, &vec![0; KEY_BYTES_MAX + 2]).is_none());

    node.applied(group(1), 2, &[&format!("put a {}", "v".repeat((1 << 20) - 257))]);
    assert_eq!(slice(&mut node, 2, b"").unwrap().next, b"a\0", "a slice ends at 1 MiB");
}

#[test]
fn corrupt_data_is_never_opened_again() {
    let mut node = Node::with_groups(&[1]);
    let marked = node.one(group(1), Work::MarkCorrupt { at: Index(5) });
    let opened = node.crash(Survivors::First(0)).one(group(1), open(FIRST_EPOCH));
    for outcome in [marked, opened] {
        assert!(matches!(outcome, Outcome::Corrupt { at: Index(5) }), "{outcome:?}");
    }
}
