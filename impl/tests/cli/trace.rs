//! `roadstead trace` on one recorded run of three nodes with a `kill -9`, as it is and altered.

use roadstead_harness::cluster::{Cluster, roadstead};
use roadstead_shard::trace::{
    Dump, Dumps, Header, MAGIC, encode_frame, file_name, parse_frame, parse_head, parse_record,
};
use roadstead_spec::{
    NodeId, Term,
    raft::{Effect, Message},
    trace::{FORMAT, Fact, Record, What},
};
use serde_json::{Value, json};
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};
use tempfile::TempDir;

/// The files of a run in which node 1 is killed and restarted. It is in the only quorum both before
/// the kill and after it, so the other files depend on both of its own.
static FILES: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let dir = TempDir::new().unwrap();
    let traced = ["--trace", dir.path().to_str().unwrap()];
    let mut cluster = Cluster::new(&[1], "");
    cluster.node(1).start_with(&traced);
    cluster.node(2).start_with(&traced);
    cluster.does("kv put a 1 --group 1");
    cluster.node(3).start_with(&traced);
    cluster.wait_until_level();
    cluster.wait_for_catalog();
    let (out, _) = trace("check", dir.path(), 0);
    assert!(out.contains("ok: no violations"), "running nodes: {out}");
    cluster.node(1).kill();
    cluster.node(2).terminate();
    cluster.node(1).start_with(&traced);
    cluster.does("kv put a 2 --group 1");
    cluster.node(1).terminate();
    cluster.node(3).terminate();
    fs::read_dir(&dir).unwrap().map(|it| fs::read(it.unwrap().path()).unwrap()).collect()
});

/// A copy of the run, with `change` applied to every record.
fn changed(mut change: impl FnMut(&Header, u64, &mut What)) -> TempDir {
    let dir = TempDir::new().unwrap();
    for file in &*FILES {
        let (header, mut at) = parse_head(file).unwrap();
        let mut bytes = file[..at].to_vec();
        while let Ok((payload, length)) = parse_frame(&file[at..]) {
            let (number, mut what) = parse_record(payload).unwrap();
            change(&header, number, &mut what);
            encode_frame(&(number, what), &mut bytes).unwrap();
            at += length;
        }
        bytes.extend(&file[at..]);
        fs::write(path(&dir, header.node.0, header.boot), bytes).unwrap();
    }
    dir
}

fn recorded() -> TempDir {
    changed(|_, _, _| {})
}

fn path(dir: &TempDir, node: u32, boot: u64) -> PathBuf {
    dir.path().join(file_name(NodeId(node), boot))
}

fn edit(file: &Path, edit: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).unwrap();
    edit(&mut bytes);
    fs::write(file, bytes).unwrap();
}

