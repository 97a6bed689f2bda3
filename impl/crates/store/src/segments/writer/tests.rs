use super::{
    super::{
        Flaw,
        layout::HEADER_BYTES,
        tests::{append, create_in_test_env, flaw, numbers, reopen, rotate},
    },
    *,
};
use roadstead_env::engine::{Batch, Durability, Engine};
use std::sync::atomic::Ordering::Relaxed;

/// What precedes the first operation of a segment.
const OVERHEAD: u64 = (HEADER_BYTES + FRAME_BYTES) as u64;

#[test]
fn segments_grow_with_the_database_up_to_four_times_their_size() {
    for (total, full) in [(5000, 1000), (48_000, 2000), (200_000, 4000)] {
        for (length, segments) in [(full - 1, 2), (full, 3)] {
            let (dir, engine) = create_in_test_env(1000);
            append(&engine, 0, total - length - OVERHEAD);
            append(&engine, 1, length - OVERHEAD);
            append(&engine, 2, 10);
            assert_eq!(numbers(&dir).len(), segments, "{length} of {total}");
        }
    }
}

#[test]
fn a_file_grows_in_blocks_that_cover_the_next_frame() {
    for (end, size) in [(4064, 4096), (4065, 8192), (4096, 8192), (8160, 8192), (8161, 12_288)] {
        let (_dir, engine) = create_in_test_env(1 << 20);
        rotate(&engine);
        append(&engine, 0, end - OVERHEAD);
        let bytes = fs::read(engine.shared.directory.segment(2)).unwrap();
        assert_eq!(bytes[end as usize..], vec![0; size - end as usize]);
    }
}

#[test]
fn a_block_is_padded_once_and_later_blocks_are_freed_on_request() {
    let (_dir, engine) = create_in_test_env(1 << 20);
    append(&engine, 0, 100);
    let path = engine.shared.directory.segment(1);
    fs::open(&path, Mode::Update).unwrap().write_all_at(&[9; 5000], 4095).unwrap();
    append(&engine, 1, 4064 - 100 - OVERHEAD - FRAME_BYTES as u64);
    engine.reclaim(0).unwrap();
    assert_eq!(fs::read(&path).unwrap()[4095..], [9]);
}

#[test]
fn commits_are_counted_and_a_large_buffer_is_freed() {
    let (_dir, engine) = create_in_test_env(1 << 20);
    engine.commit(Batch::default(), Durability::Synced).unwrap();
    assert_eq!(engine.shared.committed_bytes.load(Relaxed), FRAME_BYTES as u64);
    append(&engine, 0, BUFFER_BYTES_MAX as u64);
    assert!(engine.shared.writer.lock().buffer.is_empty());
}

#[test]
fn the_first_sync_completes_an_interrupted_rotation() {
    let (dir, engine) = create_in_test_env(4096);
    append(&engine, 0, 100);
    let [first, second] = [1, 2].map(|it| directory::segment(dir.path(), it));
    let (unsealed, temporary) = (fs::read(&first).unwrap(), dir.path().join(TEMPORARY));
    rotate(&engine);
    std::fs::write(&first, unsealed).unwrap();
    std::fs::hard_link(&second, &temporary).unwrap();
    assert!(directory::files(dir.path()).unwrap().contains(&temporary));
    reopen(&dir, engine).sync().unwrap();
    assert!(!temporary.exists());
    std::fs::remove_file(second).unwrap();
    assert_eq!(flaw(&dir), Some(Flaw::Missing));
}

#[test]
fn the_first_sync_deletes_retired_segments() {
    let (dir, engine) = create_in_test_env(4096);
    for key in 0..2 {
        rotate(&engine);
        append(&engine, key, 100);
    }
    let engine = reopen(&dir, engine);
    assert_eq!(numbers(&dir), [1, 2, 3]);
    engine.sync().unwrap();
    assert_eq!(numbers(&dir), [2, 3]);
}
