//! Either a snapshot restores an equal replica, or the statement is rejected.

use super::command;
use roadstead::{
    Command, EntryId, GroupId,
    database::{Database, Place, Records},
};
use sqlite_tenants::{Answer, Sqlite, decode};
use std::path::Path;

/// Each leaves a table `t`.
const ACCEPTED: &[&str] = &[
    // Generated columns
    "CREATE TABLE t (a AS (x + 1), b AS (a * id) STORED, id INTEGER PRIMARY KEY, x) \
     | INSERT INTO t (x) VALUES (1), (2.5)",
    "CREATE TABLE t (a AS (x + 1), b AS (a * 2) STORED, x) \
     | INSERT INTO t (rowid, x) VALUES (-5, 1), (70, 2)",
    "CREATE TABLE t (a AS (k || v), v UNIQUE, k PRIMARY KEY DESC) WITHOUT ROWID \
     | INSERT INTO t VALUES (1, 2), (2, 1)",
    "CREATE TABLE t (x) | INSERT INTO t VALUES ('{}') | ALTER TABLE t ADD y AS (json(x))",
    "CREATE TABLE t (x REAL, y AS (x || typeof(x) || CAST(x AS INT)) STORED) \
     | INSERT INTO t VALUES (1), (9007199254740993), (-0.0)",
    "CREATE TABLE t (x TEXT NOT NULL ON CONFLICT REPLACE DEFAULT 1, y AS (typeof(x)) STORED) \
     | INSERT INTO t VALUES (NULL)",
    "CREATE TABLE t (x, z, y AS (x + z) STORED) \
     | CREATE TRIGGER b BEFORE UPDATE OF x ON t BEGIN UPDATE t SET z = 9; END \
     | INSERT INTO t VALUES (1, 1) | UPDATE t SET x = 2",
    "CREATE TABLE t (id INTEGER PRIMARY KEY, y AS (id) STORED) | INSERT INTO t VALUES (1) \
     | UPDATE t SET rowid = 5",
    "CREATE TABLE t (x, y AS (x ->> 0) STORED) \
     | CREATE INDEX i ON t (json_extract(x, '$[1]')) \
     | INSERT INTO t VALUES (json('[1, 2]'))",
    // Row ids
    "CREATE TABLE t (RowId, _rowid_) | INSERT INTO t (oid, rowid) VALUES (9, 1)",
    "CREATE TABLE t (rowid, oid, _rowid_) | INSERT INTO t (oid) VALUES (3), (2), (1) \
     | DELETE FROM t WHERE oid = 2",
    "CREATE TABLE t (id INTEGER PRIMARY KEY DESC) | INSERT INTO t VALUES (7), (NULL), ('a')",
    "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT) | INSERT INTO t VALUES (1), (9) \
     | DELETE FROM t",
    "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT) | INSERT INTO t VALUES (-1) \
     | UPDATE t SET id = 50",
    "CREATE TABLE u (id INTEGER PRIMARY KEY AUTOINCREMENT) | INSERT INTO u VALUES (4) \
     | ALTER TABLE u RENAME TO t",
    // Triggers, views, indexes and constraints
    "CREATE TABLE t (x) \
     | CREATE TRIGGER a AFTER INSERT ON t BEGIN UPDATE t SET x = x + 1; END \
     | CREATE TRIGGER b AFTER INSERT ON t BEGIN UPDATE t SET x = x * 2; END \
     | INSERT INTO t VALUES (1)",
    "CREATE TABLE t (x) | CREATE TABLE u (x) | CREATE VIEW v AS SELECT * FROM u \
     | CREATE TRIGGER i INSTEAD OF INSERT ON v BEGIN SELECT 1; END | DROP TABLE u",
    "CREATE TABLE t (x REFERENCES missing ON DELETE CASCADE) | INSERT INTO t VALUES (1) \
     | ALTER TABLE t ADD y",
    "CREATE TABLE t (x) | CREATE INDEX i ON t (-x) WHERE x > 0 -- note \
     | CREATE VIEW v AS SELECT 1 /* open | INSERT INTO t VALUES (1)",
    "CREATE TABLE t (x) | CREATE INDEX i ON t (x) ; | CREATE VIEW v AS SELECT 1 ;",
    "CREATE TABLE t (x) | CREATE INDEX IF NOT EXISTS main.i ON t (x) \
     | CREATE TRIGGER main.a AFTER INSERT ON main.t BEGIN SELECT 1; END",
    "CREATE TABLE t (x) | INSERT INTO t VALUES (1) | ALTER TABLE t ADD CHECK (x > 0) \
     | ALTER TABLE t ALTER x SET NOT NULL",
    "CREATE TABLE t (x CHECK (json_quote(x) = '[]')) | INSERT INTO t VALUES (json('[]'))",
    // Names
    "CREATE TABLE t (\"\", \"a\"\"b\", [?], \"é;'\") | CREATE TABLE \"\" (x) \
     | INSERT INTO \"\" VALUES (1) | INSERT INTO t VALUES (1, 2, 3, 4)",
    "CREATE TABLE t (x) | CREATE TABLE pragma_table_list (x) \
     | CREATE VIEW pragma_table_xinfo AS SELECT 1 | INSERT INTO t VALUES (1)",
    // Values and defaults
    "CREATE TABLE t (x) \
     | INSERT INTO t VALUES (CAST(x'ff00fe' AS TEXT)), (''), (x''), (9e999), (-9e999), (-0.0), (1 << 63)",
    "CREATE TABLE t (x ANY, y REAL) STRICT | INSERT INTO t VALUES ('1', 9007199254740993) \
     | ALTER TABLE t ADD z INT DEFAULT '3'",
    "CREATE TABLE t AS SELECT CAST(1 AS TEXT) AS x, 1, 1 UNION ALL SELECT 2, 2.0, '2'",
    "CREATE TABLE t (x) | INSERT INTO t VALUES (1) | ALTER TABLE t ADD a TEXT DEFAULT 1.50 \
     | ALTER TABLE t ADD b REAL DEFAULT 2 | ALTER TABLE t DROP x",
    "CREATE TABLE t (x) | INSERT INTO t VALUES (1) | ALTER TABLE t ADD a TEXT DEFAULT TRUE \
     | ALTER TABLE t ADD b INT DEFAULT (CAST(1 AS TEXT))",
];

