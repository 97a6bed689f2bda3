//! The example under crashes: at every step of one member, and by `kill -9` in a cluster.

mod nodes;
mod released;
mod snapshots;

use nodes::{Nodes, sql, tenant};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::database::testing::check_crashes;
use roadstead_harness::cluster::until;
use serde_json::json;
use sqlite_tenants::{Sqlite, Value, encode};
use std::{
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, Ordering::SeqCst},
    },
};

fn command(sql: &str) -> bytes::Bytes {
    encode(&Vec::from_iter(sql.split(" | ").map(|it| (it, Vec::<Value>::new()))))
}

#[test]
fn a_crash_at_any_step_loses_and_repeats_nothing() {
    let commands = [
        "CREATE TABLE \"a \"\"b\" (id INTEGER PRIMARY KEY AUTOINCREMENT, x, y AS (x || x))",
        "CREATE TABLE log (x, _rowid_ DEFAULT 7) | CREATE TABLE pairs (k PRIMARY KEY, v) WITHOUT ROWID",
        "CREATE VIEW v AS SELECT * FROM log | INSERT INTO log (x) VALUES (0) RETURNING rowid",
        "CREATE TRIGGER t AFTER INSERT ON \"a \"\"b\" BEGIN INSERT INTO log (x) VALUES (new.x); END",
        "INSERT INTO \"a \"\"b\" (x) VALUES (1.5), (x'00ff'), (NULL), ('gone') RETURNING *",
        "DELETE FROM \"a \"\"b\" WHERE x = 'gone' | DELETE FROM log WHERE x = 0",
        "CREATE INDEX i ON log (x DESC) | INSERT INTO pairs VALUES (2, zeroblob(700)), (1, 1)",
        "INSERT INTO log (x) VALUES ('undone') | INSERT INTO pairs VALUES (1, 2)",
        "INSERT INTO \"a \"\"b\" (x) VALUES ('next') RETURNING id",
        "UPDATE pairs SET v = v + 1 WHERE k = 1 RETURNING v",
        "INSERT INTO log (x) VALUES (9) RETURNING rowid",
        "SELECT count(*) FROM v",
    ];
    let queries = ["SELECT rowid, * FROM log", "SELECT * FROM \"a \"\"b\"", "SELECT * FROM pairs"];
    let scratch = tempfile::tempdir().unwrap();
    let crashes =
        check_crashes(scratch.path(), Sqlite::new, &commands.map(command), &queries.map(command));
    assert!(crashes.unwrap() > 20);
}

#[test]
fn sql_that_would_part_the_members_is_refused() {
    let nodes = Nodes::start(1, "");
    let run = |statements: &[&str]| {
        let mut program = Command::new(env!("CARGO_BIN_EXE_sqlite-tenants"));
        let output =
            program.args(["sql", nodes.endpoint(2), "1"]).args(statements).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    assert_eq!(run(&["CREATE TABLE t (x UNIQUE, at DEFAULT CURRENT_TIMESTAMP)"]), "");
    for refused in [
        "INSERT INTO t (x) VALUES (2)",
        "INSERT INTO t VALUES (random(), 0)",
        "INSERT OR ROLLBACK INTO t VALUES (1, 0)",
        "INSERT INTO t VALUES (1, 0)",
        "COMMIT",
        "PRAGMA journal_mode = OFF",
        "ATTACH ':memory:' AS other",
        "CREATE TEMP TABLE u (x)",
        "CREATE TABLE temp.u (x)",
        "DELETE FROM RoadStead",
        "VACUUM",
        "SELECT * FROM sqlite_schema",
        "INSERT INTO t (rowid, x, at) VALUES (9223372036854775807, 3, 0)",
        &format!(
            "CREATE TABLE w (c{})",
            Vec::from_iter((0..2000).map(|it| it.to_string())).join(",c")
        ),
        "SELECT 1; SELECT 2",
        "SELECT ?",
        "",
        "no SQL",
    ] {
        assert!(run(&["INSERT INTO t VALUES (1, 0)", refused]).starts_with("error: "), "{refused}");
    }
    assert_eq!(run(&["SELECT count(*) FROM t"]), "[Integer(0)]\n");
}

/// Method: writers insert rising numbers into a table without a key. Between two kills they get a
/// random number of acknowledgements.
#[test]
fn every_acknowledged_transaction_is_there_once_after_kills_and_a_replacement() {
    const TENANTS: i32 = 3;
    let mut nodes = Nodes::start(
        TENANTS,
        "[timers]\nheartbeat_ms = 30\nelection_timeout_ms = 300\nremoved_keep_ms = 1000\n[limits]\nsnapshot_keep_entries = 0",
    );
    let (client, ends, acknowledged) =
        (nodes.client(), Arc::new(AtomicBool::new(false)), Arc::new(AtomicI64::new(0)));
    let write = |id| {
        let (tenant, ends, acknowledged) =
            (tenant(&client, id), ends.clone(), acknowledged.clone());
        async move {
            sql(&tenant, "CREATE TABLE t (x, filler)", vec![]).await;
            let mut count = 0;
            while !ends.load(SeqCst) {
                count += 1;
                sql(
                    &tenant,
                    "INSERT INTO t VALUES (?, zeroblob(2000))",
                    vec![Value::Integer(count)],
                )
                .await;
                acknowledged.fetch_add(1, SeqCst);
            }
            let rows =
                sql(&tenant, "SELECT count(*), count(DISTINCT x), max(x) FROM t", vec![]).await;
            assert_eq!(rows, [vec![Value::Integer(count); 3]]);
        }
    };
    let writers = Vec::from_iter((1..=TENANTS).map(write));
    let writing = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { tokio::task::JoinSet::from_iter(writers).join_all().await })
    });

    let mut random = StdRng::seed_from_u64(1);
    let mut kill = |nodes: &mut Nodes, among: [u32; 3]| {
        let wanted = acknowledged.load(SeqCst) + random.random_range(1..100);
        until("writes", || (acknowledged.load(SeqCst) >= wanted).then_some(()));
        let node = among[random.random_range(0..3)];
        nodes.kill(node);
        nodes.launch(node);
    };
    (0..6).for_each(|_| kill(&mut nodes, [1, 2, 3]));
    for tenant in 1..=TENANTS {
        nodes.begin_replacement(tenant);
        kill(&mut nodes, [1, 4, 4]);
    }
    until("the replacement", || (1..=TENANTS).all(|it| nodes.is_replaced(it)).then_some(()));
    (0..6).for_each(|_| kill(&mut nodes, [1, 2, 4]));
    ends.store(true, SeqCst);
    writing.join().unwrap();

    for tenant in 1..=TENANTS {
        until("equal tables", || {
            let [a, b, c] = [1, 2, 4].map(|node| nodes.post(node, tenant, "digest", &json!({})));
            (a.is_some() && a == b && a == c).then_some(())
        });
        assert!(nodes.group(4, tenant).unwrap()["first"].as_u64() > Some(1), "it got a snapshot");
    }
    until("node 3 to delete its files", || {
        nodes.path(3, "sqlite").read_dir().unwrap().next().is_none().then_some(())
    });
}
