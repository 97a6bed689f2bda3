use super::{
    super::{
        layout::{FRAME_BYTES, HEADER_BYTES, PUT_BYTES},
        records,
        tests::{append, create_in_test_env, keep_up, numbers, rotate},
    },
    *,
};
use crate::test_env::{ON_SYNC, SPACE};
use roadstead_env::{
    Instant,
    engine::{Engine, Space},
};
use std::sync::Arc;

/// An index of segments with these live and dead bytes.
fn index_of(segments: &[(usize, usize)]) -> Index {
    let mut index = Index::new(1);
    for (key, &(live, dead)) in (0..).zip(segments) {
        let mut body = Vec::new();
        for bytes in [dead - HEADER_BYTES - FRAME_BYTES, live] {
            let value = vec![0; bytes - PUT_BYTES - 1];
            let put = Operation { space: Space::Meta, key: &[key], value: Some(&value) };
            put.encode(&mut body).unwrap();
        }
        index.add_segment();
        index.apply(&body).unwrap();
    }
    index
}

#[test]
fn each_goal_tolerates_its_own_amount_of_garbage() {
    use Goal::{KeepUp, Reclaim, Shrink};
    let all = [KeepUp, Shrink, Reclaim];
    for (segments, due) in [
        // An eighth is live, not counting the segment that is being written.
        (&[(20, 140), (1000, 90)][..], &all[..]),
        (&[(20, 139), (1000, 90)], &[]),
        (&[(20, 140)], &[]),
        (&[(20, 90), (20, 190), (1000, 90)], &all),
        (&[(20, 90), (20, 189), (1000, 90)], &[]),
        // An eighth of the copy is freed, plus a 256th of a segment and 256 bytes.
        (&[(800, 376)], &[]),
        (&[(800, 377)], &[Reclaim]),
        // As much as the copy is freed, plus an eighth of a segment and 256 bytes.
        (&[(800, 1696)], &[Reclaim]),
        (&[(800, 1697)], &[Shrink, Reclaim]),
        // The database exceeds twice its live data by four segments.
        (&[(800, 21_280)], &[Shrink, Reclaim]),
        (&[(800, 21_281)], &all),
    ] {
        let index = index_of(segments);
        let found = Vec::from_iter(all.into_iter().filter(|it| it.is_due(&index, 5120)));
        assert_eq!(found, due, "{segments:?}");
    }
}

#[test]
fn a_segment_is_copied_only_within_the_allowance_and_the_free_space() {
    for (live, allowance, free, oldest) in [
        (&[100_000][..], 100_000, 200_000 + MARGIN_BYTES, 2),
        (&[100_000], 100_000, 199_999 + MARGIN_BYTES, 1),
        (&[100_000], 99_999, u64::MAX, 1),
        (&[MARGIN_BYTES], 0, u64::MAX, 2),
        (&[MARGIN_BYTES + 1], 0, u64::MAX, 1),
        // What the first segment frees is available for the second.
        (&[1000, 100_000], 0, u64::MAX, 3),
        (&[1000, 120_000], 0, u64::MAX, 2),
    ] {
        let (dir, engine) = create_in_test_env(1 << 20);
        for (key, bytes) in (0..).zip(live) {
            append(&engine, key, 50_000);
            append(&engine, key, *bytes);
            rotate(&engine);
        }
        SPACE.set((free, u64::MAX));
        engine.reclaim(allowance).unwrap();
        assert_eq!(numbers(&dir)[0], oldest, "{live:?}, {allowance}, {free}");
    }
}

#[test]
fn only_a_busy_node_with_plenty_of_space_keeps_up_to_eight_files() {
    for (goal, free, spares) in [
        (Goal::KeepUp, 128 * 4096, 8),
        (Goal::KeepUp, 128 * 4096 - 1, 0),
        (Goal::Shrink, u64::MAX, 0),
    ] {
        let (dir, engine) = create_in_test_env(4096);
        SPACE.set((free, u64::MAX));
        for rotations in [3, 10] {
            (0..rotations).for_each(|_| rotate(&engine));
            engine.shared.cleaner.lock().clean(&engine.shared, goal, 0).unwrap();
            keep_up(&engine);
            assert_eq!(engine.shared.writer.lock().spares.len(), rotations.min(spares));
            assert_eq!(numbers(&dir).len(), rotations.min(spares) + 1);
        }
        engine.reclaim(0).unwrap();
        assert_eq!(numbers(&dir), [14]);
    }
}

