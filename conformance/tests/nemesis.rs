//! Real nodes under faults: a run in which no violations, and one in which something is.

use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient, lease_client::LeaseClient};
use roadstead_tools::{Tool, require, timing_target};
use serde_json::Value;
use std::{
    error::Error,
    fs,
    path::Path,
    process::{Command, Output},
    time::Duration,
};
use tempfile::TempDir;
use tonic::transport::{Channel, Uri};

fn nemesis(args: &[&str]) -> (Output, Value) {
    nemesis_in(&TempDir::new().unwrap().path().join("run"), args)
}

fn nemesis_in(dir: &Path, args: &[&str]) -> (Output, Value) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead-conformance"));
    // Tests count on the faults that are drawn. The steps of `.ci/run` draw new ones each time.
    let output = command
        .args(["nemesis", "--json", "--nodes", "3", "--seed", "1", "--dir"])
        .arg(dir)
        .args(args)
        .output()
        .unwrap();
    if let Ok(page) = fs::read_to_string(dir.join("report.html")) {
        assert!(
            page.contains(if output.status.success() { "no violations" } else { "VIOLATED" }),
            "the page says what the exit code says"
        );
    }
    let outcome = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output, outcome)
}

#[test]
#[ignore = "step fault-tests"]
fn nothing_is_violated_where_nothing_is_wrong() {
    // The clients' TLS handshakes take the first seconds, and this seed leaves no quorum in the next.
    let (output, outcome) = nemesis(&[
        "--ground",
        "loopback",
        "--minutes",
        "0.5",
        "--faults",
        "kill,pause,partition,one-way,delay,reset",
    ]);
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}\n{outcome:#}",
        String::from_utf8_lossy(&output.stderr)
    );
    let number = |name: &str| outcome[name].as_u64().unwrap();
    assert!(number("answered") > 100 && number("checked") >= number("answered"), "{outcome:#}");
    assert!(number("tenant_operations") > 50, "{outcome:#}");
    assert!(number("events") > 20 && number("counted") > 0, "{outcome:#}");
    for promise in ["renewals", "locks", "shown", "served"] {
        assert_ne!(outcome["kept"][promise].as_u64().unwrap(), 0, "{promise}: {outcome:#}");
    }
    assert!(
        number("steps") > 1000 && outcome["faults"].as_array().unwrap().len() >= 2,
        "{outcome:#}"
    );
}

#[test]
#[ignore = "step fault-tests"]
fn a_run_without_an_operation_of_a_tenant_fails() {
    let (output, outcome) = nemesis(&["--ground", "loopback", "--minutes", "0", "--clients", "0"]);
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(outcome["violations"].to_string().contains("no operation of a tenant"), "{outcome:#}");
}

/// Goal: a node whose data folder was replaced by an older copy takes part again, and replay knows
/// what it goes on from.
#[test]
#[ignore = "step fault-tests"]
fn a_node_on_an_older_copy_comes_back() {
    let (output, outcome) =
        nemesis(&["--ground", "loopback", "--minutes", "0.05", "--faults", "old-copy"]);
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}\n{outcome:#}",
        String::from_utf8_lossy(&output.stderr)
    );
    let copies = outcome["faults"].as_array().unwrap().len() as u64;
    assert!(copies > 0, "{outcome:#}");
    assert_eq!(
        outcome["boots"],
        3 + 2 * copies,
        "one on the data that it forgot, one on the copy: {outcome:#}"
    );
}

/// Goal: a founder that has lost its disk serves nothing of its own after a peer has refused it,
/// also after a restart, and comes back with `--replaces`.
#[test]
#[ignore = "long tier"]
fn a_wiped_founder_comes_back() {
    let args = ["--ground", "loopback", "--minutes", "0.4", "--founder", "--faults", "wipe"];
    let (output, outcome) = nemesis(&args);
    assert!(output.status.success(), "{}\n{outcome:#}", String::from_utf8_lossy(&output.stderr));
    assert!(!outcome["faults"].as_array().unwrap().is_empty(), "{outcome:#}");
}

/// Goal: beside a disk that crawls or stalls no lease is lost, and no node is ready in vain.
#[test]
#[ignore = "long tier"]
fn a_sick_disk_costs_no_lease_and_misleads_no_probe() {
    let faults = "crawling-disk,stalled-disk";
    let (output, outcome) =
        nemesis(&["--ground", "loopback", "--minutes", "0.5", "--faults", faults]);
    assert!(output.status.success(), "{}\n{outcome:#}", String::from_utf8_lossy(&output.stderr));
    assert!(outcome["faults"].as_array().unwrap().len() >= 2, "{outcome:#}");
}

/// The outcome of a run in namespaces with one kind of fault, in which no violations.
#[track_caller]
fn with_only(fault: &str) -> Value {
    require(Tool::Root);
    require(Tool::Networks);
    let (output, outcome) =
        nemesis(&["--ground", "namespaces", "--minutes", "0.16", "--faults", fault]);
    assert!(output.status.success(), "{}\n{outcome:#}", String::from_utf8_lossy(&output.stderr));
    outcome
}

