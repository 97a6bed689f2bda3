//! What a real etcd responds in each session, so that nodes are compared with it on machines that
//! have none. `ROADSTEAD_REWRITE=1` makes the test below record the files again.

use crate::{auth, gateway, leases, locks, server::Etcd, watch};
use std::{env, fs};

fn path(session: &str) -> String {
    format!("{}/tests/etcd/recorded/{session}.txt", env!("CARGO_MANIFEST_DIR"))
}

#[track_caller]
pub(crate) fn compare(session: &str, found: &[String]) {
    let (found, expected) = (found.join("\n") + "\n", fs::read_to_string(path(session)).unwrap());
    let differing = Vec::from_iter(found.lines().zip(expected.lines()).filter(|(a, b)| a != b));
    assert!(differing.is_empty(), "{session}: found, recorded: {differing:#?}");
    assert_eq!(found, expected, "{session}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcd_responds_as_recorded() {
    let check = |session: &str, found: Vec<String>| {
        if env::var_os("ROADSTEAD_REWRITE").is_some() {
            fs::write(path(session), found.join("\n") + "\n").unwrap();
        }
        compare(session, &found);
    };
    check("auth", auth::session(Etcd::start().address).await);
    check("leases", leases::session(Etcd::start().address).await);
    check("watch", watch::session(Etcd::start().address).await);
    let etcd = Etcd::start();
    check(
        "locks",
        [locks::locks(etcd.address).await, locks::elections(etcd.address).await].concat(),
    );
    // etcd 3.4 differs from 3.5 in two errors.
    let as_in_3_5 =
        |it: &String| it.replace("412 code", "400 code").replace("404 null", "404 code 5");
    check("gateway", gateway::session(Etcd::start().address).await.iter().map(as_in_3_5).collect());
}