/// Runs a command that must exit with `code`; returns stdout and stderr.
#[track_caller]
fn trace(command: &str, path: &Path, code: i32) -> (String, String) {
    let args = ["trace"].into_iter().chain(command.split(' ')).chain(path.to_str());
    let output = roadstead(&args.collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

#[track_caller]
fn refuses(command: &str, path: &Path, why: &str) {
    let (out, error) = trace(command, path, 2);
    assert!(out.is_empty() && error.contains(why), "{out}{error}");
}

#[track_caller]
fn warns(dir: &TempDir, warning: &str) {
    let (out, error) = trace("check", dir.path(), 0);
    assert!(out.contains("the check is partial") && error.contains(warning), "{out}{error}");
}

fn exit_code_with_closed_pipe(command: &str, dir: &TempDir) -> Option<i32> {
    let (reader, writer) = io::pipe().unwrap();
    drop(reader);
    let mut program = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    program.args(["trace", command]).arg(dir.path()).stdout(writer).output().unwrap().status.code()
}

#[test]
fn a_run_with_a_killed_node_is_accepted() {
    let dir = recorded();
    fs::write(dir.path().join("._node-001-boot-000001.trace"), "metadata of macOS").unwrap();
    let (out, _) = trace("check", dir.path(), 0);
    let summary = "of 2 groups on 3 nodes (4 process starts, 1 killed or still running)\nok:";
    assert!(out.contains(summary), "{out}");
    let verdict: Value = serde_json::from_str(&trace("check --json", dir.path(), 0).0).unwrap();
    assert_eq!(verdict["conforms"], true);
    assert_eq!(verdict["figures"]["recoveries"], 2);
}

#[test]
fn an_altered_vote_is_rejected_at_its_step() {
    let (mut altered, mut steps) = (None, 0);
    let dir = changed(|header, number, what| match what {
        What::Booted { .. } => steps = 0,
        What::Group { group, fact: Fact::Stepped { effects, .. }, .. }
            if header.boot == 1 && group.get() == 1 =>
        {
            steps += 1;
            for effect in effects {
                if let Effect::Send { message, .. } = effect
                    && let Message::RequestVoteResponse { granted, .. } = message
                    && altered.is_none()
                {
                    *granted = !*granted;
                    altered = Some((header.node, steps, number));
                }
            }
        }
        _ => {}
    });
    let (node, step, record) = altered.expect("a leader was elected");
    let (out, _) = trace("check", dir.path(), 1);
    let file = file_name(node, 1);
    let place = format!("at node {node}, group 1, step {step} (record {record} of {file})");
    assert!(out.starts_with("violation: STEP") && out.contains(&place), "{out}");
    let verdict: Value = serde_json::from_str(&trace("check --json", dir.path(), 1).0).unwrap();
    let found = ["rule", "node", "step"].map(|field| &verdict["rejection"][field]);
    assert_eq!(json!(found), json!(["Step", node, step]));
    assert_eq!(exit_code_with_closed_pipe("check", &dir), Some(1));
}

/// The other nodes get stuck too, waiting for the receiver, and must not be blamed.
#[test]
fn a_message_that_nobody_sent_is_blamed_on_its_receiver() {
    for node in [1, 2, 3] {
        let dir = changed(|header, _, what| {
            if let What::Group { group, fact: Fact::Received { message, .. }, .. } = what
                && group.get() == 1
                && header.node.0 == node
            {
                *message = Message::RequestVoteResponse { term: Term(9_999), granted: true };
            }
        });
        let (out, _) = trace("check", dir.path(), 1);
        assert!(out.contains(&format!("at node {node}, group 1")), "{out}");
        assert!(out.contains("did not send RequestVoteResponse(term 9999"), "{out}");
    }
}

#[test]
fn a_torn_tail_is_reported_and_a_truncated_file_is_an_error() {
    let dir = recorded();
    edit(&path(&dir, 3, 1), |bytes| bytes.truncate(bytes.len() - 3));
    warns(&dir, "node-003-boot-000001.trace ends with a torn record");
    for (node, boot) in [(1, 1), (1, 2), (2, 1)] {
        let (dir, name) = (recorded(), file_name(NodeId(node), boot));
        let file = path(&dir, node, boot);
        edit(&file, |bytes| bytes.truncate(parse_head(bytes).unwrap().1 + 5));
        refuses("check", dir.path(), &format!("{name} is truncated"));
        // Between two records it looks like any kill.
        edit(&file, |bytes| bytes.truncate(bytes.len() - 5));
        let (out, _) = trace("check", dir.path(), 1);
        assert!(out.contains(&format!("{name} has no clean shutdown")), "{out}");
    }
}

#[test]
fn missing_files_are_named() {
    for boot in [1, 2] {
        let dir = recorded();
        fs::remove_file(path(&dir, 1, boot)).unwrap();
        refuses("check", dir.path(), &format!("node 1, boot {boot} is missing"));
    }
    let dir = recorded();
    fs::remove_file(path(&dir, 3, 1)).unwrap();
    warns(&dir, "no trace of node 3");
    fs::write(path(&dir, 3, 1), "").unwrap();
    warns(&dir, "node-003-boot-000001.trace is empty");
    for node in [1, 2, 3] {
        fs::remove_file(path(&dir, node, 1)).unwrap();
    }
    warns(&dir, "no trace of node 1 before boot 2");
}

#[test]
fn bad_input_ends_with_2() {
    let head = |header: Header| {
        let mut bytes = MAGIC.to_vec();
        encode_frame(&header, &mut bytes).unwrap();
        bytes
    };
    let header = Header::new(NodeId(1), 7, 2);
    let good = head(header.clone());
    let newer = head(Header { format: FORMAT + 1, release: "9.0.0".into(), ..header });
    let mut overflowing = good.clone();
    encode_frame(&(u64::MAX, What::Ended), &mut overflowing).unwrap();
    for command in ["check", "show --json"] {
        let dir = TempDir::new().unwrap();
        refuses(command, &dir.path().join("absent"), "No such file or directory");
        refuses(command, dir.path(), "no trace files");
        fs::write(dir.path().join("identity"), "as in a data directory").unwrap();
        refuses(command, dir.path(), "no trace files");
        fs::write(path(&dir, 1, 1), head(Header::new(NodeId(1), 7, 1))).unwrap();
        warns(&dir, "no steps");
        refuses("check", &path(&dir, 1, 1), "not a directory");
        for (bytes, why) in [
            (&b"hi"[..], "not a trace file"),
            (b"a file of another program", "not a trace file"),
            (&good[..15], "truncated within its header"),
            (&newer, "use roadstead 9.0.0"),
            (&head(Header::new(NodeId(1), 8, 2)), "different runs"),
            (&[&good[..], &[0; 100_000], b"x"].concat(), "corrupt record at byte"),
            (&overflowing, "corrupt record at byte"),
        ] {
            fs::write(path(&dir, 1, 2), bytes).unwrap();
            refuses(command, dir.path(), why);
        }
    }
}

#[test]
fn show_prints_the_selected_records() {
    let dir = recorded();
    let (out, _) = trace("show --group 1", dir.path(), 0);
    assert!(out.contains("group 1: sends RequestVote(") && !out.contains("connects"), "{out}");
    for (filter, path) in [(" --node 2", dir.path()), ("", &path(&dir, 2, 1))] {
        let (out, _) = trace(&format!("show --json --from 3 --to 4{filter}"), path, 0);
        let records = out.lines().map(|line| serde_json::from_str::<Record>(line).unwrap());
        assert!(records.map(|it| (it.node.0, it.sequence)).eq([(2, 3), (2, 4)]), "{out}");
    }
    assert!(trace("show --group 9", dir.path(), 0).1.contains("no trace record matches"));
    refuses("show --from 2 --to 1", dir.path(), "greater than");
    assert_eq!(exit_code_with_closed_pipe("show", &dir), Some(0));
}

#[test]
fn show_escapes_the_text_of_a_dump() {
    let dir = TempDir::new().unwrap();
    let dump = Dump { reason: "it's\x1b[2J\nok".into(), frames: Vec::new() };
    let file = Dumps::new(dir.path().into(), Header::new(NodeId(1), 7, 1)).write(&dump).unwrap();
    let (out, _) = trace("show", &file, 0);
    assert!(out.trim_end().ends_with(r"it's\u{1b}[2J\nok"), "{out}");
}
