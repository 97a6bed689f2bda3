//! Bits flipped, tails torn and files lost in the databases: what was synced is never silently
//! forgotten, and what was not may be cut off.

use crate::{fixture::*, support::*};
use roadstead_spec::Index;
use roadstead_store::{
    Store,
    check::check,
    engine::{Batch, Durability, Engine, Space},
    journal::JournalError,
    offline::ReadOnly,
    open::OpenError,
    repair::{RepairError, repair},
    segments::{self, SegmentEngine},
};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Asserts that a start and all tools refuse the directory for the same reason, and change nothing.
#[track_caller]
fn refusal(dir: &Path) -> OpenError {
    let contents = || {
        let files =
            segments::files(&dir.join("log")).unwrap().into_iter().chain([dir.join(JOURNAL)]);
        Vec::from_iter(files.map(|file| fs::read(file).ok()))
    };
    let (before, error) = (contents(), Store::open(dir, EXPECTED).unwrap_err());
    let text = error.to_string();
    assert!(text.contains("--replaces") && error.exit_code() == 1, "{text}");
    assert!(matches!(repair(dir, true), Err(RepairError::Refused(why)) if why == text));
    assert_eq!(ReadOnly::open(dir).unwrap_err().to_string(), text);
    assert_eq!(check(dir).unwrap().problems, [text]);
    assert!(contents() == before, "the evidence stays");
    error
}

fn last_index(dir: &Path) -> Index {
    Store::open(dir, EXPECTED).unwrap().groups[0].log.as_ref().unwrap().last
}

/// Every field of the header, and of the first, an early, a middle and the last record of a segment
/// whose last round carried a vote.
#[test]
fn no_flipped_bit_in_a_witnessed_segment_goes_unnoticed() {
    let fixture = Fixture::new(0);
    let (good, records) = (fixture.bytes(), fixture.batches());
    let flipped = |place: usize| {
        let mut bytes = good.clone();
        bytes[place] ^= 0x10;
        fs::write(fixture.dir.path().join(SEGMENT), bytes).unwrap();
        refusal(fixture.dir.path())
    };
    for place in (0..records[0].start).step_by(4) {
        assert!(flipped(place).to_string().contains("header is corrupt"));
    }
    for record in [0, 4, records.len() - 5, records.len() - 1].map(|it| &records[it]) {
        let places = [0, 8, 11, 12, 16, 24, 32, 33, 35, 48, 60, record.len() - 1];
        for error in places.map(|place| flipped(record.start + place)) {
            let OpenError::Journal(JournalError::Damaged { damage, .. }) = error else {
                panic!("{error}")
            };
            assert_eq!(damage.offset, record.start as u64);
        }
    }
}

#[test]
fn the_witness_detects_a_segment_that_was_truncated_between_records() {
    let fixture = Fixture::new(0);
    let copy = fixture.damaged(|bytes| bytes.truncate(fixture.batch(5).start));
    let error = refusal(copy.path());
    assert!(matches!(error, OpenError::Behind { found, witnessed } if witnessed - found == 6));
}

/// The later segments hold nothing that the witness remembers.
#[test]
fn a_missing_segment_is_refused_until_it_is_put_back() {
    let Fixture { dir, .. } = Fixture::new(5);
    let (log, aside) = (dir.path().join("log"), dir.path().join("aside"));
    let engine = SegmentEngine::open(&log).unwrap().with_segment_bytes(4096);
    for key in ["a", "b"] {
        let mut batch = Batch::default();
        batch.put(Space::Meta, key, vec![7; 4096]);
        engine.commit(batch, Durability::Synced).unwrap();
    }
    drop(engine);
    let files = [1, 2, 3].map(|number| log.join(format!("{number:010}.seg")));
    for path in files.iter().chain([&log]) {
        fs::rename(path, &aside).unwrap();
        let text = refusal(dir.path()).to_string();
        assert!(text.contains(path.to_str().unwrap()) && text.contains("missing"), "{text}");
        fs::rename(&aside, path).unwrap();
    }
    assert_eq!(last_index(dir.path()), Index(17));
}

#[test]
fn a_start_discards_a_torn_write_that_the_witness_has_not_seen() {
    let fixture = Fixture::new(5);
    let last = fixture.batch(0);
    let cut =
        [7, 40, last.len() - 2].map(|kept| fixture.damaged(|it| it.truncate(last.start + kept)));
    let holes = [0, 100].map(|at| fixture.damaged(|it| it[last.start + at..][..100].fill(0)));
    for copy in cut.iter().chain(&holes) {
        let bytes = fs::read(copy.path().join(SEGMENT)).unwrap();
        assert_eq!(check(copy.path()).unwrap().problems, [""; 0]);
        drop(ReadOnly::open(copy.path()).unwrap());
        assert!(fs::read(copy.path().join(SEGMENT)).unwrap() == bytes, "only a start cuts");
        assert_eq!(last_index(copy.path()), Index(16));
        assert_eq!(repair(copy.path(), false).unwrap(), None);
    }
}

