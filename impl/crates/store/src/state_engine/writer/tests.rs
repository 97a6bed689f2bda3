use super::{
    super::tests::{batch, without_threads, write},
    *,
};
use crate::test_env::{self, RANDOM, advance};
use std::{fs::File, os::fd::OwnedFd};

const MIB: u64 = 1 << 20;

/// Grows the active memtable, which must contain the key `a`, to this size.
fn fill(shared: &Shared, bytes: u64) {
    let memtable = &shared.layers().active;
    let value = vec![0; (bytes - memtable.bytes() - 1) as usize];
    memtable.apply(batch([("a", Some(value.into()))]).changes);
}

#[test]
fn memtables_are_sealed_between_half_and_all_of_their_size() {
    test_env::install();
    for (random, bytes) in [(0, 1000), (0x80, 750), (0xff, 500)] {
        RANDOM.set(random);
        assert_eq!(seal_bytes(1000), bytes);
    }
}

#[test]
fn a_commit_seals_a_memtable_that_exceeds_its_size() {
    let (_dir, shared) = without_threads();
    lock(&shared.writer).seal_bytes = 1000;
    write(&shared, &[("a", None)]);
    fill(&shared, 1000);
    for sealed in [0, 1, 1] {
        write(&shared, &[("a", None)]);
        assert_eq!(shared.layers().sealed.len(), sealed);
    }
}

#[test]
fn an_early_flush_needs_a_large_memtable_and_an_idle_flush_thread() {
    let (_dir, shared) = without_threads();
    for (bytes, sealed) in [(MIB, 0), (4 * MIB, 0), (4 * MIB + 2, 1), (5 * MIB, 1)] {
        write(&shared, &[("a", None)]);
        fill(&shared, bytes);
        shared.flush_early();
        assert_eq!(shared.layers().sealed.len(), sealed, "{bytes}");
    }
}

#[test]
fn the_journal_admits_two_mebibytes_per_second_and_limited_bursts() {
    let (_dir, shared) = without_threads();
    write(&shared, &[("a", None)]);
    let mut writer = lock(&shared.writer);
    let wal = writer.active.wal.take();
    for (millis, has_journal, bytes, is_admitted) in [
        (60_000, true, 8 * MIB + 1, false),
        (0, true, 1, false),
        (60_000, true, 8 * MIB, true),
        (1500, true, 2 * MIB, true),
        (500, true, 2 * MIB, true),
        (0, true, 1, false),
        // A new journal needs a mebibyte of credit.
        (500, false, 1, true),
        (0, false, 1, false),
        (0, true, 1, true),
    ] {
        advance(Duration::from_millis(millis));
        writer.active.wal = wal.clone().filter(|_| has_journal);
        assert_eq!(writer.admit(bytes), is_admitted, "{bytes} after {millis} ms");
    }
}

#[test]
fn unjournaled_batches_are_sealed_for_a_sync_or_when_the_load_is_light() {
    let (_dir, shared) = without_threads();
    let millis = || lock(&shared.writer).time_to_seal().map(|it| it.as_millis());
    lock(&shared.writer).credit.0 = 0;
    shared.sync().unwrap();
    assert_eq!(millis(), None);
    write(&shared, &[("a", None)]);
    assert_eq!(millis(), Some(500));
    advance(Duration::from_millis(250));
    assert_eq!(millis(), Some(250));
    // The failure keeps the syncs from waiting for the flush.
    shared.fail(&mut lock(&shared.writer), &io::Error::other("failure"));
    for random in [0x80, 0xff] {
        RANDOM.set(random);
        shared.sync().unwrap_err();
        assert_eq!(millis(), Some(100), "the first sync sets the time");
    }
}

#[test]
fn a_sync_covers_exactly_the_journals_with_unsynced_batches() {
    let (_dir, shared) = without_threads();
    for (synced, broken, succeeds) in
        [(0, 0, false), (1, 0, false), (2, 0, true), (2, 1, false), (4, 1, true)]
    {
        let mut buffers =
            [0, 2].map(|it| Buffer { last: it + 2, journaled: it + 2, ..Buffer::new(it) });
        // A pipe cannot be synced.
        let file = File::from(OwnedFd::from(io::pipe().unwrap().1));
        buffers[broken].wal = Some(Arc::new(Wal { path: "pipe".into(), file }));
        let [sealed, active] = buffers;
        *lock(&shared.writer) = Writer { synced, ..Writer::new([sealed].into(), active, MIB) };
        assert_eq!(shared.sync().is_ok(), succeeds, "{synced}, {broken}");
        assert_eq!(shared.commit(Batch::default()).is_ok(), succeeds);
    }
}

#[test]
fn only_a_new_journal_needs_a_sync_of_the_directory() {
    for is_new in [false, true] {
        let (dir, shared) = without_threads();
        write(&shared, &[("a", None)]);
        shared.sync().unwrap();
        if is_new {
            shared.seal(&mut lock(&shared.writer));
        }
        write(&shared, &[("a", None)]);
        drop(dir);
        assert_eq!(shared.sync().is_err(), is_new);
    }
}
