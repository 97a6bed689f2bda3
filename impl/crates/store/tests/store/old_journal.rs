//! Bits flipped and tails torn in the fjall journals of formats 1 to 3: a directory that has lost
//! synced data is never migrated.

use crate::{fixture::*, support::*};
use roadstead_spec::Index;
use roadstead_store::{
    Store,
    check::check,
    engine::Space,
    journal::JournalError,
    open::OpenError,
    repair::{RepairError, repair},
};
use std::fs;
use xxhash_rust::xxh3::xxh3_64;

/// Every kind of field of the first, an early, a middle and the last batch of a journal whose last
/// round carried a vote.
#[test]
fn no_flipped_bit_in_a_witnessed_journal_goes_unnoticed() {
    let fixture = Fixture::new(0).into_format_3();
    let batches = fixture.batches();
    let last = batches.len() - 1;
    let mut opened = Vec::new();
    for batch in [0, 4, last - 4, last] {
        let (start, end) = (batches[batch].start, batches[batch].end);
        // Start tag, item count, sequence number (low and high), item tag, value type, keyspace,
        // key length, value length, body; then from the end: end tag, checksum, trailer.
        let places = [0, 1, 5, 12, 13, 14, 16, 24, 26, 50].map(|offset| start + offset).into_iter();
        for place in places.chain([13, 12, 1].map(|back| end - back)) {
            let copy = fixture.damaged(|bytes| bytes[place] ^= 0x10);
            let length = fs::metadata(copy.path().join(JOURNAL)).unwrap().len();
            match Store::open(copy.path(), EXPECTED) {
                Err(OpenError::Journal(JournalError::Damaged { .. })) => {
                    let now = fs::metadata(copy.path().join(JOURNAL)).unwrap().len();
                    assert_eq!(now, length, "the evidence stays");
                    assert!(
                        matches!(repair(copy.path(), true), Err(RepairError::Refused(_))),
                        "nor is it repaired away"
                    );
                    assert_eq!(check(copy.path()).unwrap().problems.len(), 1);
                }
                Err(error) => panic!("batch {batch}, byte {}: {error}", place - start),
                Ok(_) => opened.push((batch, place - start)),
            }
        }
    }
    // A sequence number is under no checksum; a larger one in front of all, or behind all, changes
    // no order.
    opened.retain(|(batch, place)| !([0, last].contains(batch) && [5, 12].contains(place)));
    assert_eq!(opened, [], "opened in spite of the damage");
}

/// Even if fjall has opened the journal and cut it without a word, the witness knows.
#[test]
fn the_witness_convicts_a_database_that_was_cut() {
    let fixture = Fixture::new(0).into_format_3();
    let start = fixture.batch(5).start;
    let copy = fixture.damaged(|bytes| bytes[start] = 7);
    let before = fs::metadata(copy.path().join(JOURNAL)).unwrap().len();
    drop(open_fjall_log(copy.path()));
    assert!(
        fs::metadata(copy.path().join(JOURNAL)).unwrap().len() < before,
        "fjall dropped six synced batches and said nothing"
    );
    let error = Store::open(copy.path(), EXPECTED).unwrap_err();
    let OpenError::Behind { found, witnessed } = error else { panic!("{error}") };
    assert_eq!(witnessed - found, 6);
    assert!(error.to_string().contains("possibly a vote, is lost"), "{error}");
    assert_eq!(error.exit_code(), 1);
    assert!(check(copy.path()).unwrap().problems[0].contains("possibly a vote, is lost"));
}

/// A torn write behind the witness: fjall cuts an unfinished one by itself; for one of wrong
/// content there is `roadstead repair`.
#[test]
fn a_torn_tail_behind_the_witness_is_cut() {
    let fixture = Fixture::new(5).into_format_3();
    let start = fixture.batch(0).start;
    let length = fixture.batch(0).end;

    for torn in [start + 7, start + 40, length - 2] {
        let copy = fixture.damaged(|bytes| bytes.truncate(torn));
        let store = Store::open(copy.path(), EXPECTED).unwrap();
        assert_eq!(store.groups[0].log.as_ref().unwrap().last, Index(16), "cut at {torn}");
    }
    let copy = fixture.damaged(|bytes| bytes[start..start + 100].fill(0));
    assert_eq!(
        Store::open(copy.path(), EXPECTED).unwrap().groups[0].log.as_ref().unwrap().last,
        Index(16)
    );

    // The end was written, a page in the middle was not.
    let copy = fixture.damaged(|bytes| bytes[start + 100..start + 200].fill(0));
    let error = Store::open(copy.path(), EXPECTED).unwrap_err();
    assert!(matches!(&error, OpenError::Journal(JournalError::TornTail { .. })), "{error}");
    assert!(
        error.to_string().contains(&format!("roadstead repair {}", copy.path().display())),
        "{error}"
    );
    assert_eq!(check(copy.path()).unwrap().problems.len(), 1);

    let planned = repair(copy.path(), false).unwrap().unwrap();
    assert_eq!((planned.offset, planned.bytes), (start as u64, (length - start) as u64));
    assert!(planned.last_batch >= planned.witnessed);
    assert!(
        matches!(Store::open(copy.path(), EXPECTED).unwrap_err(), OpenError::Journal(_)),
        "a dry run changes nothing"
    );
    let done = repair(copy.path(), true).unwrap().unwrap();
    assert_eq!(done, planned);
    assert_eq!(fs::metadata(&done.backup).unwrap().len(), done.bytes, "what was cut is kept");
    assert_eq!(repair(copy.path(), true).unwrap(), None);
    let store = Store::open(copy.path(), EXPECTED).unwrap();
    assert_eq!(store.groups[0].log.as_ref().unwrap().last, Index(16));
    assert_eq!(
        store.reader.read(fixture.record.local, Index(16), 9, 9999).unwrap(),
        [entry(12, vec![16; 300])]
    );
    drop(store);
    assert_eq!(check(copy.path()).unwrap().problems, Vec::<String>::new());
}