#[test]
fn a_repair_keeps_the_torn_write_that_it_cuts() {
    let fixture = Fixture::new(5);
    let start = fixture.batch(0).start;
    let copy = fixture.damaged(|bytes| bytes[start + 100..start + 200].fill(0));
    let torn = fs::read(copy.path().join(SEGMENT)).unwrap().split_off(start);
    let planned = repair(copy.path(), false).unwrap().unwrap();
    assert_eq!((planned.offset, planned.bytes), (start as u64, torn.len() as u64));
    assert_eq!(repair(copy.path(), true).unwrap().as_ref(), Some(&planned));
    assert_eq!(fs::read(&planned.backup).unwrap(), torn);
    assert_eq!(repair(copy.path(), true).unwrap(), None);
    let store = Store::open(copy.path(), EXPECTED).unwrap();
    let entries = store.reader.read(fixture.record.local, Index(16), 9, 9999).unwrap();
    assert_eq!(entries, [entry(12, vec![16; 300])]);
}

/// A client stores a copy of the node's own segment, and that write is torn.
#[test]
fn records_inside_a_torn_value_do_not_count() {
    let fixture = Fixture::new(5);
    fixture.append(18, fixture.bytes());
    let copy = fixture.damaged(|bytes| bytes.truncate(fixture.batch(0).start + 5000));
    assert!(repair(copy.path(), false).unwrap().is_some());
    assert_eq!(last_index(copy.path()), Index(17));
}

/// Damage behind the witness with good batches behind it is no torn tail: those batches were synced
/// after it, so it was synced too.
#[test]
fn damage_in_the_middle_is_not_repaired() {
    for fixture in Fixture::of_both_formats(5) {
        for place in [0, 24, 100] {
            let copy = fixture.damaged(|bytes| bytes[fixture.batch(2).start + place] ^= 1);
            let error = refusal(copy.path());
            assert!(error.to_string().contains("later batches are intact"), "{error}");
        }
    }
}

#[test]
fn a_log_whose_only_record_is_damaged_is_refused() {
    let fixture = Fixture::new(5);
    let copy = fixture.damaged(|bytes| bytes.truncate(fixture.batches()[0].end - 1));
    assert!(matches!(refusal(copy.path()), OpenError::Behind { found: 0, .. }));
}

/// A sound folder has nothing to report and nothing to repair; a used one says which groups it
/// holds.
#[test]
fn a_sound_folder_is_reported_as_such() {
    for fixture in Fixture::of_both_formats(5) {
        assert_eq!(repair(fixture.dir.path(), true).unwrap(), None);
        let report = check(fixture.dir.path()).unwrap();
        assert_eq!(report.problems, Vec::<String>::new());
        let log = report.groups[0].log.unwrap();
        assert_eq!(
            (report.groups.len(), log.last, log.items, log.hard),
            (1, Index(17), 17, hard(12, 2))
        );
        assert_eq!(report.journal.batches, fixture.batches().len() as u64);
        assert_eq!((report.journal.last, report.journal.damage), (report.database, None));
        assert!(report.database.unwrap().batch > report.witness.batch);
        let store = Store::open(fixture.dir.path(), EXPECTED).unwrap();
        assert_eq!(store.boot, 3, "a check is no boot");
        assert!(matches!(check(fixture.dir.path()), Err(OpenError::Format(_))), "in use");
        assert!(matches!(repair(fixture.dir.path(), false), Err(RepairError::Open(_))), "in use");
    }
}

/// A slot that is damaged while the other one is older: the older one testifies; both damaged:
/// nobody does.
#[test]
fn a_damaged_witness_is_noticed() {
    for fixture in Fixture::of_both_formats(0) {
        let witness = fixture.dir.path().join("witness");
        let good = fs::read(&witness).unwrap();
        for (slots, opens) in [(&[0][..], true), (&[1][..], true), (&[0, 1][..], false)] {
            let mut bytes = good.clone();
            slots.iter().for_each(|slot| bytes[slot * 4096 + 30] ^= 1);
            let copy = fixture.damaged(|_| ());
            fs::write(copy.path().join("witness"), bytes).unwrap();
            let opened = Store::open(copy.path(), EXPECTED);
            assert_eq!(opened.is_ok(), opens, "{:?}", opened.err());
        }
        fs::remove_file(&witness).unwrap();
        let error = Store::open(fixture.dir.path(), EXPECTED).unwrap_err();
        assert!(matches!(error, OpenError::Witness(_)), "{error}");
    }
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|it| files_below(&it.unwrap().path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

#[test]
fn check_finds_each_flipped_bit_of_the_state_that_a_node_would_meet() {
    let Fixture { dir, .. } = Fixture::new(0);
    let items = Vec::from_iter((1..=40).map(|it| (vec![0x20, it], vec![it; 50 * usize::from(it)])));
    for half in items.chunks(20) {
        let (store, mut batch) = (Store::open(dir.path(), EXPECTED).unwrap(), Batch::default());
        half.iter().for_each(|(key, value)| batch.put(Space::State, key.clone(), value.clone()));
        store.state.commit(batch, Durability::Synced).unwrap();
    }
    let mut found = 0;
    for file in files_below(&dir.path().join("state")) {
        let (name, good) = (file.strip_prefix(dir.path()).unwrap(), fs::read(&file).unwrap());
        for place in (0..good.len()).step_by(good.len() / 8 + 1) {
            let (copy, mut bytes) = (copy_of(dir.path()), good.clone());
            bytes[place] ^= 4;
            fs::write(copy.path().join(name), bytes).unwrap();
            if !check(copy.path()).unwrap().problems.is_empty() {
                found += 1;
                continue;
            }
            let store = Store::open(copy.path(), EXPECTED).unwrap();
            for (key, value) in &items {
                let read = store.state.get(Space::State, key).unwrap();
                assert!(read.is_some_and(|it| it == value), "{name:?} at {place}");
            }
        }
    }
    assert!(found > 20, "{found}");
}