/// With a part of the error.
const REJECTED: &[(&str, &str)] = &[
    (
        "CREATE TABLE t (x) | INSERT INTO t VALUES ('{') | ALTER TABLE t ADD y AS (json(x))",
        "malformed JSON",
    ),
    (
        "CREATE TABLE t (x, y AS (json(x))) | ALTER TABLE t DROP y | INSERT INTO t VALUES ('{') \
         | ALTER TABLE t ADD y AS (json(x))",
        "malformed JSON",
    ),
    (
        "CREATE TABLE t (x) | INSERT INTO t VALUES (1 << 63) | ALTER TABLE t ADD y AS (abs(x))",
        "integer overflow",
    ),
    ("CREATE TABLE t (x) | ALTER TABLE t ADD y AS (missing(x))", "no such function"),
    (
        "CREATE TABLE t (x) | INSERT INTO t VALUES (1) | ALTER TABLE t ADD y AS (y)",
        "generated column loop",
    ),
    (
        "CREATE TABLE t (x, y AS (\"z\") STORED) | INSERT INTO t VALUES (1) \
         | ALTER TABLE t ADD z",
        "rows would change",
    ),
    (
        "CREATE TABLE t (x) | CREATE INDEX i ON t (x) WHERE \"z\" = 'z' \
         | INSERT INTO t VALUES (1) | ALTER TABLE t ADD z",
        "would not match",
    ),
    (
        "CREATE TABLE t (x CHECK (\"z\" = 'z')) | INSERT INTO t VALUES (1) \
         | ALTER TABLE t ADD z DEFAULT 1",
        "would not match",
    ),
    ("CREATE TABLE t (x) | ALTER TABLE t ADD y AS (date(x))", "non-deterministic"),
    ("CREATE TABLE t (x, y AS (json_quote(x)) STORED)", "non-deterministic"),
    ("CREATE TABLE t (x, y AS (subtype(x)) STORED)", "non-deterministic"),
    ("CREATE TABLE t (x) | CREATE UNIQUE INDEX i ON t (json_array(x))", "non-deterministic"),
    (
        "CREATE TABLE t (rowid, oid, _rowid_) | INSERT INTO t (oid) VALUES (1), (2) \
         | DELETE FROM t WHERE oid = 1 | ALTER TABLE t RENAME oid TO x",
        "rowid alias",
    ),
    ("CREATE TABLE t (rowid, oid, _rowid_) | ALTER TABLE t DROP oid", "rowid alias"),
    (
        "CREATE TABLE t (x) | INSERT INTO t VALUES (0) | ALTER TABLE t ADD CHECK (x > 0)",
        "constraint failed",
    ),
    ("CREATE TABLE t (x) | ALTER TABLE t ADD y CHECK (y > 0)", "not authorized"),
    (
        "CREATE TABLE t (x) | CREATE TEMP TRIGGER a AFTER INSERT ON t BEGIN SELECT 1; END",
        "not authorized",
    ),
    (
        "CREATE TABLE t (x) | CREATE TRIGGER temp.a AFTER INSERT ON t BEGIN SELECT 1; END",
        "not authorized",
    ),
    ("CREATE VIRTUAL TABLE t USING fts5 (x)", "not authorized"),
    ("CREATE TABLE t (x) | ANALYZE", "not authorized"),
];

