use super::*;
use crate::tests::{DEADLINE, assert_says, member, on_disk, options, raft, run, start, until};
use std::{fs, path::Path};

fn plan(dir: &Path, interval: Duration) -> BackupSchedule {
    let mut plan = BackupSchedule::new(dir, interval, 2.try_into().unwrap());
    plan.interval = interval; // below the minimum
    plan
}

fn schedule(dir: &Path, data: Data) -> Schedule {
    Schedule::new(plan(dir, DEADLINE), "n-".to_owned(), data)
}

/// The times of the good backups, and the number of incomplete ones.
fn kept(dir: &Path) -> (Vec<u64>, usize) {
    let schedule = schedule(dir, Data::Memory);
    let names = schedule.names().unwrap();
    let files = |suffix| schedule.files(&names, suffix);
    (
        files(GOOD).iter().map(|it| it.0.as_secs()).collect(),
        files(INCOMPLETE).len() + files(PART).len(),
    )
}

#[test]
fn backups_of_a_lost_data_directory_stay() {
    run(async {
        let [dir, lost, new] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        for (data, seconds) in [(&lost, 1..=3), (&new, 4..=7)] {
            let options = on_disk(data.path(), &[raft(1, "text", &[1])]);
            let (data, node) = (options.data.clone(), start(options).await);
            member(&node, 1).write("a").await.answer().unwrap();
            if let Ok(left_over) = fs::read(lost.path().join("scheduled-backups")) {
                fs::write(new.path().join("scheduled-backups"), left_over).unwrap();
            }
            for second in seconds {
                let mut restarted = schedule(dir.path(), data.clone());
                restarted.save(&node, Duration::from_secs(second)).await.unwrap();
            }
            node.shutdown(DEADLINE).await;
        }
        assert_eq!(kept(dir.path()).0, [2, 3, 6, 7]);
    });
}

#[test]
fn a_clock_that_jumps_does_not_decide_which_backups_stay() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let mut schedule = schedule(dir.path(), Data::Memory);
        let node = start(options(&[raft(1, "text", &[1])])).await;
        member(&node, 1).write("a").await.answer().unwrap();
        for (second, expected, age_at_60) in [
            (900, &[900][..], None),
            (50, &[50, 900], Some(10)),
            (50, &[50, 51], Some(9)),
            (1, &[1, 51], Some(9)),
            (52, &[1, 52], Some(8)),
        ] {
            schedule.save(&node, Duration::from_secs(second)).await.unwrap();
            assert_eq!(kept(dir.path()).0, expected);
            assert_eq!(schedule.age(Duration::from_secs(60)), age_at_60.map(Duration::from_secs));
        }
    });
}

#[test]
fn only_a_complete_backup_with_data_replaces_older_ones() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let mut schedule = schedule(dir.path(), Data::Memory);
        let node = start(options(&[raft(1, "text", &[1]), raft(2, "text", &[1])])).await;
        for group in [1, 2] {
            member(&node, group).barrier().await.unwrap();
        }
        let foreign = dir.path().join("m-19700101T000000Z.backup");
        fs::write(&foreign, "").unwrap();
        let mut save = async |second| schedule.save(&node, Duration::from_secs(second)).await;
        let kept = || kept(dir.path());
        assert_eq!(save(1).await.unwrap(), dir.path().join("n-19700101T000001Z.backup"));
        assert_says(save(2).await.unwrap_err(), "all groups are empty");
        assert_eq!(kept(), (vec![1], 0));
        for (group, second, expected) in [(1, 3, [1, 3]), (2, 4, [3, 4])] {
            member(&node, group).write("a").await.answer().unwrap();
            save(second).await.unwrap();
            assert_eq!(kept(), (expected.into(), 0));
        }
        member(&node, 2).write("bad").await.answer().unwrap_err();
        for second in [5, 6, 6] {
            assert_says(save(second).await.unwrap_err(), "1 of the groups are missing");
            assert_eq!(kept(), (vec![3, 4], 1));
        }
        assert!(foreign.exists());
    });
}

#[test]
fn the_schedule_retries_until_it_has_a_new_backup() {
    run(async {
        let (dir, options) = (tempfile::tempdir().unwrap(), options(&[raft(1, "text", &[1])]));
        fs::write(dir.path().join("00000000-node1-19700101T000001Z.backup"), "").unwrap();
        let begin = keep_schedule(plan(dir.path(), Duration::from_millis(5)), &options).unwrap();
        let node = start(options).await;
        assert_eq!(node.internal().backup_age(), None);
        begin(node.clone()).unwrap();
        let is_old = || node.internal().backup_age().unwrap() > Duration::from_secs(86_400);
        until(async || is_old()).await;
        member(&node, 1).write("a").await.answer().unwrap();
        until(async || !is_old()).await;
    });
}

#[test]
fn the_age_of_a_backup_grows_and_is_shared_with_peers() {
    let (clock, node) = (crate::tests::Clock::stop(), crate::tests::detached());
    node.note_own_backup(Duration::from_secs(5));
    clock.advance_ms(2_000);
    assert_eq!(node.internal().backup_age(), Some(Duration::from_secs(7)));
    let report = serde_json::json!(lock(&node.backups.duty).as_ref().unwrap().report());
    assert_eq!(report["age"]["secs"], 7);
}

#[test]
fn an_empty_backup_yields_only_to_a_complete_one_of_its_cluster() {
    run(async {
        let node = start(options(&[])).await;
        for (existing, is_saved, preserved) in [
            ("n-node2-19700101T000001Z.backup", false, 0),
            ("m-19700101T000001Z.backup", true, 0),
            ("n-19700101T000001Z.backup.incomplete", true, 1),
            ("n-19700101T000001Z.backup.part", true, 0),
        ] {
            let dir = tempfile::tempdir().unwrap();
            fs::write(dir.path().join(existing), "").unwrap();
            let mut schedule = schedule(dir.path(), Data::Memory);
            assert_eq!(schedule.save(&node, DEADLINE).await.is_ok(), is_saved, "{existing}");
            assert_eq!((schedule.preserved, kept(dir.path()).1), (preserved, preserved));
        }
    });
}
