//! A snapshot: the SQL and the rows that make the database again, in an order that all members share.
//! Each step is its length, a big-endian u32, and its postcard.

use crate::tenant::{Value, decode, encode, values};
use roadstead::database::DatabaseError;
use rusqlite::{Connection, Error, Params, params_from_iter};
use serde::{Deserialize, Serialize};
use std::io::{BufRead, Write};

/// The tenant's part of the schema.
const SCHEMA: &str = "FROM sqlite_schema WHERE name != 'roadstead' AND name NOT GLOB 'sqlite_*'";

#[derive(Serialize, Deserialize)]
enum Step {
    Prepare(String),
    /// Runs what was prepared last.
    Execute(Vec<Value>),
}

pub(crate) fn texts(
    connection: &Connection,
    sql: &str,
    parameters: impl Params,
) -> Result<Vec<String>, Error> {
    connection.prepare(sql)?.query_map(parameters, |row| row.get(0))?.collect()
}

pub(crate) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// The statements that copy a table's rows: with row ids, and without generated columns.
pub(crate) fn select_and_insert(from: &Connection, table: &str) -> Result<(String, String), Error> {
    // Not the `pragma_*` functions: a tenant's table of the same name would hide them.
    let table = quoted(table);
    let is_without_rowid: bool =
        from.query_row(&format!("PRAGMA main.table_list({table})"), [], |row| row.get("wr"))?;
    let declared: Vec<(String, i64)> = from
        .prepare(&format!("PRAGMA main.table_xinfo({table})"))?
        .query_map([], |row| Ok((row.get("name")?, row.get("hidden")?)))?
        .collect::<Result<_, _>>()?;
    // If columns hide all three names, only the order of the row ids is visible. SQLite does not
    // rename or drop such columns.
    let rowid = ["_rowid_", "oid", "rowid"].into_iter().find(|alias| {
        !is_without_rowid && !declared.iter().any(|(name, _)| name.eq_ignore_ascii_case(alias))
    });
    let stored = declared.iter().filter(|(_, hidden)| *hidden == 0).map(|(name, _)| quoted(name));
    let columns = Vec::from_iter(rowid.map(quoted).into_iter().chain(stored));
    let (marks, columns) = (vec!["?"; columns.len()].join(","), columns.join(","));
    Ok((
        format!("SELECT {columns} FROM {table} NOT INDEXED"),
        format!("INSERT INTO {table} ({columns}) VALUES ({marks})"),
    ))
}

pub(crate) fn write(from: &Connection, out: &mut dyn Write) -> Result<(), DatabaseError> {
    let mut step = |step: Step| {
        let bytes = encode(&step);
        out.write_all(&(bytes.len() as u32).to_be_bytes()).and_then(|()| out.write_all(&bytes))
    };
    let run = |sql: String| [Step::Prepare(sql), Step::Execute(Vec::new())];
    let schema =
        |kind| texts(from, &format!("SELECT sql {SCHEMA} AND type {kind} ORDER BY rowid"), []);
    schema("!= 'trigger'")?.into_iter().flat_map(run).try_for_each(&mut step)?;
    let mut tables =
        texts(from, &format!("SELECT name {SCHEMA} AND type = 'table' ORDER BY name"), [])?;
    tables.extend(texts(
        from,
        "SELECT name FROM sqlite_schema WHERE name = 'sqlite_sequence'",
        [],
    )?);
    for table in &tables {
        let (select, insert) = select_and_insert(from, table)?;
        let (table, mut select) = (quoted(table), from.prepare(&select)?);
        for (number, row) in select.query_map([], values)?.enumerate() {
            if number == 0 {
                // The inserts before have filled `sqlite_sequence`.
                run(format!("DELETE FROM {table}")).into_iter().try_for_each(&mut step)?;
                step(Step::Prepare(insert.clone()))?;
            }
            step(Step::Execute(row?))?;
        }
    }
    // Last, so that they do not fire.
    Ok(schema("= 'trigger'")?.into_iter().flat_map(run).try_for_each(step)?)
}

/// Replaces all of the tenant's data, within the caller's transaction.
pub(crate) fn load(into: &Connection, snapshot: &mut dyn BufRead) -> Result<(), DatabaseError> {
    for kind in ["view", "table"] {
        for name in texts(into, &format!("SELECT name {SCHEMA} AND type = ?"), [kind])? {
            into.execute_batch(&format!("DROP {kind} {}", quoted(&name)))?;
        }
    }
    // The rows were accepted once, and a `CHECK` may evaluate differently on the stored values.
    into.execute_batch("PRAGMA ignore_check_constraints = ON")?;
    let (mut statement, mut length) = (None, [0; 4]);
    while !snapshot.fill_buf()?.is_empty() {
        snapshot.read_exact(&mut length)?;
        let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
        snapshot.read_exact(&mut bytes)?;
        match (decode(&bytes), &mut statement) {
            (Some(Step::Prepare(sql)), _) => statement = Some(into.prepare(&sql)?),
            (Some(Step::Execute(row)), Some(it)) => _ = it.execute(params_from_iter(row))?,
            _ => return Err("the snapshot is malformed".into()),
        }
    }
    Ok(into.execute_batch("PRAGMA ignore_check_constraints = OFF")?)
}
