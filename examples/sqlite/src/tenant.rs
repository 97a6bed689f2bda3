//! Runs a tenant's SQL, and refuses what would differ between members or escape its transaction.

use crate::restorable::SchemaChange;
use bytes::Bytes;
use rusqlite::{
    Connection, Error, ErrorCode, Row, ToSql,
    functions::FunctionFlags,
    hooks::{AuthAction, AuthContext, Authorization},
    limits::Limit,
    params_from_iter,
    types::{Assign, ValueRef},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

/// They read a clock, a random number, or the connection's history. Send their values as parameters.
pub(crate) const LOCAL_FUNCTIONS: &str = "random randomblob changes total_changes last_insert_rowid \
    current_date current_time current_timestamp date time datetime julianday unixepoch strftime timediff";

/// `OR ROLLBACK` would undo other commands of the batch. The others begin the names of our table, and
/// of SQLite's, which differ between members.
const RESERVED_WORDS: [&str; 3] = ["rollback", "roadstead", "sqlite_"];
const COLUMNS_MAX: i32 = 1_000;
const ROWID_MAX: i64 = 1 << 62;

/// SQL and its parameters.
pub type Statement = (String, Vec<Value>);
/// The rows of the last statement, or why nothing has changed.
pub type Answer = Result<Vec<Vec<Value>>, String>;

/// One of SQLite's values.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "SQLite's storage classes")]
pub enum Value {
    Null,
    Integer(i64),
    Real(f64),
    /// SQLite does not check that it is UTF-8.
    Text(Bytes),
    Blob(Bytes),
}

impl ToSql for Value {
    fn to_sql(&self, to: Assign) -> Result<(), Error> {
        let value = match self {
            Self::Null => ValueRef::Null,
            Self::Integer(it) => ValueRef::Integer(*it),
            Self::Real(it) => ValueRef::Real(*it),
            Self::Text(it) => ValueRef::Text(it),
            Self::Blob(it) => ValueRef::Blob(it),
        };
        value.to_sql(to)
    }
}

pub(crate) fn values(row: &Row<'_>) -> Result<Vec<Value>, Error> {
    let value = |it| match it {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(it) => Value::Integer(it),
        ValueRef::Real(it) => Value::Real(it),
        ValueRef::Text(it) => Value::Text(Bytes::copy_from_slice(it)),
        ValueRef::Blob(it) => Value::Blob(Bytes::copy_from_slice(it)),
    };
    (0..row.as_ref().column_count()).map(|at| row.get_ref(at).map(value)).collect()
}

/// A list of [`Statement`]s as a command or query, or an [`Answer`].
pub fn encode(value: &(impl Serialize + ?Sized)) -> Bytes {
    postcard::to_allocvec(value).unwrap_or_default().into()
}

/// The reverse; `None` if the bytes are malformed.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}

/// Watches the SQL of tenants.
#[derive(Debug, Default)]
pub(crate) struct Guard(Arc<Flags>);

#[derive(Debug, Default)]
struct Flags {
    is_tenant: AtomicBool,
    /// Behind the highest row id SQLite draws random ones.
    has_huge_rowid: AtomicBool,
}

impl Guard {
    pub(crate) fn install(&self, connection: &mut Connection) -> Result<(), Error> {
        disable_functions(connection, LOCAL_FUNCTIONS.split(' '))?;
        let flags = Arc::clone(&self.0);
        connection.update_hook(Some(move |_, _: &str, _: &str, rowid: i64| {
            flags.has_huge_rowid.fetch_or(rowid > ROWID_MAX, Relaxed);
        }))?;
        let flags = Arc::clone(&self.0);
        connection.authorizer(Some(move |asked: AuthContext<'_>| {
            if !flags.is_tenant.load(Relaxed) || is_allowed(&asked) {
                Authorization::Allow
            } else {
                Authorization::Deny
            }
        }))
    }

    /// The outer error is this member's own, such as a full disk, and must stop it.
    pub(crate) fn run(
        &self,
        connection: &Connection,
        bytes: &[u8],
        writes: bool,
    ) -> Result<Answer, Error> {
        let Some(statements) = decode::<Vec<Statement>>(bytes) else {
            return Ok(Err("send a list of statements, in postcard".to_owned()));
        };
        let rows = statements
            .iter()
            .try_fold(Vec::new(), |_, it| self.execute_and_check(connection, it, writes));
        match rows {
            Err(error) if is_deterministic(&error) => Ok(Err(error.to_string())),
            rows => rows.map(Ok),
        }
    }

    fn execute_and_check(
        &self,
        connection: &Connection,
        statement: &Statement,
        writes: bool,
    ) -> Result<Vec<Vec<Value>>, Error> {
        let change = SchemaChange::begin(connection, &statement.0)?;
        // A snapshot needs one column more.
        let columns = connection.set_limit(Limit::SQLITE_LIMIT_COLUMN, COLUMNS_MAX)?;
        self.0.is_tenant.store(true, Relaxed);
        let rows = self.execute(connection, statement, writes);
        self.0.is_tenant.store(false, Relaxed);
        connection.set_limit(Limit::SQLITE_LIMIT_COLUMN, columns)?;
        if let (Ok(_), Some(change)) = (&rows, change) {
            change.check(connection)?;
        }
        rows
    }

    fn execute(
        &self,
        connection: &Connection,
        (sql, parameters): &Statement,
        writes: bool,
    ) -> Result<Vec<Vec<Value>>, Error> {
        let lowercase = sql.to_ascii_lowercase();
        if let Some(word) = RESERVED_WORDS.iter().find(|word| writes && lowercase.contains(*word)) {
            return Err(refusal(&format!(
                "a command cannot say `{word}`; send such text as a parameter"
            )));
        }
        // The comment keeps it apart from our own statements in the cache.
        let mut statement = connection.prepare_cached(&format!("{sql}\n--"))?;
        if !writes && !statement.readonly() {
            return Err(refusal("a query cannot write"));
        }
        self.0.has_huge_rowid.store(false, Relaxed);
        let rows = statement.query_map(params_from_iter(parameters), values)?.collect();
        if self.0.has_huge_rowid.load(Relaxed) { Err(refusal("row ids end at 2^62")) } else { rows }
    }
}

