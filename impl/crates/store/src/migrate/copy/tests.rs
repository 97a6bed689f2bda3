use super::*;
use crate::witness::Mark;

/// A log database with a mark, which the copy needs.
fn source(dir: &Path) -> SegmentEngine {
    let (source, mut batch) = (SegmentEngine::create(dir).unwrap(), Batch::default());
    meta::put_mark(&mut batch, Mark::default()).unwrap();
    source.commit(batch, Durability::Synced).unwrap();
    source
}

#[test]
fn a_copy_that_differs_from_its_original_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let source = source(dir.path());
    let contents_with = |value: &'static str| {
        let mut batch = Batch::default();
        batch.put(Space::Meta, "key", value);
        source.commit(batch, Durability::Buffered).unwrap();
        Contents::of(&source, LOG).unwrap()
    };
    let copies = |original| log(&source, original, tempfile::tempdir().unwrap().path()).is_ok();
    let original = contents_with("one");
    assert!(copies(original));
    contents_with("two");
    assert!(!copies(original));
}

#[test]
fn a_copy_needs_free_space_with_headroom_unless_the_disk_reports_no_size() {
    const MIB: u64 = 1 << 20;
    crate::test_env::install();
    let dir = tempfile::tempdir().unwrap();
    for (space, fits) in
        [((19 * MIB, 20 * MIB), true), ((19 * MIB - 1, 20 * MIB), false), ((0, 0), true)]
    {
        crate::test_env::SPACE.set(space);
        assert_eq!(check_free_space(dir.path(), 2 * MIB + 1).is_ok(), fits, "{space:?}");
    }
}

#[test]
fn a_copy_is_written_in_bounded_batches() {
    let (dir, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    crate::test_env::install();
    let (source, mut batch) = (source(dir.path()), Batch::default());
    let before = Contents::of(&source, LOG).unwrap().bytes;
    let value = Bytes::from(vec![0; BATCH_BYTES / 2 - 3 - ITEM_OVERHEAD_BYTES]);
    ["one", "two", "six"].into_iter().for_each(|key| batch.put(Space::Meta, key, value.clone()));
    source.commit(batch, Durability::Synced).unwrap();
    assert_eq!(Contents::of(&source, LOG).unwrap().bytes - before, 3 << 20);
    log(&source, Contents::of(&source, LOG).unwrap(), target.path()).unwrap();
    assert_eq!(SegmentEngine::open(target.path()).unwrap().loaded().records, 2);
}
