//! Replicated SQLite: each group is one tenant's database. `docs/use/database.md` is its guide.

mod dump;
mod restorable;
mod tenant;

pub use tenant::{Answer, Statement, Value, decode, encode};

use bytes::Bytes;
use roadstead::{
    Command,
    database::{Database, DatabaseError, DatabaseMachine, Place, Records, Snapshot},
    node::Services,
};
use rusqlite::Connection;
use std::{
    fs::{self, File},
    io::BufRead,
    path::{Path, PathBuf},
};
use tenant::Guard;

/// The service `sqlite`, with its files in this directory.
pub fn services(folder: PathBuf) -> Services {
    Services::default().with("sqlite", move || Box::new(DatabaseMachine::new(Sqlite::new(&folder))))
}

/// One tenant's database. A command is a transaction, a list of [`Statement`]s; a query is one.
#[derive(Debug)]
pub struct Sqlite {
    folder: PathBuf,
    file: PathBuf,
    connection: Option<Connection>,
    guard: Guard,
}

impl Sqlite {
    /// The file is chosen when the node opens it.
    pub fn new(folder: &Path) -> Self {
        let (folder, file) = (folder.to_owned(), PathBuf::new());
        Self { folder, file, connection: None, guard: Guard::default() }
    }

    fn connection(&self) -> Result<&Connection, DatabaseError> {
        Ok(self.connection.as_ref().ok_or("the database is not open")?)
    }

    /// The connection, in a transaction.
    fn transaction(&self) -> Result<&Connection, DatabaseError> {
        let connection = self.connection()?;
        if connection.is_autocommit() {
            connection.prepare_cached("BEGIN")?.execute([])?;
        }
        Ok(connection)
    }
}

impl Database for Sqlite {
    fn open(&mut self, place: Place) -> Result<Records, DatabaseError> {
        fs::create_dir_all(&self.folder)?;
        self.file = self.folder.join(format!("{place}.db"));
        let mut connection = Connection::open(&self.file)?;
        // A commit is not synced: the group's log has it.
        connection.execute_batch(
            "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;
             PRAGMA journal_size_limit = 8000000; PRAGMA foreign_keys = OFF;
             CREATE TABLE IF NOT EXISTS roadstead (key BLOB PRIMARY KEY, value BLOB) WITHOUT ROWID",
        )?;
        self.folder.ancestors().take(2).try_for_each(|it| File::open(it.join("."))?.sync_all())?;
        self.guard.install(&mut connection)?;
        let record = |row: &rusqlite::Row<'_>| {
            Ok((row.get::<_, Vec<u8>>(0)?.into(), row.get::<_, Vec<u8>>(1)?.into()))
        };
        let mut all = self.connection.insert(connection).prepare("SELECT * FROM roadstead")?;
        Ok(all.query_map([], record)?.collect::<Result<_, _>>()?)
    }

    fn apply(
        &mut self,
        commands: &[Command],
        answers: &mut Vec<Bytes>,
    ) -> Result<(), DatabaseError> {
        let connection = self.transaction()?;
        for command in commands {
            connection.prepare_cached("SAVEPOINT command")?.execute([])?;
            let answer = self.guard.run(connection, &command.payload, true)?;
            if answer.is_err() {
                connection.execute_batch("ROLLBACK TO command")?;
            }
            connection.prepare_cached("RELEASE command")?.execute([])?;
            answers.push(encode(&answer));
        }
        Ok(())
    }

    fn commit(&mut self, records: &[(Bytes, Option<Bytes>)]) -> Result<(), DatabaseError> {
        let connection = self.transaction()?;
        for (key, value) in records {
            let (put, delete) =
                ("REPLACE INTO roadstead VALUES (?, ?)", "DELETE FROM roadstead WHERE key = ?");
            match value {
                Some(value) => connection.prepare_cached(put)?.execute([&key[..], &value[..]])?,
                None => connection.prepare_cached(delete)?.execute([&key[..]])?,
            };
        }
        connection.prepare_cached("COMMIT")?.execute([])?;
        Ok(())
    }

    /// SQLite has already synced what it has checkpointed out of the write-ahead log.
    fn sync(&mut self) -> Result<(), DatabaseError> {
        Ok(File::open(self.file.with_extension("db-wal"))?.sync_data()?)
    }

    fn query(&self, query: &[u8]) -> Result<Bytes, DatabaseError> {
        Ok(encode(&self.guard.run(self.connection()?, query, false)?))
    }

    /// A read transaction on a second connection preserves this state while writes continue.
    fn snapshot(&mut self) -> Result<Snapshot, DatabaseError> {
        let reader = Connection::open(&self.file)?;
        reader.execute_batch("BEGIN")?;
        reader.query_row("SELECT count(*) FROM sqlite_schema", [], |_| Ok(()))?;
        Ok(Box::new(move |out| dump::write(&reader, out)))
    }

    fn restore(
        &mut self,
        snapshot: &mut dyn BufRead,
        records: &Records,
    ) -> Result<(), DatabaseError> {
        dump::load(self.transaction()?, snapshot)?;
        self.connection()?.execute_batch("DELETE FROM roadstead")?;
        self.commit(&Vec::from_iter(records.clone().into_iter().map(|(key, it)| (key, Some(it)))))?;
        self.sync()
    }

    fn destroy(&mut self) -> Result<(), DatabaseError> {
        self.connection = None;
        Ok(fs::remove_file(&self.file)?)
    }

    fn has_canonical_snapshots(&self) -> bool {
        true
    }
}
