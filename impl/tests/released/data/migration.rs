//! The migration of a folder of format 1: broken off at each step, without room, and of a folder
//! that is damaged.

use super::unpack;
use bytes::Bytes;
use roadstead::{
    GroupId, NodeId,
    config::ClusterId,
    store::{
        Expected, OpenError, Store,
        check::{LogReport, check},
        engine::{Batch, Durability, Engine, EngineError, Read, Space, Visit},
        fjall_engine::{FjallEngine, Kind},
        format::{FORMAT, FormatError},
        journal::JournalError,
        open::Engines,
        prefix,
        repair::{repair, reset_group},
    },
};
use roadstead_tools::{Tool, require};
use std::{
    fs,
    ops::Range,
    path::PathBuf,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicI32, Ordering},
    },
};
use tempfile::TempDir;

/// Node 2 of release 0.1.
struct Old {
    home: TempDir,
    data: PathBuf,
}

impl Old {
    fn new() -> Self {
        let home = TempDir::new().unwrap();
        unpack("0.1.0", home.path(), &["./n2"]);
        Self { data: home.path().join("n2/data"), home }
    }

    fn open(&self, engines: &Engines) -> Result<Store, OpenError> {
        let expected = Expected { cluster: ClusterId::of_name("released").0, node: NodeId(2) };
        Store::open_through(&self.data, expected, engines)
    }

    /// Its format, and the logs of a folder that `check` finds sound.
    fn sound(&self) -> (u32, Vec<LogReport>) {
        let report = check(&self.data).unwrap();
        assert_eq!(report.problems, [""; 0]);
        (report.identity.format, report.groups.iter().map(|group| group.log.unwrap()).collect())
    }

    /// Changes the journal of the log database, without the zeros at its end.
    fn damage_journal(&self, damage: impl FnOnce(&mut Vec<u8>)) {
        let file = self.data.join("log/0.jnl");
        let mut bytes = fs::read(&file).unwrap();
        let pages = bytes.chunks(4096).take_while(|page| **page != [0; 4096]).count();
        bytes.truncate(pages * 4096);
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1);
        damage(&mut bytes);
        fs::write(&file, bytes).unwrap();
    }

    /// Changes term and vote of the first group, behind the back of the store.
    fn change_vote(&self, change: impl FnOnce(&[u8], &mut Vec<u8>)) {
        let key = prefix::hard_state(check(&self.data).unwrap().groups[0].local).key(&[]);
        let log = FjallEngine::open(&self.data.join("log"), Kind::Log).unwrap();
        let mut record = log.get(Space::Meta, &key).unwrap().unwrap().to_vec();
        change(&key, &mut record);
        let mut batch = Batch::default();
        batch.put(Space::Meta, key, record);
        log.commit(batch, Durability::Synced).unwrap();
    }
}

/// A database whose process ends after so many commits and syncs.
#[derive(Debug)]
struct Dying(Arc<dyn Engine>, AtomicI32);

impl Dying {
    fn after(steps: i32) -> Engines {
        Engines::wrapped(move |_, engine| Arc::new(Self(engine, AtomicI32::new(steps))))
    }

    fn step(&self) -> Result<(), EngineError> {
        if self.1.fetch_sub(1, Ordering::Relaxed) > 0 {
            return Ok(());
        }
        Err(EngineError { what: "a write", place: String::new(), source: "killed".into() })
    }
}

impl Read for Dying {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.0.get(space, key)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.0.scan(space, range, visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.0.scan_back(space, range, visit)
    }
}

impl Engine for Dying {
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        self.step().and_then(|()| self.0.commit(batch, durability))
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.step().and_then(|()| self.0.sync())
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        self.0.snapshot()
    }
}

/// It ends before the batch, before the witness, before the identity file, and after all of them.
#[test]
#[ignore = "step slow-tests"]
fn a_migration_that_breaks_off_at_any_step_goes_on_at_the_next_start() {
    for (steps, reaches_identity, format) in
        [(0, true, 1), (1, true, 1), (2, false, 1), (2, true, FORMAT)]
    {
        let old = Old::new();
        let (_, logs) = old.sound();
        let in_the_way = old.data.join("identity.new");
        if !reaches_identity {
            fs::create_dir(&in_the_way).unwrap();
        }
        old.open(&Dying::after(steps)).unwrap_err();
        if !reaches_identity {
            fs::remove_dir(&in_the_way).unwrap();
        }
        assert_eq!(old.sound(), (format, logs.clone()), "after {steps} steps");
        let store = old.open(&Engines::default()).unwrap();
        assert_eq!(store.boot, 2);
        assert_eq!(Vec::from_iter(store.registry.met_as_0_1()), [NodeId(1), NodeId(3)]);
        drop(store);
        assert_eq!(old.sound(), (FORMAT, logs), "after {steps} steps");
    }
}