/// Replaces functions by ones that fail, and that SQLite regards as non-deterministic.
pub(crate) fn disable_functions<'a>(
    connection: &Connection,
    names: impl Iterator<Item = &'a str>,
) -> Result<(), Error> {
    for name in names {
        let text = format!("{name}() is not replicated; use a parameter or RETURNING");
        connection.create_scalar_function(name, -1, FunctionFlags::SQLITE_UTF8, move |_| {
            Err::<i64, _>(refusal(&text))
        })?;
    }
    Ok(())
}

/// Whether the statement caused the error, so that every member gets the same one.
pub(crate) fn is_deterministic(error: &Error) -> bool {
    use ErrorCode::*;
    matches!(
        error.sqlite_error_code(),
        None | Some(
            Unknown
                | ConstraintViolation
                | ApiMisuse
                | TooBig
                | TypeMismatch
                | AuthorizationForStatementDenied
        )
    )
}

/// The text is a replicated response, so members of all releases must produce the same one.
pub(crate) fn refusal(text: &str) -> Error {
    Error::UserFunctionError(text.into())
}

fn is_allowed(asked: &AuthContext<'_>) -> bool {
    use AuthAction::{Analyze, Attach, CreateVtable, Detach, Pragma, Read, Savepoint, Transaction};
    match asked.action {
        Transaction { .. } | Savepoint { .. } | Attach { .. } | Detach { .. } => false,
        Pragma { .. } | Analyze { .. } | CreateVtable { .. } => false,
        Read { table_name, .. } => table_name != "dbstat",
        // A temporary table would not outlast a restart.
        AuthAction::Insert { .. } => asked.database_name != Some("temp"),
        _ => true,
    }
}
