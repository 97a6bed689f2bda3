//! Rejects a schema change after which a snapshot would not restore an equal database.
//!
//! A restore creates each table and inserts its rows, so SQLite evaluates generated columns and
//! indexes again. `ALTER TABLE` checks less than that: it adds `y AS (json(x))` even if an `x` is not
//! JSON. So each changed table is restored into a temporary database, and compared.

use crate::{
    dump::{self, quoted, texts},
    tenant::{LOCAL_FUNCTIONS, disable_functions, encode, is_deterministic, refusal, values},
};
use rusqlite::{Connection, Error, ffi, params_from_iter};
use std::collections::BTreeSet;

/// A statement that may change the schema.
pub(crate) struct SchemaChange {
    before: BTreeSet<(String, String)>,
    /// Only `ALTER TABLE` changes the meaning of existing rows.
    checks_rows: bool,
}

impl SchemaChange {
    /// Call it before the statement runs. Returns `None` if there will be nothing to check.
    pub(crate) fn begin(connection: &Connection, sql: &str) -> Result<Option<Self>, Error> {
        let has = |keyword: &str| {
            sql.split(|it: char| !it.is_ascii_alphabetic() && it != '_')
                .any(|word| word.eq_ignore_ascii_case(keyword))
        };
        let checks_rows = has("alter");
        if !checks_rows && !has("create") {
            return Ok(None);
        }
        Ok(Some(Self { before: definitions(connection)?, checks_rows }))
    }

    /// Call it after the statement has run. On an error, the caller must roll back.
    pub(crate) fn check(&self, connection: &Connection) -> Result<(), Error> {
        let after = definitions(connection)?;
        for table in BTreeSet::from_iter(after.difference(&self.before).map(|it| &it.0)) {
            match self.restore(connection, table) {
                Err(error) if is_deterministic(&error) => {
                    return Err(refusal(&format!(
                        "schema change rejected, because a snapshot could not restore table {}: \
                         {error}",
                        quoted(table)
                    )));
                }
                result => result?,
            }
        }
        Ok(())
    }

    fn restore(&self, original: &Connection, table: &str) -> Result<(), Error> {
        let copy = temporary_database()?;
        let schema = format!("SELECT sql {DEFINITIONS} AND tbl_name = ? ORDER BY rowid");
        texts(original, &schema, [table])?.iter().try_for_each(|sql| copy.execute_batch(sql))?;
        if !self.checks_rows {
            return Ok(());
        }
        let (select, insert) = dump::select_and_insert(original, table)?;
        let (mut select, mut insert) = (original.prepare(&select)?, copy.prepare(&insert)?);
        for row in select.query_map([], values)? {
            insert.execute(params_from_iter(row?))?;
        }
        compare_rows(original, &copy, table)?;
        check_integrity(original, table)
    }
}

const DEFINITIONS: &str = "FROM sqlite_schema WHERE type IN ('table', 'index') \
                           AND name NOT GLOB 'sqlite_*'";

/// The table name and the SQL of every table and index.
fn definitions(connection: &Connection) -> Result<BTreeSet<(String, String)>, Error> {
    let mut select = connection.prepare(&format!("SELECT tbl_name, sql {DEFINITIONS}"))?;
    select.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect()
}

/// It spills to a file if it outgrows SQLite's cache.
fn temporary_database() -> Result<Connection, Error> {
    let copy = Connection::open("")?;
    copy.execute_batch("PRAGMA foreign_keys = OFF; PRAGMA ignore_check_constraints = ON; BEGIN")?;
    // Functions such as `json_quote` can tell `json('[]')` from '[]' by a subtype, which is not
    // stored. SQLite rejects disabled functions in generated columns and indexes.
    let by_flag = "SELECT DISTINCT name FROM pragma_function_list WHERE flags & ?";
    let subtype_readers = texts(&copy, by_flag, [ffi::SQLITE_SUBTYPE])?;
    disable_functions(&copy, subtype_readers.iter().map(String::as_str))?;
    disable_functions(&copy, LOCAL_FUNCTIONS.split(' '))?;
    Ok(copy)
}

/// Includes the generated columns.
fn compare_rows(original: &Connection, copy: &Connection, table: &str) -> Result<(), Error> {
    let select = format!("SELECT * FROM {} NOT INDEXED", quoted(table));
    let (mut original, mut copy) = (original.prepare(&select)?, copy.prepare(&select)?);
    let mut copied = copy.query_map([], values)?;
    for row in original.query_map([], values)? {
        if encode(&Some(row?)) != encode(&copied.next().transpose()?) {
            return Err(refusal("existing rows would change"));
        }
    }
    Ok(())
}

/// A new column `z` turns the string "z" in an index or a constraint into a column reference.
fn check_integrity(connection: &Connection, table: &str) -> Result<(), Error> {
    let pragma = format!("PRAGMA main.integrity_check({})", quoted(table));
    let report: String = connection.query_row(&pragma, [], |row| row.get(0))?;
    if report == "ok" {
        Ok(())
    } else if report.starts_with("***") {
        // Damaged pages are this member's own fault, not the statement's.
        Err(Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_CORRUPT), Some(report)))
    } else {
        Err(refusal("existing rows would not match an index or a constraint"))
    }
}