#[test]
#[ignore = "needs mount namespaces"]
fn a_migration_without_room_does_not_begin() {
    require(Tool::SmallDisks);
    let old = Old::new();
    let script = "mkdir small && mount -t tmpfs -o size=8m small small && cp -r n2/. small && cd \
                  small && sed -i 's/ADDRESS_\\(.\\)/127.0.0.1:\\1/' node.toml && ! \"$0\" node \
                  --exit-with-stdin --config node.toml && \"$0\" check data";
    let mut command = Command::new("unshare");
    command.args((!crate::mounts::is_root()).then_some("--map-root-user"));
    command.args(["--mount", "sh", "-c", script, env!("CARGO_BIN_EXE_roadstead")]);
    let ended = command.current_dir(old.home.path()).output().unwrap();
    let said = String::from_utf8_lossy(&[&ended.stderr[..], &ended.stdout].concat()).into_owned();
    assert!(ended.status.success(), "{said}");
    for part in ["migrate", "a start needs 16", "format 1", "sound"] {
        assert!(said.contains(part), "{part}: {said}");
    }
}

#[test]
fn votes_that_were_not_synced_are_not_migrated() {
    let old = Old::new();
    old.change_vote(|key, record| {
        record[5] += 1; // the term
        let checksum = crc32fast::hash(&[key, &record[4..]].concat());
        record[..4].copy_from_slice(&checksum.to_le_bytes());
    });
    assert!(matches!(old.open(&Engines::default()), Err(OpenError::OtherVotes { .. })));
    let report = check(&old.data).unwrap();
    assert_eq!((report.identity.format, report.problems.len()), (1, 1));
}

#[test]
fn a_damaged_group_fails_alone_and_is_given_up() {
    let old = Old::new();
    let groups = old.sound().1.len();
    old.change_vote(|_, record| record[5] ^= 1);
    let problems = check(&old.data).unwrap().problems;
    assert!(matches!(&problems[..], [problem] if problem.starts_with("group 1:")), "{problems:?}");
    reset_group(&old.data, GroupId::new(1).unwrap(), true).unwrap();
    let (format, logs) = old.sound();
    assert_eq!((format, logs.len()), (FORMAT, groups));
}

#[test]
fn a_torn_tail_is_repaired_in_the_old_format() {
    let old = Old::new();
    let (_, logs) = old.sound();
    // One more batch, which is whole in length and wrong in content.
    old.change_vote(|_, _| {});
    old.damage_journal(|bytes| *bytes.iter_mut().nth_back(14).unwrap() ^= 1);
    let refused = old.open(&Engines::default()).unwrap_err();
    assert!(matches!(refused, OpenError::Journal(JournalError::TornTail { .. })), "{refused}");
    assert!(repair(&old.data, true).unwrap().is_some());
    assert_eq!(old.sound(), (1, logs));
}

/// The witness may be some rounds behind, so only the batches that follow show the loss.
#[test]
fn damage_before_intact_batches_is_no_torn_tail() {
    let old = Old::new();
    old.damage_journal(|bytes| {
        let ends = bytes.windows(4).enumerate().filter(|(_, it)| *it == b"FJL\x03");
        let (end, _) = ends.rev().nth(2).unwrap();
        bytes[end - 10] ^= 1;
    });
    let damage = check(&old.data).unwrap().journal.damage.unwrap();
    assert!(damage.intact_behind, "{damage:?}");
    assert!(repair(&old.data, true).is_err());
}

#[test]
fn a_folder_of_a_later_release_is_not_called_damaged() {
    let old = Old::new();
    let later = format!("format = {}\nwhatever = \"it adds\"\n", FORMAT + 1);
    fs::write(old.data.join("identity"), later).unwrap();
    let refused = old.open(&Engines::default()).unwrap_err();
    assert!(matches!(refused, OpenError::Format(FormatError::OtherFormat { .. })), "{refused}");
    assert_eq!(check(&old.data).unwrap_err().to_string(), refused.to_string());
    assert_eq!(repair(&old.data, true).unwrap_err().to_string(), refused.to_string());
}