#[test]
fn steps_copy_twice_what_was_committed_between_them() {
    for (committed, steps) in [
        (0, &[1000, 1000, 1000, 1000, 1000, 0][..]),
        (750, &[1000, 1500, 1500, 1000, 0]),
        (1 << 20, &[1000, 4000, 0]),
    ] {
        let (_dir, engine) = create_in_test_env(16_000);
        (0..10).for_each(|key| append(&engine, key, 500));
        let shared = Arc::clone(&engine.shared);
        ON_SYNC.set(Some(Box::new(move || {
            shared.committed_bytes.fetch_add(committed, Relaxed);
        })));
        retire(&engine.shared, 1).unwrap();
        let copies = records(&engine.shared.directory.segment(2)).unwrap();
        let sizes = copies.iter().map(|it| it.end - it.start - FRAME_BYTES as u64);
        assert_eq!(Vec::from_iter(sizes), steps);
    }
}

#[test]
fn a_long_search_pauses_for_commits_and_ends_at_the_last_live_value() {
    let (_dir, engine) = create_in_test_env(16_000);
    let key = |key: u8| Key::Meta(vec![key].into());
    [3, 40].into_iter().for_each(|key| append(&engine, key, 100));
    rotate(&engine);
    (4..40).chain(41..70).for_each(|key| append(&engine, key, 100));
    let (start, mut next) = (Instant::now(), Some(Key::FIRST));
    let found = find(&engine.shared, 1, &mut next, u64::MAX);
    assert_eq!(Vec::from_iter(found.into_iter().map(|it| it.0)), [3, 40].map(key));
    assert_eq!((next, start.elapsed()), (Some(key(41)), 2 * WALK_PAUSE));
}

#[test]
fn a_node_is_busy_above_a_sixteenth_of_a_segment_per_call() {
    let (dir, engine) = create_in_test_env(16_000);
    [10_000, 1000].into_iter().for_each(|bytes| append(&engine, 0, bytes));
    let tidy = |committed| {
        engine.shared.committed_bytes.fetch_add(committed, Relaxed);
        (engine.tidy(u64::MAX).unwrap(), numbers(&dir))
    };
    assert_eq!([5000, 1001].map(tidy), [(None, vec![1]), (None, vec![1])]);
    assert_eq!(tidy(1000), (Some(engine.record_bytes()), vec![2]));
    assert_eq!(tidy(0), (None, vec![2]));
}

#[test]
fn a_size_is_reported_once_it_has_halved() {
    let (_dir, engine) = create_in_test_env(4096);
    let size = engine.record_bytes();
    for (before, reported) in [(2 * size, Some(size)), (2 * size - 1, None)] {
        engine.shared.cleaner.lock().tidied.1 = before;
        assert_eq!(engine.tidy(0).unwrap(), reported);
    }
}

#[test]
fn cleaning_stops_when_the_engine_is_dropped() {
    let (dir, engine) = create_in_test_env(4096);
    rotate(&engine);
    let shared = Arc::clone(&engine.shared);
    drop(engine);
    retire(&shared, 1).unwrap();
    shared.cleaner.lock().clean(&shared, Goal::Reclaim, u64::MAX).unwrap();
    assert_eq!((shared.index().oldest(), numbers(&dir)), (1, vec![1, 2]));
}

#[test]
fn erasure_leaves_no_deleted_value_in_segments_spares_or_recycled_files() {
    let (dir, engine) = create_in_test_env(1 << 20);
    SPACE.set((u64::MAX, u64::MAX));
    let has_secret = || {
        numbers(&dir).into_iter().any(|number| {
            let bytes = fs::read(engine.shared.directory.segment(number)).unwrap();
            bytes.windows(6).any(|it| it == b"secret")
        })
    };
    for _ in 0..3 {
        let value = b"secret".repeat(5000);
        let put = Operation { space: Space::Meta, key: &[0], value: Some(&value) };
        engine.shared.writer.lock().append(&engine.shared, [put]).unwrap();
        rotate(&engine);
    }
    append(&engine, 0, 100);
    rotate(&engine);
    keep_up(&engine);
    rotate(&engine);
    append(&engine, 1, 100);
    assert!(!engine.shared.writer.lock().spares.is_empty() && has_secret());

    let view = engine.snapshot();
    assert!(!engine.erase(u64::MAX).unwrap(), "a view keeps its segments");
    drop(view);
    assert!(engine.erase(u64::MAX).unwrap() && !has_secret());
    for key in [0, 1] {
        let value = roadstead_env::engine::Read::get(&engine, Space::Meta, &[key]).unwrap();
        assert_eq!(value.unwrap(), vec![7; 100 - PUT_BYTES - 1]);
    }
}