/// They show differences in data, counters, triggers and constraints.
const PROBES: [&str; 5] = [
    "SELECT * FROM t",
    "INSERT INTO t DEFAULT VALUES",
    "INSERT INTO t (x) VALUES (-3)",
    "SELECT oid FROM t",
    "SELECT * FROM t",
];

fn open(directory: &Path, copy: u32) -> Sqlite {
    let mut database = Sqlite::new(directory);
    database.open(Place::new(GroupId::DEFAULT, copy)).unwrap();
    database
}

fn apply(database: &mut Sqlite, sql: &str) -> Answer {
    let command = Command { id: EntryId::default(), payload: command(sql), awaited: true };
    let mut answers = Vec::new();
    database.apply(&[command], &mut answers).expect(sql);
    database.commit(&[]).unwrap();
    decode(&answers[0]).unwrap()
}

fn snapshot(database: &mut Sqlite) -> Vec<u8> {
    let mut bytes = Vec::new();
    database.snapshot().unwrap()(&mut bytes).unwrap();
    bytes
}

#[test]
fn every_accepted_database_is_restored_to_an_equal_replica() {
    let directory = tempfile::tempdir().unwrap();
    let [mut original, mut replica] = [1, 2].map(|copy| open(directory.path(), copy));
    let columns = Vec::from_iter((1..1000).map(|it| format!("c{it}"))).join(",");
    let widest =
        format!("CREATE TABLE t ({columns}) | INSERT INTO t DEFAULT VALUES | ALTER TABLE t ADD x");
    for sql in ACCEPTED.iter().copied().chain([widest.as_str()]) {
        original.restore(&mut std::io::empty(), &Records::new()).unwrap();
        apply(&mut original, sql).expect(sql);
        replica.restore(&mut snapshot(&mut original).as_slice(), &Records::new()).expect(sql);
        for probe in PROBES {
            assert_eq!(apply(&mut replica, probe), apply(&mut original, probe), "{sql}: {probe}");
        }
        assert_eq!(snapshot(&mut replica), snapshot(&mut original), "{sql}");
    }
    let violation = "CREATE TABLE checked (x CHECK (x > 0)) | INSERT INTO checked VALUES (0)";
    assert!(apply(&mut replica, violation).unwrap_err().contains("CHECK"));
}

#[test]
fn statements_that_a_snapshot_could_not_restore_are_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let mut database = open(directory.path(), 1);
    for &(sql, reason) in REJECTED {
        let error = apply(&mut database, sql).expect_err(sql);
        assert!(error.contains(reason), "{sql}: {error}");
        assert!(snapshot(&mut database).is_empty(), "{sql} was not rolled back");
    }
}
