//! Damaged log files, as an operator meets them: the node does not start and says why, `check` says
//! where, `repair` cuts what may be cut.

use crate::{
    cluster::{Cluster, Node, roadstead},
    steps::{bring_up, printed},
    writers::Load,
};
use roadstead_store::{
    engine::{Batch, Durability, Engine, Space},
    segments::{self, SegmentEngine},
};
use std::{
    fs,
    path::PathBuf,
    process::{Command, Output},
    time::Duration,
};

/// The newest segment of the log database, its bytes, and where its last record ends.
fn segment(node: &Node) -> (PathBuf, Vec<u8>, usize) {
    let files = segments::files(&node.data().join("log")).unwrap();
    let file = files.into_iter().rfind(|path| path.extension() == Some("seg".as_ref())).unwrap();
    let (bytes, last) = (fs::read(&file).unwrap(), segments::records(&file).unwrap().pop());
    (file, bytes, last.unwrap().end as usize)
}

/// Appends a record that nobody was told about, and returns its offset.
fn append_record(node: &Node) -> usize {
    let (log, mut batch) =
        (SegmentEngine::open(&node.data().join("log")).unwrap(), Batch::default());
    batch.put(Space::Meta, "unacknowledged", vec![7; 2000]);
    log.commit(batch, Durability::Synced).unwrap();
    log.loaded().end as usize
}

fn on_data(command: &str, node: &Node, more: &[&str]) -> Output {
    let data = node.data();
    roadstead(&[&[command, data.to_str().unwrap()], more].concat())
}

#[test]
#[ignore = "step slow-tests"]
fn a_flipped_bit_in_an_early_record_keeps_the_node_out_and_the_others_go_on() {
    let mut cluster = Cluster::start(&[1], "");
    let mut load = Load::new(&cluster, &[1], 4, Duration::from_secs(5)).started(50);
    let victim = cluster.follower(1);
    let node = cluster.node(victim);
    node.kill();
    let (file, good, end) = segment(node);
    let records = segments::records(&file).unwrap();
    let place = end / 4;
    let mut bad = good.clone();
    bad[place] ^= 0x10;
    fs::write(&file, &bad).unwrap();

    let (code, log) = node.refused();
    assert_eq!(code, Some(1), "{log}");
    let name = file.file_name().unwrap().to_str().unwrap();
    assert!(
        log.contains("ERROR")
            && log.contains(name)
            && log.contains("is damaged at byte")
            && log.contains("--replaces"),
        "{log}"
    );
    assert_eq!(fs::read(&file).unwrap(), bad, "the evidence stays");
    let check = on_data("check", node, &[]);
    assert_eq!(check.status.code(), Some(1));
    let told: usize = {
        let text = printed(&check);
        text.split_once("is damaged at byte ")
            .unwrap()
            .1
            .split(|c: char| !c.is_ascii_digit())
            .next()
            .unwrap()
            .parse()
            .unwrap()
    };
    let record = records.iter().find(|it| it.contains(&(place as u64))).unwrap();
    assert_eq!(told as u64, record.start, "byte {place} is damaged");
    let repair = on_data("repair", node, &["--yes"]);
    assert_eq!(repair.status.code(), Some(1));
    assert!(printed(&repair).contains("nothing was changed"), "{}", printed(&repair));
    load.acknowledged(20);

    let node = cluster.node(victim);
    fs::write(&file, &good).unwrap();
    bring_up(node);
    load.acknowledged(20);
    load.finish(&cluster);
}

#[test]
fn a_torn_tail_is_reported_checked_and_cut() {
    let mut cluster = Cluster::start(&[1], "");
    let mut load = Load::new(&cluster, &[1], 4, Duration::from_secs(5)).started(50);
    let victim = cluster.leader(1);
    let node = cluster.node(victim);
    node.kill();
    // The last sector of the write has reached the disk, and an earlier one has not.
    let end = append_record(node);
    let (file, mut bytes, _) = segment(node);
    bytes[end + 512..end + 1024].fill(0);
    fs::write(&file, &bytes).unwrap();

    let check = on_data("check", node, &[]);
    assert!(check.status.success(), "{}", printed(&check));
    assert!(printed(&check).contains(&format!("torn write at byte {end}")), "{}", printed(&check));
    let dry = on_data("repair", node, &[]);
    assert!(
        dry.status.success()
            && printed(&dry).contains(&format!("would truncate {} bytes", bytes.len() - end)),
        "{}",
        printed(&dry)
    );
    assert_eq!(fs::read(&file).unwrap(), bytes, "a dry run changes nothing");
    let cut = on_data("repair", node, &["--yes"]);
    assert!(
        cut.status.success() && printed(&cut).contains("the node can start"),
        "{}",
        printed(&cut)
    );
    let check = on_data("check", node, &[]);
    assert!(check.status.success(), "{}", printed(&check));

    load.acknowledged(20);
    let node = cluster.node(victim);
    bring_up(node);
    load.acknowledged(20);
    load.finish(&cluster);
}

/// What a power cut usually leaves: the last batch breaks off. It was never acknowledged, and the
/// node cuts it off by itself.
#[test]
#[ignore = "step slow-tests"]
fn a_tail_that_breaks_off_needs_nobody() {
    let mut cluster = Cluster::start(&[1], "");
    let mut load = Load::new(&cluster, &[1], 4, Duration::from_secs(5)).started(50);
    let victim = cluster.follower(1);
    let node = cluster.node(victim);
    node.kill();
    let end = append_record(node);
    let (file, bytes, _) = segment(node);
    fs::write(&file, &bytes[..end + 1000]).unwrap();
    bring_up(node);
    assert!(node.log().contains("discarding a torn write"), "{}", node.log());
    load.acknowledged(20);
    load.finish(&cluster);
}

#[test]
#[ignore = "step slow-tests"]
fn check_finds_a_state_that_is_older_than_the_log_and_damaged_small_files() {
    let mut cluster = Cluster::start(&[1], "[limits]\nsnapshot_keep_entries = 2\n");
    let data = cluster.node(1).data();
    let (state, older) = (data.join("state"), data.with_file_name("older"));
    cluster.node(1).terminate();
    assert!(Command::new("cp").arg("-r").args([&state, &older]).status().unwrap().success());
    cluster.node(1).start();
    (0..8).for_each(|_| drop(cluster.does("kv put key value")));
    cluster.wait_until_level();
    crate::admin::send(cluster.endpoint(1), "POST", "/v1/groups/1/snapshot", &().into()).unwrap();
    let node = cluster.node(1);
    node.terminate();
    assert!(on_data("check", node, &[]).status.success());

    fs::remove_dir_all(&state).unwrap();
    fs::rename(older, state).unwrap();
    let files = ["restoring.json", "joined.json"];
    files.iter().for_each(|name| fs::write(data.join(name), "{").unwrap());
    let check = on_data("check", node, &[]);
    assert_eq!(check.status.code(), Some(1));
    for part in files.into_iter().chain(["group 1: data is missing"]) {
        assert!(printed(&check).contains(part), "{}", printed(&check));
    }
}
