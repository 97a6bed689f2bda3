//! `kv watch` on a real cluster.

use roadstead_harness::cluster::{Cluster, Process, until};
use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
    thread,
};

#[test]
fn a_watch_survives_its_node_and_ends_with_its_reader_or_a_compaction() {
    let mut cluster = Cluster::new(&[1], "").start_steady();
    let endpoints = cluster.endpoints().join(",");
    let command = |words: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
        command.args(["--endpoints", &endpoints, "--timeout", "30"]).args(words.split(' '));
        command
    };
    let run = |words: &str| {
        let output = command(words).output().unwrap();
        assert!(output.status.success(), "{words}: {output:?}");
    };
    run("kv put a/1 old");
    let mut watch = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    watch.args("kv watch a/ --prefix --rev 1 --prev-kv --timeout 30 --endpoints".split(' '));
    watch.arg(&cluster.endpoints()[0]); // node 1; the watch has to discover the others
    let mut watch = Process(watch.stdout(Stdio::piped()).spawn().unwrap());
    let lines = BufReader::new(watch.0.stdout.take().unwrap()).lines();
    let (sender, printed) = std::sync::mpsc::channel();
    thread::spawn(move || lines.take(13).for_each(|line| sender.send(line.unwrap()).unwrap()));
    let expect = |lines: &[&str]| {
        for line in lines {
            assert_eq!(until("a line of the watch", || printed.try_recv().ok()), *line);
        }
    };
    expect(&["PUT", "a/1", "old"]);
    cluster.node(1).kill();
    run("kv get a/1"); // waits for a leader
    run("kv put a/1 new");
    run("kv put b other");
    run("kv del a/1");
    expect(&["PUT", "a/1", "old", "a/1", "new", "DELETE", "a/1", "new", "a/1", ""]);
    assert!(until("the end of the watch", || watch.0.try_wait().unwrap()).success());

    run("kv compact");
    let output = command("kv watch b --rev 1").output().unwrap();
    let explains =
        String::from_utf8_lossy(&output.stderr).contains("revision 1 has been compacted");
    assert!(output.status.code() == Some(1) && explains, "{output:?}");
}
