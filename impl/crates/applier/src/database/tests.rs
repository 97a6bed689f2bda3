//! A database under the applier: syncs, restarts, snapshots, and calls that hang.

use super::{testing::check_crashes, *};
use crate::{
    Applier, ApplierThread, Done, Gone, GroupKey, Job, Outcome, QueryId, RESUME_CHUNKS_MAX,
    StateEpoch, TransferId, Work,
};
use crate::{
    database_threads::Threads,
    external::{
        Export, Image, Stream,
        machine::{self, Setup},
    },
};
use bytes::Bytes;
use roadstead_base::state_machine::Command;
use roadstead_base::{
    nuraft::{Action, Answer, Step},
    restore::Message,
};
use roadstead_env::engine::{Read, Space};
use roadstead_spec::GroupId;
use roadstead_spec::{
    EntryId, Incarnation, Index, NodeId, Term, nuraft::Position, wire::body::DigestRequest,
};
use roadstead_store::{
    Entry, EntryKind, GroupRecord, Local, Protocol, memory::MemoryEngine, prefix,
};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::{Arc, mpsc::channel},
};
use std::{io::BufRead, time::Duration};
use tempfile::{TempDir, tempdir};

const KEY: GroupKey = GroupKey { local: Local(3), incarnation: Incarnation(1) };
const TRANSFER: TransferId = TransferId { sender: NodeId(1), number: 1 };
const VIEW: Work = Work::SnapshotOpen { transfer: TRANSFER, to: NodeId(2), chunk_bytes: 100 };
const SETUP: Setup = Setup {
    place: Place { group: GroupId::DEFAULT, copy: 3 },
    generation: 1,
    log_last: Index(99),
    is_pbft: false,
};

#[derive(Clone, Copy, PartialEq)]
enum Flaw {
    NotCanonical,
    SavesBeforeCommit,
    QueryShowsPath,
    SnapshotShowsPath,
    SyncFails,
}

/// Concatenates the first bytes of its commands, in one file.
struct Letters {
    path: PathBuf,
    text: Vec<u8>,
    records: Records,
    flaw: Option<Flaw>,
}

impl Letters {
    fn new(dir: &Path, flaw: Option<Flaw>) -> Self {
        Self { path: dir.join("letters"), text: Vec::new(), records: Records::new(), flaw }
    }

    fn save(&self) -> Result<(), DatabaseError> {
        Ok(fs::write(&self.path, postcard::to_stdvec(&(&self.text, &self.records))?)?)
    }

    fn shown(&self, with_path: Flaw) -> Vec<u8> {
        let path = (self.flaw == Some(with_path)).then(|| self.path.display().to_string());
        [&self.text[..], path.unwrap_or_default().as_bytes()].concat()
    }
}

impl Database for Letters {
    fn open(&mut self, _: Place) -> Result<Records, DatabaseError> {
        if let Ok(bytes) = fs::read(&self.path) {
            (self.text, self.records) = postcard::from_bytes(&bytes)?;
        }
        Ok(self.records.clone())
    }

    fn apply(
        &mut self,
        commands: &[Command],
        answers: &mut Vec<Bytes>,
    ) -> Result<(), DatabaseError> {
        assert!(!commands.is_empty());
        for command in commands {
            self.text.extend(command.payload.first());
            answers.push(self.text.clone().into());
        }
        if self.flaw == Some(Flaw::SavesBeforeCommit) { self.save() } else { Ok(()) }
    }

    fn commit(&mut self, records: &[(Bytes, Option<Bytes>)]) -> Result<(), DatabaseError> {
        for (key, value) in records.iter().cloned() {
            self.records.remove(&key);
            self.records.extend(value.map(|value| (key, value)));
        }
        self.save()
    }

    fn sync(&mut self) -> Result<(), DatabaseError> {
        if self.flaw == Some(Flaw::SyncFails) { Err("no sync".into()) } else { Ok(()) }
    }

    fn query(&self, _: &[u8]) -> Result<Bytes, DatabaseError> {
        Ok(self.shown(Flaw::QueryShowsPath).into())
    }

    fn snapshot(&mut self) -> Result<Snapshot, DatabaseError> {
        let text = self.shown(Flaw::SnapshotShowsPath);
        Ok(Box::new(move |out| Ok(out.write_all(&text)?)))
    }