/// `kill -9` while a value is written that holds a batch of the database: what clients write
/// decides nothing.
#[test]
fn a_torn_write_is_one_whatever_it_holds() {
    // A start, one item that clears a keyspace, an end: the checksum is right, the sequence number
    // behind all others.
    let mut forged = vec![1];
    forged.extend([&1u32.to_le_bytes()[..], &(1u64 << 50).to_le_bytes()].concat());
    let body = [&[4][..], &7u64.to_le_bytes()].concat();
    forged.extend([&body[..], &[3], &xxh3_64(&body).to_le_bytes(), b"FJL\x03"].concat());

    let fixture = Fixture::new(5);
    fixture.append(18, [&[7; 300][..], &forged, &[7; 5000]].concat());
    let fixture = fixture.into_format_3();
    for kept in [400, 2000, 5000] {
        let copy = fixture.damaged(|bytes| {
            let begin =
                bytes.windows(forged.len()).position(|window| window == forged).unwrap() - 300;
            bytes.truncate(begin + kept);
        });
        assert_eq!(repair(copy.path(), false).unwrap().map(|repair| repair.bytes > 0), Some(true));
        let store = Store::open(copy.path(), EXPECTED).unwrap();
        assert_eq!(
            store.groups[0].log.as_ref().unwrap().last,
            Index(17),
            "cut behind {kept} bytes"
        );
    }
}

/// The only batch of a journal is wrong: no number in it says how old it is, so it is neither
/// opened nor cut.
#[test]
fn damage_that_nobody_can_date_is_not_repaired() {
    let fixture = Fixture::new(5).into_format_3();
    let copy = fixture.damaged(|bytes| {
        bytes.truncate(fixture.batches()[0].end);
        bytes[50] ^= 1;
    });
    let error = Store::open(copy.path(), EXPECTED).unwrap_err();
    assert!(matches!(&error, OpenError::Journal(JournalError::Undated { .. })), "{error}");
    assert!(matches!(
        repair(copy.path(), true),
        Err(RepairError::Refused(why)) if why.contains("no intact write batch")
    ));
    assert_eq!(check(copy.path()).unwrap().problems, [error.to_string()]);
}

/// A power cut leaves holes anywhere behind the last sync of the state database: the batches before
/// the first hole remain, and the node starts.
#[test]
fn unsynced_state_is_cut_at_the_first_hole() {
    let Fixture { dir, .. } = Fixture::new(0).into_format_3();
    let open = || fjall::Database::builder(dir.path().join("state")).open();
    fs::remove_dir_all(dir.path().join("state")).unwrap();
    let database = open().unwrap();
    let options =
        fjall::KeyspaceCreateOptions::default().with_kv_separation(Some(Default::default()));
    let state = database.keyspace("state", || options).unwrap();
    for number in 1..=20u8 {
        let mut batch = database.batch();
        batch.insert(&state, "applied", [number]);
        batch.insert(&state, [b'k', number], [number; 300]);
        batch.commit().unwrap();
    }
    drop((state, database));
    drop(open().unwrap()); // cuts off the preallocated zeros
    let file = dir.path().join("state/0.jnl");
    let mut bytes = fs::read(&file).unwrap();
    let start = journal_batches(&bytes)[12].start;
    bytes[start + 120..start + 200].fill(0);
    fs::write(&file, &bytes).unwrap();
    assert!(open().is_err(), "fjall alone does not start");
    let sealed = copy_of(dir.path());

    let store = Store::open(dir.path(), EXPECTED).unwrap();
    assert_eq!(store.state.get(Space::State, b"applied").unwrap().unwrap(), vec![12]);
    assert_eq!(store.state.get(Space::State, &[b'k', 12]).unwrap().unwrap(), vec![12; 300]);
    assert_eq!(
        store.state.get(Space::State, &[b'k', 14]).unwrap(),
        None,
        "nothing from behind the hole"
    );
    drop(store);

    // The same hole in a journal that was synced when the next one was begun is a loss.
    fs::write(sealed.path().join("state/1.jnl"), b"").unwrap();
    let error = Store::open(sealed.path(), EXPECTED).unwrap_err();
    assert!(matches!(error, OpenError::Journal(JournalError::State { .. })), "{error}");
    assert_eq!(check(sealed.path()).unwrap().identity.format, 3);
}

#[test]
fn errors_give_the_operator_the_last_intact_and_the_last_synced_batch() {
    let damage = roadstead_store::journal::Damage {
        file: "0.jnl".into(),
        offset: 0,
        last_batch: Some(417),
        intact_behind: false,
        blocks: false,
    };
    let torn = JournalError::TornTail { damage: damage.clone(), witnessed: 416, dir: "dir".into() };
    for (error, synced) in
        [(torn, "416"), (JournalError::Damaged { damage, witnessed: 418 }, "418")]
    {
        assert!(["417", synced].iter().all(|it| error.to_string().contains(it)), "{error}");
    }
}
