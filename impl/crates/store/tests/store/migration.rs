//! Migrations that are interrupted, lack space, or find a damaged directory.

use crate::{failing_disk::FailingDisk, fixture::*, support::*};
use bytes::Bytes;
use roadstead_spec::{GroupId, Index, NodeId};
use roadstead_store::{
    Expected, OpenError, Store,
    check::{LogReport, check},
    engine::{Space, cursor},
    format::{FORMAT, read_identity},
    journal::JournalError,
    offline::{self, ReadOnly},
    prefix,
    repair::{repair, reset_group},
    segments,
};
use std::{
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

/// The directory of node 2 in a release's fixture.
fn released(release: &str) -> TempDir {
    let dir = unpacked(release, "./n2/data");
    // This cuts the zeros off the journals, so that copies are cheap.
    for name in ["log", "state"].iter().filter(|it| dir.path().join(it).join("0.jnl").exists()) {
        drop(fjall::Database::builder(dir.path().join(name)).open().unwrap());
    }
    dir
}

fn unpacked(release: &str, part: &str) -> TempDir {
    let archive =
        format!("{}/../../tests/released/data/{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let (dir, mut tar) = (TempDir::new().unwrap(), Command::new("tar"));
    tar.args(["--no-same-owner", "--strip-components=3", "-xzf", &archive, part]);
    assert!(tar.current_dir(dir.path()).status().unwrap().success());
    dir
}

fn open(dir: &Path) -> Result<Store, OpenError> {
    let identity = read_identity(dir)?.unwrap();
    Store::open(dir, Expected { cluster: identity.cluster, node: identity.node })
}

/// The format and the logs of a directory in which `check` finds no problem.
fn sound(dir: &Path) -> (u32, Vec<LogReport>) {
    let report = check(dir).unwrap();
    assert_eq!(report.problems, [""; 0]);
    (report.identity.format, report.groups.iter().map(|group| group.log.unwrap()).collect())
}

fn has_segments(dir: &Path) -> bool {
    !segments::files(&dir.join("log")).unwrap().is_empty()
}

/// The records and items that an earlier release would read.
fn old_items(dir: &Path) -> Vec<(Bytes, Bytes)> {
    let (_database, keyspaces) = open_fjall_log(dir);
    let items = keyspaces.iter().flat_map(|it| it.iter()).map(|it| it.into_inner().unwrap());
    items.map(|(key, value)| (key.into(), value.into())).collect()
}

fn new_items(store: &Store) -> Vec<(Bytes, Bytes)> {
    let mut items = Vec::new();
    let mut visit = |key: &[u8], value| {
        items.push((Bytes::copy_from_slice(key), value));
        ControlFlow::Continue(())
    };
    for space in [Space::Meta, Space::Log] {
        store.databases()[0].scan(space, &[]..&[0xff; 2], &mut visit).unwrap();
    }
    items
}

/// The state of a directory of any format, through the reader of offline backups.
fn state_items(dir: &Path) -> Vec<(Bytes, Bytes)> {
    let view = ReadOnly::open(dir).unwrap().state().snapshot();
    cursor(view, Space::State, &[0]..&[0xff]).map(Result::unwrap).collect()
}

/// Drops the records that a migration from `format`, or any start, rewrites.
fn lasting(mut items: Vec<(Bytes, Bytes)>, format: u32) -> Vec<(Bytes, Bytes)> {
    let extended = [prefix::Purpose::HardState as u8, prefix::Purpose::Peers as u8];
    items.retain(|(key, _)| {
        !["\x01identity", "\x01mark", "\x01lives"].iter().any(|it| key == it)
            && (format > 1 || !extended.contains(&key[0]))
    });
    items
}

/// Kills the first start at each of its steps, and the second start at the same step.
fn interrupt_everywhere(original: &Path, has_small_batches: bool) {
    let ((format, logs), state) = (sound(original), state_items(original));
    let items = (format < 4).then(|| old_items(original));
    assert!(!state.is_empty());
    let witness = fs::read(original.join("witness")).unwrap();
    let (mut discarded, mut finished) = (0, 0);
    for steps in 0.. {
        println!("format {format}, killed after {steps} steps");
        let (copy, mut disk) = (copy_of(original), FailingDisk::new());
        disk.has_small_batches = has_small_batches;
        let dir = copy.path();
        let Err(error) = disk.run(steps, || open(dir).map(drop)) else { break };
        assert!(error.to_string().contains("killed"), "{error}");
        let found = sound(dir);
        assert_eq!(found.1, logs);
        if found.0 == format {
            assert!(items.as_ref().is_none_or(|it| *it == old_items(dir)));
            assert_eq!(fs::read(dir.join("witness")).unwrap(), witness);
            discarded += usize::from(dir.join("state/fjall").exists());
        } else {
            finished += usize::from(dir.join("state/keyspaces").exists());
        }
        assert!(state_items(dir) == state);
        let _ = disk.run(steps, || open(dir).map(drop));
        let migrated = disk.run(usize::MAX, || new_items(&open(dir).unwrap()));
        assert!(items.clone().is_none_or(|it| lasting(it, format) == lasting(migrated, format)));
        assert!(state_items(dir) == state);
        assert_eq!(fs::read_dir(dir.join("state")).unwrap().count(), 2, "the copy and its marker");
        assert_eq!(sound(dir), (FORMAT, logs.clone()));
        let log = dir.join("log");
        assert_eq!(fs::read_dir(&log).unwrap().count(), segments::files(&log).unwrap().len());
    }
    assert!(discarded > 0 && finished > 0, "both sides of the commit point were reached");
}

#[test]
#[ignore = "step slow-tests"]
fn a_migration_survives_a_crash_at_every_step() {
    let fixture = Fixture::new(0);
    fixture.append(13, vec![7; 8 << 10]); // fills the first segment of the copy
    interrupt_everywhere(fixture.into_format_3().dir.path(), true);
}

#[test]
fn a_migration_of_format_4_survives_a_crash_at_every_step() {
    interrupt_everywhere(released("0.4.0").path(), false);
}

#[test]
fn format_4_keeps_the_batches_of_its_journal_before_a_gap_or_damage() {
    let dir = released("0.4.0");
    let (state, all) = (dir.path().join("state"), state_items(dir.path()));
    let is_journal = |it: &PathBuf| it.extension().is_some_and(|it| it == "wal");
    let journal = fs::read_dir(&state).unwrap().map(|it| it.unwrap().path()).find(is_journal);
    let (journal, later) = (journal.unwrap(), state.join("999999.wal"));
    let mut bytes = fs::read(&journal).unwrap();
    let middle = bytes.len() / 2;
    fs::write(&journal, &bytes[..middle]).unwrap();
    let half = state_items(dir.path());
    bytes[middle] ^= 1;
    fs::write(&journal, &bytes).unwrap();
    assert!(state_items(dir.path()) == half && half != all);
    fs::rename(&journal, &later).unwrap();
    let after_gap = state_items(dir.path());
    fs::remove_file(later).unwrap();
    assert!(after_gap == state_items(dir.path()) && after_gap != half);
}

#[test]
#[ignore = "step slow-tests"]
fn a_migration_that_breaks_off_at_any_step_goes_on_at_the_next_start() {
    interrupt_everywhere(released("0.1.0").path(), false);
}

#[test]
fn a_migration_keeps_logs_votes_starts_and_peers() {
    for (release, format) in [("0.1.0", 1), ("0.3.0-pbft", 2)] {
        let (dir, peer) = (released(release), unpacked(release, "./n1/data/identity"));
        let (dir, peer) = (dir.path(), read_identity(peer.path()).unwrap().unwrap());
        let (identity, boot) =
            (fs::read(dir.join("identity")).unwrap(), check(dir).unwrap().witness.boot);
        let (_, logs) = sound(dir);
        // In the second round, an operator has put the old identity file back.
        for starts in 1..=2 {
            fs::write(dir.join("identity"), &identity).unwrap();
            assert_eq!(sound(dir), (format, logs.clone()));
            let store = open(dir).unwrap();
            assert_eq!(store.boot, boot + starts);
            assert_eq!(store.registry.peer(NodeId(1)).unwrap().store, peer.store);
            drop(store);
            assert_eq!(sound(dir), (FORMAT, logs.clone()));
        }
    }
}

#[test]
#[ignore = "long tier"]
fn migrations_from_later_releases_survive_a_crash_at_every_step() {
    for release in ["0.2.0", "0.3.0", "0.4.0-dev"] {
        interrupt_everywhere(released(release).path(), false);
    }
}

#[test]
fn what_an_earlier_release_writes_after_an_interrupted_migration_is_kept() {
    let Fixture { dir, .. } = Fixture::new(0).into_format_3();
    let in_the_way = dir.path().join("identity.new");
    fs::create_dir(&in_the_way).unwrap();
    assert!(open(dir.path()).is_err() && has_segments(dir.path()));
    fs::remove_dir(&in_the_way).unwrap();
    open_fjall_log(dir.path()).1[0].insert("later", "write").unwrap();
    assert!(new_items(&open(dir.path()).unwrap()).contains(&("later".into(), "write".into())));
}

#[test]
fn a_migration_needs_space_for_the_log_and_memory_for_a_part_of_it() {
    let fixture = Fixture::new(0);
    (13..19).for_each(|index| fixture.append(index, vec![7; 1 << 20]));
    let (Fixture { dir, .. }, mut disk) = (fixture.into_format_3(), FailingDisk::new());
    // A start needs 32 MiB on a disk of this size.
    (disk.free_bytes, disk.has_small_batches) = (38 << 20, false);
    let error = disk.run(usize::MAX, || open(dir.path())).unwrap_err();
    assert!(error.to_string().contains("needs 39 MiB") && !has_segments(dir.path()), "{error}");
    disk.free_bytes = 39 << 20;
    disk.run(usize::MAX, || open(dir.path()).map(drop)).unwrap();
    assert!(disk.largest_write() < 4 << 20);
}

#[test]
fn a_log_on_another_disk_stays_there_with_its_neighbours() {
    let (Fixture { dir, .. }, other) = (Fixture::new(0).into_format_3(), TempDir::new().unwrap());
    let (link, log) = (dir.path().join("log"), other.path().join("log"));
    fs::rename(&link, &log).unwrap();
    std::os::unix::fs::symlink(&log, &link).unwrap();
    fs::create_dir(log.join("lost+found")).unwrap();
    open(dir.path()).unwrap();
    assert!(has_segments(other.path()) && log.join("lost+found").exists());
}

#[test]
fn an_identity_file_of_the_wrong_format_destroys_no_log() {
    let Fixture { dir: old, .. } = Fixture::new(0).into_format_3();
    let (items, new) = (old_items(old.path()), copy_of(old.path()));
    open(new.path()).unwrap();
    let identity = fs::read(old.path().join("identity")).unwrap();
    fs::copy(new.path().join("identity"), old.path().join("identity")).unwrap();
    assert!(open(old.path()).is_err() && old_items(old.path()) == items);

    // An earlier release that is given its identity file back creates an empty database.
    fs::write(new.path().join("identity"), identity).unwrap();
    drop(open_fjall_log(new.path()));
    let (_, logs) = sound(new.path());
    open(new.path()).unwrap();
    assert_eq!((logs[0].last, sound(new.path())), (Index(12), (FORMAT, logs)));
}

#[test]
fn a_directory_whose_state_does_not_open_is_not_migrated() {
    let Fixture { dir, .. } = Fixture::new(0).into_format_3();
    fs::write(dir.path().join("state/keyspaces/1/current"), []).unwrap();
    assert!(open(dir.path()).is_err() && !has_segments(dir.path()));
}

#[test]
fn a_lost_keyspace_is_not_taken_for_empty_logs() {
    let Fixture { dir, .. } = Fixture::new(0).into_format_3();
    fs::remove_dir_all(dir.path().join("log/keyspaces/2")).unwrap();
    assert!(open(dir.path()).is_err() && !has_segments(dir.path()));
}

#[test]
#[ignore = "step slow-tests"]
fn tools_that_only_read_do_not_migrate() {
    for (release, format) in [("0.1.0", 1), ("0.3.0", 2)] {
        let dir = released(release);
        let files = || {
            ["identity", "witness", JOURNAL, "state/0.jnl"]
                .map(|it| fs::read(dir.path().join(it)).unwrap())
        };
        let (before, (found, logs)) = (files(), sound(dir.path()));
        assert_eq!((found, repair(dir.path(), true).unwrap()), (format, None));
        let store = ReadOnly::open(dir.path()).unwrap();
        for (group, LogReport { base, last, .. }) in store.groups.iter().zip(logs) {
            let read =
                store.reader.read(group.record.local, base.index.next(), usize::MAX, usize::MAX);
            assert_eq!(base.index.plus(read.unwrap().len() as u64), last);
        }
        drop(store);
        assert!(files() == before && !has_segments(dir.path()));
    }
}

#[test]
fn an_import_of_format_3_can_be_given_to_another_node() {
    let Fixture { dir, .. } = Fixture::new(0).into_format_3();
    fs::write(dir.path().join("restore-finished"), []).unwrap();
    offline::assign(dir.path(), NodeId(2)).unwrap();
    let store = Store::open(dir.path(), Expected { node: NodeId(2), ..EXPECTED }).unwrap();
    assert_eq!(store.groups[0].log.as_ref().unwrap().last, Index(12));
}

/// Changes term and vote of the first group, behind the back of the store.
fn change_vote(dir: &Path, change: impl FnOnce(&[u8], &mut Vec<u8>)) {
    let key = prefix::hard_state(check(dir).unwrap().groups[0].local).key(&[]);
    let (_database, [meta, _]) = open_fjall_log(dir);
    let mut record = meta.get(&key).unwrap().unwrap().to_vec();
    change(&key, &mut record);
    meta.insert(key, record).unwrap();
}

#[test]
fn votes_that_were_not_synced_are_not_migrated() {
    for (dir, format) in [(released("0.1.0"), 1), (Fixture::new(0).into_format_3().dir, 3)] {
        change_vote(dir.path(), |key, record| {
            record[5] += 1; // the term
            let checksum = crc32fast::hash(&[key, &record[4..]].concat());
            record[..4].copy_from_slice(&checksum.to_le_bytes());
        });
        assert!(matches!(open(dir.path()), Err(OpenError::OtherVotes { .. })));
        let report = check(dir.path()).unwrap();
        assert_eq!((report.identity.format, report.problems.len()), (format, 1));
    }
}

#[test]
fn a_damaged_group_fails_alone_and_is_given_up() {
    let dir = released("0.1.0");
    let groups = sound(dir.path()).1.len();
    change_vote(dir.path(), |_, record| record[5] ^= 1);
    let problems = check(dir.path()).unwrap().problems;
    assert!(matches!(&problems[..], [problem] if problem.starts_with("group 1:")), "{problems:?}");
    reset_group(dir.path(), GroupId::new(1).unwrap(), true).unwrap();
    let (format, logs) = sound(dir.path());
    assert_eq!((format, logs.len()), (FORMAT, groups));
}

#[test]
fn a_torn_tail_is_repaired_in_the_old_format() {
    let dir = released("0.1.0");
    let (_, logs) = sound(dir.path());
    // One more batch, which is whole in length and wrong in content.
    change_vote(dir.path(), |_, _| {});
    let mut bytes = fs::read(dir.path().join(JOURNAL)).unwrap();
    *bytes.iter_mut().nth_back(14).unwrap() ^= 1;
    fs::write(dir.path().join(JOURNAL), bytes).unwrap();
    let refused = open(dir.path()).unwrap_err();
    assert!(matches!(refused, OpenError::Journal(JournalError::TornTail { .. })), "{refused}");
    assert!(repair(dir.path(), true).unwrap().is_some());
    assert_eq!(sound(dir.path()), (1, logs));
}