    fn restore(
        &mut self,
        snapshot: &mut dyn BufRead,
        records: &Records,
    ) -> Result<(), DatabaseError> {
        let mut bytes = Vec::new();
        snapshot.read_to_end(&mut bytes)?;
        self.text = bytes.into_iter().take_while(u8::is_ascii_alphabetic).collect();
        self.records = records.clone();
        self.save()
    }

    fn destroy(&mut self) -> Result<(), DatabaseError> {
        Ok(fs::remove_file(&self.path)?)
    }

    fn has_canonical_snapshots(&self) -> bool {
        self.flaw != Some(Flaw::NotCanonical)
    }
}

#[test]
fn the_crash_check_visits_every_step_and_finds_each_flaw() {
    let check = |flaw, commands: &str| {
        let commands = Vec::from_iter(commands.as_bytes().chunks(1));
        check_crashes(tempdir().unwrap().path(), |dir| Letters::new(dir, flaw), &commands, &[""])
    };
    // Open and sync; apply and commit, for each of the first third; sync and snapshot; a restore
    // with two reads; apply and commit; a query; a snapshot if that is canonical.
    assert_eq!(check(None, "abcdefghi").unwrap(), 17);
    assert_eq!(check(Some(Flaw::NotCanonical), "abc").unwrap(), 12);
    assert!(check(None, "ab").is_err());
    for (flaw, expected) in [
        (Flaw::SavesBeforeCommit, "step 3: the response to command 0"),
        (Flaw::QueryShowsPath, "the response to the query"),
        (Flaw::SnapshotShowsPath, "the snapshot differs"),
        (Flaw::SyncFails, "failed to sync"),
    ] {
        let error = check(Some(flaw), "abc").unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

fn open(dir: &Path, setup: Setup, log_base: u64) -> Work {
    let machine = Box::new(DatabaseMachine::new(Letters::new(dir, None)).with(setup));
    Work::Open { machine, epoch: StateEpoch(1), log_base: Index(log_base) }
}

fn apply(first: u64, payload: impl Into<Bytes>) -> Work {
    let entries = vec![Entry { term: Term(1), kind: EntryKind::Command, payload: payload.into() }];
    Work::Apply { first: Index(first), entries, answers_from: Some(Index(0)) }
}

fn query() -> Work {
    Work::Query { id: QueryId(0), bytes_max: None, min_applied: Index(0), query: Bytes::new() }
}

/// The test takes the place of the threads.
struct Host {
    applier: Applier,
    engine: MemoryEngine,
    dir: TempDir,
}

impl Host {
    fn new() -> Self {
        let engine = MemoryEngine::new();
        let applier = Applier::new(Arc::new(engine.clone())).lending(0);
        let mut host = Self { applier, engine, dir: tempdir().unwrap() };
        assert!(host.reopen(SETUP, 0).starts_with("Opened"));
        host
    }

    fn reopen(&mut self, setup: Setup, log_base: u64) -> String {
        format!("{:?}", self.run(open(self.dir.path(), setup, log_base)).pop().unwrap())
    }

    fn turn(&mut self, mut jobs: Vec<Job>) -> Vec<Done> {
        let mut done = self.applier.turn(self.applier.now, &mut jobs).unwrap();
        while let Some(ticket) = self.applier.sync_wanted() {
            done.extend(self.applier.synced(&ticket.sync().unwrap()));
        }
        done
    }

    fn run(&mut self, work: Work) -> Vec<Outcome> {
        let mut done = self.turn(vec![Job::Group(KEY, work)]);
        while let Some(job) = self.applier.background_job() {
            self.applier.returned(job.run(Duration::ZERO)).unwrap();
            done.extend(self.turn(Vec::new()));
        }
        done.into_iter()
            .filter_map(|it| if let Done::Group(_, it) = it { Some(it) } else { None })
            .collect()
    }

    fn answer(&mut self, work: Work) -> Bytes {
        self.try_answer(work).unwrap()
    }

    fn try_answer(&mut self, work: Work) -> roadstead_base::answer::Answer {
        match self.run(work).remove(0) {
            Outcome::Answered { answer, .. } => answer,
            Outcome::Applied { mut answers, .. } => answers.remove(0).1,
            other => panic!("{other:?}"),
        }
    }

    /// What a checkpoint newly reports.
    fn durable(&mut self) -> Option<u64> {
        let Some(Done::Checkpoint { durable }) = self.turn(vec![Job::Checkpoint]).pop() else {
            panic!("no checkpoint")
        };
        durable.first().map(|it| it.1.index.0)
    }

    fn export(&mut self) -> Option<Export> {
        let (reply, export) = channel();
        self.run(Work::Export(Box::new(move |it| drop(reply.send(it)))));
        export.try_recv().unwrap().unwrap()
    }
}

#[test]
fn a_checkpoint_reports_only_what_the_database_has_synced() {
    let mut host = Host::new();
    // A command and a commit each count for 1 KiB.
    let half = (4 << 20) - 2048;
    for (index, bytes, durable) in
        [(1, half, None), (2, half, Some(2)), (3, half, None), (4, half - 1, None)]
    {
        host.run(apply(index, vec![b'a'; bytes]));
        assert_eq!(host.durable(), durable);
    }
    let digest = host.export().unwrap().digest().unwrap();
    assert_eq!(host.durable(), Some(4));
    host.run(apply(5, "b"));
    assert_ne!(host.export().unwrap().digest().unwrap(), digest);
}

#[test]
fn a_database_that_does_not_match_the_log_is_refused() {
    let mut host = Host::new();
    host.run(apply(1, "a"));
    for (setup, log_base, expected) in [
        (Setup { generation: 2, ..SETUP }, 0, "belongs to group-0.3, generation 1"),
        (Setup { log_last: Index(0), ..SETUP }, 0, "ahead of the log"),
        (SETUP, 2, "behind the log"),
        (SETUP, 1, "Opened"),
    ] {
        let outcome = host.reopen(setup, log_base);
        assert!(outcome.contains(expected), "{outcome}");
    }
    assert_eq!(host.answer(query()), "a");
    assert!(host.run(Work::Destroy).is_empty());
    assert_eq!(fs::read_dir(host.dir.path()).unwrap().count(), 0);
}

#[test]
fn pbft_needs_canonical_snapshots_and_open_snapshots_are_bounded() {
    let dir = tempdir().unwrap();
    for (protocol, flaw, opens) in [
        (Protocol::Raft, Some(Flaw::NotCanonical), true),
        (Protocol::Pbft, Some(Flaw::NotCanonical), false),
        (Protocol::Pbft, None, true),
    ] {
        let (service, members, genesis) = Default::default();
        let GroupKey { local, incarnation } = KEY;
        let record = GroupRecord {
            local,
            group: GroupId::DEFAULT,
            generation: 1,
            incarnation,
            service,
            protocol,
            members,
            genesis,
        };
        let mut machine = DatabaseMachine::new(Letters::new(dir.path(), flaw));
        assert!(machine::prepare(&mut machine, &record, Index(7)));
        assert!(format!("{machine:?}").contains("copy: 3"));
        assert_eq!(machine.open_database().ok(), opens.then_some(Index(7)));
        assert_eq!(Vec::from_iter((0..40).filter_map(|_| machine.image().ok())).len(), 32);
    }
}

fn step(index: u64, number: u64, action: Action) -> Work {
    let position =
        Position { needs_snapshot: matches!(action, Action::Piece(..)), ..Position::default() };
    apply(index, Message::NuRaft(Step { number, position, action }).encode())
}

#[test]
fn a_staged_image_is_not_compared_between_members() {
    let mut host = Host::new();
    host.run(step(1, 0, Action::Piece(1, "xy".into())));
    let request = DigestRequest { round: 1, at: Index(1), from: Vec::new(), members: Vec::new() };
    let outcomes = host.run(Work::Digest(request));
    assert!(matches!(outcomes[..], [Outcome::Digested { digest: None, .. }]), "{outcomes:?}");
}

#[test]
fn steps_of_nuraft_apply_once_and_in_order() {
    let (mut host, mut indices) = (Host::new(), 1..);
    let mut take = |host: &mut Host, number, action| {
        let answer = host.answer(step(indices.next().unwrap(), number, action));
        matches!(Answer::decode(&answer).unwrap(), Answer::Done(_))
    };
    let letter = || Action::Apply(vec!["a".into()]);
    assert_eq!([0, 0, 2, 1].map(|it| take(&mut host, it, letter())), [true, false, false, true]);
    assert_eq!(host.answer(query()), "aa");
    let first = Step { number: 0, position: Position::default(), action: letter() };
    let ask = |it: Message| Work::Query {
        id: QueryId(0),
        bytes_max: None,
        min_applied: Index(0),
        query: it.encode(),
    };
    assert!(
        matches!(Answer::decode(&host.answer(ask(Message::NuRaft(first)))), Some(Answer::Ignored(it)) if it.steps == 2)
    );

    for (key, piece) in [(1, "xy"), (2, "z"), (3, "stale")] {
        assert!(take(&mut host, key + 1, Action::Piece(key, piece.into())));
    }
    assert_eq!(
        host.answer(ask(Message::Ask { id: [1; 32] })),
        roadstead_base::restore::Progress::InUse.encode()
    );
    assert!(host.export().is_none());
    host.reopen(SETUP, 0);
    assert_eq!(host.try_answer(query()), Err(roadstead_base::restore::Closure::NuRaft.refusal()));
    assert!(take(&mut host, 5, Action::Install(2)));
    assert_eq!(host.durable(), Some(8));
    let piece = prefix::state_data(KEY.local, 1).key(&1_u64.to_be_bytes());
    assert_eq!(host.engine.get(Space::State, &piece).unwrap(), None);
    assert!(take(&mut host, 6, Action::TakeOver) && !take(&mut host, 7, letter()));
    assert_eq!(host.answer(apply(11, "b")), "xyzb");

    let mut used = Host::new();
    used.run(apply(1, "a"));
    assert_eq!(used.answer(step(2, 0, letter())), Answer::InUse.encode());
}

#[test]
fn a_call_that_hangs_for_a_minute_stops_its_group() {
    let (mut host, poll) = (Host::new(), Duration::from_millis(100));
    assert_eq!(host.applier.background.database_threads(), 0);
    host.turn(vec![Job::Group(KEY, apply(1, "a"))]);
    let job = host.applier.background_job().unwrap();
    assert_eq!(host.applier.background.database_threads(), 1);
    for polls in 1..=610 {
        assert_eq!(host.applier.background_due(), Some(host.applier.now + poll));
        host.applier.now += poll * 3; // a pause of the process does not count
        if polls == 10 {
            job.pulse().unwrap().beat();
        }
        let done = host.turn(Vec::new());
        assert_eq!(matches!(done[..], [Done::Group(_, Outcome::Failed { .. })]), polls == 610);
    }
    assert_eq!(host.applier.background.database_threads(), 1, "the thread is lost");
    host.turn(vec![Job::Group(KEY, open(host.dir.path(), SETUP, 0))]);
    assert_eq!(host.applier.background.database_threads(), 2);
    assert_eq!(host.applier.background.take_watchdogs().len(), 1);
}

#[test]
fn databases_run_on_threads() {
    let (dir, (sender, done)) = (tempdir().unwrap(), channel());
    let on_done = move |all: Vec<Done>| all.into_iter().for_each(|it| drop(sender.send(it)));
    let thread =
        ApplierThread::spawn(Applier::new(Arc::new(MemoryEngine::new())), on_done, drop).unwrap();
    let work = [
        open(dir.path(), SETUP, 0),
        apply(1, "a"),
        VIEW,
        Work::SnapshotRead { transfer: TRANSFER, sequence: 0 },
    ];
    let [.., last] = work.map(|work| {
        thread.sender().try_send(vec![Job::Group(KEY, work)]).unwrap();
        done.recv_timeout(Duration::from_secs(60)).unwrap()
    });
    assert!(
        matches!(last, Done::Group(_, Outcome::SnapshotChunk { chunk, .. }) if chunk.items.ends_with(b"a"))
    );
}

#[test]
fn a_thread_is_reused_for_later_jobs() {
    let (mut host, (sender, returned)) = (Host::new(), channel());
    let mut threads = Threads::new(move |it| drop(sender.send((it, std::thread::current().id()))));
    let ids = [1, 2, 3, 4, 5, 6].map(|index| {
        host.turn(vec![Job::Group(KEY, apply(index, "a"))]);
        threads.run(host.applier.background_job().unwrap(), 1);
        let (job, id) = returned.recv_timeout(Duration::from_secs(60)).unwrap();
        host.applier.returned(job).unwrap();
        host.turn(Vec::new());
        id
    });
    assert_eq!(ids, [ids[0]; 6]);
}

fn image(snapshot: Snapshot) -> Image {
    Image { commands: 1, snapshot, open: Arc::default() }
}

#[test]
fn a_stream_keeps_16_mib_to_send_again() {
    // With its key and lengths a chunk has 4 MiB; the first has a little more.
    let bytes = (4 << 20) - 16;
    let snapshot = image(Box::new(move |out| Ok(out.write_all(&vec![0; 6 * bytes])?)));
    let mut stream = Stream::begin(TRANSFER, Vec::new(), snapshot, bytes).unwrap();
    let mut read = |wanted| match stream.read(wanted, Duration::from_secs(60)).unwrap() {
        Ok(chunk) => Ok((chunk.sequence, chunk.done)),
        Err(crate::transfer_error::ReadError::Gone(Gone::OutOfReach { next, .. })) => Err(next),
        Err(_) => panic!("chunk {wanted}"),
    };
    assert_eq!(read(1), Err(0));
    for sequence in (0..6).chain(2..6) {
        assert_eq!(read(sequence), Ok((sequence, sequence == 5)));
    }
    assert_eq!([read(1), read(6)], [Err(6); 2]);
}

#[test]
fn reads_of_unwritten_chunks_are_merged_and_bounded() {
    use crate::sending::{Source, Views};
    let (mut views, name, now) = (Views::default(), (KEY.local, TRANSFER), Duration::from_secs(1));
    let source = Source::of_database(
        KEY,
        EntryId::default(),
        TRANSFER,
        Vec::new(),
        image(Box::new(|_| Ok(()))),
        9,
    );
    views.open(now, name, NodeId(2), || source).unwrap();
    assert_eq!(views.due(now), Some(now + crate::VIEW_IDLE_MAX));
    let waiting = (0..2_000).take_while(|it| views.read(now, name, it / 2).is_none());
    assert_eq!(waiting.count(), 2 * (RESUME_CHUNKS_MAX + 1));
    assert_eq!(views.due(now), Some(now + Duration::from_millis(1)));
    views.close_group(Local(9));
    assert_eq!(views.read_streams(Duration::from_secs(60)).len(), RESUME_CHUNKS_MAX + 1);
    views.close_group(KEY.local);
    assert_eq!(views.due(now), None);
}

#[test]
fn a_step_without_commands_counts_but_does_not_reach_the_database() {
    let mut host = Host::new();
    let answer = host.answer(step(1, 0, Action::Apply(Vec::new())));
    assert!(matches!(Answer::decode(&answer), Some(Answer::Done(it)) if it.steps == 1));
}

#[test]
fn commands_before_a_nuraft_snapshot_stay_applied_if_their_batch_is_interrupted() {
    let (mut host, mut batch) = (Host::new(), Vec::new());
    let actions =
        [Action::Apply(vec!["a".into()]), Action::Piece(1, "xy".into()), Action::Install(1)];
    for (number, action) in (0..).zip(actions) {
        let Work::Apply { entries, .. } = step(number + 1, number, action) else { panic!() };
        batch.extend(entries);
    }
    let again = Work::Apply { first: Index(2), entries: batch[1..].to_vec(), answers_from: None };
    // An unreadable entry stops the group between the restore and the commit, as a crash would.
    batch.push(Entry { term: Term(1), kind: EntryKind::Bundle, payload: Bytes::new() });
    let failed = host.run(Work::Apply { first: Index(1), entries: batch, answers_from: None });
    assert!(matches!(failed[0], Outcome::Failed { .. }), "{failed:?}");
    let opened = host.run(open(host.dir.path(), SETUP, 0));
    assert!(
        opened
            .iter()
            .any(|it| matches!(it, Outcome::Opened { applied } if applied.index == Index(1))),
        "{opened:?}"
    );
    host.run(again);
    assert_eq!(host.answer(query()), "xy");
}