/// Goal: nodes dial where their peers were before, and serve, while the name server hangs.
#[test]
#[ignore = "long tier"]
fn a_name_server_that_hangs_stops_no_group() {
    let outcome = with_only("names");
    let seconds = |value: &Value| value.as_f64().unwrap();
    let first = &outcome["faults"][0];
    let hung = seconds(&first["to_seconds"]) - seconds(&first["from_seconds"]);
    assert!(hung > 6.0 && outcome["held_queries"] != 0, "nothing was tried: {outcome:#}");
    timing_target!(seconds(&outcome["longest_gap_seconds"]) < hung - 1.0, "{outcome:#}");
}

/// Goal: nodes refuse writes before their own logs have filled their disks, and none ends.
/// Method: on a slow machine a run may end before the room does, and is then repeated.
#[test]
#[ignore = "long tier"]
fn logs_that_grow_fill_no_disk() {
    for runs_left in (0..3).rev() {
        let outcome = with_only("log-growth");
        if outcome["errors"].as_object().unwrap().keys().any(|error| error.contains("space")) {
            return;
        }
        assert!(runs_left > 0, "none refused: {outcome:#}");
    }
}

/// Goal: stale reads are noticed, while a node is cut off that does not know it. Method: clients
/// that ask for them, and call them linearizable.
#[test]
#[ignore = "step fault-tests"]
fn stale_reads_are_noticed() {
    let (output, outcome) =
        nemesis(&["--minutes", "0.15", "--faults", "partition", "--stale-reads"]);
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stderr));
    let violations = outcome["violations"].as_array().unwrap();
    assert!(
        violations
            .iter()
            .all(|violation| violation.as_str().unwrap().contains("is not linearizable")),
        "{violations:#?}"
    );
}

/// Revokes the leases of the first tenant, deletes the keys of the second one's lock, and copies a
/// value from the first to the second.
async fn interfere(dir: &Path) -> Result<(), Box<dyn Error>> {
    let config = fs::read_to_string(dir.join("n1/node.toml"))?;
    let address = config.lines().find_map(|line| line.strip_prefix("addr = ")).ok_or("no port")?;
    let node = Channel::from_shared(format!("http://{}", address.trim_matches('"')))?;
    let [first, second] = ["http://tenant-1.db.test", "http://tenant-2.db.test"]
        .map(|host| node.clone().origin(Uri::from_static(host)).connect_lazy());
    let mut leases = LeaseClient::new(first.clone());
    for lease in leases.lease_leases(pb::LeaseLeasesRequest {}).await?.into_inner().leases {
        leases.lease_revoke(pb::LeaseRevokeRequest { id: lease.id }).await?;
    }
    let (mut first, mut second) = (KvClient::new(first), KvClient::new(second));
    let queue =
        pb::DeleteRangeRequest { key: "lock/".into(), range_end: "lock0".into(), prev_kv: false };
    second.delete_range(queue).await?;
    let read = pb::RangeRequest { key: "acknowledged".into(), ..Default::default() };
    let item = first.range(read).await?.into_inner().kvs.pop().ok_or("no key yet")?;
    second
        .put(pb::PutRequest { key: "leaked".into(), value: item.value, ..Default::default() })
        .await?;
    Ok(())
}

/// Goal: a lost lease, a lost lock and another tenant's value are noticed. Method: another client
/// interferes.
#[tokio::test]
#[ignore = "long tier"]
async fn lost_leases_and_locks_and_leaked_values_are_noticed() {
    let folder = TempDir::new().unwrap();
    let dir = folder.path().join("run");
    let args = ["--ground", "loopback", "--minutes", "0.15", "--faults", "delay", "--plaintext"];
    let run = std::thread::spawn({
        let dir = dir.clone();
        move || nemesis_in(&dir, &args)
    });
    let mut turns = tokio::time::interval(Duration::from_secs(1));
    while !run.is_finished() {
        turns.tick().await;
        // It fails before the nodes have started, and after they have stopped.
        let _ = interfere(&dir).await;
    }
    let (output, outcome) = run.join().unwrap();
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stderr));
    let violations = outcome["violations"].to_string();
    for what in [
        "loses a lease that it renews",
        "loses a lock before its lease expires",
        "not written to its group",
    ] {
        assert!(violations.contains(what), "{what}: {violations}");
    }
}

#[test]
fn what_cannot_be_run_ends_with_2_and_says_why() {
    let refused = |args: &[&str]| {
        let (output, _) = nemesis(args);
        assert_eq!(output.status.code(), Some(2));
        String::from_utf8(output.stderr).unwrap()
    };
    let no_ring = refused(&["--ground", "loopback", "--faults", "ring"]);
    assert!(
        no_ring.contains("needs five nodes (--nodes 5); leave it out of --faults"),
        "{no_ring}"
    );
    let no_disk = refused(&["--ground", "loopback", "--faults", "full-disk"]);
    assert!(no_disk.contains("needs small disks (--ground namespaces, as root)"), "{no_disk}");
    let unknown = refused(&["--faults", "flood"]);
    assert!(unknown.contains("[possible values: kill, pause, partition"), "{unknown}");
}
